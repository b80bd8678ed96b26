"""Columns of the state's entries reach the topic like single ones, in order with the rows between them."""

from contextlib import closing

import pyarrow as pa
import pytest

from tests.support.stream.own_topics import settings_of_its_own
from tests.support.waiting import wait_for
from tocsin.stream.base.config.query_names import state_topic_of
from tocsin.stream.commit.output import TransactionalOutput
from tocsin.stream.kafka import client_config, clients
from tocsin.stream.kafka.ranges import read_range
from tocsin.stream.kafka.topics import ensure_state_topic, ensure_topics
from tocsin.stream.state import changelog


@pytest.mark.parametrize("bulk", ["true", "false"])
def test_columns_and_tombstones_keep_their_order_across_transactions(broker, bulk, monkeypatch):
    monkeypatch.setattr(changelog, "TRANSACTION_BYTES", 5_000)
    settings = settings_of_its_own(broker, f"kafka.bulk_produce={bulk}", "topics.partitions=1")
    ensure_topics(settings)
    ensure_state_topic(settings)
    wanted, topic = [], state_topic_of(settings)
    with closing(TransactionalOutput(settings, "subscriptions", settings.topics.subscriptions, 1)) as output:
        log = changelog.Changelog(output)
        for step in range(3):
            entries = {b"%d-%d" % (step, n): b"entry %d" % n for n in range(300)}
            log.put_columns(pa.array(list(entries)), pa.array(list(entries.values())))
            log.delete([b"gone %d" % step])
            wanted += [*entries.items(), (b"gone %d" % step, None)]
        log.flush()
    with clients.BrokerMetadata(settings) as ends:
        wait_for(lambda: ends.of(topic) == ends.of_all_records(topic), 30)
        parts = read_range(client_config.reader(settings), topic, 0, 0, ends.of(topic)[0])
        assert [(record.key(), record.value()) for part in parts for record in part] == wanted
