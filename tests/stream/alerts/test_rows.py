"""The rows that workers write for the alert log, and those that the stage writes as notifications."""

import msgspec
import pyarrow as pa
import pytest

from tests.e2e.registry import SchemaRegistry
from tests.support.alert_workload import as_record
from tests.support.stream.worker_records import absorb_task, records
from tocsin.index.alerts.messages import AlertEvent, Definition, Firing
from tocsin.index.indexing.writer import IndexWriter
from tocsin.index.segments.shards import Shard
from tocsin.schemas.codecs.avro_notification import notification_as_json
from tocsin.stream.alerts.records import alert_rows
from tocsin.stream.encoding.alert_log import decode_events
from tocsin.stream.workers import rows
from tocsin.stream.workers.decoding import Decoding
from tocsin.stream.workers.encoding import Encoding, schema_prefix
from tocsin.stream.workers.indexer import write_shards
from tocsin.stream.workers.matcher import MatchTask
from tocsin.stream.workers.shard_candidates import ORDER
from tocsin.stream.workers.shard_merge import merge_batches
from tocsin.stream.workers.topic_dispatch import match_by_topic, shard_candidates_by_topic
from tocsin.stream.workers.transaction_parts import rows_of


@pytest.mark.parametrize("shards", [1, 3])
def test_each_event_topic_has_its_own_messages_with_the_matches_of_all_shards(tmp_path, shards):
    indexing, policy = absorb_task(tmp_path, shards=shards), {"per": ["$topic"], "on_change": True}
    subscriptions = {id_: as_record(id_, {"filter": "x = 1", "alert": policy}) for id_ in "abcdef"}
    segments = [part.segment for part in write_shards(indexing, 0, subscriptions) if part.segment]
    version = IndexWriter(tmp_path, shards=shards).publish(segments, [], {})
    task = MatchTask(str(tmp_path), version, "one,two", Decoding(), 1, "match", False, indexing.spool, shards=shards)
    for topic in ("one", "two"):
        batch = records((None, {"x": 1}), (None, b"{"), (None, {"x": 2}), partition=3)
        batch = batch.append_column("topic", pa.array([topic] * 3))
        if shards == 1:
            output = match_by_topic(task, iter([batch]))
        else:
            found = [b for n in range(shards) for b in shard_candidates_by_topic(task, Shard(n, shards), iter([batch]))]
            order = [(name, "ascending" if up else "descending") for name, up in ORDER]
            output = merge_batches(task, iter(pa.Table.from_batches(found).sort_by(order).to_batches()))
        logged = [(key, value) for part in output for kind, key, value in rows_of(part) if kind == rows.Kind.ALERT_LOG]
        assert {key for key, _ in logged} == {f"events:{topic}:3".encode()}
        first, last = (event for _, value in logged for event in decode_events(value))
        assert (first.origin, last.origin) == ((topic, 3, 0, None), (topic, 3, 2, None))
        assert first.observed == last.observed == [b'{"$topic":["%b"]}' % topic.encode()]
        assert (b"".join(sorted(id_ for group in first.groups for id_ in group.ids)), last.groups) == (b"abcdef", [])


def test_an_avro_alert_has_the_registry_prefix_of_its_own_topic():
    with SchemaRegistry() as registry:
        encoding = Encoding("avro_registry", (), "main-value", (("url", registry.url),), "main", ("own",))
        event = AlertEvent(0, 0, [], [], ("events", 0, 7, None))
        firings = [Firing(0, Definition(b"s", b"", b"", topic), "firing", b"{}", 0, event) for topic in (b"", b"own")]
        for wanted, (_, _, row) in zip(("", "own"), alert_rows(firings, encoding, "match"), strict=True):
            topic, headers, value = rows.split_topic(row)
            assert (topic, headers) == (wanted, [("tocsin.alert", b'{"key":{},"status":"firing"}')])
            assert value.startswith(schema_prefix(encoding, "match", wanted))
            assert msgspec.json.decode(notification_as_json(value))["event"]["offset"] == 7
