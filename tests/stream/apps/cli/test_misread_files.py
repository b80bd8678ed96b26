"""A file that could be misread is read correctly, or a warning names the cause."""

import csv
import gzip
import io
import json

import pytest

from tests.support.stream.console import in_process
from tests.support.stream.index_commands import flights_index, tocsin
from tocsin import Limits, TocsinError
from tocsin.stream.apps.cli.support.inputs import source
from tocsin.stream.apps.cli.support.inputs.csv_records import csv_records
from tocsin.stream.apps.cli.support.inputs.reader import RecordReader

CALLS = [{"call": "Get", "by": {"Records": ['"]}']}}, {"call": "Put", "size": 7}]


def read(data, name=None, limit=2**20, **options):
    """Return the events of a file, with its problem in the place of each record that cannot be read."""
    file = io.BytesIO(data.encode() if isinstance(data, str) else data)
    file.name = name
    records = RecordReader(file, Limits(record_bytes=limit), **options)
    return [record.problem or json.loads(record.value) for record in records]


@pytest.mark.parametrize("indent", [None, 0, 2])
@pytest.mark.parametrize(
    ("name", "wrapper"),
    [
        ("Records", {"Records": CALLS}),
        ("hits.hits", {"took": "hits", "other": {"hits": [{"no": 1}]}, "hits": {"all": [1], "hits": CALLS, "z": {}}}),
        ("größe", {"note": "x" * 500, "größe": CALLS, "next": None}),
    ],
)
def test_a_wrapper_is_reported_and_its_array_can_be_named(name, wrapper, indent, capsys, monkeypatch):
    text = json.dumps(wrapper, indent=indent)
    assert read(text) == [wrapper]
    assert name in capsys.readouterr().err.partition("pass --records ")[2]
    assert read(gzip.compress(text.encode()) * 2, records=name) == CALLS * 2
    assert read(f"[{text},\n{text}]", records=name) == CALLS * 2
    monkeypatch.setattr(source, "HEAD_BYTES", 1)
    for size in range(1, 30):  # the long line is cut at many places
        monkeypatch.setattr(source, "CHUNK_BYTES", size + 4)
        assert read(text, "calls.json", limit=150, records=name) == CALLS
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize("indent", [None, 1])
def test_a_wrapper_may_exceed_the_limit_of_a_record(indent, capsys):
    text = json.dumps({"Records": CALLS * 3000}, indent=indent)
    assert read(text, limit=1000, records="Records") == CALLS * 3000
    next(iter(RecordReader(io.BytesIO(text.encode()), Limits(record_bytes=1000))))
    assert "pass --records Records" in capsys.readouterr().err


def test_an_event_with_items_is_not_a_wrapper(capsys):
    order = json.dumps({"order": 1, "items": CALLS})
    assert len(read(f"{order}\n{order}")) == 2
    assert capsys.readouterr().err == in_process("check", "order = 1", "-", stdin=order).stderr == ""


@pytest.mark.parametrize(
    ("text", "name"),
    [
        (json.dumps({"hits": {"total": 2, "hits": CALLS * 100}}), "hits.hits"),
        (json.dumps({"meta": {"columns": [{"name": "call"}]}, "data": CALLS * 100}), "data"),
        (json.dumps([{"Records": CALLS}] * 2), "Records"),
        (json.dumps({"logEvents": CALLS}) * 2, "logEvents"),
        (f"{json.dumps({'events': CALLS, 'next_page_token': 'x'})}\n" * 2, "events"),
        (f"{json.dumps({'type': 'FeatureCollection', 'features': CALLS})}\n" * 2, "features"),
    ],
    ids=range(6),
)
def test_the_option_that_a_warning_proposes_reads_the_events(text, name, capsys):
    list(RecordReader(io.BytesIO(text.encode()), Limits(record_bytes=1000)))
    assert capsys.readouterr().err.endswith(f"pass --records {name}\n")
    assert read(text, limit=1000, records=name)[:2] == CALLS


@pytest.mark.parametrize("name", ["results", "features"])
def test_a_common_name_alone_does_not_make_a_wrapper(name, capsys):
    assert len(read(f"{json.dumps({'id': 1, name: CALLS})}\n" * 2)) == 2
    assert capsys.readouterr().err == ""


def test_a_wrong_name_of_the_array_is_reported():
    problems = read('{"Records": {"a": []}}\n7\n{"x": {"Records": [{}]}}\n{"Records": []}', records="Records")
    assert ["has no array 'Records'" in problem for problem in problems] == [True] * 3
    with pytest.raises(TocsinError, match="is a CSV file, but --records"):
        read("a,b\n1,2\n", records="Records")
    with pytest.raises(TocsinError, match="the value at line 1 is not closed"):
        read('{"Records": [{}]', records="Records")


def test_preview_takes_the_array_and_gives_the_reason_for_a_skipped_record():
    text = json.dumps({"Records": [*CALLS, 5]})
    result = in_process("preview", "call = 'Put'", "-", "--records", "Records", stdin=text)
    assert "1 of 2 events matched" in result.stdout
    assert "item 3 (line 1) skipped: " in result.stderr
    result = in_process("preview", "n > 0", "-", stdin=("city;n\nBonn;1\n" + "Köln;3\n" * 9).encode("cp1252"))
    assert result.stderr.count("skipped: the row is not UTF-8") == 5
    assert "skipped 9 records" in result.stderr


@pytest.mark.parametrize("value", ["7", "true", "2026-05-01", "2026-05-01 08:00:00", "fragile"])
@pytest.mark.parametrize("marker", ["\\N", "NULL", "n/a", "NaT", "-", "Null", "0000-00-00 00:00:00.000"])
def test_a_null_marker_is_absent_or_reported(value, marker, capsys):
    events = read(f"id,v\n1,{marker}\n2,{value}\n3,{marker}\n")
    stays = value == "fragile" and marker != "\\N"
    assert [event.get("v") for event in events[::2]] == [marker if stays else None] * 2
    assert capsys.readouterr().err.count(f"{marker!r} in the column 'v' stays text") == stays


def test_a_row_of_units_may_have_a_dash_for_a_column_without_one():
    assert "such as units" in read("count,mass\n-,kg\n1,2\n3,4\n")[0]


def test_csv_records_allows_cells_up_to_its_own_limit():
    lines = [source.Line(1, b"a,b\n"), source.Line(2, b"1," + b"x" * 200 + b"\n")]
    before = csv.field_size_limit(100)
    try:
        assert [len(json.loads(record.value)["b"]) for record in csv_records(lines, None, ",", 1000, ())] == [200]
    finally:
        csv.field_size_limit(before)


def test_null_markers_alone_and_in_a_column_that_is_kept_as_text(capsys):
    assert read("a,b\n1,2\n\\N,\\N\n") == [{"a": 1, "b": 2}, {}]
    assert read("a,b\n1,\\N\n2,NA\n", text_columns=["b"]) == [{"a": 1, "b": "\\N"}, {"a": 2, "b": "NA"}]
    assert capsys.readouterr().err == ""
    assert read("a,b\n1,NULL\n") == [{"a": 1, "b": "NULL"}]
    assert "'NULL' in the column 'b'" in capsys.readouterr().err


@pytest.mark.parametrize("cell", ["($30.00)", "$(30.00)", "(30.00)", "30.00-", "(30 €)", "+$5", "R$ 5", "₹5", "USD 5"])
def test_an_amount_that_stays_text_is_reported(cell, capsys):
    assert read(f"payee,amount\nCafe,{cell}\n")[0]["amount"] == cell
    assert "stays text; to compare numbers" in capsys.readouterr().err


@pytest.mark.parametrize("title", ["", "Fleet,,,,\nOwner,Ann,,,\n,,,,\n"])
@pytest.mark.parametrize("third", ["DE", "7"])
@pytest.mark.parametrize("noted", [[0], [1], [60], [98], [119], [3, 8], range(10, 120)])
def test_a_note_beside_a_table_leaves_its_header_and_rows(title, third, noted):
    notes = {n: ("ask,", ",sold")[n % 2] for n in noted}
    rows = "".join(f"S{n},Kiel,{third},{notes.get(n, ',')}\n" for n in range(120))
    events = read(f"{title}ship,port,flag,,\n{rows}ship,port,flag,,\n")
    assert [event["ship"] for event in events] == [f"S{n}" for n in range(120)]
    assert [n for n, event in enumerate(events) if len(event) == 4] == list(noted)


@pytest.mark.parametrize(
    "text",
    [
        "Owner,Ann,\n,,\nShip,Port,Remark\nAurora,Kiel,\nBorea,Riga,\n",
        "Owner,Ann,\nShip,Tons,Remark\nAurora,5,\nBorea,7,\n",
        "Owner,Ann,\nSite,Kiel,\nUnit,North,\nShip,Port,Land\nAurora,Kiel,Germany\nBorea,Riga,Latvia\n",
        "Owner,Ann,\nShip,Port,\nAurora,Kiel,5\nBorea,Riga,7\n",
        "Exported,2026-05-01\n\nShip,Tons\nAurora,5\nBorea,7\n",
    ],
)
def test_a_title_as_wide_as_the_rows_is_skipped(text):
    assert [event["Ship"] for event in read(text)] == ["Aurora", "Borea"]


@pytest.mark.parametrize(
    ("title", "table"),
    [
        ("Owner,Ann,\nSite,Kiel,\nRows,12,\nUnit,North,\n,,\n", "Ship,Tons,\nS1,5,ask\nS2,7,\n"),
        ("Fleet,,,\n", "Ship,Port,Land,Tons\nNorth,,,\nAurora,Kiel,Germany,5\n"),
        ("Report,,May 2026\n,,\n", "Ship,Tons,\nNorth,,\nAurora,5,\n"),
        ("Report,,May 2026\n", "Ship,Tons,\nAurora,TBC,\nBorea,5,\nCora,7,\n"),
        ("Owner,Ann,\n", "ship,tons,state\nold,5,sold\nnew,6,kept\nbig,7,lent\nred,unknown,lost\n"),
    ],
)
def test_a_title_does_not_change_how_an_untidy_table_is_read(title, table):
    events = read(title + table)
    assert events == read(table)
    assert len(events) == table.count("\n") - 1


def test_a_row_that_repeats_a_value_is_not_the_header_even_below_an_empty_row():
    with pytest.raises(TocsinError, match="line 1 and line 3 could both be the header"):
        read("Flag,Ship,,\n,,,\nDE,N4390,ask,him\nDE,unknown,,\n")


def test_a_header_in_doubt_is_an_error_that_names_both_lines():
    with pytest.raises(TocsinError, match="line 1 and line 3 could both be the header"):
        read("Ship,Port,\nAurora,Kiel,\nBorea,Riga,Sold\nCora,Oslo,\n")


def test_a_note_beside_a_subscription_is_reported_with_its_line():
    result = in_process("index", "import", "--check", "-", stdin="id,filter,\na,x > 3,\n\nb,x > 7,new\n")
    assert result.exit_code == 1
    assert "line 4 " in result.stderr


def test_codes_that_become_numbers_get_the_option_that_keeps_them(capsys):
    text = "route,n\n7,1\n8,1\n7X,1\n"
    read(text)
    assert capsys.readouterr().err.count("pass --text-column route") == 1
    assert [event["route"] for event in read(text, text_columns=["route"])] == ["7", "8", "7X"]
    assert capsys.readouterr().err == ""


def test_prices_and_exponents_are_not_taken_for_codes(capsys):
    assert read("price,dose\n3.10,2E3\n3.95,15E3\n") == [{"price": 3.1, "dose": 2000}, {"price": 3.95, "dose": 15000}]
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    "command", ["check a=1", "preview a=1", "explain far", "similar a=1 --events", "verify", "terms learn"]
)
def test_every_command_that_reads_events_passes_on_the_text_columns(command, tmp_path):
    result = tocsin(flights_index(tmp_path), *command.split(), "-", "--text-column", "c", stdin="a,b\n1,2\n")
    assert "there is no column 'c'" in result.stderr


def feed(*dates):
    items = "".join(f"<item><title>Ferry</title><pubDate>{date}</pubDate></item>" for date in dates)
    return f'<?xml version="1.0"?><rss version="2.0"><channel><title>Port</title>{items}</channel></rss>'


def test_the_zone_of_a_feeds_date_is_applied(capsys):
    zoned = ["15:30:00 CEST", "15:30 cest", "22:30:00 JST", "09:30:00 EDT", "13:30:00 GMT", "15:30:00 UTC+2"]
    zoned += ["19:00:00 GMT+05:30", "15:30:00 +0200 (CEST)", "01:30:00 PM GMT", "1:30 PM", "15:30:00 Europe/Berlin"]
    zoned += ["09:30:00 ET", "06:30 PT", "11:30:00 Etc/GMT+2", "09:30:00 EST5EDT", "09:30:00 America/Port-au-Prince"]
    zoned += ["09:30:00 \u22120400", '15:30:00 "CEST"', "15:30:00.123 +0200", "13:30:00"]
    dates = [f"Tue, 07 Jul 2026 {text}" for text in zoned] + ["Tue Jul  7 15:30:00 CEST 2026", "2026-07-07T13:30:00"]
    dates += ["2026-07-07T19:00:00+0530", "2026-07-07 15:30:00 CEST", "2026-07-07T10:00:00.5-03:30"]
    dates += ["20260707T153000+0200", "2026-07-07 9:30:00 -0400", "2026-07-07 1:30 PM"]
    found = [event.get("published") for event in read(feed(*dates))]
    assert dict(zip(dates, found, strict=True)) == dict.fromkeys(dates, "2026-07-07T13:30:00Z")
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("date", "cause"),
    [
        ("Tue, 07 Jul 2026 09:30:00 IST", "'IST' is unknown or ambiguous"),
        ("yesterday", "not a valid date"),
        ("Tue, 07 Jul 2026 09:30:00 0200", "'0200' is unknown"),
    ],
)
def test_a_date_that_cannot_be_read_is_omitted_with_one_warning(date, cause, capsys):
    assert ["published" in event for event in read(feed(date, date))] == [False, False]
    assert capsys.readouterr().err.count(cause) == 1


def test_a_feed_with_an_odd_start_is_not_taken_for_json():
    assert read(feed("").replace("<?xml", "<?php"))[0]["title"] == "Ferry"
    assert read(f"Warning: headers were already sent\n{feed('')}", "news.rss")[0]["title"] == "Ferry"
