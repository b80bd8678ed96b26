"""The log lines and metrics of ratification."""

from urllib.parse import unquote

import pytest

from tests.support.stream.ratification import logged_command
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.monitoring.instruments import Instruments
from tocsin.stream.monitoring.ratification import LINES_PER_MINUTE, FindingLog
from tocsin.stream.tasks.rows import Counts, Finding


def lines_of(ids, *overrides):
    lines = []
    log = FindingLog(load_settings(overrides=overrides, environ={}), lines.append)
    log.write(Finding("events", 1, 7, (5, 9), 3, id_, "a lost match") for id_ in ids)
    return lines


@pytest.mark.parametrize("id_", ["plain", "-x", "a b'\"$(echo no)`echo no`;*", "\x1b[2J\n\0\u202e", "é%41", "a://b@c"])
def test_a_shell_passes_any_id_to_the_command(id_):
    (line,) = lines_of([id_], "job.index_dir=/an index's folder", "job.top=3", "registry.url=http://me:secret@host")
    assert line.isprintable()
    assert list(map(unquote, logged_command(line))) == [
        *("tocsin", "verify", "--event=events/1/7", "--block=5-9", f"--id={id_}", "--at-version=3"),
        *("--index=/an index's folder", "--set=job.top=3"),
    ]


def test_a_fault_that_affects_every_event_does_not_flood_the_log():
    assert len(lines_of(["a"] * 100)) == LINES_PER_MINUTE


def test_the_metrics_start_at_zero():
    instruments = Instruments("tests")

    def values():
        names = ("pairs", "differences", "timeouts", "errors", "cpu_seconds", "probes")
        return [instruments.registry.get_sample_value(f"tocsin_ratification_{name}_total") for name in names]

    assert values() == [0] * 6
    counts = Counts(
        ratified_pairs=1,
        ratification_differences=2,
        ratification_timeouts=3,
        ratification_errors=4,
        ratification_ns=5 * 10**9,
        ratification_probes=6,
    )
    instruments.records("events", counts)
    assert values() == [1, 2, 3, 4, 5, 6]
