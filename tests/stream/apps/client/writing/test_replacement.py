"""Atomic replacement: what it writes, and which index versions events may use meanwhile."""

import time
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

import tocsin
from tocsin.stream.apps.client.lookup import compaction
from tocsin.stream.apps.client.writing import replacement
from tocsin.stream.apps.client.writing.replacement import NewSet
from tocsin.stream.apps.client.writing.transaction import Transactions, Write
from tocsin.stream.kafka.partitioners import partition_of

OLD = {f"s{n}": f"old = {n}" for n in range(8)}
NEW = {f"s{n}": f"new = {n}" for n in range(4, 12)}


def test_only_the_difference_is_written_and_nothing_else_survives(job, client, while_indexing):
    future = int(time.time() * 1000) + 600_000
    for partition in (0, 1):
        job.write(f"future{partition}", "a = 1", partition, future)
        job.write(f"both{partition}", "a = 1", partition, future)
        job.write(f"both{partition}", None, 1 - partition)
    for id_ in ("same", "changed", "gone", "deleted", "reverted"):
        job.write(id_, "a = 1")
    job.write("deleted", None)
    job.write("rejected", "a = 1 and b = 2 and c = 3")
    job.start(**{"limits.leaves": 2})
    job.catch_up()
    job.write("unread", "a = 1")
    job.write("reverted", "a = 2")

    new = {"same": "a=1", "reverted": "a = 1", "changed": "a = 2", "future0": "a = 2", "added": "a = 2"}
    assert while_indexing(client.replace, new, wait=True) == tocsin.Replacement(1, 3, 5, 1)
    assert job.filters() == new | {"same": "a = 1"}
    job.rebuild()  # with the default limit, which would accept the rejected record
    assert job.filters() == new | {"same": "a = 1"}

    end = job.ends.of_all_records(job.source)
    assert client.replace(client.subscriptions(), wait=True, timeout=10) == tocsin.Replacement(0, 0, 0, 5)
    assert job.ends.of_all_records(job.source) == end


def test_an_id_that_was_only_rejected_counts_as_absent(job, client):
    for id_ in ("dropped", "corrected", "resent"):
        job.write(id_, "a =")
    job.start()
    job.catch_up()
    job.write("resent", "a = 1")
    assert client.replace({"corrected": "a = 1"}) == tocsin.Replacement(added=1, changed=0, removed=1, unchanged=0)


def test_records_without_effect_or_with_a_later_clock_do_not_mislead_it(job, client, while_indexing):
    job.write(b"\xff", "a = 1")
    for id_ in ("x", "y"):
        job.write(id_, None, 1 - partition_of(id_.encode(), "consistent", 2), int(time.time() * 1000) + 600_000)
    job.start()
    assert while_indexing(client.replace, {"x": "a = 1", "y": "a = 1"}, wait=True) == tocsin.Replacement(2, 0, 0, 0)
    assert job.filters().keys() == {"x", "y"}


def test_a_tombstone_in_the_wrong_partition_does_not_count_as_a_removal(job):
    job.fixed["subscriptions.partitioner"] = "consistent"
    job.start()
    home = partition_of(b"old", "consistent", 2)
    job.write("old", "a = 1", home)
    job.write("old", None, 1 - home)
    with tocsin.Client(settings=job.settings) as client:
        client.replace({"new": "a = 2"})
    job.catch_up()
    assert job.filters() == {"new": "a = 2"}


def test_an_id_is_written_again_if_compaction_has_hidden_its_removal(job, client):
    job.write("x", "a = 1")
    job.start()
    job.catch_up()
    job.stop()
    job.write("x", None)
    job.compact()
    client.replace({"x": "a = 1"})
    job.await_commit_markers()
    job.rebuild()
    assert job.filters() == {"x": "a = 1"}


def test_a_prefix_is_replaced_without_the_indexed_records_of_others(job, client, monkeypatch):
    job.write("own/first", "a = 1", 0)
    for number in range(60):
        job.write(f"other/{number}", "a = 1", number % 2)
    for id_, partition in (("own/compacted", 0), ("own/last", 0), ("own/apart", 1), ("own/gone", 1)):
        job.write(id_, "a = 1", partition)
    job.write("own/rejected", "a = 1 and b = 2", 1)
    job.start(**{"limits.leaves": 1})
    job.catch_up()
    job.stop()
    job.write("own/compacted", None, 0)
    job.compact()
    job.write("own/unread", "a = 1")
    owners = set()

    def read_topic(connection, topic, end, start, read=replacement.read_topic):
        for records in read(connection, topic, end, start):  # a batch can go past the end
            owners.update(one.key().partition(b"/")[0] for one in records if one.offset() < end.get(one.partition(), 0))
            yield records

    for module in (replacement, compaction):
        monkeypatch.setattr(module, "read_topic", read_topic)
    monkeypatch.setattr(compaction, "MAX_GAP", 5)
    new = {f"own/{name}": "a = 1" for name in ("first", "compacted", "last", "apart")}
    assert client.replace(new, prefix="own/") == tocsin.Replacement(0, 1, 2, 3)
    assert owners & {b"own", b"other"} == {b"own"}
    job.await_commit_markers()
    job.rebuild()  # with the default limit, which would accept the rejected record
    assert {id_ for id_ in job.filters() if id_.startswith("own/")} == new.keys()


def test_a_seeded_id_is_written_again_because_its_latest_record_may_have_been_rejected(job, client):
    job.write("x", "a = 1")
    job.write("x", "a = 1 and")
    job.start()
    job.catch_up()
    job.lose_state()
    job.start()
    assert client.replace({"x": "a = 1"}) == tocsin.Replacement(0, 1, 0, 0)


def test_events_wait_while_a_replacement_is_partly_indexed_even_after_a_restart(job, client, while_indexing):
    def visible():
        with job.prepared.state.barrier.passed(job.prepared.progress, job.log.append):
            return job.filters()

    job.start()
    while_indexing(client.replace, OLD, wait=True)
    job.catch_up()
    job.write("s0", "old = 0")
    job.write("s0", "old = 0")
    job.step([1, 0])
    assert visible() == OLD, "ordinary writes hold nothing back"
    client.replace(NEW)
    job.await_commit_markers()

    def start_without_state():
        job.lose_state()
        job.start()

    for interrupt in (lambda: job.step([4, 3]), job.start, start_without_state):
        interrupt()
        assert job.filters() not in (OLD, NEW)
        with ThreadPoolExecutor(1) as pool:
            event = pool.submit(visible)
            assert wait([event], 0.3).not_done
            if interrupt is start_without_state:
                job.catch_up()
                assert event.result(30) == NEW
            job.prepared.progress.stop()


def test_an_interrupted_replacement_changes_nothing(job, client, while_indexing, monkeypatch):
    job.start()
    while_indexing(client.replace, OLD, wait=True)
    send = Transactions.send

    def interrupted(self, writes):
        send(self, writes)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(Transactions, "send", interrupted)
        with pytest.raises(KeyboardInterrupt):
            client.replace(NEW)
    job.catch_up()
    assert job.filters() == OLD

    hung = Transactions(client.connection, "import")
    job.configure(**{"job.transaction_timeout_ms": 1000})

    def overtaken():
        with hung.transaction(), tocsin.Client(settings=job.settings) as impatient:
            hung.send([Write(b"s0", None, [])])
            impatient.replace(OLD | {"added": "a = 1"}, wait=False)

    with pytest.raises(tocsin.TocsinError, match="another import has started"):
        overtaken()
    job.catch_up()
    assert job.filters() == OLD | {"added": "a = 1"}


def test_a_rejection_by_a_job_with_other_settings_is_reported(job, client, while_indexing):
    job.start(**{"limits.leaves": 1})
    with pytest.raises(tocsin.ValidationError, match=r"except for 1 subscription.*The first is 'long'"):
        while_indexing(client.replace, {"short": "a = 1", "long": "a = 1 and b = 2"}, wait=True)


@pytest.mark.parametrize("limit", ["MAX_SUBSCRIPTIONS", "MAX_BYTES"])
def test_a_set_above_the_limit_is_rejected_before_connecting(limit, monkeypatch):
    monkeypatch.setattr(replacement, limit, 5)
    with pytest.raises(tocsin.TocsinError, match=r"at most.*nothing was changed"):
        tocsin.Client("127.0.0.1:1").replace(NEW)


@pytest.mark.slow
def test_a_subscription_that_the_engine_cannot_express_is_rejected_before_connecting():
    with pytest.raises(tocsin.ValidationError, match="subscription 'words'"):
        tocsin.Client("127.0.0.1:1", settings={"job.engine": "ril"}).replace({"words": "a > 1 or b contains 'x'"})


def test_replacements_of_different_prefixes_all_succeed_and_spare_other_ids(job, client):
    def replace(prefix):
        with tocsin.Client(settings=job.settings) as own:
            return own.replace({f"{prefix}new": "a = 2", f"{prefix}same": "a = 1"}, prefix=prefix)

    prefixes = ["team1/", "team2/", "team3/"]
    for id_ in ("team10/old", "team1", *(prefix + name for prefix in prefixes for name in ("old", "same"))):
        job.write(id_, "a = 1")
    job.start()
    job.catch_up()
    job.write("unread", "a = 1")
    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(replace, prefixes)) == [tocsin.Replacement(1, 0, 1, 1)] * 3
    job.catch_up()
    replaced = {prefix + name for prefix in prefixes for name in ("new", "same")}
    assert job.filters().keys() == {"team10/old", "team1", "unread", *replaced}


def test_an_aborted_replacement_is_repeated_and_replaces_what_another_has_written_meanwhile(job, client, monkeypatch):
    send = Transactions.send

    def overtake_with(prefix):
        def be_overtaken_and_send(transactions, writes):
            monkeypatch.setattr(Transactions, "send", send)
            client.replace({f"{prefix}x": "a = 1"}, prefix=prefix)
            send(transactions, writes)

        monkeypatch.setattr(Transactions, "send", be_overtaken_and_send)

    job.start()
    overtake_with("b/")
    client.replace({"a/first": "a = 1"}, prefix="a/")
    overtake_with("a/inner/")
    assert client.replace({"a/second": "a = 1"}, prefix="a/") == tocsin.Replacement(1, 0, 2, 0)
    job.catch_up()
    assert job.filters().keys() == {"a/second", "b/x"}
    overtake_with("c/")
    client.replace({"all": "a = 1", "b/y": "a = 2"})
    job.catch_up()
    assert job.filters().keys() == {"all", "b/y"}
    overtake_with("b/")  # which removes an id that has seemed unchanged, and writes one that is about to be written
    client.replace({"b/x": "a = 3", "b/y": "a = 2"})
    job.catch_up()
    assert job.filters() == {"b/x": "a = 3", "b/y": "a = 2"}

    planned = NewSet(client.settings, "b/")
    planned.based_on = client.connection.end(job.settings.topics.subscriptions)
    overtake_with("b/")
    with pytest.raises(tocsin.ConflictError, match="another replacement came first"):
        client.replace(planned)


@pytest.mark.parametrize(("prefix", "id_"), [("team1/", "team10/a"), ("team1", "team1/a"), ("", "a")])
def test_an_id_outside_the_prefix_and_a_prefix_without_a_separator_are_rejected_before_connecting(prefix, id_):
    with pytest.raises(tocsin.ValidationError) as caught:
        tocsin.Client("127.0.0.1:1").replace({id_: "a = 1"}, prefix=prefix)
    assert caught.value.code == "key.prefix"


def test_a_proven_mistake_that_the_job_has_not_accepted_is_not_written(job, client):
    job.write("old", "zip = 01067")  # the job will reject it too
    with pytest.raises(tocsin.ValidationError, match="leading zero"):
        client.replace({"old": "zip = 01067"}, wait=False)
