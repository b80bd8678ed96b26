"""Users can state a CSV file's header and encoding, and each doubt about them names the option."""

import gzip
import io
import json
import re

import pytest

from tests.support.stream.console import in_process
from tests.support.stream.index_commands import flights_index, tocsin
from tocsin import Limits, TocsinError
from tocsin.stream.apps.cli.support.inputs import reader
from tocsin.stream.apps.cli.support.inputs.reader import RecordReader
from tocsin.stream.apps.cli.support.options import StatedFormat

SHIPS = "Ship,Port,Remark\nAurora,Kiel,\nBorea,Riga,\nCora,Kiel,Late\n"
FRIDGES = "fridge,temp\nA,4\nB,9\nC,12\n"
PAIRS = "Owner,Ann,\nOffice,Harbour,\nStatus,Draft,\nSeason,Winter,\nRegion,North,\n"


def read(data, header_line=None, encoding=None, **options):
    """Return the events of a file, with its problem in the place of each record that cannot be read."""
    file = io.BytesIO(data.encode() if isinstance(data, str) else data)
    records = RecordReader(file, Limits(), stated=StatedFormat(header_line, encoding), **options)
    return [record.problem or json.loads(record.value) for record in records]


@pytest.mark.parametrize(
    ("title", "table"),
    [
        (PAIRS, SHIPS),
        (PAIRS + "Unit,East,\nDesk,Two,\nClerk,Bob,\n", SHIPS),
        ("Owner,Ann,\n", SHIPS),
        ("Owner,Ann\n", FRIDGES),
        ("Owner,Ann\nOffice,Harbour\n", FRIDGES),
        ("Owner,Ann\nYear,2026\n", FRIDGES),
        ("Owner,Ann\n", "ship,port\nAurora,Kiel\nBorea,Riga\n"),
        ("Logger 7,exported on Monday, 2 March\n", FRIDGES),
        ("Table 3,Rain by region,,\n", ",2023,2024,2025\nNorth,4,5,6\nSouth,9,8,7\nEast,12,13,14\n"),
        ("Table 3,Rain,Draft\n", "region,2026-01-01,2026-02-01\nNorth,4,5\nSouth,9,8\n"),
        ("", "region,2024,2025\nNorth,4,5\nSouth,9,8\n"),
        ("by,me\n\n", FRIDGES),
    ],
)
def test_a_header_in_doubt_names_the_option_with_the_line_that_is_right(title, table, capsys):
    try:
        read(title + table)
        told = capsys.readouterr().err
    except TocsinError as error:
        told = str(error)
    line = int(re.search(r"--header-line (\d+)", told)[1])
    assert line == title.count("\n") + 1
    events = read(title + table, line)
    assert len(events) == table.count("\n") - 1
    assert table.split(",")[1].split("\n")[0] in events[0]
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    "table",
    [
        FRIDGES,
        SHIPS,
        "ship,port\nAurora,Kiel\n",
        "Ship,Port\nAurora,Kiel\nborea,Riga\n",
        "fridge,temp\nA,NA\nB,9\nC,12\n",
        "fridge,temp\nA,\nB,9\nC,12\n",
        "fridge,temp\nA,4\nB,unknown\nC,12\nD,3\n",
        "king,from,to\nOlav,1957,1991\nHaakon,1905,1957\n",
        "firm,staff\nAcme,1999\nBolt,12\nCog,7\n",
        "ship,port,\nAurora,Kiel,ask\nBorea,Kiel,\nCora,Riga,\n",
    ],
)
def test_an_ordinary_table_raises_no_doubt(table, capsys):
    assert len(read(table)) == table.count("\n") - 1
    assert "--header-line" not in capsys.readouterr().err


def test_rows_of_another_width_name_the_option_but_propose_no_row_of_values(capsys):
    read("a,b,c\n1,2\n3,4\n")
    assert capsys.readouterr().err.endswith("pass its number as --header-line\n")


def test_a_skipped_row_of_names_is_offered(capsys):
    read("Owner,Ann,\nship,port,flag\nAurora,Kiel,DE\nBorea,Riga,LV\n")
    assert "ignored 1 row above it; if line 1 is the header, pass --header-line 1" in capsys.readouterr().err


@pytest.mark.parametrize("title", ['{"logger": 7}\n', 'an "open,"quote\n', "a;b;c;d\n" * 150, "\n\n", "caf\udce9\n"])
def test_the_lines_above_a_stated_header_are_not_read(title):
    data = f"{title}1,2\n3,4\n5\n".encode(errors="surrogateescape")
    stated = StatedFormat(title.count("\n") + 1)
    first, second = RecordReader(io.BytesIO(data), Limits(), stated=stated, checks_encoding=True)
    assert (json.loads(first.value), second.place) == ({"1": 3, "2": 4}, f"line {stated.header_line + 2}")


def test_a_stated_header_keeps_a_declared_separator_and_allows_one_column():
    assert read("sep=;\ntitle\na,b;c\nx,y;3\n", 3) == [{"a,b": "x,y", "c": 3}]
    assert read("name\nAnn\n", 1) == [{"name": "Ann"}]


@pytest.mark.parametrize(
    ("data", "line", "message"),
    [
        (FRIDGES, 5, "has no line 5; correct --header-line"),
        (f"title\n\n{FRIDGES}", 2, "line 2 has no column names; correct --header-line, such as to 3"),
        (f"sep=,\n{FRIDGES}", 1, "such as to 2"),
        ('{"a": 1}\n{"a": 2}\n', 2, "is JSON, but --header-line is for CSV"),
        (b"PAR1", 1, "is a Parquet file, but --header-line"),
        ("<rss><channel/></rss>", 1, "is XML, but --header-line"),
    ],
)
def test_a_line_that_cannot_be_the_header_is_rejected(data, line, message):
    with pytest.raises(TocsinError, match=message):
        read(data, line)


@pytest.mark.parametrize(
    ("header", "names"),
    [
        ("a,b,a,a", "a b a_2 a_3"),
        ("a,a,a_2,a_2", "a a_3 a_2 a_2_2"),
        (",column_1,b,c", "column_1_2 column_1 b c"),
    ],
)
def test_each_column_gets_a_name_of_its_own(header, names, capsys):
    expected = dict(zip(names.split(), (1, 2, 3, 4), strict=True))
    assert read(f"{header}\n1,2,3,4\n{header}\n") == [expected]
    assert capsys.readouterr().err.count("twice, so the later one is named") == 4 - len(set(header.split(",")))


def test_a_repeated_name_is_an_error_in_subscriptions():
    with pytest.raises(TocsinError, match="the column 'filter' twice"):
        read("id,filter,filter\ns,a = 1,b = 2\n", has_events=False)


@pytest.mark.parametrize(("encoding", "word"), [("cp1252", "Süd €"), ("windows-1251", "Юг"), ("shift_jis", "表示")])
def test_a_stated_encoding_is_read_and_a_byte_order_mark_overrides_it(encoding, word):
    table = f"{word};n\n{word};1,5\n"
    for data in (table.encode(encoding), gzip.compress(table.encode(encoding)), table.encode("utf-8-sig")):
        assert read(data, encoding=encoding) == [{word: word, "n": 1.5}]
    assert read(f'{{"a": "{word}"}}'.encode(encoding), encoding=encoding) == [{"a": word}]
    with pytest.raises(TocsinError, match=r"the header in line 1 is not UTF-8; .* --encoding cp1252"):
        read(table.encode(encoding))


def test_a_byte_that_the_stated_encoding_lacks_costs_only_its_row():
    problem = "the row is not valid in the encoding cp1252; correct --encoding"
    assert read(b"a,b\n\x81,1\n\xe9,2\n", encoding="cp1252") == [problem, {"a": "é", "b": 2}]


@pytest.mark.parametrize("name", ["ansi-ish", "base64", "undefined", "a\0", "utf-16", "idna"])
def test_an_encoding_that_cannot_be_used_names_the_option(name):
    with pytest.raises(TocsinError, match="--encoding"):
        read(FRIDGES, encoding=name)


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_the_encoding_of_the_whole_file_is_checked_before_the_first_record(pack, monkeypatch):
    monkeypatch.setattr(reader, "SAMPLE_LINES", 3)
    rows = "shop,n\n" + "".join(f"{'Kiosk' * 50},{n}\n" for n in range(600)) + "Süd,600\n"
    assert [event["n"] for event in read(pack(rows.encode()), checks_encoding=True)] == list(range(601))
    with pytest.raises(TocsinError, match="line 602 is not UTF-8"):
        next(iter(RecordReader(io.BytesIO(pack(rows.encode("cp1252"))), Limits(), checks_encoding=True)))


def test_a_file_in_another_encoding_publishes_nothing_without_skip_bad(fresh, tmp_path):
    (file := tmp_path / "shops.csv").write_bytes("by;me\nshop;n\nKiosk;1\nSüd;2\n".encode("cp1252"))
    publish = "publish", str(file), "--header-line=2"
    rejected = fresh(*publish)
    assert (rejected.returncode, "--encoding cp1252" in rejected.stderr, fresh.records(fresh.events)) == (1, True, [])
    assert "published 1 event " in fresh(*publish, "--skip-bad").stderr
    assert fresh(*publish, "--encoding=cp1252").returncode == 0
    assert (None, {"shop": "Süd", "n": 2}) in fresh.records(fresh.events)


def test_subscriptions_take_both_options(tmp_path):
    (file := tmp_path / "rules.csv").write_bytes("id,owner\nid,filter\ns,shop = 'Süd'\n".encode("cp1252"))
    command = "index", "import", "--check", str(file), "--header-line=2"
    assert "line 3 is not UTF-8" in in_process(*command).stderr
    assert in_process(*command, "--encoding=cp1252").stderr == "checked 1 subscription\n"


@pytest.mark.parametrize(
    "command", ["check a=1", "preview a=1", "explain far", "similar a=1 --events", "verify", "terms learn"]
)
def test_every_command_that_reads_events_takes_both_options(command, tmp_path):
    (file := tmp_path / "sheet.csv").write_bytes("a,b\né,2024\n1,2\n".encode("cp1252"))
    options = "--header-line=2", "--encoding=cp1252", "--text-column=c"
    assert "the header has 'é, 2024'" in tocsin(flights_index(tmp_path), *command.split(), str(file), *options).stderr


def test_json_in_a_code_page_is_rejected_with_the_option_that_reads_it(tmp_path):
    (file := tmp_path / "events.jsonl").write_text('{"city": "Köln"}\n', "cp1252")
    assert "--encoding cp1252" in in_process("preview", "city = 'Köln'", str(file)).stderr
    assert "1 of 1" in in_process("preview", "city = 'Köln'", str(file), "--encoding=cp1252").stdout
