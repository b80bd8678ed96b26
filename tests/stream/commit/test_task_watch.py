"""The driver follows the commits of running tasks."""

from contextlib import closing

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from tests.support.stream.own_topics import settings_of_its_own
from tests.support.waiting import wait_for
from tocsin.stream.commit import task_watch
from tocsin.stream.commit.budget import THROTTLED, TransactionBudget
from tocsin.stream.commit.offset_metadata import format_metadata
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.topics import ensure_topics


def test_the_watch_outlives_a_failed_login_and_notices_a_commit_with_its_cause(broker, monkeypatch):
    failures = [KafkaException(KafkaError(KafkaError._AUTHENTICATION, "no token"))] * 2

    def log_in(configuration):
        if failures:
            raise failures.pop()
        return Consumer(configuration)

    monkeypatch.setattr(task_watch, "POLL_SECONDS", 0.01)
    monkeypatch.setattr(task_watch, "Consumer", log_in)
    ensure_topics(settings := settings_of_its_own(broker))
    topic, budget = settings.topics.events, TransactionBudget.of(settings)
    group = client_config.group_reader(settings, settings.job.name)
    with task_watch.watching_tasks(group, {(topic, 0): 0}, budget), closing(Consumer(group)) as task:
        task.commit(offsets=[TopicPartition(topic, 0, 5, format_metadata(settings, THROTTLED))], asynchronous=False)
        wait_for(lambda: budget.recent_cause, 60)
    assert (budget.steps, budget.recent_cause) == (1, THROTTLED)
