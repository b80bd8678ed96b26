"""The alert log of every release opens with its state, and its undelivered alerts are sent exactly once."""

import msgspec
import pytest

from tests.support.index.golden import DATA
from tests.support.stream.golden_log import PREFIX, GoldenLog, resume


@pytest.mark.parametrize("file", sorted(DATA.glob(f"{PREFIX}*.json")), ids=lambda file: file.stem)
def test_a_job_continues_a_golden_log_as_its_release_did(job_with, file):
    golden = msgspec.json.decode(file.read_bytes(), type=GoldenLog)
    assert sorted(resume(job_with(), golden)) == sorted(golden.alerts)
