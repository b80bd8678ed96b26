"""The job with its index in an object store: it matches, resumes after a crash, and rebuilds a lost segment."""

from __future__ import annotations

import signal
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.exchange import Exchange
from tests.e2e.harness import JobUnderTest, Topics, started
from tests.support.index.object_server import object_server
from tocsin.index.segments.manifest import latest, versions
from tocsin.index.storage import files
from tocsin.index.storage.cache_folder import CACHE_VARIABLE
from tocsin.index.storage.directory import IndexDirectory
from tocsin.stream.jvm.jars import connector_jars
from tocsin.stream.queries import recent_records

pytest.importorskip("obstore")


def test_a_job_keeps_its_index_in_an_object_store_and_rebuilds_it(
    broker: Any, spark_or_none: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = tmp_path / "store"
    store.mkdir()
    cache = tmp_path / "cache"
    cache.mkdir()
    (cache / "jars").symlink_to(connector_jars()[0].parent)
    with object_server(store) as server:
        environment = server.environment | {CACHE_VARIABLE: str(cache)}
        for name, value in environment.items():
            monkeypatch.setenv(name, value)
        url = "s3://tocsin-job/flights/index"
        layout = IndexDirectory.of(url)
        files.write_new(layout.root / "first", [b""])  # creates the bucket
        job = JobUnderTest(broker.bootstrap_servers, Topics(), tmp_path, spark_or_none, index_dir=url)
        job.environment = environment
        with started(job, broker.bootstrap_servers) as client:
            exchange = Exchange(job, client)
            exchange.publish()
            exchange.check()
            assert latest(layout).version > 0
            assert not (tmp_path / "index").exists()

            job.arm("events.offsets-sent", signal.SIGKILL)
            exchange.publish()
            exchange.await_crash()
            lost = layout.segment(latest(layout).segments[0].segment.name)
            before = versions(layout)
            files.remove(lost)
            monkeypatch.setattr(recent_records, "MAX_BYTES", -1)  # in a thread, the job now indexes on the workers
            job.start()
            log = job.process.log.read_text()
            assert f"{lost} is damaged: found" in log
            assert f"the damaged index was moved to {url}/damaged/" in log
            (aside,) = files.folders(layout.root / "damaged")
            assert len(files.names(layout.root / "damaged" / aside)) == len(before)
            exchange.check()
            assert job.stop() == 0
