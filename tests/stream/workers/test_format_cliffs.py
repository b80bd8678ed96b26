"""Ordinary Avro records need no Python for each value, and no odd one exhausts the memory or stops a task."""

import json
import random
import struct
import tracemalloc
from uuid import UUID

import numpy as np
import pytest

from tests.fuzz.draw_avro import avro_bytes, avro_long
from tests.fuzz.transcoding import compare
from tests.support.schemas.avro_records import record_of
from tests.support.stream.binary_decodings import event_of, plain
from tests.support.stream.worker_records import batch_of
from tests.support.stream.worker_tasks import letters, matched, run, task_for
from tocsin.index.events.decoding.avro_program import Converter
from tocsin.index.events.projection import EVERYTHING, Projection
from tocsin.schemas.errors import TocsinError, ValidationError
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.records.encoding import Encoding
from tocsin.stream.state.startup.config_checks import notification_encoding
from tocsin.stream.tasks.match_task import MatchTask
from tocsin.stream.tasks.spool import SpoolPlan
from tocsin.stream.workers.event_batch import decode_batch
from tocsin.stream.workers.event_formats.table import event_format

DURATION = {"type": "fixed", "name": "D", "size": 12, "logicalType": "duration"}


def array(items):
    return {"type": "array", "items": items}


def array_bytes(items):
    return avro_long(len(items)) + b"".join(items) + b"\0"


def decode(how, values, projection, **options):
    task = MatchTask("", 0, "t", how, 0, "match", True, SpoolPlan("", 0), **options)
    return decode_batch(task, batch_of(*((None, value, []) for value in values)), projection)


def logical(kind, name, **more):
    return {"type": kind, "logicalType": name, **more}


def digits(number):
    return avro_bytes(number.to_bytes(8, "big", signed=True))


USUAL = {
    "date": (logical("int", "date"), lambda rng: avro_long(rng.randint(-719_162, 2_932_896))),
    "time": (logical("int", "time-millis"), lambda rng: avro_long(rng.randrange(86_400_000))),
    "timestamp": (logical("long", "timestamp-micros"), lambda rng: avro_long(rng.randint(-(2**55), 2**57))),
    "local": (logical("long", "local-timestamp-millis"), lambda rng: avro_long(rng.getrandbits(42))),
    "cents": (logical("bytes", "decimal", precision=30, scale=2), lambda rng: digits(rng.randint(-9999, 9999))),
    "tiny": (logical("bytes", "decimal", precision=30, scale=22), lambda rng: digits(rng.getrandbits(53))),
    "uuid": (logical("string", "uuid"), lambda rng: avro_bytes(str(UUID(int=rng.getrandbits(128))).encode())),
    "float": ("float", lambda rng: struct.pack("<I", rng.getrandbits(1) << 31 | rng.randrange(0x7F80_0000))),
    "fraction": ("float", lambda rng: struct.pack("<f", rng.uniform(-1, 1) * 10 ** rng.randint(-6, 8))),
    "power": ("float", lambda rng: struct.pack("<f", 2.0 ** rng.randint(-149, 127))),
}


@pytest.mark.parametrize("name", USUAL)
def test_usual_values_equal_those_of_the_reference_without_a_call_for_each(monkeypatch, name):
    (kind, draw), rng, calls, convert = USUAL[name], random.Random(1), [], Converter.__call__
    monkeypatch.setattr(Converter, "__call__", lambda self, raw: calls.append(raw) or convert(self, raw))
    values = [(array_bytes([draw(rng) for _ in range(200)]), []) for _ in range(10)]
    assert not any(compare(plain(record_of(("a", array(kind)))), values))
    assert len(calls) < 5


def test_unusual_values_beside_usual_ones_equal_those_of_the_reference():
    uuid = "123e4567-e89b-12d3-a456-426614174000"
    fields = {
        "cents": [digits(number) for number in (1, 2**53 - 1, 2**53 + 1, -(2**53) - 100, 100)] + [avro_bytes(b"")],
        "uuid": [avro_bytes(text.encode()) for text in (uuid, uuid.upper(), uuid[1:] + "-", uuid.replace("-", ""))],
        "date": [avro_long(days) for days in (-719_163, 0, 2_932_897)],
        "time": [avro_long(millis) for millis in (-1, 0, 86_400_000)],
        "float": [struct.pack("<f", float(text)) for text in ("nan", "inf", "-inf", "-0.0", "19.99", "1e10")],
    }
    schema = record_of(*((name, array(USUAL[name][0])) for name in fields))
    assert compare(plain(schema), [(b"".join(map(array_bytes, fields.values())), [])]) == [False]


@pytest.mark.parametrize("tail", [None, DURATION], ids=["compiled", "reference"])
def test_a_body_that_no_notification_can_hold_is_cut_off_but_stays_too_large(tail):
    row = record_of(("n" * 190, ["null", "double"])) | {"name": "Row"}
    how = plain(record_of(("rows", array(row)), ("tail", tail or "null")))
    items = [[b"\0"] * 100_000, [b"\2" + bytes(8)] * 100, [b"\2" + bytes(8)] * 101]
    values = [array_bytes(one) + bytes(12 if tail else 0) for one in items]
    limit = len(event_format(how, "t").encode_body(values[1], None))
    decoded = decode(how, values, Projection(), encoding=Encoding(max_body_bytes=limit))
    huge, fitting, larger = decoded.encode_bodies(np.arange(3))
    assert limit < len(huge) < limit + 300
    assert len(json.loads(fitting)["rows"]) == 100
    assert len(larger) > limit
    assert decoded.slow_events == (3 if tail else 0)
    assert [decoded.find_wrong_body(random.Random(seed)) for seed in range(8)] == [None] * 8


def test_the_limit_on_bodies_is_that_of_the_producer():
    settings = load_settings(None, ["kafka.client.message.max.bytes=5000000"], {})
    assert notification_encoding(settings).max_body_bytes == 5_000_000


def test_a_block_keeps_no_documents_of_slow_events():
    how = plain(record_of(("rows", array(record_of(("a", "int")) | {"name": "Row"})), ("tail", DURATION)))
    values = [array_bytes([b"\2"] * 1000) + bytes(12)] * 20
    decode(how, values[:1], EVERYTHING)
    tracemalloc.start()
    decoded = decode(how, values, EVERYTHING)
    kept = tracemalloc.take_snapshot().filter_traces([tracemalloc.Filter(True, "*/codecs/*")])
    tracemalloc.stop()
    assert decoded.slow_events == 20
    assert sum(trace.size for trace in kept.traces) < 200_000  # the documents have 3.7 MB
    assert decoded.block.documents[7]["rows"] == [{"a": 1}] * 1000


@pytest.mark.parametrize("size", ["4", 4.0, [4], None])
def test_a_fixed_whose_size_is_no_integer_makes_the_schema_invalid(size):
    how = plain(record_of(("id", "int"), ("hash", {"type": "fixed", "name": "Hash", "size": size})))
    with pytest.raises(TocsinError, match="invalid Avro schema: fixed size must be"):
        event_of(how, b"\2abcd")


def test_a_fixed_of_size_0_takes_no_bytes(tmp_path):
    how = plain(record_of(("a", {"type": "fixed", "name": "Empty", "size": 0}), ("b", "Empty"), ("id", "int")))
    answers = run(task_for(tmp_path, {"s": "id = 1"}, 1), batch_of((None, b"\2", [])), decoding=how, include_event=True)
    assert (matched(answers, 1), letters(answers)) == ([["s"]], [])


def test_a_record_that_only_the_scanner_accepts_does_not_stop_the_task(tmp_path, monkeypatch):
    def reject(*_):
        raise ValidationError("event.avro", "the decoders disagree")

    how = plain(record_of(("id", "int"), ("m", {"type": "map", "values": "int"})))
    for name in ("decode", "encode_body"):
        monkeypatch.setattr(event_format(how, "orders"), name, reject)
    values = [b"\2\0", b"\2\4\2k\0\2k\0\0"]  # the kernel writes no body with a repeated key
    task, batch = task_for(tmp_path, {"s": "id = 1"}, 1), batch_of(*((None, value, []) for value in values))
    assert matched(run(task, batch, decoding=how), 2) == [["s"], ["s"]]
    decoded = decode_batch(MatchTask("", 0, "orders", how, 0, "match", True, task.spool), batch, Projection())
    assert decoded.events[0].attributes["id"] == (1,)
    written, missing = decoded.encode_bodies(np.arange(2))
    assert written == b'{"id":1,"m":{}}'
    assert missing.startswith(b"the body cannot be written: the decoders disagree")
    assert len(missing) > task.encoding.max_body_bytes
