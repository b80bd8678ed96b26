"""The published tables are those of the stored run, and differences within the noise are marked."""

import re

import pytest

from benchmarks.figures import run
from benchmarks.figures.pages import PAGES, fill_page
from benchmarks.figures.results import COMPARISON, JOB, LIBRARY, PARTS, Figures, Setting, read_figures
from benchmarks.figures.tables import format_sections
from benchmarks.formats import run as formats
from benchmarks.scaling.backlogs import format_simulation
from benchmarks.scaling.report import format_scaling, read_scaling
from benchmarks.support.releases import ROOT
from benchmarks.support.results import VARIABLE, read_rows, write_json
from benchmarks.support.samples import format_ratio, format_rounded, format_spread, needs_repeat
from tocsin.schemas.errors import TocsinError

STORED = ROOT / "benchmarks" / "results" / "figures.json"
RESULT_FIELDS = [field for fields in PARTS.values() for field in fields]


def test_the_pages_have_every_table_of_the_stored_run():
    figures = read_figures(STORED)
    sections = format_sections(figures) | format_scaling(read_scaling(STORED.with_name("scaling.json")))
    sections["formats"] = formats.format_costs(read_rows(STORED.with_name("formats.json"), formats.Row))
    sections |= format_simulation(STORED.with_name("simulated-backlogs.json"))
    pages = [page.read_text(encoding="utf-8") for page in PAGES]
    assert {figures.settings[part].scale for part in PARTS} == {1}
    assert [fill_page(page, sections) for page in pages] == pages
    assert [name for name, text in sections.items() if text not in "".join(pages)] == []


@pytest.mark.parametrize("part", PARTS)
def test_a_run_is_published_only_after_its_last_step(part, tmp_path, monkeypatch):
    stored = read_figures(STORED)

    def stop_in_last_step(figures, *_):
        for field in PARTS[part]:
            setattr(figures, field, getattr(stored, field))
        yield "all other steps"
        raise KeyboardInterrupt

    monkeypatch.setenv(VARIABLE, str(tmp_path))
    monkeypatch.setattr(run, "FILE", tmp_path / STORED.name)
    monkeypatch.setattr(run, "describe_setting", lambda _: stored.settings[part])
    monkeypatch.setattr(run, f"_measure_{part}", stop_in_last_step)
    with pytest.raises(KeyboardInterrupt):
        run._measure(1, part, resume=False)
    with pytest.raises(TocsinError, match="--resume"):
        format_sections(read_figures(run.FILE))

    monkeypatch.setattr(run, f"_measure_{part}", lambda *_: ["the last step"])
    run._measure(1, part, resume=True)
    assert format_sections(read_figures(run.FILE)) == format_sections(stored)


@pytest.mark.parametrize("field", ["settings", *RESULT_FIELDS])
def test_figures_without_a_result_are_not_published(field):
    figures = read_figures(STORED)
    getattr(figures, field).clear()
    with pytest.raises(TocsinError, match="--resume"):
        format_sections(figures)


def test_each_result_belongs_to_one_part():
    assert sorted(["settings", "unfinished", *RESULT_FIELDS]) == sorted(Figures.__struct_fields__)


@pytest.mark.parametrize(("measured", "kept"), [(JOB, LIBRARY), (LIBRARY, COMPARISON), (COMPARISON, JOB)])
def test_measuring_one_part_keeps_the_figures_and_the_setting_of_the_other(measured, kept, tmp_path, monkeypatch):
    monkeypatch.setattr(run, "FILE", tmp_path / STORED.name)
    stored = read_figures(STORED)
    setting = Setting("96 cores", "Tocsin 9.0.0", "other code", 1)
    figures = run.prepare_figures(setting, [measured], resume=False)
    for field in PARTS[measured]:
        assert not getattr(figures, field)
        setattr(figures, field, getattr(stored, field))
    figures.unfinished.remove(measured)
    sections = format_sections(figures)
    assert [name for name, text in format_sections(stored).items() if text != sections[name]] == ["setting"]
    assert f"the {measured}: Tocsin 9.0.0. 96 cores" in sections["setting"]
    assert re.search(f"the {kept}[^:]*: {re.escape(stored.settings[kept].software)}", sections["setting"])

    write_json(run.FILE, figures)
    assert run.prepare_figures(setting, [measured], resume=True) == figures
    with pytest.raises(TocsinError, match=f"the {kept}'s stored figures are for another"):
        run.prepare_figures(setting, [measured, kept], resume=True)


@pytest.mark.parametrize("read", [read_figures, read_scaling, format_simulation])
@pytest.mark.parametrize("content", [b"", b"[]", b'{"unfinished": ["\xff"], "machine": "\xff"}'])
def test_a_damaged_file_of_results_is_named(read, content, tmp_path):
    file = tmp_path / "damaged.json"
    file.write_bytes(content)
    with pytest.raises(TocsinError, match=r"damaged\.json cannot be read"):
        read(file)


@pytest.mark.parametrize("is_empty", [False, True])
def test_a_trial_cannot_replace_the_published_figures(is_empty, monkeypatch, capsys):
    monkeypatch.delenv(VARIABLE, raising=False)
    if is_empty:
        monkeypatch.setenv(VARIABLE, "")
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
