"""On a Kafka that drops the markers of partitions without a leader, each transaction keeps its own outcome.

Every job here has TLS and exactly the ACLs of the manual, unless it is created with ``may_read``.
"""

import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from types import SimpleNamespace

import msgspec
import pytest
import trustme

import tocsin
from tests.e2e import secure
from tests.support.ports import free_ports
from tests.support.stream.broker_pair import BrokerPair
from tests.support.stream.brokers import NEWEST
from tests.support.stream.guarded_job import WRITE, Job, away_at, end
from tests.support.waiting import wait_for
from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.client.connection import Connection
from tocsin.stream.apps.client.writing import turns
from tocsin.stream.apps.client.writing.transaction import Write
from tocsin.stream.base.config.query_names import state_topic_of
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.commit.run_claim import task_id
from tocsin.stream.driver.blockage_watch import BlockageWatch
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.markers import guard, inquiry
from tocsin.stream.kafka.markers.coordinators import Coordinators
from tocsin.stream.kafka.markers.deferrals import Deferrals
from tocsin.stream.kafka.markers.guard import MarkerGuard, describe_holds
from tocsin.stream.kafka.markers.java_client import RequestFailed
from tocsin.stream.kafka.markers.probe import Probe
from tocsin.stream.kafka.markers.releases import Releases
from tocsin.stream.monitoring.endpoint import JobState
from tocsin.stream.monitoring.instruments import Instruments

pytestmark = pytest.mark.slow

SECURITY = """
listener.name.secure.sasl.enabled.mechanisms=PLAIN
listener.name.secure.plain.sasl.jaas.config=\\
  org.apache.kafka.common.security.plain.PlainLoginModule required user_job="secret";
listener.name.secure.ssl.keystore.type=PEM
listener.name.secure.ssl.keystore.location={keystore}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
"""

both_outcomes = pytest.mark.parametrize("commits", [True, False], ids=["commit", "abort"])


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    folder, authority = tmp_path_factory.mktemp("pair"), trustme.CA()
    own = authority.issue_cert("localhost", key_type=trustme.KeyType.RSA)
    authority.cert_pem.write_to_path(folder / "authority.pem")
    (folder / "keystore.pem").write_bytes(secure._pkcs8(own.private_key_pem.bytes()) + own.cert_chain_pems[0].bytes())
    listeners = [{"SECURE": (port, f"localhost:{port}")} for port in free_ports(2)]
    with BrokerPair(folder, NEWEST, SECURITY.format(keystore=folder / "keystore.pem"), listeners, "SASL_SSL") as pair:
        pair.login = [
            f"kafka.bootstrap_servers={listeners[0]['SECURE'][1]}",
            "kafka.client.security.protocol=SASL_SSL",
            "kafka.client.sasl.mechanism=PLAIN",
            "kafka.client.sasl.username=job",
            "kafka.client.sasl.password=secret",
            f"kafka.client.ssl.ca.location={folder / 'authority.pem'}",
        ]
        yield pair


@pytest.fixture
def new_job(pair, monkeypatch):
    monkeypatch.setattr(guard, "NOTICE_SECONDS", 0.5)
    monkeypatch.setattr(guard, "PATIENT_SECONDS", 0.2)
    with ExitStack() as stack:

        def create(second_has="notifications", route="driver", may_read=False, overrides=()):
            job = Job(pair, second_has, route, may_read, overrides)
            stack.callback(job.stack.close)
            return job

        yield create


@pytest.fixture
def repairs(monkeypatch):
    """The ids that have been repaired."""
    names, run = [], inquiry.run_repairs

    def record(coordinators, planned):
        names.extend(repair.seen.name for repair in planned)
        return run(coordinators, planned)

    monkeypatch.setattr(inquiry, "run_repairs", record)
    return names


def test_only_brokers_before_4_3_need_no_guard(pair, broker):
    for servers, is_needed in (broker.bootstrap_servers, False), (pair.first.bootstrap_servers, True):
        with closing(MarkerGuard(load_settings(None, [f"kafka.bootstrap_servers={servers}"], {}), "id")) as own:
            assert own.is_needed == is_needed


def test_the_guards_of_a_process_ask_for_the_release_once(pair, monkeypatch):
    settings, asked, ask = load_settings(None, [*pair.login, "kafka.client.client.id=once"], {}), [], Releases._ask
    monkeypatch.setattr(Releases, "_ask", lambda self: asked.append(ask(self)))
    with closing(MarkerGuard(settings, "one")) as one, closing(MarkerGuard(settings, "other")) as other:
        assert (one.is_needed, other.is_needed, len(asked)) == (True, True, 1)
        other._releases._are_old = True  # as before an upgrade of the brokers, during which nobody has asked
        other._releases._asked_at -= 3_600
        assert one.is_needed


def test_without_the_guard_the_next_transaction_decides(new_job):
    """If this fails on a newer release, that one has the fix."""
    job = new_job()
    job.drop_marker("aborted", commits=False)
    end(job.open_transaction("next"), commits=True)
    assert job.texts() == ["aborted", "next"]


@both_outcomes
@pytest.mark.parametrize("may_read", [False, True], ids=["manual", "may read"])
def test_a_start_repeats_the_marker_of_the_last_run(new_job, commits, may_read):
    job = new_job(may_read=may_read)
    job.drop_marker("old", commits)
    job.start()
    assert job.is_stable()
    job.send("new")
    assert job.texts() == ["old"] * commits + ["new"]


@both_outcomes
def test_a_start_repeats_the_marker_of_the_offsets(new_job, commits):
    job = new_job("offsets")
    job.drop_marker("old", commits, offset=7)
    job.start()
    assert (job.output.committed, job.texts()) == (({0: 7}, ["old"]) if commits else ({}, []))


def test_a_start_fences_an_ongoing_transaction_without_waiting_for_its_timeout(new_job):
    job = new_job(overrides=["job.transaction_timeout_ms=900000"])
    job.open_transaction("old", offset=7)
    job.start()
    job.send("new")
    assert job.texts() == ["new"]


def test_a_start_during_the_outage_is_held_and_says_why(new_job):
    job = new_job()
    job.open_transaction("old")
    with ThreadPoolExecutor(1) as pool:
        with job.pair.second_away():
            start = pool.submit(job.start)
            wait_for(lambda: describe_holds(job.settings), 60)
            assert f"a leader is missing in the topic {job.topic}" in describe_holds(job.settings)[0]
        start.result()
    job.send("new")
    assert (job.texts(), describe_holds(job.settings)) == (["new"], [])


@pytest.mark.parametrize("route", ["driver", "auto"])
def test_a_commit_becomes_visible_without_a_further_transaction(new_job, monkeypatch, route):
    job = new_job(route=route)
    job.start()
    with away_at(job, monkeypatch, "events.offsets-sent" if route == "driver" else "task.offsets-sent"):
        job.send("first")
        wait_for(lambda: describe_holds(job.settings), 60)
    assert job.texts() == ["first"]
    job.send("second")
    assert (job.texts(), job.fallback.failure) == (["first", "second"], None)


@both_outcomes
@pytest.mark.parametrize("attempt", ["first", "later"])
def test_a_task_leaves_the_open_records_of_another_attempt_to_the_driver(new_job, monkeypatch, commits, attempt):
    job = new_job(route="tasks", overrides=["job.transaction_timeout_ms=20000"])
    job.start()
    name, attempts = task_id(job.settings, job.settings.topics.events, 0), [attempt == "first"]
    job.tasks._claim.guard.wait()
    job.drop_marker("old", commits, name, offset=1)
    monkeypatch.setattr("tocsin.stream.commit.task_output._is_first_attempt", lambda: not attempts or attempts.pop())
    job.send("repeated")
    assert job.texts() == ["old" if commits else "repeated"]


@pytest.mark.parametrize("step", ["add_partitions", "end"])
def test_the_next_start_finishes_an_interrupted_commit(new_job, monkeypatch, step):
    job = new_job()
    job.drop_marker("old", commits=True)

    def die(*arguments):
        raise ZeroDivisionError

    with monkeypatch.context() as patch:
        patch.setattr(Coordinators, step, die)
        with pytest.raises(ZeroDivisionError):
            job.start()
    job.start()
    assert job.texts() == ["old"]


def test_two_starts_at_once_keep_a_commit(new_job):
    job = new_job()
    job.drop_marker("old", commits=True)
    scope = guard.Scope(frozenset([job.topic]))
    guards = [job.stack.enter_context(closing(MarkerGuard(job.settings, f"{job.name}-events"))) for _ in range(2)]
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda one: one.take([f"{job.name}-events"], scope, lambda: None), guards))
    assert job.texts() == ["old"]


def test_output_of_the_jvm_does_not_disturb_a_repair(new_job, monkeypatch):
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", "-Xlog:gc")
    job = new_job()
    job.open_transaction("old")
    job.start()
    assert job.texts() == []


def test_a_stop_ends_the_hold_of_a_start(new_job):
    job = new_job()
    job.open_transaction("old")  # an id that was never used is not held
    with job.pair.second_away(), guard.interrupted_by(lambda: 1 / 0), pytest.raises(ZeroDivisionError):
        job.start()


def test_without_java_the_id_stays_held(new_job, monkeypatch):
    job = new_job()
    job.drop_marker("old", commits=True)

    def fail(*arguments):
        raise RequestFailed("no JVM")

    with monkeypatch.context() as patch:
        patch.setattr(Coordinators, "describe", fail)
        patch.setattr(guard, "HOLD_SECONDS", 1)
        with pytest.raises(TocsinError, match=r"a transaction is open in the topic .* \(no JVM\).*do not abort"):
            job.start()
    job.start()
    assert job.texts() == ["old"]


def test_the_transaction_of_another_producer_causes_no_repair(new_job, repairs):
    job = new_job(overrides=["job.transaction_timeout_ms=900000"])
    with job.pair.second_away():
        pass  # so the topic has had another leader epoch
    job.start()
    other = job.open_transaction("other", "another-producer")
    job.send("first")
    job.send("second")
    end(other, commits=True)
    assert (job.texts(), repairs) == (["other", "first", "second"], [])


@both_outcomes
@pytest.mark.parametrize("route", ["driver", "tasks"])
def test_a_job_goes_on_without_a_destination_and_remembers_its_outcome(new_job, commits, route):
    job = new_job("tenant", route, overrides=["topics.leader_wait_seconds=0.1"])
    name = task_id(job.settings, job.settings.topics.events, 0) if route == "tasks" else None
    producer = job.open_transaction("old", name)
    with job.pair.second_away():
        end(producer, commits)
        job.start()
        assert job.send("lost") == {"destination.unavailable": 1}
        job.stack.close()
    later = job.open_transaction("later", name, topic=job.settings.topics.notifications)
    end(later, not commits)  # the coordinator now has the other outcome
    job.start()
    assert job.send("new") == {}
    assert job.texts() == ["old"] * commits + ["new"]


@both_outcomes
def test_a_client_refuses_to_write_until_the_job_has_repeated_its_marker(new_job, monkeypatch, commits):
    monkeypatch.setattr(turns, "ABORT_CHECK_SECONDS", 0.5)
    job = new_job("subscriptions", overrides=["job.transaction_timeout_ms=1000"])
    job.plain = msgspec.structs.replace(
        job.plain, job=msgspec.structs.replace(job.plain.job, transaction_timeout_ms=60_000)
    )
    job.drop_marker("old", commits, f"{job.name}-edit")
    connection = job.stack.enter_context(closing(Connection(job.settings)))

    def write(transactions):
        with transactions.transaction():
            transactions.send([Write(b"new", b"new", [])])

    with pytest.raises(tocsin.RetriableError, match=r"nothing was changed.*may have dropped its marker"):
        turns.take_turn(connection, "edit", write)
    context = SimpleNamespace(settings=job.settings, state=JobState(job.name, "", Instruments(job.name)), log=print)
    job.stack.enter_context(closing(BlockageWatch(context))).poll()
    wait_for(lambda: f"the job needs Write on {job.topic}" in "".join(describe_holds(job.settings)), 60)
    job.allow(secure.topic(job.topic, WRITE))
    wait_for(job.is_stable, 60)
    turns.take_turn(connection, "edit", write)
    assert job.texts() == ["old"] * commits + ["new"]


def test_a_listed_output_is_waited_for_because_no_producer_looks_at_it(new_job):
    job = new_job("tenant")
    topics = msgspec.structs.replace(job.settings.topics, outputs=f"{job.topic},{job.name}.other*")
    job.settings, producer = msgspec.structs.replace(job.settings, topics=topics), job.open_transaction("old")
    with ThreadPoolExecutor(1) as pool:
        with job.pair.second_away():
            end(producer, commits=False)
            start = pool.submit(job.start)
            wait_for(lambda: describe_holds(job.settings), 60)
        start.result()
    job.send("new")
    assert job.texts() == ["new"]


@pytest.mark.parametrize("restarts", [False, True], ids=["same run", "next run"])
def test_a_destination_gets_a_tasks_marker_although_no_task_commits_again(new_job, monkeypatch, restarts):
    monkeypatch.setattr(guard, "RESUME_SECONDS", 0.5)
    job = new_job("tenant", "auto")
    job.start()
    with away_at(job, monkeypatch, "task.offsets-sent"):
        job.send("by a task")
        job.tasks._claim.dismiss()
        assert job.tasks._claim.guard.deferred == {job.topic}
        if restarts:
            job.start()
    wait_for(lambda: job.tasks._claim.tend() or job.is_stable(), 60)
    assert job.texts() == ["by a task"]


def test_idle_tasks_raise_the_end_of_their_hold(new_job, monkeypatch):
    job = new_job(route="auto")
    job.start()
    monkeypatch.setattr(guard, "HOLD_SECONDS", 1)
    with away_at(job, monkeypatch, "task.offsets-sent"):
        job.send("by a task")
        with pytest.raises(TocsinError, match="tasks begins no transaction"):
            wait_for(job.tasks._claim.tend, 60)


def test_thousands_of_deferred_topics_are_stored_and_removed(new_job):
    job = new_job()
    probe = Probe(client_config.common(job.settings))

    def load():
        found = Deferrals(probe, f"{job.name}-tasks", state_topic_of(job.settings))
        found.load()
        return found

    topics = [f"tenant.{uuid.uuid4()}" for _ in range(2_000)]
    outcomes = {f"{job.name}-events:events:{number}": number % 3 == 0 for number in range(200)}
    load().add(topics, outcomes)
    load().add(topics[:2], dict.fromkeys([*outcomes, "new"], True))
    load().remove(set(topics[1:1_000]))
    assert load().outcomes == dict.fromkeys(topics[1_000:], outcomes) | {topics[0]: outcomes | {"new": True}}
