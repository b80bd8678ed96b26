"""A worker's first task imports nothing, because the daemon has done that once for all workers."""

import json
from functools import partial
from io import BytesIO
from typing import get_args

import fastavro
import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from msgspec.structs import replace

from tests.e2e.registry import SchemaRegistry
from tests.support.stream.binary_decodings import descriptor_set
from tests.support.stream.new_worker import run_in_new_worker
from tests.support.stream.worker_records import absorb_task, records
from tests.support.stream.worker_tasks import letters, matched, task_for
from tocsin.index.segments.shards import Shard
from tocsin.schemas.codecs.registry.framing import add_registry_prefix
from tocsin.stream.base.config.kafka_tables import EventFormat
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.spark.heartbeat import beat_batches
from tocsin.stream.spark.preloading import format_features
from tocsin.stream.spark.task_functions import task_function
from tocsin.stream.state.startup.config_checks import event_decoding
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.packed_rows import unpack
from tocsin.stream.workers.indexer import index_records, partition_decoder
from tocsin.stream.workers.shard_candidates import shard_candidates

ORDER = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}

SUBSCRIPTIONS = [
    {"filter": "id = 7 or note has 'late' or note matches 'a+b'", "scope": "id > 0"},
    {"expression": {"op": "in", "attribute": "id", "values": [7]}},
    {"filter": "stem(note, 'english') = 'run' and hour(at, 'Europe/Berlin') = 7"},
    {"event_pattern": {"id": [7]}},
    {"bool_query": {"term": {"id": 7}}},
    {"filter": "id > 1", "alert": {"on_change": True, "per": ["id"]}},
]


def test_indexing_and_matching_json_import_nothing(tmp_path):
    bodies = [*SUBSCRIPTIONS, {"filter": "id = = 7"}]
    subscriptions = records(*((b"%d" % number, body) for number, body in enumerate(bodies)))
    events = records((None, {"id": 7, "note": "late"}), (None, b"{"))
    whole, sharded = (task_for(tmp_path / str(n), {"s": "id = 7 and note has 'late'"}, n) for n in (1, 2))
    (_, indexed, found, _), imported = run_in_new_worker(
        load_settings(None, [], {}),
        (beat_batches, [events]),
        (partial(index_records, absorb_task(tmp_path / "new")), [subscriptions]),
        (task_function(whole, None), [events]),
        (partial(shard_candidates, sharded, Shard(0, 2)), [events]),
    )
    assert [letter.reason for letter in letters(indexed)] == ["filter.syntax"]
    segments = [partition_decoder.decode(row).segment for row in rows.values_of(indexed, rows.Kind.SEGMENT)]
    assert sum(segment.count for segment in segments) == len(SUBSCRIPTIONS)
    assert matched(list(unpack(found)), 2) == [["s"], []]
    assert imported == []


def write_order(format_, folder, registry):
    """Return the settings that a format needs, and the order 7 in it."""
    avro, protobuf, container = b"\x0e", b"\x08\x07", BytesIO()
    fastavro.writer(container, ORDER, [{"id": 7}], codec="deflate")
    (folder / "avro").write_text(json.dumps(ORDER))
    (folder / "protobuf").write_bytes(descriptor_set())
    [file] = FileDescriptorSet.FromString(descriptor_set()).file
    message = [f"events.schema_file={folder / 'protobuf'}", "events.message=shop.Order"]
    url = [f"registry.url={registry.url}"]
    envelope = {"schema": {"type": "struct", "fields": [{"field": "id", "type": "int32"}]}, "payload": {"id": 7}}
    protobuf_id = registry.register_protobuf(file.SerializeToString())
    return {
        "connect_json": ([], json.dumps(envelope).encode()),
        "avro": ([f"events.schema_file={folder / 'avro'}"], avro),
        "avro_container": ([], container.getvalue()),
        "avro_registry": (url, add_registry_prefix(registry.register(ORDER), avro)),
        "protobuf": (message, protobuf),
        "protobuf_delimited": (message, b"\x02" + protobuf),
        "protobuf_registry": (url, add_registry_prefix(protobuf_id, b"\0" + protobuf)),
    }[format_]


@pytest.mark.parametrize("format_", sorted(set(get_args(EventFormat)) - {"json", "bytes"}))
def test_matching_another_format_imports_nothing(tmp_path, format_):
    with SchemaRegistry() as registry:
        given, value = write_order(format_, tmp_path, registry)
        settings = load_settings(None, [f"events.format={format_}", *given], {})
        task = replace(task_for(tmp_path / "index", {"s": "id = 7"}, 1), decoding=event_decoding(settings))
        [found], imported = run_in_new_worker(settings, (task_function(task, None), [records(*[(None, value)] * 100)]))
    assert matched(list(unpack(found)), 100) == [["s"]] * 100
    assert imported == []


def test_the_daemon_forks_with_one_thread_after_importing_everything_optional():
    given = ["job.index_dir=s3://bucket/index", "events.format=protobuf_registry", "notifications.format=avro"]
    settings = load_settings(None, [*given, "registry.url=http://127.0.0.1:1"], {})
    assert format_features(settings) == "avro,protobuf,registry,store"
    assert run_in_new_worker(settings) == ([], [])


def test_a_default_job_pays_for_nothing_optional():
    assert format_features(load_settings(None, [], {})) == ""
