"""The settings, the commands and the clients follow the format of each topic."""

import json

import pytest
from confluent_kafka import Producer

import tocsin
from tests.support.stream.binary_decodings import descriptor_set
from tests.support.stream.console import in_process
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import PATIENCE, served
from tests.support.stream.worker_tasks import task_for
from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.client.memory.client import MemoryClient
from tocsin.stream.base.config.settings import load_settings


@pytest.fixture
def orders(tmp_path):
    (tmp_path / "shop.desc").write_bytes(descriptor_set())
    own = {"format": "protobuf", "schema_file": tmp_path / "shop.desc", "message": "shop.Order"}
    return [f"--set=events.by_topic.orders.{name}={value}" for name, value in own.items()]


def test_a_topic_has_its_settings_from_a_table_or_the_environment(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    events = {"format": "protobuf", "schema_file": "all.desc"}
    events["by_topic"] = {"a.v1": {"message": "A"}, "web": {"format": "json"}, "b_2": {"message": "B"}}
    variables = {"TOCSIN_EVENTS__BY_TOPIC__B_2__SCHEMA_FILE": "~/b.desc"}
    settings = load_settings({"topics": {"events": ["a.v1", "web", "b_2"]}, "events": events}, (), variables)
    own = map(settings.events.of_topic, settings.topics.event_topics)
    assert [(one.format, one.schema_file, one.message) for one in own] == [
        ("protobuf", "all.desc", "A"),
        ("json", None, None),
        ("protobuf", str(tmp_path / "b.desc"), "B"),
    ]


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ("format=protobuf", "set events.schema_file and events.message"),
        ("message=A", 'events.message requires the format "protobuf"'),
        ("by_topic.b.format=protobuf", "set events.by_topic.b.schema_file and events.by_topic.b.message"),
        ("by_topic.c.format=json", "is for 'c', but topics.events is a, b"),
        ("by_topic.b.start=latest", "a topic has format, schema_file and message"),
        ("by_topic.b.format=bytes", "expected one of json"),
        ("format=bytes by_topic.b.format=json", "cannot be mixed"),
        ("by_topic.b.format=avro_registry", "set registry.url"),
        ("by_topic.b.format=avro by_topic.b.schema_file=gs://bucket/a.avsc", "events.by_topic.b.schema_file"),
    ],
)
def test_inconsistent_formats_are_refused(given, words):
    with pytest.raises(TocsinError, match=words):
        load_settings(None, ["topics.events=a,b", *(f"events.{one}" for one in given.split())], {})


@pytest.mark.parametrize(("topics", "missing"), [("orders", ["lines.price", "page"]), ("orders,web", ["lines.price"])])
def test_preview_names_the_fields_that_the_message_lacks(orders, topics, missing):
    filter_ = "any lines where (sku = 'a' and price > 1) or page = 1 or more.a = 1 or \"$key\" = 'k'"
    result = in_process("preview", filter_, "-", f"--set=topics.events={topics}", *orders, stdin='{"page": 1}')
    warnings = [line for line in result.stderr.splitlines() if "is not a field of shop.Order" in line]
    assert (result.exit_code, [line.split("'")[1] for line in warnings]) == (0, missing)


def test_explain_names_the_fields_that_the_message_lacks(orders, tmp_path):
    options = f"--index={task_for(tmp_path / 'index', {'s': 'page = 1'}, 1).index}", "--set=topics.events=orders,web"
    for topic in ("orders", "web"):
        result = in_process("explain", "s", "-", *options, *orders, stdin=json.dumps({"$topic": topic}))
        assert ("'page' is not a field of shop.Order" in result.stderr) == (topic == "orders")


def test_the_server_names_the_fields_that_the_message_lacks(broker, orders, tmp_path):
    own = [option.removeprefix("--set=").replace("by_topic.orders.", "") for option in orders]
    settings = settings_of_its_own(broker, *own, f"job.index_dir={tmp_path}")
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
    producer.produce(settings.topics.events, b"\x08\7")
    assert producer.flush(PATIENCE) == 0
    with served(settings) as api:
        report = api("POST", "/api/preview", {"filter": "id = 7 or page = 1"}).body
    assert report["matches"] == 1
    assert [warning for warning in report["warnings"] if "'page' is not a field of shop.Order" in warning]


def test_a_file_may_have_envelopes_and_plain_events_if_the_topics_do():
    schema = {"type": "struct", "fields": [{"field": "a", "type": "int32"}]}
    lines = json.dumps({"schema": schema, "payload": {"a": 1}}) + '\n{"a": 1}\n'
    options = "--set=topics.events=web,rows", "--set=events.by_topic.rows.format=connect_json"
    assert json.loads(in_process("preview", "a = 1", "-", "--json", *options, stdin=lines).stdout)["matches"] == 2


@pytest.mark.parametrize("format_", ["avro", "avro_container", "connect_json"])
def test_only_the_memory_client_takes_plain_events_for_another_format(broker, format_):
    settings = {"topics.events": "a,b", "events.by_topic.a.format": format_}
    client = MemoryClient(settings=settings)
    client.subscribe("s", "a = 1")
    with client.notifications() as notifications:
        client.publish({"a": 1})
        client.publish_many([{"a": 2}, {"a": 1}])
        assert [one.event.offset for one in notifications.poll(0)] == [0, 2]
    with (
        tocsin.Client(broker.bootstrap_servers, settings=settings) as real,
        pytest.raises(TocsinError, match="writes JSON"),
    ):
        real.publish({"a": 1})
