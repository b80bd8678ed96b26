"""`tocsin.Client` and its commands against the running job."""

import json
import re
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import tocsin
from tests.e2e.harness import PATIENCE
from tests.support.stream.client_contract import ClientContract
from tests.support.waiting import wait_for


@pytest.fixture
def client(live):
    with tocsin.Client(settings=live[0].settings) as client:
        client.unsubscribe("warm-up", wait=True, timeout=PATIENCE)  # a first micro-batch can outlast the default
        yield client


class TestTheJob(ClientContract):
    """The contract that `tocsin.testing.MemoryClient` keeps too."""


@pytest.mark.core
def test_a_subscription_from_acceptance_to_its_match_count(client, command):
    accepted = command("subscribe", "delayed", "delay>60", "--label", "desk=ops", "--wait")
    assert (accepted.returncode, "the job has accepted it" in accepted.stderr) == (0, True), accepted.stderr
    rejected = command("subscribe", "delayed", "delay > 0", "--topic", "not-permitted", "--wait")
    assert (rejected.returncode, "may not write to the topic" in rejected.stderr) == (1, True), rejected.stderr

    with client.notifications("delayed", timeout=PATIENCE) as notifications:
        client.publish({"delay": 5})
        receipt = client.publish({"delay": 75}, key="B6")
        match = next(notifications)
    assert (match.event.key, match.event.offset, match.labels) == ("B6", receipt.offset, {"desk": "ops"})

    wait_for(lambda: '"delayed"' in command("subscriptions", "top", "--limit", "100000").stdout, PATIENCE)
    shown = json.loads(command("subscriptions", "get", "delayed").stdout)
    assert shown.pop("last_match").endswith("Z")
    assert shown == {"id": "delayed", "filter": "delay > 60", "labels": {"desk": "ops"}, "matches": 1}

    replayed = command("dead-letters", "--key", "delayed", "--replay")
    assert (replayed.stderr, json.loads(replayed.stdout)["key"]) == ("replayed 1 record, skipped 0\n", "delayed")
    client.unsubscribe("delayed", wait=True)
    assert "the id has a newer record" in command("dead-letters", "--key", "delayed", "--last", "1", "--replay").stderr
    assert client.get("delayed") is None


def test_the_example_of_the_manual(live, client, monkeypatch, capsys):
    page = (Path(__file__).parents[2] / "docs" / "client.md").read_text()
    example, *_ = re.findall(r"^```python\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    monkeypatch.setenv("TOCSIN_CONFIG", str(live[0].folder / "tocsin.toml"))
    exec(example.replace("localhost:9092", live[1].bootstrap), {})
    assert capsys.readouterr().out == "late-jfk 1.0 B6\norigin = 'JFK' and dep_delay > 60\n"
    client.unsubscribe("late-jfk", wait=True)


def test_every_event_meets_one_whole_set(live, client, command):
    """Each replacement spans several micro-batches, and the event query always has a backlog."""
    job, observer = live
    sets = [
        {f"r{n}": {"filter": f"r = {n % 40}", "labels": {"set": str(number)}} for n in range(first, first + 1200)}
        for number, first in enumerate((0, 400, 0))
    ]
    lines = "".join(json.dumps({"id": id_} | body) + "\n" for id_, body in sets[0].items())
    assert "1,200 added" in command("index", "import", "-", "--replace", "--wait", stdin=lines).stderr
    done = threading.Event()

    def publish():
        count = 0
        while not done.wait(0.05):
            count += client.publish_many([{"r": count % 40}])
        return count

    with ThreadPoolExecutor(1) as pool:
        published = pool.submit(publish)
        try:
            for new in sets[1:]:
                assert client.replace(new, wait=True, timeout=PATIENCE) == tocsin.Replacement(400, 800, 400, 0)
        finally:
            done.set()
    observer.await_committed(job.events_group, job.topics.events)
    met = defaultdict(list)
    for match in observer.found:
        if "set" in match["labels"]:
            met[match["event"]["partition"], match["event"]["offset"]].append(match["labels"]["set"])
    assert len(met) == published.result()
    assert {(len(labels), len(set(labels))) for labels in met.values()} == {(30, 1)}
    assert len({labels[0] for labels in met.values()}) > 1
    assert client.replace({}, wait=True, allow_empty=True).removed == 1200
