"""A signal handler runs in the waiting thread, between any two of its instructions."""

import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import count

from tocsin.stream.base.common.stop import StopRequest


def wait_with_a_signal_at(step, stop):
    steps = count()

    def trace(frame, *_):
        frame.f_trace_opcodes = True
        if next(steps) == step:
            stop.begin()
        return trace

    sys.settrace(trace)
    stop.wait(0.001)
    sys.settrace(None)  # or the tracing of the interpreter outlives the thread


def test_a_signal_at_any_point_of_a_wait_requests_the_stop(monkeypatch):
    monkeypatch.setattr(StopRequest, "_abandon", lambda _: None)
    for step in count():
        stop = StopRequest(print)
        waiter = threading.Thread(target=wait_with_a_signal_at, args=(step, stop), daemon=True)
        waiter.start()
        waiter.join(20)
        stop.done()
        assert not waiter.is_alive(), f"deadlock at step {step}"
        if not stop.requested:  # the wait has fewer steps
            break
    assert step > 5


def test_a_stop_wakes_all_waiting_threads(monkeypatch):
    monkeypatch.setattr(StopRequest, "_abandon", lambda _: None)
    stop = StopRequest(print)
    with ThreadPoolExecutor(3) as pool:
        waits = [pool.submit(stop.wait, 120) for _ in range(3)]
        assert not stop.wait(-1)
        assert not stop.wait(0.01)
        stop.begin()
        stop.done()
        assert [wait.result(60) for wait in waits] == [True] * 3


def test_ctrl_c_is_logged():
    program = (
        "import queue, signal; from tocsin.stream.base.common.stop import StopRequest\n"
        "lines = queue.Queue(); StopRequest(lines.put).install_signal_handlers()\n"
        "signal.raise_signal(signal.SIGINT); print(lines.get(timeout=60))"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert done.stdout == "stopping on SIGINT, which takes up to 10 s\n"
