"""A cell of a file keeps its value, or its row is rejected. A cell of a redirected table is never a formula."""

import io
import json
import math
import sys
from datetime import UTC, datetime

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from rich.console import Console
from rich.table import Table

from tests.support.stream.console import run_command
from tocsin.stream.apps.cli.support.open_index import show_table


def preview(text, path, *options):
    """Return the number of matches, or the error."""
    done = run_command("preview", text, str(path), "--json", *options)
    report = json.loads(done.stdout) if done.returncode == 0 else None
    return done.stderr if report is None or report["invalid"] else report["matches"]


@pytest.mark.parametrize(
    ("content", "text", "count"),
    [
        ("host,version\na,3.9\nb,3.10\nc,3.11\n", "version version >= '3.10'", 2),
        ("host,price\na,3.25\nb,3.10\n", "price = 3.1", 1),
        ("host;price\na;1.234\nb;2.500,50\n", "price > 1000", 2),
        ("host;price\na;1.234\nb;2.5\n", "price < 3", 2),
        ("host,price\na,1.234\nb,2.500\n", "price < 3", 2),
        ("host,ratio\na,inf\nb,-Infinity\nc,2\n", f"abs(ratio) = {sys.float_info.max}", 2),
        ("host,level\na,INF\nb,INF\n", "level = 'INF'", 2),
    ],
)
def test_a_cell_with_one_reading_keeps_its_value(content, text, count, tmp_path):
    (path := tmp_path / "events.csv").write_text(content)
    assert preview(text, path) == count


@pytest.mark.parametrize(
    ("content", "cell"),
    [
        ("host;v\na;1.234\nb;950\n", "1.234"),
        ("version;v\n3.9;1.234\n3.11;950\n", "1.234"),
        ("host,v\na,3.9\nb,3.10\n", "3.10"),
        ("host,v\na,451203\nb,4512E3\n", "4512E3"),
    ],
)
def test_a_cell_with_two_readings_is_rejected_with_the_option_that_keeps_it(content, cell, tmp_path):
    (path := tmp_path / "events.csv").write_text(content)
    error = preview(f"v = '{cell}'", path)
    assert cell in error
    assert "--text-column v" in error
    assert preview(f"v = '{cell}'", path, "--text-column", "v") == 1


@pytest.mark.parametrize("is_int96", [False, True])
def test_parquet_keeps_instants_and_infinities(is_int96, tmp_path):
    at = datetime(2026, 6, 1, 8, tzinfo=UTC)
    table = pa.table({"at": [at], "legs": [[{"at": at}]], "ratio": [math.inf]})
    pq.write_table(table, path := tmp_path / "e.parquet", use_deprecated_int96_timestamps=is_int96, store_schema=False)
    assert preview("hour(at, 'Europe/Berlin') = 10 and hour(legs.at, 'Europe/Berlin') = 10 and ratio > 1", path) == 1


def test_a_redirected_table_has_no_formulas():
    formulas, others = ["=1+1", "+a", "-1+a", "@x", ' "=1'], ["-0.5", "-", "-1e-06", "a=1"]
    table = Table(show_header=False)
    table.add_row(*formulas, *others)
    show_table(Console(file=(shown := io.StringIO()), force_terminal=False), table)
    assert shown.getvalue().rstrip("\n").split("\t") == [f"'{cell}" for cell in formulas] + others
