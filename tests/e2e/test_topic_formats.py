"""One job reads three topics of three formats, with bodies, a policy and a kill."""

import json
import signal
from collections import Counter

import pytest

from tests.e2e.harness import JobUnderTest, Topics, started
from tests.fuzz.draw_avro import varint
from tests.fuzz.draw_protobuf import tagged
from tests.support.schemas.avro_records import body, record_of
from tests.support.stream.binary_decodings import descriptor_set
from tests.support.stream.console import in_process

SCHEMA = record_of(("id", "int"), ("levels", {"type": "array", "items": "int"}))
FORMATS = {
    "orders": (lambda id_: tagged(1, 0, varint(id_)), {"lines": []}),
    "rows": (lambda id_: body(SCHEMA, {"id": id_, "levels": [7, 7]}), {"levels": [7, 7]}),
    "web": (lambda id_: json.dumps({"id": id_, "page": "/"}), {"page": "/"}),
}
"""The record for an id, and the other fields of its body."""


@pytest.mark.exhaustive
def test_each_topic_is_notified_once_in_its_format(broker, tmp_path):
    (tmp_path / "shop.desc").write_bytes(descriptor_set())
    (tmp_path / "row.avsc").write_text(json.dumps(SCHEMA))
    topics = Topics()
    names = {kind: f"{topics.prefix}.{kind}" for kind in FORMATS}
    settings = {
        "topics.events": ",".join(names.values()),
        "events.format": "protobuf",
        "events.schema_file": tmp_path / "shop.desc",
        "events.message": "shop.Order",
        f"events.by_topic.{names['rows']}.format": "avro",
        f"events.by_topic.{names['rows']}.schema_file": tmp_path / "row.avsc",
        f"events.by_topic.{names['web']}.format": "json",
    }
    job = JobUnderTest(broker.bootstrap_servers, topics, tmp_path, include_event="true", **settings)

    def send(ids):
        return {
            kind: client.send_all(names[kind], [("key", encode(id_)) for id_ in ids])
            for kind, (encode, _) in FORMATS.items()
        }

    def await_all():
        for name in names.values():
            client.await_committed(job.events_group, name)

    with started(job, broker.bootstrap_servers) as client:
        policy = {"per": "$topic", "cooldown": "1h"}
        client.subscribe({"all": {"filter": "id > 0"}, "first": {"filter": "id > 100", "alert": policy}})
        places = send(range(1, 101))
        client.send(names["orders"], "key", tagged(1, 2, b"another message"))
        await_all()
        job.arm("events.produced", signal.SIGKILL)
        send(range(101, 201))
        job.await_gone()
        job.start()
        await_all()
        assert job.stop() == 0
        client.drain()

    found = Counter((one["subscription"], one["event"]["topic"], one["event_body"]["id"]) for one in client.found)
    expected = [("all", name, id_) for name in names.values() for id_ in range(1, 201)]
    assert found == Counter(expected + [("first", name, 101) for name in names.values()])
    for one in client.found:
        others = FORMATS[one["event"]["topic"].rpartition(".")[2]][1]
        assert one["event_body"] == {"id": one["event_body"]["id"]} | others
    assert [letter["value"] for letter in client.letters] == [tagged(1, 2, b"another message")]

    settings |= {"kafka.bootstrap_servers": broker.bootstrap_servers, "job.index_dir": tmp_path / "index"}
    options = [f"--set={name}={value}" for name, value in settings.items()]
    assert json.loads(in_process("preview", "id > 100", "--json", *options).stdout)["matches"] == 300
    for kind, ((partition, offset), *_) in places.items():
        result = in_process("verify", f"--event={names[kind]}/{partition}/{offset}", *options)
        assert result.exit_code == 0, result.output
