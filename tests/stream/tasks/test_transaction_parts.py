"""Where a micro-batch's rows are cut into transactions. Spark returns rows of all kinds in one batch."""

import msgspec
import pyarrow as pa
import pytest

from tocsin.schemas.records import DeadLetter
from tocsin.stream.base.common.offsets import SourceTopics
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.transaction_parts import TransactionParts, separate_dead_letters, topic_row

TOPICS = SourceTopics(("a", "b"))


def event(offset, size):
    return [
        rows.record_batch(rows.Kind.NOTIFICATION, [b"k"] * 2, [bytes(size // 2)] * 2),
        rows.boundary_row({0: offset + 1}),
    ]


pytestmark = pytest.mark.core


def test_a_part_ends_at_its_bytes_and_a_shortened_one_before_a_large_event():
    summary = rows.record_batch(rows.Kind.COUNTS, [None], [bytes(999)])
    batches = [topic_row(TOPICS, "a"), *event(0, 10), *event(1, 20), summary, topic_row(TOPICS, "b"), *event(0, 500)]
    batches += [rows.boundary_row({0: 3}), *event(3, 2)]
    joined = pa.Table.from_batches(batches).combine_chunks().to_batches()
    parts = TransactionParts([batches[0].slice(0, 0), *joined], end := {0: 9, 1: 9}, 100, 100)
    assert (len(list(parts.rows(100))), parts.size, parts.is_divisible) == (6, 530, True)
    parts.shorten(100)
    found = []
    while not parts.done:
        values = [value for kind, _, value in parts.rows(100) if kind == rows.Kind.NOTIFICATION]
        assert parts.size == sum(map(len, values))
        found.append((parts.size, parts.offsets, parts.boundary, parts.is_divisible))
        parts.accept()
    assert found == [(30, {0: 2}, {0: 2}, True), (500, {1: 1}, {1: 1}, False), (2, end, {1: 4}, False)]


def test_separated_dead_letters_are_in_offset_order_and_omit_the_committed_ones():
    letters = [DeadLetter(None, b"", "r", "m", "t", *place) for place in ((1, 7), (0, 5), (0, 2), (0, 3))]
    parts = TransactionParts(separate_dead_letters([rows.dead_letter_rows(letters)], {0: 3}), {0: 9, 1: 9}, 100, 100)
    for partition, offset in ((0, 3), (0, 5), (1, 7)):
        [(_, _, value)] = parts.rows(1)
        assert msgspec.msgpack.decode(value, type=DeadLetter).offset == offset
        assert parts.offsets == {partition: offset + 1}
        parts.accept()
