"""`tocsin.testing`: the client's contract in memory, in both forms, and what only these clients offer."""

import asyncio
import inspect
import json
from datetime import UTC, datetime, timedelta

import pytest

import tocsin
from tests.support.stream.client_contract import ClientContract
from tocsin.testing import AsyncMemoryClient, MemoryClient

pytestmark = pytest.mark.core

START, MINUTE = datetime(2026, 3, 1, tzinfo=UTC), timedelta(minutes=1)


class Blocking:
    """Presents an asynchronous client or stream as a blocking one."""

    def __init__(self, runner, target):
        self._runner, self._target = runner, target

    def __getattr__(self, name):
        async def call(*arguments, **options):
            result = await getattr(self._target, name)(*arguments, **options)
            return Blocking(self._runner, result) if isinstance(result, tocsin.AsyncStream) else result

        return lambda *arguments, **options: self._runner.run(call(*arguments, **options))

    def __next__(self):
        return self.__anext__()

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.close()


class TestMemoryClient(ClientContract):
    def let_a_second_pass(self, client):
        client.advance(timedelta(seconds=1))

    @pytest.fixture
    def client(self):
        with MemoryClient() as client:
            yield client


class TestAsyncMemoryClient(TestMemoryClient):
    @pytest.fixture
    def client(self):
        with asyncio.Runner() as runner, Blocking(runner, AsyncMemoryClient()) as client:
            yield client


def test_the_asynchronous_client_has_every_method_with_its_arguments():
    for_commands = {"event_sender", "notification_reader", "notification_topics"}
    for name, method in inspect.getmembers(tocsin.Client, inspect.isfunction):
        if not name.startswith("_") and name not in for_commands:
            twin = getattr(tocsin.AsyncClient, name)
            assert inspect.signature(twin) == inspect.signature(method)
            assert inspect.iscoroutinefunction(twin) == (name != "notifications")


def test_the_clock_moves_only_when_told_and_ends_cooldowns_and_waits():
    client = MemoryClient(now=START)
    client.subscribe("calm", "load > 90", alert={"cooldown": "10m"})
    client.subscribe("gone", "host exists", alert={"per": "host", "silence": "10m", "expect": [{"host": "never"}]})
    with client.notifications() as stream:
        for host in "ab":
            client.publish({"host": host, "load": 95}, key=host)
        client.advance(10 * MINUTE - timedelta(milliseconds=1))
        client.publish({"load": 95})
        assert [one.subscription for one in stream.poll(0)] == ["calm"]
        client.advance(START + 10 * MINUTE)
        silent = {one.alert.key["host"][0]: (one.event.key, one.event.partition) for one in stream.poll(0)}
        assert silent == {"a": ("a", 0), "b": ("b", 0), "never": (None, -1)}
        client.publish({"load": 95})
        assert [one.event.time for one in stream.poll(0)] == ["2026-03-01T00:10:00.000Z"]
    assert client.most_matched(1) == [tocsin.MatchCount("calm", 4, client.now)]
    with pytest.raises(ValueError, match="cannot go back"):
        client.advance(START)


def test_a_sum_has_its_total_and_counts_the_matches_that_it_ignores():
    client = MemoryClient()
    client.subscribe("spend", "amount exists", alert={"sum": "amount", "over": 0.25, "within": "1h"})
    with pytest.warns(RuntimeWarning, match="a sum ignored 1 match"):
        client.publish_many([{"amount": amount} for amount in (0.1, -1, 0.2)])
    assert [one.alert.total for one in client.notifications(from_beginning=True, timeout=0)] == [0.3]
    assert client.alert_count("spend") == tocsin.AlertCount("spend", 1, 1, 1, 0, ignored=1)


def test_the_settings_of_the_job_apply():
    client = MemoryClient(settings={"job.top": 1, "job.include_event": True, "topics.outputs": "own"})
    client.subscribe("second", "a = 1")
    client.subscribe("first", "a = 1", priority=1, topic="own")
    client.subscribe("run", "b > 0", alert={"per": "a", "on_change": True, "resolved": True})
    client.publish_many([{"a": 1, "b": 1}, {"a": 1, "b": 0}], keys=["shown", "hidden"])
    first, _ = client.notifications(topic="own", from_beginning=True, timeout=0)
    assert (first.subscription, json.loads(bytes(first.event_body))) == ("first", {"a": 1, "b": 1})
    alerts = client.notifications(from_beginning=True, timeout=0)
    assert [(one.alert.status, one.event.key, bool(one.event_body)) for one in alerts] == [
        ("firing", "shown", True),
        ("resolved", None, False),
    ]


def test_a_scope_shows_the_event_that_ends_a_run_and_a_lapse_cites_none():
    client = MemoryClient()
    client.subscribe("run", "b > 0", scope="a = 1", alert={"per": "a", "on_change": True, "resolved": True})
    client.publish_many([{"a": 1, "b": 1}, {"a": 1, "b": 0}, {"a": 1, "b": 1}, {"a": 1}], keys=list("wxyz"))
    client.advance(timedelta(minutes=5))
    cited = [(one.event.key, one.event.partition) for one in client.notifications(from_beginning=True, timeout=0)]
    assert cited == [("w", 0), ("x", 0), ("y", 0), (None, -1)]


def test_json_that_only_the_job_accepts_is_matched_and_included_as_strict_json():
    client = MemoryClient(settings={"job.include_event": True})
    client.subscribe("s", "a = 1")
    client.publish(r'{"a": 1, "b": NaN, "c": "\ud800"}')
    (match,) = client.notifications(from_beginning=True, timeout=0)
    assert json.loads(bytes(match.event_body)) == {"a": 1, "b": None, "c": "\ufffd"}


def test_a_second_member_of_a_group_takes_over_what_the_first_has_not_committed():
    client = MemoryClient()
    client.subscribe("s", "a = 1")
    client.publish_many([{"a": 1}] * 2)
    with client.notifications(group="g") as first:
        second = client.notifications(group="g", timeout=0)
        assert ([next(first).event.offset for _ in range(2)], second.poll(0)) == ([0, 1], [])
    assert [one.event.offset for one in second] == [1]


def test_nothing_reaches_for_kafka():
    with pytest.raises(tocsin.TocsinError, match="no connection to Kafka"):
        MemoryClient("127.0.0.1:1").event_sender()


@pytest.mark.parametrize(
    ("call", "error", "message"),
    [
        (lambda client: client.notifications(labels={"tenant": 7}), TypeError, "labels must map str to str"),
        (lambda client: client.notifications(labels="tenant=7"), TypeError, "labels must map str to str"),
        (lambda client: client.notifications(prefix=None), TypeError, "a prefix must be a str"),
        (lambda client: client.notifications(auto_commit=False), ValueError, "needs a group"),
        (lambda client: client.publish({}, headers={"n": 3}), TypeError, "a header needs"),
        (lambda client: client.publish({}, headers="ab"), TypeError, "a header needs"),
        (lambda client: client.publish({}, headers={"a\0b": "c"}), ValueError, "not printable"),
        (lambda client: client.publish({}, timestamp=datetime(2026, 1, 1)), tocsin.ValidationError, "no time zone"),
        (lambda client: client.publish({}, timestamp=START.replace(year=1969)), tocsin.ValidationError, "1970"),
        (lambda client: client.publish_many([{}], timestamps=START), TypeError, "one time for each event"),
    ],
)
def test_arguments_that_would_be_misread_are_rejected(call, error, message):
    with pytest.raises(error, match=message):
        call(MemoryClient())


def test_replace_takes_no_invalid_scope_for_none():
    with pytest.raises(tocsin.ValidationError) as rejected:
        MemoryClient().replace([tocsin.Subscription("s", "x = 1", scope=False)])
    assert (rejected.value.code, rejected.value.path) == ("subscription.type", "$.scope")


def test_the_dead_letter_of_an_update_says_that_the_previous_version_still_matches():
    client = MemoryClient()
    client.subscribe("s", "x = 1")
    client.subscribe("s", "x = 1", scope="tenant = 'a'", topic="not.listed")
    (letter,) = client.dead_letters()
    assert letter.message.endswith("; any previous version still matches")
    assert client.get("s").scope is None


def test_a_member_that_joined_before_another_filter_committed_is_refused_when_it_reads():
    client = MemoryClient()
    client.replace({"a": "x = 1", "b": "x = 1"})
    client.publish({"x": 1})
    with client.notifications("b", group="g") as second, client.notifications("a", group="g") as first:
        assert first.poll(0) == []  # the first member has all topics
        assert len(second.poll(0)) == 1
        second.commit()
        with pytest.raises(tocsin.TocsinError, match="a group of its own"):
            first.poll(0)
