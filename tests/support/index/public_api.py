"""Calls every public method of `Matcher`, on the routes that need different kernels."""

import pickle
import random
import tempfile
import warnings
from datetime import UTC, datetime, timedelta
from unittest import mock

import pandas as pd
import pyarrow as pa

from tests.support.alert_workload import random_event, random_filter, random_policy, vary_policy
from tests.support.index.golden import DATA
from tocsin import Matcher
from tocsin.index.engines.block.translation.strings.string_tests import MAX_PENDING
from tocsin.testing import MemoryClient

NOW = datetime(2026, 1, 1, tzinfo=UTC)
EVENT = {"a": 1, "b": "x", "origin": "JFK", "carrier": "B6", "note": "late snow", "delay": 70}


def call_everything():
    """Fail if a public method was left out, so that a new one has to be added here."""
    public = {name for name in dir(Matcher) if not name.startswith("_")}
    called = set()

    def spy(matcher, name):
        called.add(name)
        return object.__getattribute__(matcher, name)

    with warnings.catch_warnings(action="ignore"), mock.patch.object(Matcher, "__getattribute__", spy):
        _change_and_merge()
        _apply_policies()
        _open_earlier_formats()
        _use_a_client()
    assert public - called == {"open", "load"}, public - called  # these are called on the class


def _search(matcher):
    matcher.match(EVENT)
    matcher.match(EVENT, top=3, group_by="desk", group_limit=2, seed="s")
    for events in ([EVENT] * 3, [EVENT] * 3000, pd.DataFrame([EVENT] * 5), pa.Table.from_pylist([EVENT] * 5)):
        matcher.match_many(events, top=2, seed=range(len(events)))
        matcher.notify(events)


def _change_and_merge():
    matcher = Matcher()
    for part in range(12):  # large enough for loading in columns, and for merges in the background
        bodies = (
            {"filter": f"a = {i % 7} and b != 'y{i}'", "labels": {"desk": str(i % 3)}} for i in range(3000 >> part)
        )
        matcher.add_many((f"{part}-{i}", body) for i, body in enumerate(bodies))
        matcher.match(EVENT)
    for number in range(30):
        matcher.add_many({f"0-{i}": f"a >= {number}" for i in range(number * 20, number * 20 + 120)})
        matcher.add("one", "t matches 'abc[0-9]*[xy]'", scope="a exists")
        matcher.remove(f"1-{number}")
        matcher.match(EVENT, top=1)
    matcher.pause("one")
    matcher.resume("one")
    matcher.match({"a": 1, "t": [f"abc{n}" for n in range(MAX_PENDING + 10)]})
    matcher.explain("0-1", EVENT, top=1)
    assert len(matcher) > len(matcher.subscriptions(labels={"desk": "1"}, prefix="1-")) > 0
    assert matcher.get("one")
    _search(matcher)
    _search(pickle.loads(pickle.dumps(matcher)))


def _apply_policies():
    matcher, rng = Matcher(), random.Random(1)
    for round_ in range(6):
        start = NOW + timedelta(minutes=20 * round_)
        for id_ in map(str, range(40)):
            old = matcher.get(id_)
            policy = vary_policy(rng, {"per": []} | old.alert) if old else random_policy(rng)
            matcher.add(id_, random_filter(rng), alert=policy)
        size = 3000 if round_ == 1 else 60
        matcher.notify(
            [random_event(rng) for _ in range(size)], [start + timedelta(seconds=n / 5) for n in range(size)]
        )
        matcher.advance(start + timedelta(minutes=19))
        matcher.firing()
        with tempfile.TemporaryDirectory() as folder:
            matcher.save(folder)
            Matcher.open(folder).refresh()
            matcher = Matcher.load(folder)
            matcher.firing()


def _open_earlier_formats():
    for folder in sorted(manifests.parent for manifests in DATA.glob("*/manifests")):
        matcher = Matcher.load(folder)
        matcher.match(EVENT)
        matcher.notify([EVENT] * 2)
        matcher.add("new", "a = 1")
        with tempfile.TemporaryDirectory() as copy:
            matcher.save(copy)


def _use_a_client():
    client = MemoryClient()
    client.subscribe("plain", "a = 1")
    client.subscribe("gone", "b exists", alert={"per": "b", "silence": "10m"})
    with client.notifications() as notifications:
        client.publish(EVENT)
        client.advance(timedelta(minutes=11))
        assert len(notifications.poll(0)) == 2
