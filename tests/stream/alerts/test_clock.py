"""The clock of the silences follows the committed offsets."""

from tocsin.stream.alerts.clock import GRACE, MAX_READINGS, UNKNOWN, AlertClock


def test_the_clock_waits_for_the_offsets_of_each_reading_in_bounded_memory():
    clock = AlertClock()
    for second in range(1, 5 * MAX_READINGS):
        clock.add(GRACE + second, {0: second, 1: 7})
    assert len(clock._readings) <= MAX_READINGS
    assert clock.at({0: 10**6, 1: 6}) == UNKNOWN
    assert 4_000 < clock.at({0: 4_100, 1: 7}) <= 4_100
    assert clock.at({0: 10**6, 1: 7}) == clock.at({}) == 5 * MAX_READINGS - 1


def test_the_clock_advances_under_a_steady_lag_of_hours():
    clock, lag = AlertClock(), 20_000
    for second in range(1, 4 * lag):
        clock.add(GRACE + second, {0: second})
        reached = clock.at({0: second - lag})
    assert lag < reached < 3 * lag
