"""An exception from a signal handler, as a time limit raises it, reaches the caller."""

import signal
from functools import partial

import pytest

from tocsin import Matcher
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.index.updates.loading import loader
from tocsin.schemas.interruptions import raise_if_interrupted

MANY = {f"s{number}": f"a = {number}" for number in range(100)} | {"alone": "b glob '*'"}


class TimeLimit(Exception):
    def expire(self, number, frame):
        signal.signal(number, signal.SIG_IGN)
        raise self


def expire(*_):
    raise TimeLimit


@pytest.fixture(params=[expire, partial(expire, "extra"), TimeLimit().expire], ids=["function", "partial", "method"])
def send_signal(request):
    previous = signal.signal(signal.SIGUSR1, request.param)
    yield partial(signal.raise_signal, signal.SIGUSR1)
    signal.signal(signal.SIGUSR1, previous)


@pytest.mark.parametrize(("owner", "name"), [(loader, "trace"), (BlockEngine, "compile"), (BlockEngine, "build")])
def test_no_call_of_a_step_of_add_many_hides_it(monkeypatch, send_signal, owner, name):
    real, calls, handler = getattr(owner, name), [], signal.getsignal(signal.SIGUSR1)

    def step(*arguments):
        calls.append(name)
        if len(calls) == interrupted_call:
            signal.signal(signal.SIGUSR1, handler)
            send_signal()
        return real(*arguments)

    monkeypatch.setattr(owner, name, step)
    interrupted_call = 0
    Matcher().add_many(MANY)
    assert calls
    matcher = Matcher()
    for interrupted_call in range(1, len(calls) + 1):  # noqa: B007 (the step reads it)
        calls.clear()
        with pytest.raises(TimeLimit):
            matcher.add_many(MANY)
        assert len(matcher) == 0


def test_it_is_not_replaced_by_the_error_of_an_earlier_subscription(send_signal):
    def subscriptions():
        yield "invalid", "a ="
        send_signal()

    with pytest.raises(TimeLimit):
        Matcher().add_many(subscriptions())


def test_it_is_found_as_the_cause_of_another_error(send_signal):
    with pytest.raises(TimeLimit) as caught:
        send_signal()
    wrapper = SystemError()
    wrapper.__context__ = caught.value  # the caller may be handling an earlier one
    raise_if_interrupted(wrapper)
    wrapper.__cause__ = caught.value
    with pytest.raises(TimeLimit):
        raise_if_interrupted(wrapper)
