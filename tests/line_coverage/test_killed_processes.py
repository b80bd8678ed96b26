"""``make coverage`` keeps the lines of a killed job, and leaves out a half-written data file."""

import os
import subprocess
import sys
from contextlib import suppress

from coverage import CoverageData
from coverage.exceptions import DataError

from tests.line_coverage.run import CONFIG, HERE, is_intact
from tests.support.waiting import wait_for


def test_a_driver_saves_its_lines_before_it_is_killed(tmp_path):
    script = tmp_path.resolve() / "stream" / "driver.py"
    script.parent.mkdir()
    script.write_text("input()\n")
    own = {"COVERAGE_ROOT": str(tmp_path), "COVERAGE_PROCESS_START": str(CONFIG), "PYTHONPATH": str(HERE / "startup")}
    environment = os.environ | own
    environment.pop("COVERAGE_PROCESS_CONFIG", None)

    def is_saved():
        for file in tmp_path.glob("build/coverage/data.*"):
            with suppress(DataError):
                data = CoverageData(file, read_only=True)
                data.read()
                return data.lines(str(script)) == [1]
        return False

    with subprocess.Popen([sys.executable, script, "run"], env=environment, stdin=subprocess.PIPE) as driver:
        wait_for(is_saved, 60)
        driver.kill()
    assert is_saved()


def test_a_file_with_an_unwritten_page_is_left_out(tmp_path):
    file = tmp_path / "data"
    CoverageData(file).add_lines({f"{number}.py": range(1, 400) for number in range(200)})
    assert is_intact(file)
    file.write_bytes(file.read_bytes()[:-4096] + bytes(4096))
    assert not is_intact(file)
