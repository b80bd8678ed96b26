"""The processes of a host download an object once and map one copy, and none of them can hold up the others."""

import errno
import fcntl
import itertools
import os
import subprocess
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest

from tests.support.damage import damage, each_damage
from tests.support.index.store_gateway import BUCKET, store_behind_gateway
from tests.support.waiting import wait_for
from tocsin.index.segments.storage import download_lock, files
from tocsin.index.segments.storage.array_file import VERIFY_ALL, open_arrays, write_arrays
from tocsin.index.segments.storage.download_lock import DownloadLock
from tocsin.index.segments.storage.local_copies import folder_of
from tocsin.index.segments.storage.remote_path import RemotePath

WORKERS = 16
"""They are threads, because ``flock`` treats each opening of a file alike."""

PATIENCE = 120
NUMBERS = np.arange(1000)

HOLD = """
import sys
from pathlib import Path
from tocsin.index.segments.storage.download_lock import DownloadLock

with DownloadLock(Path(sys.argv[1])):
    print(flush=True)
    sys.stdin.read()
"""


@pytest.fixture(scope="module")
def gateway(tmp_path_factory):
    with store_behind_gateway(tmp_path_factory.mktemp("store")) as gateway:
        yield gateway


@pytest.fixture
def segment(gateway):
    gateway.reset()
    path = RemotePath.of(f"s3://{BUCKET}/{uuid.uuid4().hex}") / "segments" / "one.seg"
    write_arrays(path, "test", {}, {"numbers": NUMBERS})
    files.forget(path)
    return path


@pytest.fixture
def holder(segment):
    """A process that has the lock, and makes no progress."""
    command = [sys.executable, "-P", "-c", HOLD, copy_of(segment)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        yield process


@pytest.fixture
def waiters(monkeypatch):
    """The threads that have had to wait. Their clock stands still."""
    seen = set()

    def sleep(seconds):
        seen.add(threading.get_ident())
        time.sleep(seconds)

    monkeypatch.setattr(download_lock, "time", SimpleNamespace(sleep=sleep, monotonic=lambda: 0))
    return seen


def copy_of(path):
    return folder_of(path.root) / path.key


def read(path):
    numbers = open_arrays(path, "test", VERIFY_ALL).arrays["numbers"]
    assert np.array_equal(numbers, NUMBERS)
    return numbers


def test_workers_share_one_download_and_one_copy(gateway, segment, waiters):
    def hold_back(request):
        wait_for(lambda: len(waiters) + gateway.requests.count("GET .seg") >= WORKERS, PATIENCE)

    gateway.before = hold_back
    with ThreadPoolExecutor(WORKERS) as pool:
        mapped = list(pool.map(read, [segment] * WORKERS))
    assert gateway.take().count("GET .seg") == 1
    copy = copy_of(segment)
    assert list(copy.parent.iterdir()) == [copy]
    if sys.platform == "linux":
        maps = [line for line in Path("/proc/self/maps").read_text().splitlines() if str(copy) in line]
        assert [line.endswith("(deleted)") for line in maps] == [False] * len(mapped)


def test_one_worker_takes_over_from_a_holder_that_dies(gateway, segment, holder, waiters):
    with ThreadPoolExecutor(WORKERS) as pool:
        results = pool.map(read, [segment] * WORKERS)
        wait_for(lambda: len(waiters) == WORKERS, PATIENCE)
        holder.kill()
        list(results)
    assert gateway.take().count("GET .seg") == 1


def test_a_holder_that_hangs_is_passed_over(segment, holder, monkeypatch):
    monkeypatch.setattr(download_lock, "STALL_SECONDS", 0.05)
    read(segment)
    assert holder.poll() is None


def test_a_slow_holder_is_awaited_for_as_long_as_it_receives_chunks(tmp_path, monkeypatch):
    clock = itertools.count(step=2 * download_lock.STALL_SECONDS)
    monkeypatch.setattr(os, "utime", lambda path, utime=os.utime: utime(path, (0, next(clock))))
    with DownloadLock(tmp_path / "copy") as lock:
        chunks = lock.track([b"chunk"] * 10)
        slow = SimpleNamespace(sleep=lambda _: next(chunks, None), monotonic=clock.__next__)
        monkeypatch.setattr(download_lock, "time", slow)
        with DownloadLock(tmp_path / "copy"):
            assert list(chunks) == []


def test_a_file_system_without_locks_still_gets_the_copy(segment, monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr(fcntl, "flock", refuse)
    read(segment)


@each_damage
def test_a_damaged_copy_is_downloaded_again_with_one_line(segment, caplog, kind):
    read(segment)
    damage(copy_of(segment), kind)
    read(segment)
    read(segment)
    (line,) = caplog.messages
    assert f"the cached copy of {segment} is" in line
