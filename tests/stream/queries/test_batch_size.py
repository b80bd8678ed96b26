"""The adaptive limit on a micro-batch, and the bound on the output that the driver collects."""

import uuid

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from tests.support.stream.record_batch import publish_record_batch
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import client_config
from tocsin.stream.queries import batch_size
from tocsin.stream.queries.batch_size import MAX_EVENTS, MIN_EVENTS, BatchSize, next_limit
from tocsin.stream.queries.query_plans import QueryPlan
from tocsin.stream.queries.running_queries import start_query
from tocsin.stream.tasks.spool import inline_share


@pytest.mark.parametrize(
    ("events", "seconds", "limit"),
    [
        (60, 0.06, MIN_EVENTS),
        (20_000, 0.4, 100_000),
        (400_000, 8, 100_000),
        (20_000, 30, MIN_EVENTS),
        (10**6, 0, MAX_EVENTS),
    ],
)
def test_the_limit_follows_the_throughput_within_its_bounds(events, seconds, limit):
    assert next_limit(events, seconds) == limit


def test_a_shuffled_micro_batch_takes_twice_the_time():
    assert next_limit(50_000, 2.0, 16, is_shuffled=True) == 100_000


@pytest.mark.parametrize(("tasks", "seconds"), [(16, 2.0), (256, 6.4), (4_000, 20.0)])
def test_the_fixed_cost_of_many_tasks_does_not_shrink_the_limit(tasks, seconds):
    events, fixed = MIN_EVENTS, min(0.012 * tasks, 10)
    for _ in range(50):
        events = next_limit(events, fixed + events / 400_000, tasks)
    assert events == pytest.approx((seconds - fixed) * 400_000, rel=0.01)


@pytest.mark.parametrize(("fixed", "normal"), [(None, 64_000), (10_000, 10_000)])
def test_after_a_stall_the_limit_starts_low_and_grows_as_far_as_is_safe(monkeypatch, fixed, normal):
    monkeypatch.setattr(batch_size, "set_read_limit", lambda query, limit: True)
    size = BatchSize(fixed, stalled_events=4_000, stall_seconds=10)
    size.attach(object())
    limits = [size.limit]
    for seconds in (9.0, 2.5, 1 / 16):
        size.observe(size.limit, seconds)
        limits.append(size.limit)
    assert limits == [1_000, 1_000, 2_000, normal]


def test_spark_applies_a_new_limit_to_the_next_micro_batch(broker, spark, tmp_path, monkeypatch):
    """The limit is not a public part of Spark, so this test guards upgrades."""
    topic, client = f"t{uuid.uuid4().hex[:8]}", {"bootstrap.servers": broker.bootstrap_servers}
    admin = AdminClient(client)
    admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(30)
    monkeypatch.setattr(batch_size, "MIN_EVENTS", 10)
    size, sizes, durations = BatchSize(), [], iter([0.5, 4.0, 60.0, 60.0])

    def handle(frame, _):
        if events := frame.count():
            sizes.append(events)
            size.observe(events, next(durations))

    settings = load_settings(None, [f"kafka.bootstrap_servers={broker.bootstrap_servers}"], {})
    plan = QueryPlan(topic, 1, {}, size.limit, tmp_path, handle, 10)
    query = start_query(spark, plan, client_config.spark_options(settings), handle)
    try:
        size.attach(query)
        publish_record_batch(broker.bootstrap_servers, topic, [b""] * 80)
        query.processAllAvailable()
    finally:
        query.stop()
    assert sizes == [10, 40, 20, 10]


def test_the_output_that_the_driver_collects_does_not_grow_with_the_partitions():
    assert [inline_share(8_000_000, tasks) for tasks in (1, 16, 1_000)] == [8_000_000, 8_000_000, 128_000]
