"""Matches JSON records against filters with the block engine."""

import json

import numpy as np

from tests.contract.support import expected, numbered, rows
from tocsin.index.api.event_decoder import EventDecoder
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.events.event_block import NO_TIME, EventBlock
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.limits import DEFAULT_LIMITS


def scanned(matcher, records):
    texts = [json.dumps(record).encode() for record in records]
    return EventDecoder(matcher.projection, DEFAULT_LIMITS).decode_many(texts, np.full(len(texts), NO_TIME), 0)[1]


def opened(*filters):
    return BlockEngine().open(BlockEngine().build(numbered(map(parse_filter, filters))))


def check(filters, *blocks):
    """Compare each block of records with the oracle, scanned and parsed. Return the number of matches."""
    matcher, population, matches = opened(*filters), numbered(map(parse_filter, filters)), 0
    for records in blocks:
        events = [decode_event(json.dumps(record).encode()) for record in records]
        wanted = expected(population, events)
        assert rows(matcher, scanned(matcher, records)) == wanted, (filters, records)
        assert rows(matcher, EventBlock.from_events(events)) == wanted, (filters, records)
        matches += len(wanted)
    return matches
