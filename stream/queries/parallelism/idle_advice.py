"""Tells the operator once why most cores stay idle during a backlog, unless that is the driver or the brokers."""

from __future__ import annotations

from statistics import median

from tocsin.stream.base.common.offsets import SourceTopics
from tocsin.stream.base.common.wording import LogFunction, format_count
from tocsin.stream.queries.parallelism.load import BatchLoad

BATCHES_IN_A_ROW = 5

OUTLIER = 2.0
"""A host is slow, or a partition hot, if it takes this many times as long as the others."""


class IdleAdvice:
    """Watches the micro-batches of events, in every commit mode."""

    def __init__(self, topics: SourceTopics, log: LogFunction) -> None:
        self._topics = topics
        self._log = log
        self._tasks = 0
        self._in_a_row = 0
        self._is_given = False

    def observe(self, load: BatchLoad) -> None:
        """Record a micro-batch. While splitting still adds tasks, the job may help itself."""
        is_settled = len(load.tasks) < 1.5 * self._tasks
        self._tasks = len(load.tasks)
        self._in_a_row = self._in_a_row + 1 if is_settled and _waits_for_few_tasks(load) else 0
        if self._in_a_row >= BATCHES_IN_A_ROW and not self._is_given:
            self._is_given = True
            share = load.busy_seconds / load.seconds
            self._log(f"this backlog keeps {share:.0%} of {load.cores} cores busy, because {self._explain(load)}")

    def _explain(self, load: BatchLoad) -> str:
        slowest = max(load.tasks, key=lambda task: task.matching)
        own = [task.matching / task.records for task in load.tasks if task.host == slowest.host]
        others = [task.matching / task.records for task in load.tasks if task.host != slowest.host]
        if others and min(own) > OUTLIER * median(others):
            return (
                f"the executor on {slowest.host} takes {median(own) / median(others):.1f} times as long for an event "
                "as the others; replace it, or give the events topic three partitions for each core"
            )
        times = _time_partitions(load)
        slot = max(times, key=times.__getitem__)
        longest = times.pop(slot)
        if times and longest > OUTLIER * median(times.values()):
            topic, partition = self._topics.locate(slot)
            return (
                f"partition {partition} of {topic} is hot, with {load.sizes[slot] / sum(load.sizes.values()):.0%} of "
                "the events; let the producers spread its keys over more partitions"
            )
        return (
            f"its events are in only {format_count(len(load.sizes), 'partition')}; "
            f"spread them over at least {load.cores}, adding partitions if the topic has too few"
        )


def _waits_for_few_tasks(load: BatchLoad) -> bool:
    """Return whether one partition takes most of the time, while most cores have nothing to do."""
    if not load.is_backlog or load.excess_reading:
        return False
    return max(_time_partitions(load).values()) > max(load.seconds / 2, 2 * load.busy_seconds)


def _time_partitions(load: BatchLoad) -> dict[int, float]:
    """Return the seconds that each partition needs on any number of cores: its longest task, and its commits."""
    longest = {task.slot: task.matching for task in sorted(load.tasks, key=lambda task: task.matching)}
    return {slot: longest.get(slot, 0.0) + load.writing.get(slot, 0.0) for slot in load.sizes}
