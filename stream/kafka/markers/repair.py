"""Writes a dropped marker, by an empty transaction of the same id with the same outcome.

Taking an id erases its outcome. But the coordinator stores the timeout of the new producer in the same write, so a
repair notes a commit there. Whoever finds that timeout finishes the commit, and an id without an outcome or a note has
aborted. If the process dies inside the empty transaction, the timeout is also the time that the next start has.
"""

import time
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from confluent_kafka import KafkaError

from tocsin.stream.base.config.job_log import log_warning
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.client_config import COMMIT_NOTES
from tocsin.stream.kafka.clients import PartitionKey
from tocsin.stream.kafka.destinations import name_topics
from tocsin.stream.kafka.markers.coordinators import Coordinators, Leader, Transaction
from tocsin.stream.kafka.markers.java_client import RequestFailed

ONGOING = "Ongoing"
AT_REST = ("Empty", "CompleteCommit", "CompleteAbort")

PLAIN_TIMEOUT_MS = 10_000
"""The timeout of a repair that aborts."""

LAST_EPOCH = 32_766
"""Beyond it, an id gets a new producer id, whose markers would not concern the open records."""

RIVAL_SECONDS = 0.5
"""Taking an id aborts its ongoing transaction, whatever the epoch. So a commit lets a rival's request arrive first."""

POLL_SECONDS = 0.01


class Repair(NamedTuple):
    """An id's missing markers: the partitions with their present leaders, and the group if its offsets lack one."""

    seen: Transaction
    commits: bool
    places: Mapping[PartitionKey, Leader]
    group: str


def has_committed(seen: Transaction) -> bool:
    """Return the outcome of a transaction that is at rest."""
    return seen.state == "CompleteCommit" or _has_note(seen)


def end_ongoing(coordinators: Coordinators, seen: Transaction) -> None:
    """Finish an interrupted repair, or fence a producer. Either way the coordinator keeps the outcome."""
    if _has_note(seen):
        coordinators.end(seen, commits=True)
    else:
        coordinators.bump(seen, PLAIN_TIMEOUT_MS)


def is_abandoned(seen: Transaction) -> bool:
    """Return whether an ongoing transaction is a repair's, which anyone may finish."""
    return seen.state == ONGOING and _has_note(seen)


def run_repairs(coordinators: Coordinators, repairs: Sequence[Repair]) -> bool:
    """Write the markers, which fences the ids' producers. Return whether no leader has changed meanwhile.

    Raises
    ------
    RequestFailed
        A step has failed. The ids keep their outcomes, so it is safe to look at them again.
    """
    owned = [_take(coordinators, repair) for repair in repairs]
    if any(repair.commits for repair in repairs):
        time.sleep(RIVAL_SECONDS)
    results = [_write_markers(coordinators, own, repair) for own, repair in zip(owned, repairs, strict=True)]
    return all(results)


def _has_note(seen: Transaction) -> bool:
    return seen.timeout_ms in COMMIT_NOTES


def _take(coordinators: Coordinators, repair: Repair) -> Transaction:
    """Return the id with an epoch that no producer uses, and that has the note if the repair commits."""
    seen = repair.seen
    if (repair.commits and _has_note(seen)) or seen.epoch >= LAST_EPOCH:
        return seen
    for timeout in COMMIT_NOTES if repair.commits else (PLAIN_TIMEOUT_MS,):
        answer = coordinators.bump(seen, timeout)
        if answer["errorCode"] != KafkaError.INVALID_TRANSACTION_TIMEOUT:
            break
    if answer["errorCode"]:
        raise RequestFailed(f"cannot take the id {seen.name}: {KafkaError(answer['errorCode']).str()}")
    return seen._replace(epoch=answer["producerEpoch"])


def _write_markers(coordinators: Coordinators, own: Transaction, repair: Repair) -> bool:
    group_leader = repair.group and coordinators.group_leader(own.coordinator, repair.group)
    if repair.group:
        coordinators.add_offsets(own, repair.group)
    if repair.places:
        coordinators.add_partitions(own, repair.places)
    coordinators.end(own, repair.commits)
    _await_rest(coordinators, own.name)
    topics = {topic for topic, _ in repair.places}
    leaders = coordinators.leaders(own.coordinator, topics)
    if any(leaders.get(place) != leader for place, leader in repair.places.items()):
        return False
    if repair.group and coordinators.group_leader(own.coordinator, repair.group) != group_leader:
        return False
    outcome = "commit" if repair.commits else "abort"
    log_warning(f"Kafka may have dropped the {outcome} of {own.name} in {_name(topics, repair.group)}; it was repeated")
    return True


def _await_rest(coordinators: Coordinators, name: str) -> None:
    end = time.monotonic() + client_config.REQUEST_SECONDS
    while any(seen.state not in AT_REST for seen in coordinators.describe([name])):
        if time.monotonic() > end:
            raise RequestFailed(f"the markers of {name} are not written yet")
        time.sleep(POLL_SECONDS)


def _name(topics: Collection[str], group: str) -> str:
    return " and ".join(filter(None, [name_topics(topics) if topics else "", group and "its offsets"]))
