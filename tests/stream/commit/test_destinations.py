"""Records reach their topics byte for byte, and a topic that takes none or only some never holds up the others."""

import random
import time
from collections import Counter

import msgspec
import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AclOperation, ResourceType

from tests.e2e.harness import set_topic_config
from tests.e2e.secure import CERTIFIED, prefixed, secure_broker, topic
from tests.support.stream.committed_records import committed
from tests.support.stream.router import Router
from tests.support.stream.routing import Record, draw_records
from tocsin.stream.base.config.query_names import alert_topic_of, state_topic_of
from tocsin.stream.commit import task_output
from tocsin.stream.commit.budget import SLOW, TransactionBudget
from tocsin.stream.commit.destination_checks import FailedRecords
from tocsin.stream.commit.record_writer import Overdue, RecordWriter
from tocsin.stream.kafka import destinations
from tocsin.stream.kafka.destinations import Demand
from tocsin.stream.kafka.partitioners import partition_of
from tocsin.stream.kafka.producer import Producer
from tocsin.stream.kafka.topic_descriptions import TopicDescriptions
from tocsin.stream.kafka.topics import create_alert_topic
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.rows import Kind

NOW = time.time_ns() // 1_000_000
DAY = 86_400_000  # the tests may run hours after they were collected

MODES = ["driver", pytest.param("tasks", marks=pytest.mark.exhaustive)]
"""The routes of events."""

ROUTES = [*MODES, "rows", pytest.param("table", marks=pytest.mark.exhaustive)]
"""Alerts, their log and the state are committed as rows or as a table."""


@pytest.mark.parametrize("route", ROUTES)
def test_each_destination_gets_what_it_accepts_and_a_replay_reaches_only_the_one_that_failed(broker, route):
    router, noise = Router(broker.bootstrap_servers, route), random.Random(0).randbytes
    recent, small = {"message.timestamp.before.max.ms": str(DAY)}, {"max.message.bytes": "2000"}
    router.create(all={}, recent=recent, small=small, compacted={"cleanup.policy": "compact"})
    old, large = Record(b"old", b"1", (), NOW - 2 * DAY), Record(b"large", noise(3000), (), NOW + 1000)
    sent = [old, *draw_records(60, millis=NOW), *(Record(b"k", noise(700), (), NOW + 100 + n) for n in range(9)), large]
    keyed = [one for one in sent if one.key is not None]
    with router.start():
        assert router.forward(["all", "missing", "recent", "small", "compacted"], sent) == {
            "destination.missing": len(sent),
            "destination.timestamp": 1,
            "destination.too_large": 1,
            "destination.no_key": len(sent) - len(keyed),
        }
        assert [router.read(name) for name in ("recent", "small", "compacted")] == [sent[1:], sent[:-1], keyed]
        with router.client() as client:
            letters = client.dead_letters(destination=f"{router.prefix}missing")
            assert {why for _, why in client.replay(letters).skipped} == {
                f"the topic {router.prefix}missing does not exist; create it first"
            }
            router.create(missing={})
            stray = msgspec.structs.replace(letters[0], destination=router.settings.topics.events)
            result = client.replay([*letters, letters[0], stray, *client.dead_letters(reason="destination.timestamp")])
        assert (len(result.sent), len(result.skipped)) == (len(sent), 3)
        later = [Record(b"k", None, (), NOW + 2000)]
        assert router.forward(["all", "missing"], later) == {}
    assert router.read("all") == router.read("missing") == sent + later
    assert committed(router.settings, router.settings.topics.events) == []


@pytest.mark.parametrize("route", ROUTES)
def test_a_destination_that_changes_while_the_job_runs_stops_no_other(broker, route):
    router = Router(broker.bootstrap_servers, route)
    router.create(stays={}, deleted={}, shrinks={})
    sent = [Record(b"k", random.Random(n).randbytes(3000), (), NOW + n) for n in range(4)]
    names = ["deleted", "shrinks", "stays"]
    with router.start():
        assert router.forward(names, sent[:1]) == {}
        router.delete("deleted")
        assert router.forward(names, sent[1:2]) == {"destination.missing": 1}
        router.create(deleted={})
        set_topic_config(router.servers, f"{router.prefix}shrinks", "max.message.bytes", "2000")
        assert router.forward(names, sent[2:3]) == {"destination.too_large": 1}
        set_topic_config(router.servers, f"{router.prefix}shrinks", "max.message.bytes", "9000")
        assert router.forward(names, sent[3:]) == {}
    assert [router.read(name) for name in names] == [sent[2:], [*sent[:2], sent[3]], sent]


@pytest.mark.parametrize("route", ROUTES)
def test_a_destination_that_returns_while_its_transaction_is_given_up_stops_no_other(broker, monkeypatch, route):
    router, blame = Router(broker.bootstrap_servers, route), RecordWriter.blame
    router.create(stays={}, returns={})
    sent = [Record(b"k", b"v", (), NOW)]

    def blame_after_the_return(writer):
        monkeypatch.undo()
        router.create(returns={})
        return blame(writer)

    with router.start():
        described = Demand(frozenset([f"{router.prefix}returns"]))
        router.output.topics.destinations.prepare(described)  # the producer does not know it yet
        router.delete("returns")
        monkeypatch.setattr(RecordWriter, "blame", blame_after_the_return)
        assert router.forward(["returns", "stays"], sent) == {}
    assert router.read("returns") == router.read("stays") == sent


@pytest.fixture
def lasting_descriptions(monkeypatch):
    """Only a failed transaction tells the job of a change, however slow the test is."""
    monkeypatch.setattr(destinations, "DESCRIPTION_SECONDS", 3600)
    monkeypatch.setattr(destinations, "LIMITS_SECONDS", 3600)


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.usefixtures("lasting_descriptions")
def test_a_transaction_that_could_add_no_partition_is_repeated(broker, route):
    """The brokers know nothing of such a transaction, and refuse to abort it."""
    router = Router(broker.bootstrap_servers, route)
    router.create(stays={}, deleted={})
    sent = [Record(b"k", b"v", (), NOW + n) for n in range(2)]
    with router.start():
        assert router.forward(["deleted", "stays"], sent[:1]) == {}
        router.delete("deleted")
        router.output.budget.notice(SLOW)  # so that the offsets, which would begin the transaction, come last
        assert router.forward(["deleted", "stays"], sent[1:]) == {"destination.missing": 1}
    assert router.read("stays") == sent


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("is_noticed", [True, False], ids=["before the transaction", "in the transaction"])
@pytest.mark.usefixtures("lasting_descriptions")
def test_a_destination_that_returns_with_fewer_partitions_gets_its_records(broker, monkeypatch, route, is_noticed):
    router = Router(broker.bootstrap_servers, route)
    router.create(8, stays={}, returns={})
    sent = [Record(b"k%d" % n, b"v", (), NOW + n) for n in range(40)]
    with router.start():
        assert router.forward(["returns", "stays"], sent[:20]) == {}
        router.delete("returns")
        router.create(2, returns={})
        if is_noticed:
            monkeypatch.setattr(destinations, "DESCRIPTION_SECONDS", 0)
        assert router.forward(["returns", "stays"], sent[20:]) == {}
    assert (router.read("returns"), router.read("stays")) == (sent[20:], sent)


@pytest.mark.usefixtures("lasting_descriptions")
def test_a_tenant_may_delete_and_recreate_the_topic_of_its_alerts(broker):
    router = Router(broker.bootstrap_servers, "rows", forwards=False)
    router.create(stays={}, returns={})
    topics = [router.prefix + name for name in ("returns", "stays")]
    values = [msgspec.msgpack.encode((topic, [], b"{}")) for topic in topics]
    alerts = rows.record_batch(Kind.NOTIFICATION_WITH_TOPIC, [b"s", b"t"], values)
    with router.start():
        assert router.commit(alerts) == {}
        router.delete("returns")
        assert router.commit(alerts) == {"destination.missing": 1}
        router.create(returns={})
        assert router.commit(alerts) == {}
    assert [len(committed(router.settings, topic)) for topic in topics] == [1, 3]


@pytest.mark.parametrize(
    ("route", "kind", "topic_of"), [("table", Kind.STATE, state_topic_of), ("rows", Kind.ALERT_LOG, alert_topic_of)]
)
def test_the_jobs_own_topics_are_written_once_by_a_replaced_producer(broker, monkeypatch, route, kind, topic_of):
    def fail_once(writer):
        monkeypatch.undo()
        writer.flush()
        raise KafkaException(KafkaError(KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER, fatal=True))

    router = Router(broker.bootstrap_servers, route, forwards=False)
    create_alert_topic(router.settings)
    with router.start():
        monkeypatch.setattr(RecordWriter, "flush", fail_once)
        assert router.commit(rows.record_batch(kind, [b"a", b"b"], [b"1", b"2"])) == {}
    assert [record.key() for record in committed(router.settings, topic_of(router.settings))] == [b"a", b"b"]


@pytest.fixture
def steps(monkeypatch):
    """Lists the numbers of topics that are described, and the beginnings and the ends of transactions."""
    seen, fetch = [], TopicDescriptions._fetch

    def counted(self, topics, *more):
        fetch(self, topics, *more)
        seen.append(len(topics))

    for name in ("begin", "commit"):

        def noted(self, *more, name=name):
            seen.append(name)
            getattr(super(Producer, self), f"{name}_transaction")(*more)

        monkeypatch.setattr(Producer, f"{name}_transaction", noted, raising=False)
    monkeypatch.setattr(TopicDescriptions, "_fetch", counted)
    monkeypatch.setattr(RecordWriter, "_watch", lambda self: None)  # a busy machine can be slow to acknowledge
    return seen


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.usefixtures("lasting_descriptions")
def test_destinations_are_described_together_and_before_the_transaction(broker, steps, route):
    router, sent = Router(broker.bootstrap_servers, route), [Record(b"k", b"v", (), NOW)]
    router.create(sound={})
    names = ["sound", *(f"missing-{number}" for number in range(300))]
    with router.start():
        steps.clear()
        for _ in range(2):
            assert router.forward(names, sent) == {"destination.missing": 300}
    assert steps == [301, 300, "begin", "commit", 300, "begin", "commit"]


@pytest.mark.usefixtures("lasting_descriptions")
def test_a_task_commits_before_it_describes_a_further_destination(broker, steps, monkeypatch):
    monkeypatch.setattr(task_output, "HELD_BYTES", 0)
    router, sent = Router(broker.bootstrap_servers, "tasks"), Record(b"k", b"v", (), NOW)
    router.create(a={}, b={})

    def to(name):
        value = msgspec.msgpack.encode((router.prefix + name, None, router.original(sent, 0)))
        return rows.record_batch(Kind.FORWARDED, [sent.key], [value])

    with router.start():
        steps.clear()
        assert router.commit(to("a"), rows.boundary_row({0: 1}), to("a"), rows.boundary_row({0: 2}), to("b")) == {}
    assert steps == [1, "begin", "commit", 1, "begin", "commit"]
    assert (router.read("a"), router.read("b")) == ([sent, sent], [sent])


def test_a_task_that_times_out_inside_an_event_measures_it_to_its_end(broker, monkeypatch):
    router, sent = Router(broker.bootstrap_servers, "tasks"), Record(b"k", b"v", (), NOW)
    router.create(a={})
    value = msgspec.msgpack.encode((f"{router.prefix}a", None, router.original(sent, 0)))
    records = rows.record_batch(Kind.FORWARDED, [sent.key], [value])
    timeouts, record_timeout, write_batches = [], TransactionBudget.record_timeout, RecordWriter.write_batches

    def time_out_once(writer, batches):
        if not timeouts:
            raise Overdue
        return write_batches(writer, batches)

    def noted(budget, size, events, *more):
        timeouts.append((size, events))
        record_timeout(budget, size, events, *more)

    monkeypatch.setattr(task_output, "HELD_BYTES", 0)
    monkeypatch.setattr(RecordWriter, "write_batches", time_out_once)
    monkeypatch.setattr(TransactionBudget, "record_timeout", noted)
    with router.start():
        assert router.commit(records, records[:0], records, rows.boundary_row({0: 2}), records) == {}
    assert timeouts == [(2 * records.nbytes, 2)]
    assert router.read("a") == [sent] * 3


def test_a_destination_is_blamed_for_a_record_that_the_producer_refuses_at_once(broker):
    router, sent = Router(broker.bootstrap_servers), Record(b"k", bytes(3000), (), NOW)
    router.create(a={})
    name = f"{router.prefix}a"
    producer = Producer({"bootstrap.servers": router.servers, "message.max.bytes": 2000})
    with router.start():
        writer = RecordWriter(router.settings, router.output.topics, producer, FailedRecords())
        writer.checks.prepare(Demand(frozenset([name])))
        with pytest.raises(KafkaException):
            writer.write([(Kind.FORWARDED, sent.key, msgspec.msgpack.encode((name, None, router.original(sent, 0))))])
        assert "MSG_SIZE_TOO_LARGE" in writer.blame()[name]


@pytest.mark.parametrize("route", MODES)
def test_records_that_are_older_than_their_destinations_retention_are_counted(broker, route):
    router, day = Router(broker.bootstrap_servers, route), {"retention.ms": str(DAY)}
    router.create(
        short=day,
        small=day | {"max.message.bytes": "2000"},
        forever={"retention.ms": "-1"},
        stamped=day | {"message.timestamp.type": "LogAppendTime"},
        compacted=day | {"cleanup.policy": "compact"},
    )
    sent = [Record(b"k", b"v", (), NOW - days * DAY) for days in (3, 2, 0)]
    with router.start():
        assert router.forward(["short", "small", "forever", "stamped", "compacted"], sent) == {}
    assert router.past_retention == {f"{router.prefix}short": 2, f"{router.prefix}small": 2}


def test_a_job_that_notifies_checks_prefixes_and_places_unmatched_records_like_java(broker):
    router = Router(broker.bootstrap_servers, forwards=False)
    router.create(a={})
    sent = draw_records(40, millis=NOW)
    originals = [msgspec.msgpack.encode(router.original(one, n)) for n, one in enumerate(sent)]
    values = [msgspec.msgpack.encode((router.prefix + name, [], b"{}")) for name in ("a", "b", "b", "rest")]
    with router.start(), router.client() as client:
        assert router.commit(rows.record_batch(Kind.UNMATCHED, [one.key for one in sent], originals)) == {}
        reasons = router.commit(rows.record_batch(Kind.NOTIFICATION_WITH_TOPIC, [b"s"] * 4, values))
        assert reasons == {"destination.missing": 2, "notification.topic_not_permitted": 1}
        router.create(b={})
        assert len(client.replay(client.dead_letters(reason="destination")).sent) == 2
        assert client.notification_topics(None, True)[1:] == [f"{router.prefix}a", f"{router.prefix}b"]
    assert router.read("rest") == sent
    assert [len(committed(router.settings, router.prefix + name)) for name in "ab"] == [1, 2]


@pytest.mark.exhaustive
def test_the_first_unmatched_record_after_a_repair_is_placed_like_java(broker):
    router, sent = Router(broker.bootstrap_servers, forwards=False), Record(b"k0", b"v", (), NOW)
    assert partition_of(sent.key, "murmur2", 3) != partition_of(sent.key, "consistent", 3)
    batch = rows.record_batch(Kind.UNMATCHED, [sent.key], [msgspec.msgpack.encode(router.original(sent, 0))])
    with router.start():
        router.delete("rest")
        assert router.commit(batch) == {"destination.missing": 1}
        router.create(rest={})
        assert router.commit(batch) == {}
    assert router.read("rest") == [sent]


def test_stored_subscriptions_mix_no_alerts_with_records_and_the_ids_header_cannot_be_forged(broker):
    router = Router(broker.bootstrap_servers, "driver", "notifications.ids_header=ids")
    router.create(a={})
    with router.start():
        assert router.forward(["a", "rest"], [Record(b"k", b"", (("ids", b"x"), ("h", b"1")), NOW)], b'["s"]') == {
            "notification.topic_not_permitted": 1
        }
        alerts = rows.record_batch(Kind.NOTIFICATION, [b"s"], [b"{}"])
        assert router.commit(alerts) == {"notification.topic_not_permitted": 1}
    assert router.read("a") == [Record(b"k", b"", (("h", b"1"), ("ids", b'["s"]')), NOW)]
    assert committed(router.settings, router.settings.topics.notifications) == []


@pytest.mark.exhaustive
def test_a_denied_destination_or_one_with_a_hidden_limit_stops_no_other(tmp_path):
    with secure_broker(tmp_path) as secured:
        for route in ("driver", "tasks", "rows", "table"):
            router = Router(secured.plain, route)
            name, prefix = router.settings.job.name, router.prefix
            router.create(open={}, hidden={}, described={}, revoked={}, small={"max.message.bytes": "2000"})
            rules = [
                prefixed(kind, f"{name}-", AclOperation.ALL)
                for kind in (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID)
            ]
            writable = [
                rule for own in ("open", "revoked", "small") for rule in topic(prefix + own, AclOperation.WRITE)
            ]
            secured.allow(CERTIFIED, [*rules, *writable, *topic(f"{prefix}described", AclOperation.DESCRIBE)])
            files = {"ca": secured.authority, "certificate": secured.certificate, "key": secured.key}
            login = {"security.protocol": "SSL"} | {f"ssl.{kind}.location": str(file) for kind, file in files.items()}
            sent = [Record(b"k", random.Random(n).randbytes(size), (), NOW + n) for n, size in enumerate((9, 3000, 9))]
            names = ["hidden", "described", "revoked", "small", "open"]
            with router.start(
                msgspec.structs.replace(router.settings.kafka, bootstrap_servers=secured.mutual, client=login)
            ):
                assert router.forward(names, sent[:1]) == {"destination.denied": 2}
                assert router.forward(names, sent[1:2]) == {"destination.denied": 2, "destination.rejected": 1}
                secured.revoke(CERTIFIED, *topic(f"{prefix}revoked", AclOperation.WRITE))
                assert router.forward(names, sent[2:]) == {"destination.denied": 3}
            assert [router.read(own) for own in names[2:]] == [sent[:2], sent[::2], sent]
            assert Counter(letter.destination for letter in router.letters())[f"{prefix}hidden"] == 3
