"""Named output topics and match counts, through a crash, a rebuild and the removal of a topic from the list."""

import json
import shutil
import signal
from contextlib import closing

from tests.e2e.harness import PATIENCE, Client, JobUnderTest, Topics
from tests.support.stream.committed_records import committed
from tests.support.waiting import wait_for
from tocsin.stream.monitoring.counts.store import top_matches

EVENTS = 20


def test_each_match_reaches_its_topic_once_and_is_counted(broker, spark, tmp_path):
    bootstrap, topics = broker.bootstrap_servers, Topics()
    alerts, billing = f"{topics.prefix}.alerts", f"{topics.prefix}.billing"
    named = {"plain": None, "alert": alerts, "bill": billing, "intruder": topics.events}
    job = JobUnderTest(bootstrap, topics, tmp_path, spark, **{"topics.outputs": f"{alerts},{billing}"})

    def counts():
        return {count.id: count.matches for count in top_matches(job.settings)}

    def delivered(topic):
        found = [json.loads(record.value()) for record in committed(job.settings, topic)]
        return sorted((n["subscription"], n["event"]["partition"], n["event"]["offset"]) for n in found)

    try:
        job.start()
        with closing(Client(bootstrap, job)) as client:
            client.subscribe({id_: {"filter": "a = 1", "topic": topic} for id_, topic in named.items()})
            early = client.publish([{"a": 1}] * EVENTS)
            client.await_committed(job.events_group, topics.events)
            wait_for(lambda: counts() == dict.fromkeys(("plain", "alert", "bill"), EVENTS), PATIENCE)
            job.arm("events.produced", signal.SIGKILL)
            late = client.publish([{"a": 1}] * EVENTS)
            assert job.process.wait(PATIENCE) == -signal.SIGKILL
            job.await_gone()
        shutil.rmtree(tmp_path / "index")
        job = JobUnderTest(bootstrap, topics, tmp_path, spark, shards=2, commit="tasks", **{"topics.outputs": alerts})
        job.start()
        with closing(Client(bootstrap, job)) as client:
            client.await_committed(job.events_group, topics.events)
        assert job.stop() == 0
    finally:
        job.clean_up()
    assert delivered(topics.notifications) == sorted(("plain", *place) for place in early + late)
    assert delivered(alerts) == sorted(("alert", *place) for place in early + late)
    assert delivered(billing) == sorted(("bill", *place) for place in early)
    assert sorted((letter["key"], letter["tocsin.reason"], letter["tocsin.topic"]) for letter in client.letters) == [
        *[(b"bill", "notification.topic_not_permitted", billing)] * EVENTS,
        (b"intruder", "topic.not_permitted", topics.subscriptions),
    ]
    assert counts() == dict.fromkeys(("plain", "alert", "bill"), 2 * EVENTS)
