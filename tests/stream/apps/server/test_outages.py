"""The server with a broker of its own: changes of subscriptions, and outages of the job and the broker."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from unittest.mock import ANY

import pytest

from tests.e2e.harness import running_job
from tests.support.stream.brokers import Broker
from tests.support.stream.indexing import Indexing
from tests.support.stream.outages import check_broker_outage, check_job_outage, frozen, killed
from tests.support.stream.served import served
from tocsin.stream.base.common.lock import FolderLock
from tocsin.stream.monitoring.endpoint import Endpoint, JobState
from tocsin.stream.monitoring.instruments import Instruments

pytestmark = pytest.mark.slow

POLICIES = [
    {"on_change": True, "until": "a = 2", "repeat": "90m"},
    {"changed": "a", "by": 0.5},
    {"per": ["host"], "silence": "7d", "expect": [{"host": "a"}]},
]


class JobWithoutSpark:
    """The job's subscription query on a thread, with its lock and its HTTP endpoint."""

    def __init__(self, bootstrap, folder):
        self._indexing = Indexing(bootstrap, folder, partitions=2)
        self.settings = self._indexing.settings
        self._running = ExitStack()

    def start(self):
        name, running, stopped = self.settings.job.name, self._running, threading.Event()
        self._indexing.start()
        running.callback(self._indexing.stop)
        instruments = Instruments(name)
        state = JobState(name, "0", instruments, stall_seconds=3600)
        state.enter("matching", ready=True)
        lock = running.enter_context(FolderLock(self._indexing.index, "job.index_dir", name))
        lock.record_endpoint(running.enter_context(Endpoint("127.0.0.1:0", instruments, state)).url)

        def index():
            while not stopped.wait(0.1):
                self._indexing.catch_up()
                state.tick()

        running.callback(running.enter_context(ThreadPoolExecutor(1)).submit(index).result)
        running.callback(stopped.set)

    def stop(self):
        self._running.close()


@pytest.fixture(scope="module")
def own_broker():
    with Broker() as broker:
        yield broker


@pytest.fixture
def job(own_broker, tmp_path):
    job = JobWithoutSpark(own_broker.bootstrap_servers, tmp_path)
    job.start()
    yield job
    job.stop()


def test_put_accepts_what_get_returns_for_any_id(job):
    record = {"filter": "a=1", "priority": 2, "not_after": "2099-01-01T00:00:00Z", "labels": {"desk": "ops"}}
    path = "/api/subscription?id=..&timeout=120"
    with served(job.settings) as api:
        assert api("PUT", path, record).status == 200
        stored = api("GET", path).body
        assert stored.items() >= (record | {"id": "..", "filter": "a = 1"}).items()
        assert api("PUT", path, stored | {"priority": 3}).status == 200
        assert api("GET", path).body == stored | {"priority": 3, "etag": ANY}
        for policy in POLICIES:
            assert api("PUT", path, record | {"alert": policy, "paused": True}).status == 200
            stored = api("GET", path).body
            assert (stored["alert"], stored["paused"], api("PUT", path, stored).status) == (policy, True, 200)
        assert api("PATCH", path, {"paused": False}).status == 200
        assert api("GET", path).body == stored | {"paused": False, "etag": ANY}
        assert api("PATCH", path, {"paused": True, "priority": 1}).error == (422, "request.invalid")
        assert api("DELETE", path).status == 200
        assert api("GET", path).error == api("PATCH", path, {"paused": False}).error == (404, "not_found")

        largest = '{"filter": "a = 1"}'.ljust(job.settings.limits.record_bytes)
        assert api("PUT", path, largest).error == (422, "subscription.record_too_large")


def test_requests_end_in_time_while_the_job_and_the_broker_stop_and_return(own_broker, job):
    with served(job.settings) as api:
        check_job_outage(api, job)
        check_broker_outage(api, job.settings, killed(own_broker))


@pytest.mark.exhaustive
def test_the_same_with_a_real_job_and_a_frozen_broker_too(own_broker, tmp_path):
    with running_job(own_broker.bootstrap_servers, tmp_path) as (job, _), served(job.settings) as api:
        check_job_outage(api, job)
        for outage in (killed, frozen):
            check_broker_outage(api, job.settings, outage(own_broker))
