"""The requests about transactions that a repair needs. An error in an answer raises `RequestFailed`."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from confluent_kafka import KafkaError
from confluent_kafka.admin import AclOperation

from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.clients import PartitionKey
from tocsin.stream.kafka.markers.java_client import Address, JavaClient, Message, RequestFailed, Unsupported
from tocsin.stream.kafka.markers.probe import Probe

GROUP, TRANSACTION = 0, 1
"""The key types of ``FindCoordinator``."""

ID_NOT_FOUND = 105
"""``TRANSACTIONAL_ID_NOT_FOUND``, which librdkafka does not name."""


class Transaction(NamedTuple):
    """A coordinator's view of an id. ``began`` tells the transactions of one epoch apart."""

    name: str
    coordinator: Address
    producer: int
    epoch: int
    state: str
    timeout_ms: int
    began: int


class Leader(NamedTuple):
    """A partition's leader or None, the number of its changes, and whether this client may write there."""

    broker: Address | None
    epoch: int
    is_writable: bool


class Coordinators:
    """Speaks to the coordinators of transactional ids."""

    def __init__(self, java: JavaClient, probe: Probe) -> None:
        self._java = java
        self._probe = probe

    def describe(self, names: Collection[str]) -> list[Transaction]:
        """Return the last transaction of each id that Kafka knows."""
        by_broker, found = defaultdict(list), []
        for name, broker in self._find_anywhere(names).items():
            by_broker[broker].append(name)
        for broker, ids in by_broker.items():
            for one in self._java.ask(broker, "DescribeTransactions", 0, {"transactionalIds": ids})[
                "transactionStates"
            ]:
                if one["errorCode"] != ID_NOT_FOUND:
                    _check(one["errorCode"], f"describe {one['transactionalId']}")
                    state = one["transactionState"], one["transactionTimeoutMs"], one["transactionStartTimeMs"]
                    producer = one["producerId"], one["producerEpoch"]
                    found.append(Transaction(one["transactionalId"], broker, *producer, *state))
        return found

    def leaders(self, coordinator: Address, topics: Collection[str]) -> dict[PartitionKey, Leader]:
        """Return the leaders as a coordinator sees them when it sends markers."""
        request = {
            "topics": [{"name": topic} for topic in topics],
            "allowAutoTopicCreation": False,
            "includeClusterAuthorizedOperations": False,
            "includeTopicAuthorizedOperations": True,
        }
        answer = self._java.ask(coordinator, "Metadata", 8, request)
        brokers, leaders = {one["nodeId"]: _address(one) for one in answer["brokers"]}, {}
        for topic in answer["topics"]:
            is_writable = bool(topic["topicAuthorizedOperations"] >> AclOperation.WRITE.value & 1)
            for one in topic["partitions"]:
                leader = Leader(brokers.get(one["leaderId"]), one["leaderEpoch"], is_writable)
                leaders[topic["name"], one["partitionIndex"]] = leader
        return leaders

    def group_leader(self, coordinator: Address, group: str) -> Address:
        """Return the leader of the partition with a group's offsets, as a coordinator sees it."""
        return self._find(coordinator, GROUP, [group])[group]

    def open_producers(self, leaders: Mapping[PartitionKey, Leader]) -> dict[PartitionKey, set[int]]:
        """Return the producers with an open transaction, for the partitions that this client may read."""
        by_broker: dict[Address, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
        for (topic, partition), leader in leaders.items():
            if leader.broker is not None:
                by_broker[leader.broker][topic].append(partition)
        found = {}
        for broker, topics in by_broker.items():
            request = {"topics": [{"name": name, "partitionIndexes": numbers} for name, numbers in topics.items()]}
            for topic in self._java.ask(broker, "DescribeProducers", 0, request)["topics"]:
                for one in topic["partitions"]:
                    if one["errorCode"] != KafkaError.TOPIC_AUTHORIZATION_FAILED:
                        _check(one["errorCode"], f"list the producers of {topic['name']}")
                        active = (each for each in one["activeProducers"] if each["currentTxnStartOffset"] >= 0)
                        found[topic["name"], one["partitionIndex"]] = {each["producerId"] for each in active}
        return found

    def bump(self, seen: Transaction, timeout_ms: int) -> Message:
        """Take the id if its epoch is still the one seen, and return the response, even one with an error.

        An ongoing transaction is aborted instead. That keeps the outcome, and gives ``CONCURRENT_TRANSACTIONS``.
        """
        request = _identify(seen) | {"transactionTimeoutMs": timeout_ms}
        return self._java.ask(seen.coordinator, "InitProducerId", 3, request)

    def add_offsets(self, own: Transaction, group: str) -> None:
        """Add the partition with a group's offsets to a transaction."""
        answer = self._java.ask(own.coordinator, "AddOffsetsToTxn", 0, _identify(own) | {"groupId": group})
        _check(answer["errorCode"], f"add the group {group} to a transaction of {own.name}")

    def add_partitions(self, own: Transaction, places: Iterable[PartitionKey]) -> None:
        """Add partitions to a transaction. One error keeps all of them out."""
        answer = self._java.add_partitions(own.coordinator, own.name, own.producer, own.epoch, places)
        for topic in answer["resultsByTopicV3AndBelow"]:
            for one in topic["resultsByPartition"]:
                if one["partitionErrorCode"] != KafkaError.OPERATION_NOT_ATTEMPTED:
                    _check(one["partitionErrorCode"], f"add the topic {topic['name']} to a transaction of {own.name}")

    def end(self, own: Transaction, commits: bool) -> None:
        """Commit or abort a transaction."""
        answer = self._java.ask(own.coordinator, "EndTxn", 0, _identify(own) | {"committed": commits})
        _check(answer["errorCode"], f"end the transaction of {own.name}")

    def _find_anywhere(self, names: Collection[str]) -> dict[str, Address]:
        nodes = self._probe.brokers(client_config.REQUEST_SECONDS)
        *others, last = (Address(node.id, node.host, node.port) for node in nodes)
        for broker in others:
            try:
                return self._find(broker, TRANSACTION, names)
            except RequestFailed:
                continue
        return self._find(last, TRANSACTION, names)

    def _find(self, broker: Address, kind: int, keys: Collection[str]) -> dict[str, Address]:
        answer = self._java.ask(broker, "FindCoordinator", 4, {"keyType": kind, "coordinatorKeys": list(keys)})
        if "coordinators" not in answer:
            raise Unsupported("the brokers are older than Kafka 3.0")
        for one in answer["coordinators"]:
            _check(one["errorCode"], f"find the coordinator of {one['key']}")
        return {one["key"]: _address(one) for one in answer["coordinators"]}


def _identify(own: Transaction) -> Message:
    return {"transactionalId": own.name, "producerId": own.producer, "producerEpoch": own.epoch}


def _address(broker: Message) -> Address:
    return Address(broker["nodeId"], broker["host"], broker["port"])


def _check(code: int, action: str) -> None:
    if code:
        raise RequestFailed(f"cannot {action}: {KafkaError(code).str()}")
