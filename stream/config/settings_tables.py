"""The definition of every setting: its type, default and description.

The tables stay in one module so that it reads like the settings file and the reference, which are generated from it.
"""

from __future__ import annotations

import re
from functools import cache
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from tocsin.schemas.codecs.event_parts import TOP_LIMIT
from tocsin.schemas.limits import Limits
from tocsin.stream.common.offsets import SourceTopics
from tocsin.stream.config.setting_types import (
    INT32_MAX,
    MAX_COUNT,
    MAX_SHARDS,
    Count,
    Engine,
    Format,
    IndexFolder,
    Listen,
    LocalFolder,
    Master,
    Partitioner,
    Seconds,
    Text,
    TopicName,
    TopicNames,
)


class Kafka(msgspec.Struct, frozen=True, kw_only=True):
    """The connection to the brokers."""

    bootstrap_servers: Annotated[
        Text, Meta(description="Comma-separated host:port addresses of the brokers to connect to first.")
    ] = "localhost:9092"
    client: Annotated[
        dict[str, str],
        Meta(
            description="Extra librdkafka properties for every Kafka client, for example security.protocol, "
            "sasl.username or ssl.ca.location, and oauth_cb, which names a function that returns OAUTHBEARER tokens. "
            "They are translated for Spark's Java client. A value can refer to a "
            "secret as ${env:NAME}, ${file:/path}, ${file:/path:key} or ${directory:/path:name}."
        ),
    ] = {}
    java: Annotated[
        dict[str, str],
        Meta(
            description="Extra Java client properties for Spark's Kafka source. They override those translated from "
            "kafka.client. Use them for properties that have no translation, such as ssl.cipher.suites."
        ),
    ] = {}


class Topics(msgspec.Struct, frozen=True, kw_only=True):
    """The topics. The job creates missing ones at startup."""

    events: Annotated[
        TopicNames,
        Meta(description="Topic that events are read from, or several topics as a list or separated by commas."),
    ] = "tocsin.events"
    subscriptions: Annotated[
        TopicName, Meta(description="Topic that subscriptions are read from. It must be compacted.")
    ] = "tocsin.subscriptions"
    notifications: Annotated[TopicName, Meta(description="Topic that notifications are written to.")] = (
        "tocsin.notifications"
    )
    dead_letters: Annotated[TopicName, Meta(description="Topic that rejected records are written to.")] = (
        "tocsin.dead-letters"
    )
    partitions: Annotated[
        Annotated[int, Meta(ge=1, le=INT32_MAX)],
        Meta(description="Number of partitions of topics that Tocsin creates."),
    ] = 4
    replication_factor: Annotated[
        Annotated[int, Meta(ge=-1, le=2**15 - 1)],
        Meta(description="Replication factor of topics that Tocsin creates. -1 uses the brokers' default."),
    ] = -1
    state: Annotated[
        TopicName | None,
        Meta(
            description="Compacted topic in which the job keeps the latest accepted version of each subscription. By "
            "default its name is SUBSCRIPTIONS.state-NAME, from topics.subscriptions and job.name."
        ),
    ] = None
    outputs: Annotated[
        TopicNames | None,
        Meta(
            description="Further topics that a subscription may name for its notifications, as a list or separated by "
            "commas. A subscription that names any other topic becomes a dead letter."
        ),
    ] = None
    alerts: Annotated[
        TopicName | None,
        Meta(
            description="Topic in which the job keeps the matches and the state of alert policies. By default its name "
            "is SUBSCRIPTIONS.alerts-NAME."
        ),
    ] = None

    @property
    def notification_topics(self) -> tuple[str, ...]:
        """`notifications`, followed by the other names in `outputs`."""
        named = map(str.strip, self.outputs.split(",")) if self.outputs else ()
        return tuple(dict.fromkeys((self.notifications, *named)))

    @property
    def event_topics(self) -> tuple[str, ...]:
        """The names in `events`."""
        return SourceTopics.of(self.events).names

    def state_topic(self, job: str) -> str:
        """Return the name of a job's state topic."""
        return self.state or self._internal_topic("state", job)

    def alert_topic(self, job: str) -> str:
        """Return the name of a job's alert log."""
        return self.alerts or self._internal_topic("alerts", job)

    def _internal_topic(self, kind: str, job: str) -> str:
        return f"{self.subscriptions}.{kind}-{re.sub(r'[^A-Za-z0-9._-]', '-', job)}"


class Events(msgspec.Struct, frozen=True, kw_only=True):
    """The encoding of events, and where to start reading them."""

    format: Annotated[
        Literal["json", "avro", "avro_registry", "protobuf_registry"],
        Meta(
            description="Encoding of events. json: a JSON object, with or without a schema registry's prefix. avro: "
            "plain Avro with the schema in schema_file, or the generic event schema. avro_registry, protobuf_registry: "
            "Avro or Protobuf with a schema registry's id in a prefix or a header."
        ),
    ] = "json"
    schema_file: Annotated[
        Text | None,
        Meta(description="Avro schema file (.avsc) of the events, for format avro. Unset: the generic event schema."),
    ] = None
    start: Annotated[
        Text,
        Meta(
            description="Where to start in an event topic for which the job has no offsets: earliest, latest, or a "
            "time such as 2026-05-01T08:00:00Z. A date alone means midnight UTC."
        ),
    ] = "earliest"


class Subscriptions(msgspec.Struct, frozen=True, kw_only=True):
    """The encoding and partitioning of subscriptions."""

    format: Annotated[
        Format,
        Meta(description="Encoding of subscriptions, as in events.format. Avro always uses the subscription schema."),
    ] = "json"
    partitioner: Annotated[
        Partitioner,
        Meta(
            description="The partitioner that producers of subscriptions use. consistent is librdkafka's default and "
            "murmur2 is the Java client's. A record in any other partition becomes a dead letter, and Tocsin's own "
            "producers use this partitioner. any disables the check, and records of one id in different partitions "
            "are ordered by timestamp."
        ),
    ] = "any"
    open_transaction_seconds: Annotated[
        float,
        Meta(
            ge=0,
            le=60,
            description="How long a micro-batch of events waits for open transactions on the subscriptions topic. An "
            "open transaction hides all later records in its partition, even acknowledged ones. After this time, "
            "events are matched without those records until the transaction ends. 0 disables the wait.",
        ),
    ] = 5.0


class Notifications(msgspec.Struct, frozen=True, kw_only=True):
    """The encoding and headers of notifications."""

    format: Annotated[
        Format,
        Meta(
            description="Encoding of notifications. json: a JSON object. avro: plain Avro. avro_registry: Avro with a "
            "schema registry's prefix; the job registers the schema under the subject <topic>-value."
        ),
    ] = "json"
    copy_headers: Annotated[
        str,
        Meta(
            description="Comma-separated names of the event headers to copy to its notifications, for example "
            "traceparent,tracestate. A name that ends in * is a prefix."
        ),
    ] = ""


class Metrics(msgspec.Struct, frozen=True, kw_only=True):
    """The HTTP endpoint for metrics and health checks."""

    listen: Annotated[
        Listen,
        Meta(
            description="Host and port for /metrics (Prometheus), /healthz and /readyz. Port 0 picks a free port, "
            "which the job logs at startup and tocsin status shows. For scraping, use a fixed address such as "
            "0.0.0.0:9404. An empty value disables the endpoint."
        ),
    ] = "127.0.0.1:0"
    stall_seconds: Annotated[
        Seconds,
        Meta(
            description="How long a micro-batch may run without committing anything before /healthz and /readyz "
            "report the job as stalled. Set it above the duration of the slowest normal micro-batch."
        ),
    ] = 120.0


class Job(msgspec.Struct, frozen=True, kw_only=True):
    """The streaming job."""

    name: Annotated[
        Text,
        Meta(
            description="Name of the job, and the prefix of its consumer groups and transactional ids. Concurrent jobs "
            "need different names: a second job with the same name fences the first."
        ),
    ] = "tocsin"
    index_dir: Annotated[
        IndexFolder,
        Meta(description="Folder or object store URL of the index. On a cluster, all hosts must share the folder."),
    ] = "tocsin-data/index"
    checkpoint_dir: Annotated[
        LocalFolder,
        Meta(
            description="Folder for Spark's checkpoints. It must be a folder even if the index is in an object store."
        ),
    ] = "tocsin-data/checkpoint"
    engine: Annotated[
        Engine,
        Meta(
            description="The matching engine. block supports every subscription. The others implement published "
            "algorithms, and a subscription that they cannot express becomes a dead letter. Changing the engine "
            "requires rebuilding the index."
        ),
    ] = "block"
    shards: Annotated[
        Annotated[int, Meta(ge=1, le=MAX_SHARDS)],
        Meta(
            description="Number of shards that subscriptions are split into, by a hash of their ids. Each shard is "
            "matched by its own task and the results are merged, so small micro-batches use more cores and the "
            "notifications stay the same. Changing the number requires rebuilding the index."
        ),
    ] = 1
    top: Annotated[
        Annotated[int, Meta(ge=0, le=TOP_LIMIT)],
        Meta(description="Top-k limit on the matches of an event that has no $top. 0 returns all matches."),
    ] = 0
    emit: Annotated[
        Literal["match", "event"],
        Meta(
            description="match: one notification per match, keyed by subscription id. event: one notification per "
            "event, listing its matches by descending score."
        ),
    ] = "match"
    include_event: Annotated[bool, Meta(description="Whether notifications include the event's body.")] = False
    master: Annotated[Master, Meta(description="Spark master URL, for example local[*] or spark://host:7077.")] = (
        "local[*]"
    )
    commit: Annotated[
        Literal["driver", "tasks", "auto"],
        Meta(
            description="Who writes the notifications to Kafka. driver: the driver, in one transaction for all "
            "partitions. tasks: each task, in a transaction for its own partition, which scales with the executors. "
            "auto: the driver for small micro-batches, which keeps the latency low, and the tasks for large ones."
        ),
    ] = "driver"
    max_events_per_batch: Annotated[
        Count | None,
        Meta(
            description="Maximum number of events in a micro-batch. Unset: as many as the job matches in about two "
            "seconds, between 20,000 and 5 million."
        ),
    ] = None
    max_bytes_at_once: Annotated[
        Count,
        Meta(description="Approximate limit on the bytes of input records that Spark passes to a worker at once."),
    ] = 16_000_000
    max_matches_at_once: Annotated[
        Count,
        Meta(
            description="Approximate limit on the matches that a worker holds in memory, and on the notifications in "
            "one transaction. A larger micro-batch is committed in several transactions. An event is never split, so "
            "a single event can exceed the limit."
        ),
    ] = 500_000
    max_subscriptions_per_batch: Annotated[
        Count, Meta(description="Maximum number of subscription records in a micro-batch.")
    ] = 500_000
    causality_timeout_seconds: Annotated[
        Seconds,
        Meta(
            description="How long a micro-batch of events waits for previously acknowledged subscriptions to be "
            "indexed. The job exits with an error after this time."
        ),
    ] = 120.0
    metrics_interval_seconds: Annotated[Seconds, Meta(description="Interval between metrics lines in the log.")] = 5.0
    metrics_file: Annotated[
        Text | None, Meta(description="File that metrics are appended to as JSON lines. Unset: no file.")
    ] = None
    log_file: Annotated[
        Text,
        Meta(
            description="Log file for Spark and the Kafka clients. It is rotated at 20 MB, and two old files are kept. "
            "The raw output of the JVM, the Python workers and the merge process goes to the same path plus .output."
        ),
    ] = "tocsin-data/spark.log"
    log_format: Annotated[
        Literal["text", "json"],
        Meta(description="Log format on stderr and in log_file. text: plain lines. json: one JSON object per line."),
    ] = "text"
    transaction_timeout_ms: Annotated[
        Annotated[int, Meta(ge=1000, le=INT32_MAX)],
        Meta(
            description="Time after which the brokers abort an unfinished transaction of the job. It must not exceed "
            "the brokers' transaction.max.timeout.ms."
        ),
    ] = 60_000
    heartbeat_seconds: Annotated[
        Annotated[float, Meta(ge=0, le=1_000_000_000)],
        Meta(
            description="Idle time after which the job runs a tiny task to keep the Python workers alive. Spark stops "
            "workers after 60 idle seconds, which would delay the next event. 0 disables the heartbeat."
        ),
    ] = 20.0
    registry_failure: Annotated[
        Literal["wait", "dead-letter"],
        Meta(
            description="What to do with a record while the schema registry is unavailable. wait: retry its "
            "micro-batch until the registry responds. dead-letter: make the record a dead letter."
        ),
    ] = "wait"
    spool_bytes: Annotated[
        Annotated[int, Meta(ge=0, le=MAX_COUNT)],
        Meta(
            description="Bytes of output that a task returns to the driver directly; all tasks together return at "
            "most 16 times as much. The rest is spooled to a file."
        ),
    ] = 8_000_000
    spark_ui: Annotated[bool, Meta(description="Whether to serve Spark's web UI. The job logs its URL.")] = False
    alert_memory_bytes: Annotated[
        Annotated[int, Meta(ge=100_000, le=100_000_000_000)],
        Meta(
            description="Limit on what alert policies remember, in the driver's memory. A key takes at least 128 "
            "bytes, and the driver can briefly need three times the limit. "
            "At the limit, the subscriptions that use the most lose their least recently matched keys."
        ),
    ] = 500_000_000


class Matching(msgspec.Struct, frozen=True, kw_only=True):
    """Options that affect matching semantics."""

    analyser: Annotated[
        Literal["words", "whole"],
        Meta(
            description='How text is split into words for "has all" and "has any". words: at Unicode word boundaries. '
            "whole: each value is one word. Case is ignored. Changing the analyser requires rebuilding the index."
        ),
    ] = "words"


class Settings(msgspec.Struct, frozen=True, kw_only=True):
    """All settings; each table of the settings file is a field."""

    kafka: Kafka = Kafka()
    topics: Topics = Topics()
    events: Events = Events()
    subscriptions: Subscriptions = Subscriptions()
    notifications: Notifications = Notifications()
    registry: Annotated[
        dict[str, str],
        Meta(
            description="Schema registry connection, for the *_registry formats: url, plus any other property of "
            "confluent-kafka's SchemaRegistryClient, for example basic.auth.user.info."
        ),
    ] = {}
    job: Job = Job()
    metrics: Metrics = Metrics()
    matching: Matching = Matching()
    limits: Limits = Limits()
    spark: Annotated[
        dict[str, str],
        Meta(description="Any Spark setting, for example spark.driver.memory. These override Tocsin's Spark defaults."),
    ] = {}


class SettingDefinition(msgspec.Struct, frozen=True):
    """The definition of one setting: dotted name, type, default and description.

    ``open`` marks a pass-through table, whose entries are handed to Kafka, Spark or the registry client as strings.
    """

    name: str
    type: Any
    default: Any
    doc: str
    open: bool


@cache
def describe_settings() -> tuple[SettingDefinition, ...]:
    """Return every setting, in the order of the settings file."""
    defaults = Settings()
    leaves = []
    for table in msgspec.structs.fields(Settings):
        value = getattr(defaults, table.name)
        if isinstance(value, dict):
            leaves.append(_leaf(table, table.name, value))
        else:
            leaves += [
                _leaf(field, f"{table.name}.{field.name}", getattr(value, field.name))
                for field in msgspec.structs.fields(value)
            ]
    return tuple(leaves)


def _leaf(field: msgspec.structs.FieldInfo, name: str, default: Any) -> SettingDefinition:
    metas = getattr(field.type, "__metadata__", ())
    doc = next((meta.description for meta in metas if meta.description), "")
    return SettingDefinition(name, field.type, default, doc, open=isinstance(default, dict))
