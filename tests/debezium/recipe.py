"""The recipe in docs/connect.md gives the answers of SQL on an audit table: ``make debezium``.

Needs the PostgreSQL server and Java. Debezium and Kafka Connect are downloaded from Maven. One worker runs the page's
connector and variants of it, and one job reads all their topics.
"""

import re
import tomllib
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.debezium import servers, shop
from tests.e2e.harness import PATIENCE, JobUnderTest, Topics, quiet, started
from tests.support.stream.brokers import Broker
from tests.support.waiting import wait_for
from tocsin.schemas.errors import ValidationError
from tocsin.stream.records.decoding import Decoding, event_decoder

PAGE = (Path(__file__).parents[2] / "docs" / "connect.md").read_text(encoding="utf-8")
CHANGES, OUTBOX_ROWS = 600, 40


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)


def without(properties, ending):
    return {name: value for name, value in properties.items() if not name.endswith(ending)}


RECIPE, UNWRAP, OUTBOX = (dict(line.split("=", 1) for line in text.splitlines()) for text in blocks("properties"))
OTHERS = RECIPE | {"publication.name": "others"}
ROUTED = OTHERS | OUTBOX | {"table.include.list": "public.outbox"}
NO_REWRITE = without(RECIPE | UNWRAP, "handling.mode")

# By the prefix of their topics.
CONNECTORS = {
    "shop": RECIPE,
    "numeric": RECIPE | {"value.converter.decimal.format": "NUMERIC", "time.precision.mode": "connect"},
    "iso": RECIPE | {"time.precision.mode": "isostring"},
    "defaults": without(RECIPE, "with.default"),
    "rows": RECIPE | UNWRAP,
    "row_defaults": without(RECIPE | UNWRAP, "unwrap.replace.null.with.default"),
    "no_rewrite": NO_REWRITE,
    "no_schema": NO_REWRITE | {"value.converter.schemas.enable": "false"},
    "identity": OTHERS | {"table.include.list": "public.invoices"},
    "outbox": ROUTED | {"transforms.outbox.route.topic.replacement": "outbox.events"},
    "texts": without(ROUTED, "json.payload") | {"transforms.outbox.route.topic.replacement": "texts.events"},
}
TOPICS = {name: f"{name}.public.orders" for name in CONNECTORS}
TOPICS |= {"identity": "identity.public.invoices", "outbox": "outbox.events", "texts": "texts.events"}

NULL_CARRIER = "op in ('c', 'u') and after.carrier is null"
VALUES = {
    "source.table = 'orders' and op in ('c', 'u')": "op IN ('c', 'u')",
    "op = 'u' and after.state = 'paid' and before.state != 'paid'": (
        "(after).state = 'paid' AND (before).state <> 'paid'"
    ),
    "after.total < field(before.total)": "(after).total < (before).total",
    "after.total > 1000": "(after).total > 1000",
    "op = 'u' and after.carrier is distinct from field(before.carrier)": (
        "op = 'u' AND (after).carrier IS DISTINCT FROM (before).carrier"
    ),
    "op = 'u' and before.paid_at is null and after.paid_at exists": (
        "op = 'u' AND (before).paid_at IS NULL AND (after).paid_at IS NOT NULL"
    ),
    NULL_CARRIER: "op IN ('c', 'u') AND (after).carrier IS NULL",
    "op = 'd' and before.state = 'paid'": "op = 'd' AND (before).state = 'paid'",
    "after.state != 'open'": "(after).state IS DISTINCT FROM 'open'",
    "after.total < 0": "(after).total < 0",
    "after.weight > field(before.weight)": "(after).weight > (before).weight",
    "after.rating = 4.1": "(after).rating = 4.1::real",
    "after.paid_at >= time '2026-05-01'": "(after).paid_at >= '2026-05-01'",
}
EPOCHS = {
    "from_epoch_millis(after.placed / 1000) >= time '2026-05-01'": "(after).placed >= '2026-05-01'",
    "from_epoch_millis(after.packed) >= time '2026-05-01'": "(after).packed >= '2026-05-01'",
    "from_epoch_seconds(after.due * 86400) >= time '2026-05-01'": "(after).due >= '2026-05-01'",
}
TEXTS = {
    f"after.{name} >= time '2026-05-01'": f"(after).{name} >= '2026-05-01'" for name in ("placed", "packed", "due")
}
DELETED = "__deleted = 'true' and state = 'paid'"
NULL_IN_ROW = "\"$headers.__op\" = 'u' and \"$headers.__table\" = 'orders' and carrier is null"
ROWS = {DELETED: "op = 'd' AND (before).state = 'paid'", NULL_IN_ROW: "op = 'u' AND (after).carrier IS NULL"}

CASES = [
    *(("shop", *case) for case in (VALUES | EPOCHS).items()),
    *((name, *case) for name in ("numeric", "iso") for case in (VALUES | TEXTS).items()),
    *(("rows", *case) for case in ROWS.items()),
    ("outbox", "total > 1000", "(payload->>'total')::numeric > 1000"),
]
NEVER_MATCHED = [("defaults", NULL_CARRIER), ("row_defaults", NULL_IN_ROW), ("no_rewrite", "\"$headers.__op\" = 'd'")]
IDENTITY = {
    "op = 'u' and before is null and before.state != 'paid'": [1],
    "op = 'u' and after.terms = '__debezium_unavailable_value'": [1],
    "op = 'd' and before.total = 0 and before.state = ''": [2],
}
FILTERS = [*(case[:2] for case in CASES), *NEVER_MATCHED, *(("identity", text) for text in IDENTITY)]


class Outcome:
    """The database, the values of each connector's records, and the job's output."""

    def __init__(self, database, values, client):
        self.database, self.values, self.client = database, values, client

    def matched(self, name, text):
        """Return the matching changes, which are numbered from 0."""
        changes = [offset for offset, value in enumerate(self.values[name]) if value is not None]
        id_ = str(FILTERS.index((name, text)))
        return sorted(changes.index(one["event"]["offset"]) for one in self.client.found if one["subscription"] == id_)

    def selected(self, condition, table="audit"):
        return list(map(int, self.database.run(f"SELECT number - 1 FROM {table} WHERE {condition} ORDER BY 1")))


def read_changes(bootstrap, topic, count):
    """Return the values of a topic's records, up to the given number of those that are not null."""
    consumer, values = Consumer(quiet(bootstrap) | {"group.id": "recipe"}), []
    consumer.assign([TopicPartition(topic, 0, 0)])

    def has_all():
        values.extend(record.value() for record in consumer.consume(1000, 0.2) if not record.error())
        return len(values) - values.count(None) >= count

    try:
        wait_for(has_all, PATIENCE, f"{topic} did not get {count} changes; see connect.log")
    finally:
        consumer.close()
    return values


@pytest.fixture(scope="module")
def outcome(tmp_path_factory):
    folder, tables = tmp_path_factory.mktemp("debezium"), tomllib.loads(blocks("toml")[0])
    assert tables["topics"]["events"] == TOPICS["shop"]
    settings = {f"{table}.{name}": value for table, own in tables.items() for name, value in own.items()}
    topics = [topic for name, topic in TOPICS.items() if name != "no_schema"]
    settings |= {"topics.events": ",".join(topics), "topics.partitions": 1}
    with servers.postgres() as database, Broker() as broker:
        database.run(shop.TABLES + blocks("sql")[0])
        address, bootstrap = (
            {"database.hostname": servers.HOST, "database.port": database.port},
            broker.bootstrap_servers,
        )
        creation = {"topic.creation.default.partitions": 1, "topic.creation.default.replication.factor": 1}
        connectors = [
            properties | address | creation | dict.fromkeys(("name", "slot.name", "topic.prefix"), name)
            for name, properties in CONNECTORS.items()
        ]
        job = JobUnderTest(bootstrap, Topics(), folder, **settings)
        with servers.connect(bootstrap, connectors, folder) as worker, started(job, bootstrap) as client:
            client.subscribe(
                {
                    str(at): {"filter": text, "scope": f"\"$topic\" = '{TOPICS[name]}'"}
                    for at, (name, text) in enumerate(FILTERS)
                }
            )
            client.await_committed(job.subscriptions_group, job.topics.subscriptions)

            def is_streaming():
                assert worker.poll() is None, (folder / "connect.log").read_text()
                return database.run("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == [
                    str(len(connectors))
                ]

            wait_for(is_streaming, PATIENCE, f"the connectors did not start; see {folder}/connect.log")
            database.run(shop.order_changes(CHANGES) + shop.INVOICE_CHANGES + shop.outbox_rows(OUTBOX_ROWS))
            counts = {"identity": 3, "outbox": OUTBOX_ROWS, "texts": OUTBOX_ROWS}
            values = {name: read_changes(bootstrap, topic, counts.get(name, CHANGES)) for name, topic in TOPICS.items()}
            for topic in topics:
                client.await_committed(job.events_group, topic)
            yield Outcome(database, values, client)


def test_every_filter_of_the_page_is_run():
    stated = re.findall(r"^\| `(.+?)` \| (?:yes|no) \|", PAGE.partition("## Converters")[0], re.MULTILINE)
    assert stated
    assert set(stated) <= {text for _, text, _ in CASES}


@pytest.mark.parametrize(("name", "text", "condition"), CASES, ids=[f"{name}: {text}" for name, text, _ in CASES])
def test_a_filter_selects_the_changes_that_sql_does(outcome, name, text, condition):
    expected = outcome.selected(condition, "outbox" if name == "outbox" else "audit")
    assert len(expected) > 5
    assert outcome.matched(name, text) == expected


@pytest.mark.parametrize(("name", "text"), NEVER_MATCHED)
def test_without_a_setting_of_the_page_nulls_or_deletes_are_missed(outcome, name, text):
    assert outcome.matched(name, text) == []


@pytest.mark.parametrize(("text", "expected"), IDENTITY.items())
def test_the_default_replica_identity_invents_values(outcome, text, expected):
    assert outcome.matched("identity", text) == expected


def test_only_an_unexpanded_outbox_gives_dead_letters(outcome):
    assert len(outcome.client.letters) == OUTBOX_ROWS
    assert all("table.expand.json.payload=true" in str(letter) for letter in outcome.client.letters)


def test_an_unwrapped_delete_without_a_schema_is_rejected_with_the_remedy(outcome):
    assert outcome.values["no_schema"].count(b"null") == len(outcome.selected("op = 'd'"))
    with pytest.raises(ValidationError, match="mode=rewrite"):
        event_decoder(Decoding())(b"null", None)


def test_a_notification_has_the_row_with_its_decimals(outcome):
    id_ = str(FILTERS.index(("shop", "after.total > 1000")))
    found = sorted(
        (one for one in outcome.client.found if one["subscription"] == id_), key=lambda one: one["event"]["offset"]
    )
    totals = outcome.database.run("SELECT (after).total FROM audit WHERE (after).total > 1000 ORDER BY number")
    assert [one["event_body"]["after"]["total"] for one in found] == list(map(float, totals))
