"""``tocsin rules test``: how rule files are read, and what is reported about them."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.support.stream.console import TOCSIN, run_command
from tocsin.schemas.alerts import AlertPolicy
from tocsin.stream.apps.rules.documents import DocumentError, read_json, read_yaml
from tocsin.stream.apps.rules.examples import STEP_FIELDS
from tocsin.stream.apps.rules.files import RULE_FIELDS

pytestmark = pytest.mark.core

GUIDE = (Path(__file__).parents[4] / "docs" / "rules.md").read_text()
HOSTS, RETRIED = re.findall(r"^```yaml\n(.*?)^```", GUIDE, re.MULTILINE | re.DOTALL)


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that writes files to the folder ``rules`` and tests it."""
    monkeypatch.chdir(tmp_path)

    def run(files, *options):
        for name, content in ({"r.yaml": files} if isinstance(files, str) else files).items():
            (path := Path("rules", name)).parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return run_command("rules", "test", "rules", *options)

    return run


def rule(*lines):
    return "rules:\n- id: a/b\n" + "".join(f"  {line}\n" for line in lines)


def test_the_guide_passes_and_fails_as_it_says(run):
    done = run({"hosts.yaml": HOSTS, "more/retried.yml": RETRIED}, "--prefix", "ops/", "--strict")
    assert (done.returncode, done.stdout) == (0, "tested 4 rules with 11 examples: 0 errors, 0 warnings\n")
    Path("rules/more/retried.yml").unlink()
    done = run({"hosts.yaml": HOSTS.replace("used > 90", "used > 95")})
    assert done.returncode == 1
    assert f"```text\n{done.stdout}```" in GUIDE


def test_a_sequence_applies_a_cap_and_a_group_that_it_escapes_is_reported(run):
    steps = ["- {at: 0s, event: {a: 1}, alerts: [firing]}", "- {at: 1s, event: {a: 1}}"]
    capped = rule("filter: a = 1", "labels: {user: u}", "alert: {at_most: 1, within: 1m}", "sequence:", *steps)
    done = run(capped + "- {id: c, filter: a = 2, labels: {user: u}, matches: [{a: 2}]}", "--set=job.group_by=user")
    assert (done.returncode, done.stdout.count("group_by does not limit the alerts")) == (0, 1), done.stdout


def test_it_needs_no_broker_and_starts_no_compiler(tmp_path):
    (tmp_path / "hosts.yaml").write_text(HOSTS)
    environment = os.environ | {"PYTHONPROFILEIMPORTTIME": "1"}
    done = subprocess.run([TOCSIN, "rules", "test", tmp_path], env=environment, capture_output=True, check=True)
    assert not re.search(rb"\| +(confluent_kafka|pyspark|tocsin.index.primitives.jit.compilation)\n", done.stderr)


def test_plain_scalars_are_text_unless_json_says_otherwise():
    texts = ["NO", "on", "yes", "06:15", "007", "+5", "1_000", "0x1F", "2026-05-01", ".inf", "1.2.3"]
    (document,) = read_yaml(f"[{', '.join(texts)}, '1', !!str 2, 3, -0.5, 1e3, true, False, null, ~, {{1: 2, on: 3}}]")
    assert repr(document.value) == repr([*texts, "1", "2", 3, -0.5, 1e3, True, False, None, None, {"1": 2, "on": 3}])


def test_anchors_merges_and_documents():
    first, second = read_yaml("- &base {a: 1, b: [2]}\n- {<<: *base, a: 3}\n---\nc: |\n  text\n")
    assert (first.value, second.value) == ([{"a": 1, "b": [2]}, {"a": 3, "b": [2]}], {"c": "text\n"})


def test_json_keeps_its_values_and_gets_lines():
    value = {"rules": [{"id": 'é"\\😀', "n": [1e-7, 2**70, None, True, {}, []]}, {"id": "{"}]}
    (document,) = read_json(json.dumps(value, indent="\t"))
    assert (document.value, document.line_of(("rules", 1, "id")), document.line_of(("rules", 1, "x"))) == (
        value,
        15,
        14,
    )


BOMB = "a0: &a0 [xxxxxxxx]\n" + "".join(f"a{n}: &a{n} [{f'*a{n - 1},' * 9}]\n" for n in range(1, 12))


@pytest.mark.parametrize(
    ("read", "text", "line", "message"),
    [
        (read_yaml, "a: 1\nb: 2\na: 3", 3, "'a' is given twice"),
        (read_yaml, "a:\n\t- 1", 2, "spaces instead of tabs"),
        (read_yaml, "a: 1\nfilter: \"$key\" = 'x'", 2, 'below "|"'),
        (read_yaml, "filter: !paid = true", 1, "YAML tag"),
        (read_yaml, "a:\xa01\nb: 2", 2, "no-break space"),
        (read_json, "```json\n{}\n```", 1, "remove the ```"),
        (read_yaml, "a: &x [*x]", 1, "YAML alias"),
        (read_yaml, "a: {{b}}", 1, "where a name belongs"),
        (read_yaml, "a: 1\nb: \x07", 2, "U\\+0007"),
        (read_yaml, "a: 1e999", 1, "too large"),
        (read_yaml, "<<: 1", 1, "takes mappings"),
        (read_yaml, BOMB, 9, "aliases stand for"),
        (read_yaml, "[" * 100_000, 1, "nested deeper|nesting depth"),  # PyYAML 6.0.5 has its own limit
        (read_json, "[" * 100_000, 1, "nested deeper"),
        (read_json, '{"a": 1,\n"a": 2}', 2, "given twice"),
        (read_json, '{\n"a": 1,}', 2, "not valid JSON"),
        (read_json, "[\nNaN]", 2, "not valid in JSON"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_text_that_is_invalid_or_ambiguous_is_rejected_at_its_line(read, text, line, message):
    with pytest.raises(DocumentError, match=message) as caught:
        read(text)
    assert caught.value.line == line


POLICY = "filter: a = 1", "alert: {per: k, cooldown: 5m}", "sequence:"
SUM = "filter: a exists", "alert: {per: k, sum: a, over: 0.25, within: 5m, keep_window: true}", "sequence:"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", "r.yaml: error: the file is empty"),
        ("- id: a", "r.yaml:1: error: the file has no list rules"),
        ("rules: []\nrule: []", "r.yaml:2: error: a rule file has no field 'rule'; did you mean rules?"),
        ("rules:\n- filter: a = 1", "r.yaml:2: error: the rule has no id"),
        ("rules:\n- a = 1", "r.yaml:2: error: a rule is"),
        (rule("filter: a = 1", "match: []"), ":4: error: a/b: a rule has no field 'match'; did you mean matches?"),
        (rule("filter: true"), ":3: error: a/b: filter is true; put it in quotes"),
        (rule("filter: a = 1", "labels:", "  tier: 1"), ":5: error: a/b: tier is 1; put it in quotes"),
        (rule("filter: |", "  a = 1", "  and b ="), ":5: error: a/b: expected a value"),
        (rule("filter: a = 1", "scope:"), ":4: error: a/b: scope is empty"),
        (rule("filter: a = 1", "scope: >", "  t = 1 -- ours", "  and e = 2"), ":4: error: a/b: YAML joins the lines"),
        (rule("filter: a = '--' -- ours", "  and b = 2"), ":3: error: a/b: YAML joins the lines of filter"),
        (
            rule(
                "description: &u 'a = 0 -- low", "  or b = 0'", "filter: a > 5", "alert: {on_change: true, until: *u}"
            ),
            ":6: error: a/b: YAML joins the lines of until",
        ),
        (rule("filter: a = 1", "matches: [{a: 1, $key: 7}]"), ":4: error: a/b: '$key' is 7, but"),
        (rule(*POLICY, "- {at: 0, event: {$headers: {n: [x, true]}}}"), ":6: error: a/b: '$headers.n' is true, but"),
        (rule("filter: a = 1", "scope: t ="), ":4: error: a/b: expected a value"),
        (rule("filter: a = 1", "alert:", "  per: k", "  cooldown: 5"), ":6: error: a/b: cooldown is 5"),
        (rule("filter: a = 1", "time: noon"), ":4: error: a/b: time is"),
        (rule("filter: a = 1", "matches: {a: 1}"), ":4: error: a/b: matches is"),
        (rule("filter: a = 1", "matches:", "- {a: 1}", "- 7"), ":6: error: a/b: the event is 7"),
        (rule("filter: a = 1", "matches:", "- {a: '1'}"), "wrong type:"),
        (rule("filter: a = 1", "does_not_match:", "- {a: 1}"), "listed in does_not_match\n    true   a = 1  (a: 1)"),
        (rule("filter: a = 1", "scope: t = 1", "matches: [{a: 1}]"), "outside the scope:\n    false  t = 1"),
        (rule("filter: a = 1", "not_after: 2020-01-01", "time: 2021-01-01", "matches: [{a: 1}]"), "validity period"),
        (rule("filter: a = 1", "sequence: [{at: 0}]"), "a sequence tests an alert policy"),
        (rule(*POLICY, "- {at: 5}"), ":6: error: a/b: at is 5"),
        (rule(*POLICY, "- {at: 0, alerts: [fired]}"), "use one of: firing"),
        (rule(*POLICY, "- {at: 0, alerts: [{status: firing, key: {j: 1}}]}"), "attributes in per: k"),
        (rule(*POLICY, "- {at: 0, event: {a: 1, k: x}}"), 'expected no alert, but got firing for {"k": "x"}'),
        (
            rule(*POLICY, "- {at: 0, event: {a: 1, k: 1}, alerts: [{status: firing, key: {k: '1'}}]}"),
            'expected firing for {"k": "1"}, but got firing for {"k": 1}',
        ),
        (rule(*SUM, "- {at: 0, alerts: [{status: firing, total: x}]}"), "the total is 'x'; use a number"),
        (
            rule(*SUM, "- {at: 0, event: {a: 0.3, k: 1}, alerts: [{status: firing, total: 3}]}"),
            'expected firing with the total 3, but got firing for {"k": 1} with the total 0.3',
        ),
        ('rules:\n- {id: "a\\e[2J", filter: "a ="}', "error: a\\x1b[2J: expected"),
    ],
)
def test_an_error_is_reported_with_its_line_and_id(run, text, expected):
    done = run(text)
    assert (done.returncode, expected in done.stdout, " 1 error," in done.stdout) == (1, True, True), done.stdout


@pytest.mark.parametrize(
    ("lines", "options", "expected"),
    [
        (("filter: hour(at) >= 22 and hour(at) < 6",), (), "r.yaml:2: warning: a/b: no single time"),
        (("filter: a = 1", "scope: t <> 1"), (), "warning: a/b: in scope, unlike in SQL"),
        (("filter: age(a) > 1", "matches: [{a: 2020-01-01}]"), (), "give the rule a time"),
        (("filter: a = 1", "does_not_match: [{a:1}]"), (), "put a space after the colon"),
        ((*POLICY, "- {at: 0, event: {a: 1}, alerts: [firing]}"), (), ":6: warning: a/b: a matching event lacks 'k'"),
        ((*SUM, "- {at: 0, event: {a: 1}}"), (), "warning: a/b: a sum ignored 1 match"),
        (("filter: a = 1",), ("--set", "job.group_by=brand"), "job.group_by is 'brand'"),
    ],
)
def test_a_warning_fails_only_a_strict_run(run, lines, options, expected):
    done = run(rule(*lines), *options)
    assert (done.returncode, expected in done.stdout) == (0, True), done.stdout
    assert run({}, "--strict", *options).returncode == 1


@pytest.mark.parametrize(
    "lines",
    [
        ("filter: a = 1", "paused: true", "not_after: 2020-01-01T00:00:00Z", "matches: [{a: 1}]"),
        ("filter: age(a, 'hours') = 2", "time: 2020-01-01T02:00:00Z", "matches: [{a: 2020-01-01}]"),
        ("event_pattern: {land: [NO]}", "matches: [{land: NO}]", "does_not_match: [{land: false}]"),
        (
            *("filter: a = 1", "alert: {silence: 1h, expect: true}", "not_after: 2020-01-01T00:00:00Z"),
            "sequence: [{at: 59m}, {at: 1h, alerts: [silent]}]",
        ),
        (
            *("filter: a = 1", "alert: {silence: 1h}"),
            "sequence: [{at: 2020-01-01T00:00:00Z, event: {a: 1}}, {at: 2h, event: {a: 1}, alerts: [silent]}]",
        ),
        (
            *SUM,
            "- {at: 0, event: {a: 0.1, k: 1}}",
            "- {at: 1m, event: {a: 0.2, k: 1}, alerts: [{status: firing, total: 0.3}]}",
        ),
    ],
)
def test_examples_get_a_time_at_which_the_rule_is_in_effect(run, lines):
    done = run(rule(*lines), "--strict")
    assert done.returncode == 0, done.stdout


def test_all_files_of_a_folder_are_read_once_and_all_their_errors_reported(run, tmp_path):
    (tmp_path / "rules").mkdir()
    (tmp_path / "rules" / "loop").symlink_to(tmp_path / "rules")
    (tmp_path / "rules" / "gone").symlink_to(tmp_path / "nowhere")
    files = {
        "a.YML": rule("filter: a = 1").replace("\n", "\r\n").encode("utf-16"),
        "b/c.json": '{"$schema": "x", "rules": [\n{"id": "a/b", "filter": "true"},\n{"id": "a0/b", "filter": "true"}]}',
        "d.yaml": b"rules: [\xff]",
        **dict.fromkeys((".hidden/e.yaml", "README.md", "rules.schema.json"), "ignored"),
    }
    lines = run(files, "rules/a.YML", "--prefix", "a/").stdout.splitlines()
    assert [line[:64] for line in lines] == [
        "rules/b/c.json:2: error: a/b: the rule at rules/a.YML:2 has this",
        "rules/b/c.json:3: error: a0/b: the id 'a0/b' is outside the pref",
        "rules/d.yaml: error: the file is not valid UTF-8: invalid start ",
        "rules/gone: error: No such file or directory; check the path and",
        "tested 3 rules with 0 examples: 4 errors, 0 warnings",
    ]


def test_a_file_system_without_inode_numbers_loses_no_file(run, monkeypatch):
    stat = Path.stat
    monkeypatch.setattr(Path, "stat", lambda path, **options: os.stat_result((stat(path, **options)[0], *[0] * 9)))
    assert "tested 4 rules" in run({"hosts.yaml": HOSTS, "retried.yaml": RETRIED}).stdout


@pytest.mark.parametrize(
    "lines",
    [
        ("filter: |", "  a = '--' -- first", "  and b = 2"),
        ("filter: >", "  a = '--'", "  and b = 2 -- last"),
        ("filter: a = '--' /* --", "  */ and b = 2"),
        ("filter: \"a = '--' -- first\\n", '  and b = 2"'),
    ],
)
def test_a_comment_that_ends_with_its_line_is_accepted(run, lines):
    done = run(rule(*lines, "matches: [{a: --, b: 2}]", "does_not_match: [{a: --}]"), "--strict")
    assert done.returncode == 0, done.stdout


def test_a_folder_without_rules_fails(run):
    done = run({"notes.txt": ""})
    assert (done.returncode, "there are no rules" in done.stderr) == (1, True)


def test_the_schema_has_the_fields_that_the_reader_takes():
    definitions = json.loads(run_command("rules", "schema").stdout)["definitions"]
    fields = {"rule": RULE_FIELDS, "policy": AlertPolicy.__struct_encode_fields__, "step": STEP_FIELDS}
    assert {name: set(definitions[name]["properties"]) for name in fields} == {n: set(own) for n, own in fields.items()}


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        (["filter: text contains 'é issue #5'"], ':3: error: YAML reads " #" as the start of a comment, so filter'),
        (["filter: a = 1", "alert: {until: s in ('up', 'ok')}"], ':4: error: inside { }, YAML ends a value at ","'),
        (["filter: a = 1", "alert: {until: n in (1, 2)}"], "so until is only 'n in (1'; put all of it in double"),
    ],
)
def test_a_filter_that_yaml_cuts_short_is_reported_with_the_remedy(run, lines, message):
    done = run(rule(*lines))
    assert done.returncode == 1
    assert message in done.stdout


def test_comments_and_commas_after_a_whole_filter_or_other_text_are_accepted(run):
    lines = "filter: s = '(' or n = 1 -- it's odd # a note", "alert: {until: n = 2, on_change: true}"
    done = run(rule(*lines, "description: it's (so # a note"))
    assert done.returncode == 0, done.stdout
