"""The classic engines' kernels never index outside their arrays."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.exhaustive

ROOT = Path(__file__).parents[3]
CONTRACT = ("tests/contract/test_engine_contract.py", "tests/contract/test_classic_engines.py")
CHOSEN = "not block and (scores_equal or buffer or pruning or any_cnf)"


def test_no_classic_kernel_reads_or_writes_outside_its_arrays() -> None:
    environment = os.environ | {"NUMBA_BOUNDSCHECK": "1", "NUMBA_OPT": "1", "TOCSIN_TEST_EXAMPLES": "10"}
    command = [sys.executable, "-m", "pytest", "-x", "-p", "no:cacheprovider", "-W", "ignore", *CONTRACT, "-k", CHOSEN]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-2000:]
    assert "passed" in done.stdout
