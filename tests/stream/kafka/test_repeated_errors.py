"""An error that the Kafka clients repeat is logged once, and then as a count."""

import logging
import re
import socket

import pytest
from confluent_kafka import Producer

from tests.support.waiting import wait_for
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import client_config, repeated_errors
from tocsin.stream.kafka.repeated_errors import RepeatedErrors

REFUSED = (
    "FAIL [tocsin#{}] [thrd:{name}]: {name}: Connect to ipv4#{} failed: Connection refused "
    "(after {}ms in state CONNECT)"
)


@pytest.fixture
def log(monkeypatch):
    """A logger with the filter of ``tocsin.kafka``. Its ``lines`` are what a host's handler receives."""
    monkeypatch.setattr(repeated_errors, "INTERVAL_SECONDS", 1.0)
    logger, handler = logging.Logger("own"), logging.Handler()
    logger.lines = []
    handler.emit = lambda record: logger.lines.append(record.getMessage())
    logger.addHandler(handler)
    logger.addFilter(RepeatedErrors(logger))
    return logger


def test_all_clients_log_through_the_filter():
    assert any(
        isinstance(one, RepeatedErrors) for one in client_config.common(load_settings(None, [], {}))["logger"].filters
    )


def test_real_clients_report_a_refused_connection_once_and_then_its_count(log):
    def has_counted():
        for producer in producers:
            producer.poll(0.01)
        return any(re.fullmatch(r"FAIL \S+ Connect to .* refused \(\d+ more in 1 s\)", line) for line in log.lines)

    with socket.socket() as unused:  # bound, but not listening
        unused.bind(("127.0.0.1", 0))
        settings = load_settings(None, [f"kafka.bootstrap_servers=127.0.0.1:{unused.getsockname()[1]}"], {})
        producers = [Producer(client_config.producer(settings) | {"logger": log}) for _ in range(5)]
        wait_for(has_counted, 30)
    assert len([line for line in log.lines if "refused" in line and "more in" not in line]) == 1


def test_only_equal_errors_of_librdkafka_are_counted_and_one_that_has_ended_is_new_again(log):
    first = REFUSED.format("producer-1", "a:1", 0, name="a:1/bootstrap")
    again = REFUSED.format("consumer-2", "a:1", 7, name="GroupCoordinator").replace(": Connect to", ": a:1: Connect to")
    other = REFUSED.format("producer-1", "b:1", 0, name="b:1/2")
    for line in (first, again, other, first, "own", "own"):
        log.error(line)
    log.debug(first)
    wait_for(lambda: len(log.lines) > 5, 30)
    count = "FAIL a:1: Connect to ipv4#a:1 failed: Connection refused (2 more in 1 s)"
    assert log.lines == [first, other, "own", "own", first, count]
    log.error(other)
    assert log.lines[-1] == other


@pytest.mark.parametrize("hosts", [("a", "b"), ("[::1]", "[::2]")])
def test_the_same_error_of_another_broker_is_new_and_each_count_names_its_broker(log, hosts):
    error = "Connection setup timed out in state CONNECT"
    line = "FAIL [tocsin#producer-1] [thrd:{0}]: {0}: " + error + " (after 30001ms in state CONNECT)"
    first, second = (line.format(f"ssl://{host}:9092/{number}") for number, host in enumerate(hosts))
    for one in (first, second, line.format(f"ssl://{hosts[1]}:9092/bootstrap")):
        log.error(one)
    wait_for(lambda: "more in" in log.lines[-1], 30)
    assert log.lines == [first, second, f"FAIL {hosts[1]}:9092: {error} (1 more in 1 s)"]
