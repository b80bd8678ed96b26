"""Builds a segment in memory from subscriptions."""

from tocsin.index.segments.building import NEW
from tocsin.index.segments.segment import Segment
from tocsin.index.segments.stored_subscriptions import StoredSubscriptions


def build_segment(engine, subscriptions, options=NEW):
    return Segment.of_rows(engine, StoredSubscriptions.for_build(subscriptions), options)
