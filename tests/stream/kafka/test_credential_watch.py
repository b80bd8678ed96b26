"""Long-lived clients are replaced only when that can help, and the trial of new credentials does not hold them up."""

import os
import threading
import time
from contextlib import closing
from itertools import count

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException

import tocsin
from tests.support.stream.mock_cluster import mock_cluster
from tests.support.waiting import wait_for
from tocsin.schemas.errors import TocsinError
from tocsin.schemas.state_errors import RetriableError
from tocsin.stream.base.common import deadline
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import client_config, clients, logins, renewal, token_callback
from tocsin.stream.kafka.logins import login_clause, login_of
from tocsin.stream.kafka.renewal import CredentialWatch
from tocsin.stream.kafka.token_callback import TokenCallback
from tocsin.stream.monitoring.status import status_of
from tocsin.stream.monitoring.status_clients import StatusClients

PATIENCE = 30
OAUTH = ("security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER")
REJECTED = KafkaError(KafkaError._AUTHENTICATION, "rejected by one broker")
NUMBERS = count()


def numbered(argument):
    return str(next(NUMBERS)), time.time() + 1000


def quoting(argument):
    raise ValueError(f"cannot use {argument}")


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    monkeypatch.setattr(renewal, "CHECK_SECONDS", 0.0)
    monkeypatch.setattr(renewal, "PAUSE_SECONDS", 0.0)


@pytest.fixture
def secret(tmp_path):
    (path := tmp_path / "secret").write_text("first-secret")
    return path


def settings_with(*client, servers=",", more=()):
    given = [f"kafka.bootstrap_servers={servers}", *(f"kafka.client.{one}" for one in client), *more]
    return load_settings(None, given, {})


def fail_and_recover(settings, watch):
    client_config.common(settings)["error_cb"](REJECTED)
    wait_for(lambda: (watch.generation(), login_clause(settings))[1] == "", PATIENCE)
    return watch.generation()


def test_a_failure_replaces_no_client_that_has_the_present_password(monkeypatch):
    monkeypatch.setattr(clients, "connect", lambda *_: set())  # another broker accepts the login
    settings = settings_with("security.protocol=SASL_SSL", "sasl.mechanism=PLAIN")
    watch = CredentialWatch(settings)
    assert [fail_and_recover(settings, watch) for _ in range(3)] == [0, 0, 0]


def test_repeated_failures_replace_clients_with_a_token_only_at_intervals(monkeypatch):
    monkeypatch.setattr(clients, "connect", lambda *_: set())
    settings = settings_with(*OAUTH)
    watch = CredentialWatch(settings)
    assert [fail_and_recover(settings, watch) for _ in range(3)] == [1, 1, 1]
    monkeypatch.setattr(renewal, "REPLACEMENT_SECONDS", 0.0)
    assert fail_and_recover(settings, watch) == 2


def test_a_slow_trial_leaves_the_caller_time_and_still_succeeds(secret, monkeypatch):
    answered = threading.Event()

    def connect(settings, seconds):
        if not answered.wait(deadline.left(PATIENCE)):
            raise TocsinError("no answer")

    monkeypatch.setattr(clients, "connect", connect)
    watch = CredentialWatch(settings_with(f"sasl.password=${{file:{secret}}}"))
    watch.generation()
    secret.write_text("second-secret")
    with deadline.within(0.1):
        assert watch.generation() == 0
    answered.set()
    with deadline.within(0):
        wait_for(lambda: watch.generation() == 1, PATIENCE)


def test_a_faulty_renewal_is_named_and_its_reversal_replaces_the_clients(tmp_path):
    key = tmp_path / "client.key"
    with mock_cluster() as cluster:
        protocol = tmp_path / "protocol"
        protocol.write_text("plaintext")
        client = f"security.protocol=${{file:{protocol}}}", f"ssl.key.location={key}"
        settings = settings_with(*client, servers=cluster.bootstrap_servers)
        watch = CredentialWatch(settings)
        watch.generation()
        key.write_text("half a key")
        protocol.write_text("ssl")
        wait_for(lambda: watch.generation() == 0 and "ssl.key.location" in login_clause(settings), PATIENCE)
        key.unlink()
        protocol.write_text("plaintext")
        wait_for(lambda: watch.generation() == 1, PATIENCE)  # a client may have been created in between
        assert login_clause(settings) == ""


def test_the_status_keeps_its_figures_beside_a_failed_login(tmp_path, monkeypatch):
    with mock_cluster() as cluster:
        settings = settings_with(servers=cluster.bootstrap_servers, more=[f"job.index_dir={tmp_path}"])
        for topic in (settings.topics.events, settings.topics.subscriptions):
            cluster.create_topic(topic)
        kept = StatusClients(settings)
        assert status_of(settings, kept=kept).kafka is None
        monkeypatch.setattr(CredentialWatch, "generation", lambda _: 0)
        login_of(settings).fail("the new key is faulty")
        status = status_of(settings, kept=kept)
        kept.close()
    assert len(status.groups) == 2
    assert status.kafka.endswith("check the credentials in kafka.client: the new key is faulty")


def test_the_status_keeps_its_clients_until_they_lose_the_brokers():
    with mock_cluster() as cluster, closing(StatusClients(settings_with(servers=cluster.bootstrap_servers))) as kept:
        with kept.connected() as first:
            pass
        with pytest.raises(RetriableError), kept.connected() as second:
            raise RetriableError("the brokers do not answer")
        with kept.connected() as third:
            assert first is second is not third


def test_the_credentials_are_read_once_in_each_interval(secret, monkeypatch):
    monkeypatch.setattr(renewal, "CHECK_SECONDS", 3600.0)
    reads, resolve = [], renewal.resolve_table
    monkeypatch.setattr(renewal, "resolve_table", lambda *given: reads.append(given) or resolve(*given))
    watch = CredentialWatch(settings_with(f"client.id={secret.parent.name}"))
    assert [watch.generation() for _ in range(5)] == [0] * 5
    assert len(reads) == 1


def test_a_client_that_is_never_replaced_still_reports_its_failure(monkeypatch):
    settings = settings_with(*OAUTH)
    report = client_config.common(settings)["error_cb"]  # as in a job that shares its process with a `Client`
    login_of(settings).renew()
    report(REJECTED)
    assert login_clause(settings) == ""
    monkeypatch.setattr(logins, "RETIREMENT_SECONDS", 0.0)
    report(REJECTED)
    assert "rejected by one broker" in login_clause(settings)


def test_an_argument_from_a_secret_file_is_not_quoted(secret):
    settings = settings_with(*OAUTH, f"oauth_cb={__name__}:quoting", f"sasl.oauthbearer.config=${{file:{secret}}}")
    with pytest.raises(TocsinError, match=r"cannot use \*+$"), tocsin.Client(settings=settings) as client:
        client.publish({"n": 1})


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_fetches_its_own_token_without_waiting():
    callback = TokenCallback(f"{__name__}:numbered")
    token = callback("a")
    with token_callback._fetching:  # as if another thread were fetching
        if (child := os.fork()) == 0:
            os._exit(int(token_callback._fetching.locked() or bool(token_callback._tokens)))
    assert os.waitpid(child, 0)[1] == 0
    assert callback("a") == token


@pytest.mark.exhaustive  # confluent-kafka waits 10 s for a token
def test_a_token_that_librdkafka_refuses_is_dropped():
    settings = settings_with(*OAUTH, f"oauth_cb={__name__}:numbered")
    refused = token_callback.Token("caf\N{LATIN SMALL LETTER E WITH ACUTE}", time.time() + 1000)
    token_callback._tokens[f"{__name__}:numbered", ""] = refused, refused.expiry
    with pytest.raises(TocsinError, match="a login to Kafka has failed"):
        clients.connect(settings)
    assert token_callback._tokens == {}


def test_a_consumer_without_a_token_fails_with_the_error_of_kafka():
    settings = settings_with(*OAUTH, f"oauth_cb={__name__}:quoting")
    with pytest.raises(KafkaException, match="OAuth token not set"):
        Consumer(client_config.group_reader(settings, "readers"))
    assert "raised ValueError" in login_clause(settings)
