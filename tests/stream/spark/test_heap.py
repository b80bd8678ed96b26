"""A local job's heap grows with its task slots, within the memory of its host and its container."""

import pytest

from tocsin.index.primitives.jit import host
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.queries.errors import jvm_error
from tocsin.stream.spark import heap
from tocsin.stream.spark.session import spark_settings
from tocsin.stream.spark.splitting import FETCH_CACHE


@pytest.mark.parametrize(
    ("setting", "gigabytes", "expected"),
    [
        ("job.master=local", 64, "1024m"),
        ("job.master=local[2]", 64, "1024m"),
        ("job.master=local[8]", 64, "4096m"),
        ("job.master=local[8,2]", 64, "4096m"),
        ("spark.spark.master=local[8]", 64, "4096m"),
        ("job.master=local[*]", 64, "3072m"),
        ("job.master=local[128]", 1024, "31744m"),
        ("job.master=local[8]", 8, "2048m"),
        ("job.master=local[8]", 2, "1024m"),
        ("job.master=local-cluster[8,1,1024]", 64, "1024m"),
        ("job.master=yarn", 64, "1024m"),
    ],
)
def test_the_default_heap(monkeypatch, setting, gigabytes, expected):
    monkeypatch.setattr(heap, "available_cores", lambda: 6)
    monkeypatch.setattr(heap, "available_memory", lambda: gigabytes << 30)
    assert spark_settings(load_settings(None, [setting], {}), [], ())["spark.driver.memory"] == expected


@pytest.mark.parametrize("setting", ["job.split_partitions=true", "job.split_partitions=false", "job.shards=2"])
def test_the_polls_of_finished_tasks_fit_into_a_slots_heap_even_on_a_fast_core(setting):
    megabytes_per_second = 2000
    given = spark_settings(load_settings(None, [setting], {}), [], ())
    kept_ms = sum(int(given[name].removesuffix("ms")) for name in FETCH_CACHE)
    assert kept_ms / 1000 * megabytes_per_second < heap.SLOT_MEGABYTES


@pytest.mark.skipif(not host.CGROUPS.exists(), reason="needs control groups")
def test_a_container_limits_the_cores_and_the_memory(tmp_path, monkeypatch):
    monkeypatch.setattr(host, "CGROUPS", tmp_path)
    (tmp_path / "memory").mkdir()
    limits = {"cpu.max": "50000 100000", "memory.max": "1000", "memory/memory.limit_in_bytes": "1000"}
    for name, limit in limits.items():
        (tmp_path / name).write_text(limit)
    assert (host.available_cores(), host.available_memory()) == (1, 1000)


def test_an_exit_for_lack_of_memory_names_the_heap_and_its_setting():
    assert "code 52, because its heap was full; raise spark.driver.memory" in str(jvm_error(52, "out"))
    assert "heap" not in str(jvm_error(1, "out"))
