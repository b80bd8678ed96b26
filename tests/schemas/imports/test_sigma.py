"""Sigma rules match the events that the specification says, and the command lists those that it cannot convert."""

import json
from base64 import b64encode
from datetime import UTC, datetime

import pytest
import yaml

from tests.support.stream.console import run_command
from tocsin import Matcher, TocsinError, ValidationError, from_sigma
from tocsin.index.reference import oracle
from tocsin.schemas.codecs.json_codec import decode_event, decode_subscription

ID = "5b0c1c0e-8f0a-4c56-9d3e-0a1b2c3d4e5f"


def rule(selection, **fields):
    detection = {"selection": selection, "condition": "selection"}
    return {"title": "Probe", "logsource": {"product": "windows"}, "detection": detection, **fields}


def correlation(**fields):
    base = {"type": "event_count", "rules": ["failed"], "timespan": "5m", "condition": {"gte": 3}}
    return {"title": "Burst", "correlation": base | {name.replace("_", "-"): one for name, one in fields.items()}}


def text_of(*documents):
    return yaml.safe_dump_all(documents, sort_keys=False)


def matching(record, events):
    tree = decode_subscription("s", json.dumps(record).encode()).expression
    return [event for event in events if oracle.matches(tree, decode_event(json.dumps(event).encode()))]


def encoded(text, encoding):
    return b64encode(text.encode(encoding)).decode()


@pytest.mark.parametrize(
    ("selection", "met", "missed"),
    [
        ({"a": ["Cmd.exe", "sh"]}, ["CMD.EXE", ["x", "sh"]], ["cmd.exe2"]),
        ({"a": r"C:\Temp\\*.e?e"}, [r"c:\temp\[x].exe"], [r"c:\temp.exe"]),
        ({"a": r"x\*"}, ["x*"], ["xy"]),
        ({"a": 4688}, [4688, "4688"], [46880]),
        ({"a": "4688"}, [4688, "4688"], [468]),
        ({"a": True}, [True, "True"], [False, 1]),
        ({"a": ""}, [""], [None, "x"]),
        ({"a": None}, [None], ["", {"b": 1}]),
        ({"a": "*"}, ["", 0], [None]),
        ({"a|exists": True}, [None, "", {}], []),
        ({"a|cased|contains|windash": " -Enc"}, ["x /Enc", "x \u2014Enc"], ["x -enc"]),
        ({"a|contains|all": ["x", "y"]}, ["YX"], ["x"]),
        ({"a|startswith": "x?"}, ["xy\nz"], ["axy"]),
        ({"a|endswith": "x*y"}, ["ax-y"], ["x-ya"]),
        ({"a|neq": ["x", "y"]}, ["z", None], ["Y"]),
        ({"a|re": "b+$|^z"}, ["a\nabb", "zz"], ["B", "b\na"]),
        ({"a|re|i|m|s": "^b.c$"}, ["a\nB\nC\nd"], ["ab-c"]),
        ({"a|re": r"[A-Za-z0-9+/]{200,}=|.{1000,}"}, ["-" + "a" * 200 + "="], ["a" * 199 + "="]),
        ({"a|base64": "id"}, [encoded("id", "utf-8")], ["id"]),
        (
            {"a|utf16le|base64offset|contains": "whoami"},
            [encoded("x whoami!", "utf-16le")],
            [encoded("who", "utf-16le")],
        ),
        ({"a|utf16be|base64": "id"}, [encoded("id", "utf-16be")], [encoded("id", "utf-16le")]),
        ({"a|utf16|base64": "id"}, [encoded("\ufeffid", "utf-16le")], [encoded("id", "utf-16le")]),
        ({"a|cidr": ["10.0.0.0/8", "::1/128"]}, ["10.1.1.1", "::1"], ["11.0.0.1"]),
        ({"a|gte": 5, "a|lt": 7}, [5, "6"], [7, "x"]),
        ({"a|week": 53}, ["2027-01-01 10:00:00"], ["2027-01-04T00:00:00Z"]),
        ({"a|hour|gt": 21}, ["2026-01-01T00:30:00+02:00"], ["2026-01-01T21:59:00Z"]),
        ({"a.x|fieldref": "a.y"}, [{"x": "Kim", "y": "kim"}, {"x": 1, "y": 1}], [{"x": 1, "y": 2}, {"z": 1}]),
        ({"a.x|fieldref|contains": "a.y"}, [{"x": "user/Kim/1", "y": "kim"}], [{"x": "kim", "y": "user/kim"}]),
        ({"a.x|fieldref|startswith": "a.y"}, [{"x": "ab", "y": "A"}], [{"x": "ba", "y": "a"}]),
        ({"a.x|fieldref|endswith": "a.y"}, [{"x": "ba", "y": "A"}], [{"x": "ab", "y": "a"}]),
        ({"a.x|fieldref|neq": "a.y"}, [{"x": 1, "y": 2}], [{"x": 1, "y": 1}]),
        (["Mimi*z", 1337], [{"deep": "run mimikatz now"}, 1337, "port 1337"], ["mimi"]),
        ({"|all": ["x", "y"]}, [{"b": "x", "c": "y"}], ["x"]),
        ({"a|cased|contains": "x", "a|contains|cased": "y"}, ["xy"], ["x", "y"]),
    ],
)
def test_a_selection_keeps_its_meaning(selection, met, missed):
    (record,) = from_sigma(text_of(rule(selection))).values()
    assert matching(record, [{"a": value} for value in met + missed]) == [{"a": value} for value in met]


def test_a_log_source_applies_only_on_request_and_a_filter_excludes_events():
    exclusion = {"rules": [ID], "admin": {"user": "root"}, "condition": "not admin"}
    text = text_of(rule({"a": 1}, id=ID), {"title": "Admins", "logsource": {"product": "windows"}, "filter": exclusion})
    events = [{"a": 1, "os": "Windows"}, {"a": 1, "os": "linux"}, {"a": 1, "os": "windows", "user": "root"}]
    assert matching(from_sigma(text)[ID], events) == events[:2]
    assert matching(from_sigma(text, log_source={"product": "os", "service": "s"})[ID], events) == events[:1]
    with pytest.raises(TocsinError, match="expected one of: product"):
        from_sigma(text, log_source={"os": "os"})


FAILED = rule({"outcome": "failure"}, name="failed")


@pytest.mark.parametrize(
    ("fields", "policy"),
    [
        ({"group_by": ["user"], "condition": {"gt": 3}}, {"per": ["user"], "count": 4, "within": "5m"}),
        (
            {"type": "value_count", "timespan": "1w", "condition": {"gte": 1000, "field": "host"}},
            {"count": 1000, "within": "7d", "distinct": "host"},
        ),
        ({"group_by": "who", "aliases": {"who": {"failed": "user"}}}, {"per": ["user"], "count": 3, "within": "5m"}),
    ],
)
def test_a_count_over_one_rule_becomes_an_alert_policy(fields, policy):
    expected = {"filter": "lower(outcome) = 'failure'", "alert": policy, "labels": {"title": "Burst"}}
    assert from_sigma(text_of(correlation(**fields), FAILED)) == {"Burst": expected}
    assert list(from_sigma(text_of(FAILED, correlation(generate=True, **fields)))) == ["failed", "Burst"]


def test_a_converted_correlation_notifies_when_a_key_reaches_its_count():
    spray = correlation(type="value_count", group_by=["ip"], condition={"gt": 2, "field": "user"})
    done = run_command("convert", "sigma", "-", stdin=text_of(FAILED, spray))
    record = json.loads(done.stdout)
    matcher = Matcher()
    matcher.add_many({record.pop("id"): record})
    attempts = [(0, "a", "kim"), (5, "a", "lee"), (6, "a", "lee"), (7, "b", "max"), (8, "a", "max"), (9, "a", "kim")]
    events = [{"outcome": "Failure", "ip": ip, "user": user} for _, ip, user in attempts]
    results = matcher.notify(events, [datetime(2026, 3, 1, 0, minute, tzinfo=UTC) for minute, _, _ in attempts])
    assert [[alert.key for alert in alerts] for alerts in results] == [[]] * 5 + [[{"ip": ["a"]}]]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (text_of(FAILED, correlation(type="temporal")), "type temporal"),
        (text_of(FAILED, correlation(rules=["failed", "failed"])), "over 2 rules"),
        (text_of(FAILED, correlation(condition={"lte": 3})), "upper bound"),
        (text_of(FAILED, correlation(condition={"gt": 1000})), "count of 1,001"),
        (text_of(FAILED, correlation(group_by=list("abcde"))), "5 group-by fields"),
        (text_of(correlation()), "'failed' that it refers to is missing"),
        (text_of(rule({"a|expand": "%admins%"})), "placeholder %admins%"),
        (text_of(rule({"a|re": "(?=x)"})), "invalid"),
        (text_of(rule({"a|sounds": "x"})), "Unknown modifier"),
        (text_of(FAILED, FAILED), "its id is also that of"),
        ("title: a\ntitle: b", "Duplicate key"),
        ("- a", "YAML map"),
        pytest.param("[" * 100_000, "nested deeper", id="deep"),
    ],
)
def test_what_cannot_be_converted_is_rejected_with_its_reason(text, reason):
    with pytest.raises(ValidationError, match=reason):
        from_sigma(text)


def test_the_command_writes_importable_records_and_lists_the_rest(tmp_path):
    (rules := tmp_path / "rules" / "inner").mkdir(parents=True)
    described = {"id": ID, "level": "high", "tags": ["attack.t1059", "attack.execution"], "author": "Blue team"}
    (rules / "good.yaml").write_text(text_of(rule({"User|expand": "%admins%"}, **described)), "utf-16")
    steps = [{"type": "field_name_mapping", "mapping": {"User": "user.name"}}, {"type": "value_placeholders"}]
    (pipeline := tmp_path / "fields.yml").write_text(text_of({"vars": {"admins": ["Root"]}, "transformations": steps}))
    command = ("convert", "sigma", str(rules.parent), "--pipeline", str(pipeline), "--log-source", "product=os")
    done = run_command(*command)
    assert (done.returncode, done.stderr) == (0, "converted 1 rule\n")
    assert json.loads(done.stdout) == {
        "id": ID,
        "filter": "lower(os) = 'windows' and lower(user.name) = 'root'",
        "labels": described | {"title": "Probe", "tags": "attack.t1059,attack.execution"},
    }
    assert run_command("index", "import", "-", "--check", stdin=done.stdout).stderr == "checked 1 subscription\n"

    (rules / "long.yml").write_text(text_of(rule({"x" * 300: 1}, title="Bell\a")))
    (rules / "broken.yml").write_text("a: [")
    again = run_command(*command, str(tmp_path / "missing.yml"))
    assert (again.returncode, again.stdout) == (1, done.stdout)
    missing, broken, long, summary = again.stderr.splitlines()
    assert "missing.yml" in missing
    assert "broken.yml: it is not valid Sigma" in broken
    assert r"long.yml: Bell\x07: the attribute name" in long
    assert summary == "converted 1 rule, skipped 3"


def test_the_command_names_an_unknown_pipeline_and_an_empty_folder(tmp_path):
    assert "cannot load the pipelines" in run_command("convert", "sigma", "-", "--pipeline", "nope").stderr
    done = run_command("convert", "sigma", str(tmp_path))
    assert (done.returncode, "no Sigma rules" in done.stderr) == (1, True)


def written(selection):
    return f"title: t\nlogsource: {{product: windows}}\ndetection:\n  on: {selection}\n  condition: on\n"


def pipeline_of(folder, *steps):
    (path := folder / "steps.yml").write_text(text_of({"vars": {"x": ["Ab"], "e": []}, "transformations": list(steps)}))
    return [str(path)]


@pytest.mark.parametrize(
    ("selection", "met", "missed"),
    [
        ("{a: [NO, off, =]}", ["no", "Off", "="], [False]),
        ("{a.x: 1, a.y|fieldref: a.x}", [{"x": 1, "y": 1}], [{"x": 1}]),
        ("{a: ['x', 12:30, 0755, 2020-01-01, 1_0]}", ["12:30", "0755", "2020-01-01", "1_0"], [750, 493, 10]),
        ("{a: 0x141F}", ["0x141f", 5151, "5151"], [141]),
        ("{a|neq: 0x10}", [10], ["0x10", 16]),
        ("{a|gt: 0x10}", [17], [16]),
        ("{a|endswith: 0x10}", ["a 0x10"], ["16"]),
        ("{a: 1.10}", ["1.10", 1.1], [1]),
        ("{a|exists: yes}", [1], []),
        ("{a: 9007199254740993}", [2**53 + 1, str(2**53 + 1)], [2**53]),
        ("{a|gte: 9007199254740993}", [2**53 + 1], [2**53]),
        ("{a: 18446744073709551615}", [str(2**64 - 1)], [str(2**64 - 2)]),
        ("[9007199254740993, 0x10]", [2**53 + 1, "is 0x10"], [2**53, "16"]),
        ("{a|contains: [5, true]}", ["456", "is true"], ["4"]),
        ("{'|startswith': x}", ["Xy", {"b": "xy"}], ["yx"]),
        ("{'|endswith|windash': -x}", ["a /x"], ["-xy"]),
        ("{a|re|startswith: 'x|y'}", ["xa", "y\na"], ["ax", "ay"]),
        ("{a|re|m|endswith: 'x+'}", ["a\nax"], ["xa", "x\na"]),
    ],
)
def test_a_value_means_what_was_written(selection, met, missed):
    (record,) = from_sigma(written(selection)).values()
    assert matching(record, [{"a": value} for value in met + missed]) == [{"a": value} for value in met]


def test_a_field_name_is_never_a_boolean():
    assert from_sigma(written("{on: x}"))["t"]["filter"] == from_sigma(written("{'on': x}"))["t"]["filter"]
    text = text_of(FAILED, correlation(group_by=["KEY"])).replace("KEY", "on")
    assert from_sigma(text)["Burst"]["alert"]["per"] == ["on"]


TWO_FIELDS = {"type": "field_name_mapping", "mapping": {"a": ["b", "c"]}}
PLACEHOLDERS = {"type": "value_placeholders"}


@pytest.mark.parametrize(
    ("selection", "step", "expected"),
    [
        ("{a|neq: x}", TWO_FIELDS, "not lower(b) = 'x' and not lower(c) = 'x'"),
        ("{a|expand|cased: '%x%'}", PLACEHOLDERS, "a = 'Ab'"),
        ("{a|cased: Ac}", {"type": "replace_string", "regex": "c", "replacement": "b"}, "a = 'Ab'"),
    ],
)
def test_a_pipeline_keeps_the_modifiers(selection, step, expected, tmp_path):
    events = [{"a": "Ab", "b": "x"}, {"a": "ab", "c": "x"}, {"b": "y"}]
    record = from_sigma(written(selection), pipeline_of(tmp_path, step))["t"]
    assert matching(record, events) == matching({"filter": expected}, events)


@pytest.mark.parametrize(
    ("selection", "reason"),
    [
        ("{a|expand|base64: '%x%'}", "cannot be encoded; list them"),
        ("{a|expand|wide: '%x%'}", "cannot be encoded; list them"),
        ("{a|base64offset|contains: a}", "use a longer one"),
        ("{a|contains: []}", "is empty; add a value"),
        ("{a" + "|wide|utf16le" * 40 + ": x}", "use each one once"),
        ("{a|fieldref|cased: b}", "remove cased"),
        ("{a|contains: null}", "modifier contains does not suit its value"),
        ("{a|re: '(?<=a)b'}", "look-around"),
        ("{<<: {a: x}}", "line 4 .* write out"),
        ("{'|startswith': x}", "name the field"),
    ],
)
def test_a_selection_without_an_exact_filter_is_rejected_with_a_remedy(selection, reason, tmp_path, capfd):
    steps = pipeline_of(tmp_path, PLACEHOLDERS, {"type": "field_name_mapping", "mapping": {None: ["m", "n"]}})
    with pytest.raises(ValidationError, match=reason):
        from_sigma(written(selection), steps)
    assert capfd.readouterr().err == ""


def exclusion(rules, key="user", product="windows"):
    section = {"rules": rules, "admin": {key: "root"}, "condition": "not admin"}
    return {"title": "Admins", "logsource": {"product": product}, "filter": section}


@pytest.mark.parametrize(
    ("document", "kept", "reason"),
    [
        (correlation(timespan="5x"), ["other"], "Timespan"),
        (correlation(timespan="5x", generate=True), ["failed", "other"], "Timespan"),
        (exclusion(["failed"], "user|bad"), ["other"], "its filter in"),
        (exclusion("any", "user|wide|wide"), [], "its filter in"),
        (exclusion("any", "user|bad", "linux"), ["failed", "other"], "Unknown modifier"),
        (exclusion(["faild"]), ["failed", "other"], "'faild' that it refers to is missing"),
        (exclusion(["failed"], product="linux"), ["failed", "other"], "another logsource"),
    ],
)
def test_a_broken_correlation_or_filter_is_reported_and_withholds_its_rules(document, kept, reason):
    done = run_command("convert", "sigma", "-", stdin=text_of(FAILED, rule({"a": 1}, name="other"), document))
    assert [json.loads(line)["id"] for line in done.stdout.splitlines()] == kept
    assert (done.returncode, reason in done.stderr) == (1, True)
