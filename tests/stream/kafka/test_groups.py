"""A broker that is silent during a request about a group does not abort the process."""

import os
import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, KafkaException

from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.base.jvm.broker import Broker
from tocsin.stream.kafka.groups import describe_group

ROOT = Path(__file__).parents[3]

ASK_DURING_SILENCE = """
import os, signal, sys, threading, time
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import acls, client_config
from tocsin.stream.kafka.topics import ensure_state_topic
from tocsin.stream.driver.standby.election import Election

servers, pid, request = sys.argv[1], int(sys.argv[2]), sys.argv[3]
values = [f"kafka.bootstrap_servers={servers}", f"job.name={request}", "job.standby_timeout_seconds=120"]
settings = load_settings(None, [*values, "kafka.client.socket.timeout.ms=1000"], {})
ensure_state_topic(settings)
with Election(settings) as election:
    while not election.is_won:
        time.sleep(0.05)
    client_config.REQUEST_SECONDS = acls.GROUP_SECONDS = 1.0
    os.kill(pid, signal.SIGSTOP)
    threading.Timer(4.5, os.kill, (pid, signal.SIGCONT)).start()
    election.confirm() if request == "confirm" else acls.check_group_acl(settings, "any")
    time.sleep(2)  # for the late responses
print("answered")
"""


@pytest.fixture(scope="module")
def own_broker():
    with Broker() as broker:
        yield broker


@pytest.mark.exhaustive
@pytest.mark.parametrize("request_name", ["confirm", "acl"])
def test_a_request_outlasts_a_silence_of_several_timeouts(own_broker, request_name):
    arguments = own_broker.bootstrap_servers, str(own_broker.pid), request_name
    try:
        command = [sys.executable, "-c", ASK_DURING_SILENCE, *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    finally:
        os.kill(own_broker.pid, signal.SIGCONT)
    assert (done.returncode, done.stdout) == (0, "answered\n"), done.stderr


def test_an_unanswered_request_is_a_transient_error():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        settings = load_settings(None, [f"kafka.bootstrap_servers=127.0.0.1:{silent.getsockname()[1]}"], {})
        with pytest.raises(KafkaException, match="the coordinator of any does not answer") as caught:
            describe_group(settings, "any", 0.1)
    assert caught.value.args[0].code() == KafkaError._TIMED_OUT


def test_only_one_module_sends_admin_requests_to_a_coordinator():
    request = re.compile(r"\b((describe|delete)_consumer_groups|(list|alter|delete)_consumer_group_offsets)\b")
    files = [file for folder in ("stream", "examples", "benchmarks") for file in (ROOT / folder).rglob("*.py")]
    assert [file for file in files if request.search(file.read_text("utf-8"))] == [ROOT / "stream/kafka/groups.py"]
