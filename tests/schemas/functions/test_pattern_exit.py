"""A program ends normally while its daemon threads match regular expressions."""

import subprocess
import sys

import pytest

PROGRAM = """
import atexit, queue, sys, threading, time

requests = queue.Queue()
atexit.register(lambda: (requests.put(1), requests.join(), print("drained")))  # runs after Tocsin's exit handlers

TEXT = "ab" * 2000 + "7"
SET_UP

class SlowExit:
    def __del__(self, sleep=time.sleep):
        sleep(0.1)

def work():
    while True:
        assert match()
        if not requests.empty() and requests.get() and match():
            requests.task_done()

sys.modules["slow_exit"] = SlowExit()  # gives the threads time to wake during the teardown
def spin():
    while match():
        pass
for target in (work, spin, spin):
    threading.Thread(target=target, daemon=True).start()
time.sleep(0.1)
"""
ORACLE = """
from tocsin.schemas.functions.patterns import full_match
match = lambda: full_match("[ab]+[0-9]", TEXT)
"""
MATCHER = """
import tocsin
matcher = tocsin.Matcher()
matcher.add_many({str(n): f"t matches '[ab]+[0-9]{{1,{n}}}'" for n in range(1, 100)})
match = lambda: matcher.match_many([{"t": TEXT}] * 50)[0]
match()
"""


@pytest.mark.parametrize("set_up", [ORACLE, MATCHER], ids=["oracle", "matcher"])
def test_the_program_exits_with_0_and_its_exit_handlers_can_still_wait_for_a_match(set_up):
    command = [sys.executable, "-c", PROGRAM.replace("SET_UP", set_up)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    assert (result.returncode, result.stdout, result.stderr) == (0, "drained\n", "")
