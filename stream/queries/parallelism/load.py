"""How a micro-batch of events has used the job's cores."""

from __future__ import annotations

from dataclasses import dataclass

from tocsin.stream.base.common.offsets import Offsets
from tocsin.stream.commit.task_report import TaskReport
from tocsin.stream.kafka.formats.rows import Counts


@dataclass(frozen=True)
class BatchLoad:
    """The work of one micro-batch.

    Attributes
    ----------
    sizes
        The number of offsets in each partition that had any, by slot.
    tasks
        The reports of the tasks that matched them.
    writing
        The seconds that each partition's task produced records, without its waits. Empty if the driver committed.
    seconds, cores
        The time of matching and committing, and the number of tasks that can run at once.
    is_backlog
        Whether the micro-batch was full, and the brokers took its output in time.
    """

    sizes: Offsets
    tasks: list[TaskReport]
    writing: dict[int, float]
    seconds: float
    cores: int
    is_backlog: bool

    @property
    def matching(self) -> float:
        """The seconds of matching, summed over the tasks."""
        return sum(task.matching for task in self.tasks)

    @property
    def busy_seconds(self) -> float:
        """The time for which the average core matched events or produced records."""
        return (self.matching + sum(self.writing.values())) / self.cores

    @property
    def excess_reading(self) -> float:
        """The seconds by which the average record's task waited longer for its input than it matched, or 0."""
        excess = sum(task.records * (task.reading - task.matching) for task in self.tasks)
        return excess / sum(task.records for task in self.tasks) if excess > 0 else 0.0


def estimate_shard_reports(counts: Counts, sizes: Offsets, shards: int) -> list[TaskReport]:
    """Divide the times of the shards' tasks, which report only their counts, by the sizes of their partitions."""
    scale = 1e9 * shards * sum(sizes.values())
    reading = counts.read_ns / scale
    matching = (counts.decode_ns + counts.match_ns + counts.encode_ns) / scale
    return shards * [
        TaskReport(slot=slot, records=size, reading=size * reading, matching=size * matching)
        for slot, size in sizes.items()
    ]
