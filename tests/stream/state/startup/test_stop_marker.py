"""After its offsets have expired, a job without its latest checkpoint resumes rightly or refuses to start."""

import itertools
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import NewPartitions
from msgspec import msgpack
from msgspec.structs import replace

from tests.support.stream.checkpoints import write_checkpoint
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.waiting import wait_for
from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.common.index_location import IndexLocation
from tocsin.stream.base.config.query_names import state_topic_of
from tocsin.stream.commit.output import TransactionalOutput
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.kafka.ranges import read_range
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.state.startup.preparation import Preparation
from tocsin.stream.state.startup.stop_marker import StopMarker
from tocsin.stream.state.summary import Position

MARKERS = Path(__file__).parents[3] / "data" / "stop-markers"

LOST = "cannot tell which events have been notified. Restore the job's latest checkpoint"
UNKNOWN = "cannot tell which events have been notified. Start the instance that was active last once with job.standby"


class Instances:
    """Starts instances with new folders, as far as they go without Spark. The event topic has 2 x 30 records."""

    def __init__(self, broker, folder):
        self._folders = (folder / str(number) for number in itertools.count())
        self.settings = settings_of_its_own(broker, "topics.partitions=2")
        ensure_topics(self.settings)
        producer = Producer(client_config.producer(self.settings))
        for number in range(60):
            producer.produce(self.settings.topics.events, b"{}", partition=number % 2)
        for partition in range(2):
            producer.produce(self.settings.topics.subscriptions, b"invalid", b"id", partition=partition)
        assert producer.flush(30) == 0

    def run(
        self,
        to=None,
        stops_cleanly=False,
        checkpoint=(),
        interrupted=False,
        standby=True,
        start="earliest",
    ):
        """Return the offsets at which an instance starts. It then commits the offsets ``to``, and the subscriptions."""
        folder, self.log = next(self._folders), []
        job, events = replace(self.settings.job, standby=standby), replace(self.settings.events, start=start)
        settings = replace(self.settings, job=job, events=events)
        place = IndexLocation.of(str(folder / "index"), folder)
        place.folder.mkdir(parents=True)
        write_checkpoint(folder / "events", (settings.topics.events,), checkpoint, interrupted)
        with clients.BrokerMetadata(settings) as ends:
            preparation = Preparation(settings, place, folder, ends, self.log.append)
            with closing(preparation.prepare()) as prepared:
                subscriptions, events = prepared.subscriptions_output, prepared.events_output
                begun, self.reported = dict(events.committed), dict(subscriptions.committed)
                self.topics = prepared.topics
                if to is not None:
                    events.begin_at(to)
                    subscriptions.begin_at({0: 1, 1: 1})
                if stops_cleanly:
                    StopMarker(settings, prepared.topics, ends, subscriptions).write(events)
        return begun

    def expire_offsets(self, but=None):
        """``but`` has the event offsets that remain. Each offset expires by the time of its own commit."""
        admin = clients.admin(self.settings)
        groups = [f"{self.settings.job.name}-{query}" for query in ("events", "subscriptions")]
        for deleted in admin.delete_consumer_groups(groups, request_timeout=120).values():
            deleted.result()
        if but is not None:
            self.set_offsets(but)

    def set_offsets(self, offsets):
        with self.group("events") as group:
            places = [TopicPartition(self.settings.topics.events, *one) for one in offsets.items()]
            group.commit(offsets=places, asynchronous=False)

    def use_topics(self, **names):
        self.settings = replace(self.settings, topics=replace(self.settings.topics, **names))
        ensure_topics(self.settings)

    def group(self, query):
        return closing(Consumer(client_config.group_reader(self.settings, f"{self.settings.job.name}-{query}")))

    def golden_key(self, release):
        """Return the key that a release wrote at the offsets 20 and 25, with the identities of these topics."""
        key = (MARKERS / release).read_bytes()
        for name, source in (("events", self.topics.events), ("subscriptions", self.topics.subscriptions)):
            key = key.replace(f"topic {name} (id golden) of cluster golden".encode(), source.topic_text.encode())
        return key


@pytest.fixture
def instances(broker, tmp_path):
    return Instances(broker, tmp_path)


@pytest.mark.parametrize("checkpoint", [[], pytest.param([(0, 0), (5, 5)], marks=pytest.mark.exhaustive)])
def test_an_instance_without_the_latest_checkpoint_resumes_at_the_clean_stop(instances, checkpoint):
    assert instances.run(to={0: 20, 1: 25}, stops_cleanly=True) == {0: 0, 1: 0}
    instances.expire_offsets()
    assert instances.run(checkpoint=checkpoint) == {0: 20, 1: 25}
    assert instances.reported == {0: 1, 1: 1}, "the subscriptions' dead letters would repeat"


@pytest.mark.parametrize("standby", [True, pytest.param(False, marks=pytest.mark.exhaustive)])
def test_after_a_later_run_without_a_clean_stop_only_the_remedy_starts_the_job(instances, standby):
    instances.run(to={0: 5, 1: 5}, stops_cleanly=True)
    assert instances.run(to={0: 20, 1: 25}, standby=standby) == {0: 5, 1: 5}
    instances.expire_offsets()
    for checkpoint in ([], [(0, 0), (5, 5)]):
        with pytest.raises(TocsinError, match=UNKNOWN):
            instances.run(checkpoint=checkpoint)
    assert instances.run(checkpoint=[(5, 5), (20, 25)], standby=False) == {0: 20, 1: 25}
    assert instances.run() == {0: 20, 1: 25}


@pytest.mark.exhaustive
def test_offsets_that_an_operator_has_set_take_precedence(instances):
    instances.run(to={0: 20, 1: 25}, stops_cleanly=True)
    instances.expire_offsets(but={0: 7, 1: 7})
    assert instances.run() == {0: 7, 1: 7}


@pytest.mark.exhaustive
def test_a_partition_whose_offset_has_expired_before_the_others_resumes_at_the_clean_stop(instances):
    instances.run(to={0: 20, 1: 25}, stops_cleanly=True)
    instances.expire_offsets(but={0: 20})
    assert instances.run() == {0: 20, 1: 25}


def test_a_job_on_a_new_disk_resumes_at_the_clean_stop_or_refuses(instances):
    assert instances.run(to={0: 20, 1: 25}, stops_cleanly=True, standby=False) == {0: 0, 1: 0}
    instances.expire_offsets()
    assert instances.run(standby=False) == {0: 20, 1: 25}
    instances.expire_offsets()
    with pytest.raises(TocsinError, match=LOST):
        instances.run(standby=False)


@pytest.mark.parametrize("start", ["earliest", "latest"])
def test_after_a_crash_a_continuous_job_on_a_new_disk_does_not_guess(instances, start):
    instances.run(to={0: 20, 1: 25}, standby=False)
    instances.expire_offsets()
    with pytest.raises(TocsinError, match=LOST):
        instances.run(standby=False, start=start)
    instances.set_offsets({0: 3, 1: 4})
    assert instances.run(standby=False, start=start) == {0: 3, 1: 4}


def test_after_a_crash_a_job_begins_a_new_event_topic_at_its_start(instances):
    instances.run(to={0: 20, 1: 25}, standby=False)
    instances.use_topics(events=f"{instances.settings.topics.events}-new")
    assert instances.run(standby=False) == {0: 0, 1: 0}


def test_a_job_with_other_subscriptions_is_refused_before_it_fences_the_first(instances):
    instances.run(to={0: 20, 1: 25}, standby=False)
    first = instances.settings
    with closing(TransactionalOutput(first, "events", first.topics.events, 2)) as running:
        instances.use_topics(subscriptions=f"{first.topics.subscriptions}-other")
        with pytest.raises(TocsinError, match=f"subscriptions in {first.topics.subscriptions}, but .* job.name"):
            instances.run(standby=False)
        running.begin_at({0: 21, 1: 25})
    with pytest.raises(TocsinError, match=r"give this job a job\.name"):  # as if the first had started meanwhile
        instances.run(standby=True)

    instances.set_offsets({0: 21, 1: 25})  # as an earlier release or Kafka's tool leaves them
    assert instances.run(standby=False) == {0: 21, 1: 25}
    instances.settings = first
    with pytest.raises(TocsinError, match=f"subscriptions in {first.topics.subscriptions}-other, but"):
        instances.run(standby=False)


def test_a_job_with_the_same_name_and_only_other_topics_is_refused_too(instances):
    instances.run(standby=False)
    first = instances.settings
    with closing(TransactionalOutput(first, "events", first.topics.events, 2)) as running:
        instances.use_topics(events=f"{first.topics.events}-other", subscriptions=f"{first.topics.subscriptions}-other")
        with pytest.raises(TocsinError, match=f"subscriptions in {first.topics.subscriptions}, but .* job.name"):
            instances.run(standby=False)
        running.begin_at({0: 21, 1: 25})

    second, instances.settings = instances.settings, first
    instances.set_offsets({0: 21, 1: 25})  # as the command in the message does
    instances.settings = second
    assert instances.run(standby=False) == {0: 0, 1: 0}


def test_offsets_that_a_job_left_behind_before_it_moved_all_its_topics_do_not_stop_it(instances):
    first = instances.settings
    instances.use_topics(events=f"{first.topics.events}-new", subscriptions=f"{first.topics.subscriptions}-new")
    instances.run(standby=False)
    with closing(TransactionalOutput(first, "events", first.topics.events, 2)) as earlier:
        earlier.begin_at({0: 20, 1: 25})
    assert instances.run(standby=False) == {0: 0, 1: 0}
    instances.use_topics(events=f"{first.topics.events}-third")
    assert instances.run(standby=False) == {0: 0, 1: 0}, "only the event topics have changed"


def test_the_marker_has_its_golden_form_and_that_of_0_6_0_is_read(instances):
    settings, topic = instances.settings, state_topic_of(instances.settings)
    instances.run(to={0: 20, 1: 25}, stops_cleanly=True)
    with clients.BrokerMetadata(settings) as ends:
        end = ends.of_all_records(topic)[0]
    *_, records = read_range(client_config.reader(settings), topic, 0, 0, end)
    assert (records[-1].key(), records[-1].value()) == (instances.golden_key("with-subscriptions"), None)

    instances.run(to={0: 1, 1: 1})
    producer = Producer(client_config.producer(settings))
    producer.produce(topic, None, instances.golden_key("0.6.0"))
    assert producer.flush(30) == 0
    instances.expire_offsets()
    assert instances.run() == {0: 20, 1: 25}


def test_the_position_lists_the_event_partitions_in_its_golden_form():
    position = Position("subscriptions", {0: 1}, event_partitions={"events": 2})
    assert msgpack.encode(position) == (MARKERS / "position").read_bytes()


def test_each_start_commits_every_offset_of_both_groups_again(instances):
    """A commit replaces the offset's metadata, and restarts its retention."""
    instances.run(to={0: 20, 1: 25})
    topics = instances.settings.topics
    with instances.group("events") as events, instances.group("subscriptions") as subscriptions:
        quiet = {events: (topics.events, 25), subscriptions: (topics.subscriptions, 1)}
        for group, (topic, offset) in quiet.items():
            group.commit(offsets=[TopicPartition(topic, 1, offset, "old")], asynchronous=False)
        instances.run()
        for group, (topic, offset) in quiet.items():
            [found] = group.committed([TopicPartition(topic, 1)], 30)
            assert (found.offset, found.metadata != "old") == (offset, True)


def test_a_partition_without_its_offset_and_a_marker_follows_the_table_of_expired_offsets(instances):
    instances.run(to={0: 20, 1: 25})
    instances.expire_offsets(but={0: 20})
    place = f"in {instances.settings.topics.events}:1"
    with pytest.raises(TocsinError, match=f"{place}, although .* {UNKNOWN}"):
        instances.run(checkpoint=[(0, 0), (20, 25)])
    for checkpoint in ([], [(0,), (20,)]):
        with pytest.raises(TocsinError, match=f"{place}, although .* {LOST}"):
            instances.run(checkpoint=checkpoint, standby=False)
    assert instances.run(checkpoint=[(0, 0), (20, 25)], standby=False) == {0: 20, 1: 25}
    instances.expire_offsets(but={0: 20})
    with pytest.raises(TocsinError, match=f"{place}, although .* {LOST}"):
        instances.run(standby=False, start="latest")


def test_an_expired_offset_stops_the_job_if_the_partitions_first_micro_batch_was_interrupted(instances):
    """The checkpoint alone would suggest a new partition, none of whose events has been delivered."""
    instances.run(to={0: 20, 1: 25})
    instances.expire_offsets(but={0: 20})
    job = {"checkpoint": [(0, 0), (5, 0), (20, 25)], "interrupted": True, "standby": False}
    with pytest.raises(TocsinError, match=r"from offsets \{1: 0\} to \{1: 25\}, was committed"):
        instances.run(**job)
    job["checkpoint"] = [(0, 0), (5, 25), (20, 25)]
    assert instances.run(**job) == {0: 20, 1: 25}


def test_a_partition_that_was_added_after_a_crash_is_not_mistaken_for_an_expired_one(instances):
    instances.run(to={0: 20, 1: 25})
    admin, topic = clients.admin(instances.settings), instances.settings.topics.events
    admin.create_partitions([NewPartitions(topic, 3)])[topic].result(30)
    wait_for(lambda: len(admin.list_topics(topic, 30).topics[topic].partitions) == 3, 30)
    assert instances.run(standby=False) == {0: 20, 1: 25, 2: 0}
    instances.expire_offsets(but={0: 20, 1: 25})
    with pytest.raises(TocsinError, match=f"in {topic}:2, although"):
        instances.run(standby=False)
