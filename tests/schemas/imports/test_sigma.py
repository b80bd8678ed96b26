"""Sigma rules match the events that the specification says, and the command lists those that it cannot convert."""

import json
import warnings
from base64 import b64encode
from datetime import UTC, datetime
from functools import partial

import pytest

import tocsin
from tests.support.schemas.sigma import correlation, matching, pipeline_of, rule, text_of
from tests.support.stream.console import run_command
from tocsin import Matcher, TocsinError, ValidationError

pytestmark = [pytest.mark.core, pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")]

from_sigma = partial(tocsin.from_sigma, all_events=True)

ID = "5b0c1c0e-8f0a-4c56-9d3e-0a1b2c3d4e5f"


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
        ({"a|re": r"^\p{Lu}+\z"}, ["ÄB"], ["Äb"]),
        ({"a|base64": r"a\*"}, [encoded("a*", "utf-8")], [encoded(r"a\*", "utf-8")]),
        ({"a|base64offset|contains": "größe"}, [encoded(" " * n + "größe!", "utf-8") for n in range(3)], ["größe"]),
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
        ({"condition": {"gte": 2.5}}, {"count": 3, "within": "5m"}),
        ({"group_by": "who", "aliases": {"who": {"failed": "user"}}}, {"per": ["user"], "count": 3, "within": "5m"}),
    ],
)
def test_a_count_over_one_rule_becomes_an_alert_policy(fields, policy):
    expected = {"filter": "lower(outcome) = 'failure'", "alert": policy, "labels": {"title": "Burst"}}
    assert from_sigma(text_of(correlation(**fields), FAILED)) == {"Burst": expected}
    assert list(from_sigma(text_of(FAILED, correlation(generate=True, **fields)))) == ["failed", "Burst"]


def test_a_converted_correlation_notifies_when_a_key_reaches_its_count():
    spray = correlation(type="value_count", group_by=["ip"], condition={"gt": 2, "field": "user"})
    done = run_command("convert", "sigma", "-", "--all-events", stdin=text_of(FAILED, spray))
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
        (text_of(FAILED, correlation(rules=[])), "over no rules"),
        (text_of(FAILED, correlation(condition=None)), "give a condition"),
        (text_of(FAILED, {"title": "Burst", "correlation": "x"}), "without type"),
        (text_of(rule({"a|windash": "-a -b -c -d"})), "at most 3 dashes"),
        ("a: &a [*a]", "aliases"),
        ("a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(60)), "aliases"),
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
        pytest.param("[" * 100_000, "nested deeper|nesting depth", id="deep"),  # PyYAML 6.0.5 has its own limit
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


RENAMING = "transformations:\n  - type: field_name_mapping\n    mapping: {a: größe}\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_pipeline_is_read_in_its_own_encoding_from_a_file_or_a_folder(tmp_path, encoding):
    (file := tmp_path / "names.yaml").write_text(RENAMING, encoding, newline="\r\n")
    for pipelines in ([file], [str(tmp_path)]):
        assert matching(from_sigma(text_of(rule({"a": 1})), pipelines)["Probe"], [{"größe": 1}])


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"# later\n", "empty"),
        (b"- type: field_name_mapping\n", "not a YAML mapping"),
        (RENAMING.encode("latin-1"), "byte 65 is not valid UTF-8"),
        (b"name: a\nvars: [x}\n", "line 2"),
        (b"priority: high\n", "priority is not a number"),
        (b"transformations: [{type: rename}]\n", "rename"),
    ],
)
def test_an_invalid_pipeline_is_named_with_its_fault(tmp_path, content, message):
    (tmp_path / "steps.yml").write_bytes(content)
    with pytest.raises(TocsinError, match=f"steps.yml.*{message}"):
        from_sigma(text_of(rule({"a": 1})), [str(tmp_path)])


def test_a_folder_without_pipelines_is_an_error_and_hides_no_installed_one(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "sysmon").mkdir()
    text = text_of(rule({"a": 1}, logsource={"product": "windows", "category": "process_creation"}))
    assert "EventID" in from_sigma(text, ["sysmon"])["Probe"]["filter"]
    for name in ("./sysmon", ""):
        with pytest.raises(TocsinError, match="there is none in"):
            from_sigma(text, [name])


def written(selection):
    return f"title: t\nlogsource: {{product: windows}}\ndetection:\n  on: {selection}\n  condition: on\n"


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
        (r"{a|expand: 'c\%x%'}", PLACEHOLDERS, r"lower(a) = 'c\ab'"),
        ("{a|expand|cased: '%x%'}", PLACEHOLDERS, "a = 'Ab'"),
        ("{a|cased: Ac}", {"type": "replace_string", "regex": "c", "replacement": "b"}, "a = 'Ab'"),
    ],
)
def test_a_pipeline_keeps_the_modifiers(selection, step, expected, tmp_path):
    events = [{"a": "Ab", "b": "x"}, {"a": "ab", "c": "x"}, {"b": "y"}, {"a": r"c\Ab"}]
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
def test_a_selection_without_an_exact_filter_is_rejected_with_a_remedy(selection, reason, tmp_path, read_output):
    steps = pipeline_of(tmp_path, PLACEHOLDERS, {"type": "field_name_mapping", "mapping": {None: ["m", "n"]}})
    with pytest.raises(ValidationError, match=reason):
        from_sigma(written(selection), steps)
    assert read_output() == ""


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
    done = run_command(
        "convert", "sigma", "-", "--all-events", stdin=text_of(FAILED, rule({"a": 1}, name="other"), document)
    )
    assert [json.loads(line)["id"] for line in done.stdout.splitlines()] == kept
    assert (done.returncode, reason in done.stderr) == (1, True)


def test_a_filter_is_renamed_once_for_each_of_its_rules(tmp_path):
    steps = pipeline_of(tmp_path, {"type": "field_name_prefix", "prefix": "e."})
    records = from_sigma(text_of(FAILED, rule({"a": 1}, name="other"), exclusion("any")), steps)
    assert all(record["filter"].endswith("not lower(e.user) = 'root'") for record in records.values())


def conditioned(condition):
    selections = {name: {"a": name} for name in ("notepad", "or_b", "all", "_own")}
    return text_of(rule({}) | {"detection": selections | {"condition": condition}})


@pytest.mark.parametrize(
    ("condition", "met"),
    [
        ("notepad", ["notepad"]),
        ("not notepad and not(or_b) or _own", ["all", "_own"]),
        ("1 of them", ["notepad", "or_b", "all"]),
        ("all or all of not*", ["notepad", "all"]),
        (["any of *_b", "all"], ["or_b", "all"]),
    ],
)
def test_a_condition_selects_by_whole_names(condition, met):
    events = [{"a": name} for name in ("notepad", "or_b", "all", "_own")]
    assert matching(from_sigma(conditioned(condition))["Probe"], events) == [{"a": name} for name in met]


@pytest.mark.parametrize(
    ("condition", "reason"),
    [
        ("notepad and all of filter*", "'filter\\*' where it needs a pattern"),
        ("notall", "'notall' where it needs the name"),
        ("(all", "ends where"),
        ("all all", "'all' where it needs and"),
        ("all | count() > 5", "write a correlation"),
        ("(" * 5000, "deeper"),
    ],
    ids=lambda value: value[:20],
)
def test_an_invalid_condition_is_rejected(condition, reason):
    with pytest.raises(ValidationError, match=reason):
        from_sigma(conditioned(condition))


def convert_with_warnings(text, *args, **options):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        return from_sigma(text, *args, **options), [str(one.message) for one in caught]


@pytest.mark.parametrize(
    ("line", "labels"),
    [
        ("tags: [archives, attack.t1560]", {"tags": "archives,attack.t1560"}),
        ("tags: attack.t1560", {"tags": "attack.t1560"}),
        ("references: https://example.org", {}),
        ("references: [a]\nreferences: [b]", {}),
        ("author: [Blue, Red]", {"author": "Blue,Red"}),
        ("level: urgent", {"level": "urgent"}),
        ("status: production", {}),
        ("date: 2026-13-01", {}),
        ("modified: May 2026", {}),
        ("related: [5]", {}),
        ("falsepositives: none", {}),
        ("fields: user", {}),
        ("description: {a: b}", {}),
        ("id: 17", {"id": "17"}),
        ("id: win-17", {"id": "win-17"}),
    ],
)
def test_a_flaw_in_a_description_is_a_warning(line, labels):
    records, (message,) = convert_with_warnings(f"{line}\n{written('{a: x}')}", log_source={"product": "os"})
    record = {"filter": "lower(os) = 'windows' and lower(a) = 'x'", "labels": {"title": "t", **labels}}
    assert records == {labels.get("id", "t"): record}
    assert f"the field {line.partition(':')[0]} is invalid" in message


def test_a_rule_without_a_title_or_a_uuid_can_be_referred_to():
    untitled = {name: value for name, value in rule({"a": 1}, id="r-1").items() if name != "title"}
    record = from_sigma(text_of(untitled, exclusion(["r-1"]), correlation(rules=["r-1"])))["Burst"]
    assert matching(record, [{"a": 1}, {"a": 1, "user": "root"}]) == [{"a": 1}]


def test_rules_that_match_nearly_every_event_get_one_warning():
    text = text_of(*(rule({"a|neq": 1}, title=f"R{n}") for n in range(5)))
    (always,) = convert_with_warnings(text)[1]
    assert always.endswith("nearly every event; tie it to its log source (text: R0; text: R1; text: R2; and 2 more)")
    assert convert_with_warnings(text, log_source={"product": "os"})[1] == []


def test_a_rule_that_would_lose_its_log_source_is_rejected(tmp_path):
    text = text_of(rule({"a": 1}, logsource={"product": "windows", "category": "process_creation"}))
    for log_source in (None, {"product": "os"}, {"service": "s"}):
        with pytest.raises(ValidationError, match=r"'process_creation'.* --log-source category=FIELD.* --all-events"):
            tocsin.from_sigma(text, log_source=log_source)
    events = [{"a": 1, "kind": "process_creation"}, {"a": 1, "kind": "network_connection"}]
    steps = pipeline_of(tmp_path, {"type": "add_condition", "conditions": {"kind": "process_creation"}})
    for options in ({"log_source": {"category": "kind"}}, {"pipelines": steps}):
        assert matching(tocsin.from_sigma(text, **options)["Probe"], events) == events[:1]
    assert matching(tocsin.from_sigma(text, all_events=True)["Probe"], events) == events
    done = run_command("convert", "sigma", "-", stdin=text)
    assert (done.returncode, done.stdout, "--all-events" in done.stderr) == (1, "", True)


def test_every_log_source_option_applies():
    text = text_of(rule({"a": 1}), rule({"a": 1}, title="Both", logsource={"product": "windows", "service": "system"}))
    options = [f"--log-source={option}" for option in ("product=tags", "service=tags", "product=os")]
    done = run_command("convert", "sigma", "-", *options, stdin=text)
    one, both = (json.loads(line)["filter"] for line in done.stdout.splitlines())
    events = [{"a": 1, "os": "windows", "tags": tags} for tags in (["windows", "system"], "windows", "system")]
    events.append({"a": 1, "tags": "windows"})
    assert (matching({"filter": one}, events), matching({"filter": both}, events)) == (events[:2], events[:1])
    assert "only a list can match (-: Both)" in done.stderr


@pytest.mark.parametrize(
    ("name", "event"), [("b.caseless", {"b": "X"}), ("b.keyword", {"b": "X"}), ("b.keyword", {"b": {"keyword": "X"}})]
)
def test_a_subfield_of_an_index_is_its_parent(name, event, tmp_path):
    steps = pipeline_of(tmp_path, {"type": "field_name_mapping", "mapping": {"a": name}})
    assert matching(from_sigma(written("{a: x}"), steps)["t"], [event, {}]) == [event]
    assert matching(from_sigma(written("{a: null}"), steps)["t"], [event, {}]) == [{}]


def test_a_count_over_several_rules_is_over_the_events_of_any():
    rules = [FAILED, rule({"outcome": "expired"}, name="expired")]
    aliases = {"who": {"failed": "user", "expired": "user"}}
    burst = correlation(rules=["failed", "expired"], group_by=["who"], aliases=aliases)
    (record,) = from_sigma(text_of(*rules, burst)).values()
    assert (record["filter"], record["alert"]["per"]) == ("lower(outcome) in ('failure', 'expired')", ["user"])
    aliases["who"]["expired"] = "account"
    with pytest.raises(ValidationError, match="'user' in one rule and 'account' in another"):
        from_sigma(text_of(*rules, burst))
