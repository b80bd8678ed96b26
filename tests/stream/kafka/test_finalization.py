"""A client that is collected during its own token callback is destroyed, and does not abort the process."""

import subprocess
import sys

import pytest

PROGRAM = """
import gc, sys, time
from tocsin.stream.kafka.finalization import AdminClient
from tocsin.stream.kafka.producer import Producer
from tocsin.stream.kafka.token_callback import TokenCallback

def fetch(_):
    gc.collect()
    return "token", time.time() + 1

gc.disable()
kind = globals()[sys.argv[1]]
login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER"}
cycle = [kind(login | {"oauth_cb": TokenCallback("__main__:fetch")})]  # has no brokers
cycle.append(cycle)
references = sys.getrefcount(kind)  # an instance holds one until it is destroyed
del cycle
while sys.getrefcount(kind) >= references:
    time.sleep(0.1)
"""


@pytest.mark.parametrize("kind", ["Producer", "AdminClient"])
def test_a_token_callback_may_collect_its_own_client(kind):
    result = subprocess.run([sys.executable, "-c", PROGRAM, kind], capture_output=True, text=True, timeout=120)
    assert result.returncode == 0, result.stderr
