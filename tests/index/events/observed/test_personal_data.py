"""Event statistics keep no name or value of an event, and forget even their digests."""

import struct
from types import SimpleNamespace

import pytest

from tests.support.index.event_statistics import digest, observed
from tocsin import Matcher
from tocsin.index.api.projection import reading_of
from tocsin.index.events.observed.histogram import Histogram
from tocsin.index.events.observed.statistics import EVENT_LIMIT, AttributeStatistics, EventStatistics, encode
from tocsin.index.segments import statistics_store
from tocsin.index.segments.statistics_store import HALF_LIFE_SECONDS
from tocsin.schemas.records import Event

pytestmark = pytest.mark.core

MAIL, CARD = "marked.person@mail.example", 4_111_111_111_111_111
EVENT = Event({"mail": (MAIL,), "card": (CARD,), f"balances.{MAIL}": (1,), "kind": ("paid",)})


def sample(text):
    matcher = Matcher()
    matcher.add("s", text)
    return observed(*[EVENT] * 10, reading=reading_of(matcher._snapshot()))


@pytest.mark.parametrize("text", ["kind = 'paid'", "* = 'paid'"])
def test_of_an_attribute_that_no_subscription_names_only_the_presence_is_counted(text):
    found = sample(text)
    for name in ("mail", "card"):
        assert found.attributes[digest(name)] == AttributeStatistics(asked=10, events=10, occurrences=10)


@pytest.mark.parametrize("text", ["mail = 'x' and card = 1", "mail starts with 'marked' and card > 1"])
def test_the_values_that_subscriptions_read_are_digested_or_rounded(text):
    found = sample(text)
    assert found.attributes[digest("mail")].values == {digest(MAIL): 10}
    assert found.attributes[digest("card")].numbers == Histogram((4.111e15,), (4.112e15,), (10,))
    for raw in (b"marked", b"mail", struct.pack(">d", CARD), struct.pack("<q", CARD)):
        assert raw not in encode(found)


def test_the_most_frequent_digest_leaves_the_total_within_20_days_without_events(tmp_path, monkeypatch):
    clock = SimpleNamespace(time=lambda: now)
    monkeypatch.setattr(statistics_store, "time", clock)
    counted = observed(EVENT).attributes[digest("card")].scaled(EVENT_LIMIT)
    statistics_store.add(tmp_path, EventStatistics(EVENT_LIMIT, EVENT_LIMIT, 0, {1: counted}))
    kept = []
    for day in (0, 0.5, 1, 19, 20):
        now = (20_000 + day) * HALF_LIFE_SECONDS
        statistics_store.fold(tmp_path)
        kept.append([own.values[digest(CARD)] for own in statistics_store.read_total(tmp_path).attributes.values()])
    assert kept == [[EVENT_LIMIT], [EVENT_LIMIT], [EVENT_LIMIT / 2], [0.5], []]


def test_a_single_value_is_forgotten_while_its_attribute_stays():
    events = [Event({"card": (CARD,)}), *[Event({"card": (1,)})] * 63]
    (left,) = observed(*events).bounded(0.25).attributes.values()
    assert (left.values, left.numbers.high) == ({digest(1): 63 / 4}, (1,))
