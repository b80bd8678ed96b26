"""The driver takes more than 1,000 records only while it is predicted to be faster than Spark."""

import pytest

from tocsin.stream.queries.driver_limit import RECENT_STEPS, DriverLimit

pytestmark = pytest.mark.core


def run_spark(limit, records, cpu_seconds, seconds):
    limit.note_declined(100.0)  # while following
    limit.note_declined(100.0 + seconds / 2)  # in the micro-batch
    limit.note_spark_step(records, cpu_seconds, 100.0 + seconds)


def test_the_limit_stays_until_spark_has_been_timed():
    limit = DriverLimit()
    assert limit.records == 1_000
    limit.note_driver_step(1_000, 0.01)
    assert limit.records == 1_000


@pytest.mark.parametrize(
    ("records", "cpu_seconds", "seconds", "wanted"),
    [
        pytest.param(2_000, 0.25, 0.75, 6_000, id="cheap records"),
        pytest.param(2_000, 8.0, 0.75, 1_000, id="costly records on many cores"),
        pytest.param(500_000, 50.0, 30.0, 20_000, id="a bulk load"),
        pytest.param(0, 0.0, 0.5, 1_000, id="only aborted records"),
    ],
)
def test_a_step_of_spark_predicts_both_times(records, cpu_seconds, seconds, wanted):
    limit = DriverLimit()
    run_spark(limit, records, cpu_seconds, seconds)
    assert limit.records == wanted


def test_a_slow_step_lowers_the_limit_for_a_while_even_if_spark_takes_all_later_ones():
    limit = DriverLimit()
    run_spark(limit, 2_000, 0.25, 0.75)
    limit.note_driver_step(2_000, 1.2)
    for _ in range(RECENT_STEPS):
        assert limit.records == 1_000
        run_spark(limit, 2_000, 0.25, 0.75)
    assert limit.records == 6_000


@pytest.mark.parametrize("spark_seconds", [1.1, 1.6, 8.5])
def test_the_driver_keeps_steps_whose_times_vary_on_busy_cores(spark_seconds):
    limit = DriverLimit()
    run_spark(limit, 2_700, 0.6, spark_seconds)
    for records, seconds in [(3_100, 0.8), (3_100, 1.3), (2_200, 0.7), (3_000, 1.1), (2_600, 0.7)]:
        assert limit.records >= records
        limit.note_driver_step(records, seconds)


def test_the_drivers_own_steps_replace_the_estimate():
    limit = DriverLimit()
    run_spark(limit, 2_000, 0.25, 0.75)
    for _ in range(RECENT_STEPS):
        limit.note_driver_step(2_000, 0.5)
    assert limit.records == 3_000


def test_records_that_the_driver_took_after_all_do_not_count_as_sparks_time():
    limit = DriverLimit()
    limit.note_declined(0.0)
    limit.note_driver_step(1_000, 0.125)
    run_spark(limit, 2_000, 0.25, 0.5)
    assert limit.records == 4_000
