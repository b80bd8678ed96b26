"""The published tables are those of the stored run, and differences within the noise are marked."""

import pytest

from benchmarks.figures import run
from benchmarks.figures.pages import PAGES, fill_page
from benchmarks.figures.results import Figures, read_figures
from benchmarks.figures.tables import format_sections
from benchmarks.scaling.report import format_scaling, read_scaling
from benchmarks.support.releases import ROOT
from benchmarks.support.results import VARIABLE
from benchmarks.support.samples import format_ratio, format_rounded, format_spread, needs_repeat
from tocsin.schemas.errors import TocsinError

STORED = ROOT / "benchmarks" / "results" / "figures.json"


def test_the_pages_have_every_table_of_the_stored_run():
    figures = read_figures(STORED)
    sections = format_sections(figures) | format_scaling(read_scaling(STORED.with_name("scaling.json")))
    pages = [page.read_text(encoding="utf-8") for page in PAGES]
    assert figures.setting.scale == 1
    assert [fill_page(page, sections) for page in pages] == pages
    assert [name for name, text in sections.items() if text not in "".join(pages)] == []


@pytest.mark.parametrize("part", [name for name in Figures.__struct_fields__ if name not in ("setting", "seconds")])
def test_an_incomplete_run_is_not_published(part):
    figures = read_figures(STORED)
    getattr(figures, part).clear()
    with pytest.raises(TocsinError, match="--resume"):
        format_sections(figures)


def test_a_trial_cannot_replace_the_published_figures(monkeypatch, capsys):
    monkeypatch.delenv(VARIABLE, raising=False)
    with pytest.raises(SystemExit):
        run.main(["--scale", "0.1"])
    assert f"set {VARIABLE}=FOLDER" in capsys.readouterr().err


def test_only_the_text_between_the_markers_changes():
    page = "a\n<!-- figures: x -->\nold\n<!-- end -->\nb\n"
    assert fill_page(page, {"x": "new \\1\n"}) == "a\n<!-- figures: x -->\n\nnew \\1\n\n<!-- end -->\nb\n"
    with pytest.raises(TocsinError, match="asks for the figures 'x'"):
        fill_page(page, {"y": ""})


@pytest.mark.parametrize(
    ("value", "text"),
    [(0, "0"), (0.0456, "0.046"), (1, "1.0"), (9.96, "10"), (22.4, "22"), (99.7, "100"), (20_786, "20,800")],
)
def test_rounding(value, text):
    assert format_rounded(value) == text


def test_noise_is_the_range_of_the_rounds_without_outliers():
    assert format_spread([9, 10, 11]) == "10 ±10%"
    assert format_spread([1, 9, 10, 11, 500]) == "10 ±10%"
    assert format_ratio([10, 12, 14], [9, 10, 11]) == "≈1.20"
    assert format_ratio([11.5, 12, 14], [9, 10, 11]) == "1.20"


def test_a_slow_load_is_measured_twice_and_others_as_often_as_wanted():
    assert [needs_repeat([100] * done, 3) for done in range(4)] == [True, True, False, False]
    assert [needs_repeat([10] * done, 3) for done in range(4)] == [True, True, True, False]
    assert not needs_repeat([100], 1)
