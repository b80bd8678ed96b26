"""Wide Avro and Protobuf events through a job that is killed: each notification and alert has the reference's body."""

import json
import signal

import pytest

from benchmarks.formats.encodings import ENCODINGS, serving_schemas
from benchmarks.workloads.change_events import change_events
from tests.e2e.harness import running_job
from tests.support.schemas.event_bodies import encode_record
from tocsin.stream.records.decoding import Decoding, event_decoder

SUBSCRIPTIONS = {
    "paid": {"filter": "after.status = 'PAID'"},
    "first": {"filter": "after.status = 'BACK'", "alert": {"per": "after.customer", "cooldown": "1h"}},
}


@pytest.mark.exhaustive
@pytest.mark.parametrize(("name", "shards"), [("avro", 1), ("protobuf", 1), ("deflate", 2)])
def test_bodies_arrive_once_through_a_kill(broker, tmp_path, name, shards):
    events = change_events(3000)
    values = list(ENCODINGS[name].encode(events))
    with serving_schemas() as url:
        settings = {"events.format": ENCODINGS[name].format, "registry.url": url}
        decode = event_decoder(Decoding(ENCODINGS[name].format, registry=(("url", url),)))
        with running_job(broker.bootstrap_servers, tmp_path, include_event="record", shards=shards, **settings) as pair:
            job, client = pair
            client.subscribe(SUBSCRIPTIONS)
            places = client.send_all(job.topics.events, [("key", value) for value in values[:1000]])
            client.await_committed(job.events_group, job.topics.events)
            job.arm("events.produced", signal.SIGKILL)
            places += client.send_all(job.topics.events, [("key", value) for value in values[1000:]])
            job.await_gone()
            job.start()
            client.await_committed(job.events_group, job.topics.events)
            assert job.stop() == 0
            client.drain()
        rows = [event["after"] for event in events]
        returned = {row["customer"]: n for n, row in reversed(list(enumerate(rows))) if row["status"] == "BACK"}
        wanted = [("first", n) for n in returned.values()]
        wanted += [("paid", n) for n, row in enumerate(rows) if row["status"] == "PAID"]
        numbers = {place: n for n, place in enumerate(places)}
        found = [
            (one["subscription"], numbers[one["event"]["partition"], one["event"]["offset"]]) for one in client.found
        ]
        assert sorted(found) == sorted(wanted)
        for (_, number), notification in zip(found, client.found, strict=True):
            assert notification["event_body"] == json.loads(encode_record(decode(values[number], 0)))
        assert not client.letters
