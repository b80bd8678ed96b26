"""Creates topics with enough replicas, and with as much of their configuration as the brokers accept."""

import time
from collections import defaultdict
from collections.abc import Collection, Mapping
from contextlib import suppress
from itertools import combinations, product

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, ResourceType

from tocsin.schemas.errors import TocsinError
from tocsin.schemas.state_errors import RetriableError
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.kafka.client_config import LOG, REQUEST_SECONDS
from tocsin.stream.kafka.clients import RETRY_SECONDS, error_type
from tocsin.stream.kafka.errors import as_acl_error

type TopicConfig = Mapping[str, str]

REPLICAS = 3

BROKERS_DEFAULT = -1

DEFAULT_SECONDS = 5.0
"""Timeout for reading the brokers' default, without which topics can still be created."""

REFUSED_CONFIGURATION = (KafkaError.INVALID_CONFIG, KafkaError.POLICY_VIOLATION, KafkaError.INVALID_REQUEST)

_REFUSALS = (*REFUSED_CONFIGURATION, KafkaError.INVALID_REPLICATION_FACTOR)


def create_topics(
    client: AdminClient,
    settings: Settings,
    wanted: Mapping[str, TopicConfig],
    partitions: int,
    optional: Collection[str],
) -> None:
    """Create topics, unless they exist, and wait until they are usable.

    A service's refusal does not always tell which part of a request it means. So each replication factor is tried in
    turn, and then again without some of the ``optional`` settings.

    Raises
    ------
    TocsinError
        The brokers deny access, or refuse every attempt.
    KafkaException
        The brokers do not respond.
    """
    omissions = [chosen for count in range(len(optional) + 1) for chosen in combinations(optional, count)]
    missing = dict(wanted)
    failures: dict[str, dict[int, KafkaError]] = defaultdict(dict)  # the latest refusal of each factor
    for omitted, factor in product(omissions, _replication_factors(client, settings)):
        configs = {name: {key: config[key] for key in config if key not in omitted} for name, config in missing.items()}
        new = [NewTopic(name, partitions, factor, config=config) for name, config in configs.items()]
        for name, answer in client.create_topics(new, request_timeout=RETRY_SECONDS).items():
            try:
                answer.result()
            except KafkaException as error:
                if (code := error.args[0].code()) != KafkaError.TOPIC_ALREADY_EXISTS:
                    if code not in _REFUSALS:
                        raise _explain(settings, name, partitions, configs[name], {factor: error.args[0]}) from error
                    failures[name][factor] = error.args[0]
                    continue
            if absent := sorted(missing.pop(name).keys() - configs[name].keys()):
                LOG.warning("the brokers refuse to set %s, so the topic %s has their own", " and ".join(absent), name)
        if not missing:
            _await_leaders(client, list(wanted))
            return
    name = next(iter(missing))
    raise _explain(settings, name, partitions, configs[name], failures[name])


def format_config(config: TopicConfig) -> str:
    """Return settings as ``kafka-configs.sh`` takes them."""
    return ",".join(f"{setting}={value}" for setting, value in config.items())


def _replication_factors(client: AdminClient, settings: Settings) -> list[int]:
    """Return the factors to try, the best first.

    Only the controller can count the brokers: it also places replicas on those that are down, which no client sees.
    """
    if settings.topics.replication_factor is not None:
        return [settings.topics.replication_factor]
    if (default := _read_default_factor(client)) >= REPLICAS:
        return [default, BROKERS_DEFAULT]  # for -1, a controller on a node of its own takes its own default
    return [*range(REPLICAS, 1, -1), BROKERS_DEFAULT, 1]


def _read_default_factor(client: AdminClient) -> int:
    """Return the brokers' default, or 0 if they do not tell. That takes DescribeConfigs on the cluster."""
    with suppress(KafkaException):
        if brokers := client.list_topics(timeout=DEFAULT_SECONDS).brokers:
            broker = ConfigResource(ResourceType.BROKER, str(min(brokers)))
            entries = client.describe_configs([broker], request_timeout=DEFAULT_SECONDS)[broker].result()
            if (entry := entries.get("default.replication.factor")) is not None:
                return int(entry.value or 0)
    return 0


def _explain(
    settings: Settings, name: str, partitions: int, config: TopicConfig, errors: Mapping[int, KafkaError]
) -> TocsinError:
    """Give each distinct reason once, with its first factor. A factor's own refusal can hide the real cause."""
    refused = {factor: error for factor, error in errors.items() if error.code() in REFUSED_CONFIGURATION}
    factors: dict[str, int] = {}
    for factor, refusal in (refused or errors).items():
        factors.setdefault(refusal.str(), factor)
    *_, error = (refused or errors).values()  # the last one chooses the remedy
    reasons = "; nor with ".join(f"replication factor {factor}: {reason}" for reason, factor in factors.items())
    if (denied := as_acl_error(settings, error, "Create", name)) is not None:
        # Without the Describe permission, an existing topic looks missing.
        return TocsinError(
            f"the topic {name} does not exist or is hidden from this client: {denied}; if the topic exists, grant "
            f"Describe instead"
        )
    remedy = "change topics.partitions or topics.replication_factor, or create the topic yourself"
    if error.code() in REFUSED_CONFIGURATION:
        remedy = f"the brokers must allow {format_config(config)}; if they do, {remedy}"
    return error_type(error)(f"cannot create the topic {name} with {partitions} partitions and {reasons}; {remedy}")


def _await_leaders(client: AdminClient, names: list[str]) -> None:
    """Wait until every partition of the new topics has a leader, so that they are usable on return."""
    deadline = time.monotonic() + RETRY_SECONDS
    while time.monotonic() < deadline:
        known = client.list_topics(timeout=REQUEST_SECONDS).topics
        if all(
            name in known and known[name].partitions and all(p.leader >= 0 for p in known[name].partitions.values())
            for name in names
        ):
            return
        time.sleep(0.02)
    raise RetriableError(
        f"the new topics {', '.join(names)} have no partition leaders after {RETRY_SECONDS:g} s; try again"
    )
