"""Release 0.3.0 rejects a scoped subscription wherever it can meet one, and never applies it without its scope."""

import io
import json
import os
import pickle
import subprocess
import sys
import tarfile
from pathlib import Path

import msgspec
import pytest

import tocsin
from tocsin.schemas.codecs.json_codec import decode_subscription, encode_subscription
from tocsin.stream.kafka.encoding.alert_log import ChangeList

ROOT = Path(__file__).parents[2]
RELEASE = "7dcec07a"

READER = """
import json, pickle, sys
import tocsin
from tocsin.index.alerts.state import AlertState
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.stream.encoding.alert_log import decode_changes

readers = {
    "record": lambda value: decode_subscription("s", value),
    "state topic": lambda value: decode_subscription("s", value),
    "index": tocsin.Matcher.open,
    "pickled matcher": pickle.loads,
    "pickled subscription": pickle.loads,
    "alert log": lambda value: AlertState().update(decode_changes(value).changed),
    "alert snapshot": AlertState.from_arrays,
}
errors = {}
for name, value in pickle.load(sys.stdin.buffer).items():
    try:
        readers[name](value)
    except Exception as error:
        errors[name] = str(error)
print(json.dumps(errors))
"""


@pytest.mark.slow
def test_every_stored_form_of_a_scoped_subscription_is_rejected(tmp_path):
    archive = subprocess.run(
        ["git", "archive", RELEASE, "src", "schemas", "index", "stream"], cwd=ROOT, capture_output=True
    )
    if archive.returncode:
        pytest.skip(f"commit {RELEASE} is missing; in a shallow clone run: git fetch --unshallow")
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
        files.extractall(tmp_path, filter="data")
    record = json.dumps({"filter": "x = 1", "scope": "tenant = 'a'", "alert": {"cooldown": "1m"}}).encode()
    matcher = tocsin.Matcher()
    matcher.add_many({"s": json.loads(record)})
    matcher.save(tmp_path / "saved")
    state = matcher._alerts.state
    stored = {
        "record": record,
        "state topic": encode_subscription(decode_subscription("s", record)),
        "index": str(tmp_path / "saved"),
        "pickled matcher": pickle.dumps(matcher),
        "pickled subscription": pickle.dumps(matcher.get("s")),
        "alert log": msgspec.msgpack.encode(ChangeList(1, [state.get(b"s")], [], 0)),
        "alert snapshot": {name: array.tobytes() for name, array in state.to_arrays().items()},
    }
    environment = os.environ | {"PYTHONPATH": str(tmp_path / "src")}
    command = [sys.executable, "-P", "-c", READER]
    output = subprocess.run(command, input=pickle.dumps(stored), stdout=subprocess.PIPE, env=environment, check=True)
    errors = json.loads(output.stdout)
    assert errors.keys() == stored.keys()
    causes = "'scope'", "this version reads 1 to 8", "'work'"  # the last is a limit in a pickled matcher
    assert all(any(cause in error for cause in causes) for error in errors.values()), errors
