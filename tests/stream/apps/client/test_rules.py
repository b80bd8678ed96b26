"""``tocsin rules diff`` and ``apply``, and ``index import --replace --check``, on the real broker."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

import tocsin
from tests.support.stream.console import run_command
from tocsin.stream.apps.client.writing import replacement
from tocsin.stream.apps.rules.files import RuleSet
from tocsin.stream.apps.rules.plan import make_plan


def write(folder, *rules):
    folder.mkdir(exist_ok=True)
    (folder / "rules.json").write_text(json.dumps({"rules": rules}))
    return str(folder)


@pytest.fixture
def command(job, while_indexing):
    names = {"kafka.bootstrap_servers": job.bootstrap, "job.name": job.settings.job.name}
    names |= {f"topics.{name}": getattr(job.topics, name) for name in ("subscriptions", "dead_letters")}
    options = [f"--set={name}={value}" for name, value in names.items()]
    return lambda *arguments, stdin="": while_indexing(run_command, *options, *arguments, stdin=stdin)


@pytest.fixture
def refusing():
    """Return the option for a broker address of this test's own, which refuses connections."""
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        yield f"--set=kafka.bootstrap_servers=127.0.0.1:{closed.getsockname()[1]}"


def test_apply_does_what_diff_says_within_its_prefix_and_keeps_pauses(job, client, command, tmp_path):
    job.start(**{"limits.leaves": 2})
    for id_ in ("t1/same", "t1/held", "t1/resumed", "t1/gone", "t10/other"):
        client.subscribe(id_, "a = 1", paused=id_ in ("t1/held", "t1/resumed"))
    client.subscribe("t1/scoped", "a = 1", alert={"cooldown": "1m"})
    folder = write(
        tmp_path / "rules",
        {"id": "t1/same", "filter": "a=1", "description": "Only its spelling differs."},
        {"id": "t1/held", "filter": "a = 2"},
        {"id": "t1/resumed", "filter": "a = 1", "paused": False},
        {"id": "t1/scoped", "filter": "a = 1", "alert": {"cooldown": "60s"}, "scope": "t = 1"},
        {"id": "t1/new", "filter": "b = 1", "labels": {"x": "y"}},
    )
    expected = [
        "- t1/gone",
        *("~ t1/held (stays paused)", "    - filter: a = 1", "    + filter: a = 2"),
        *("+ t1/new", "    + filter: b = 1", '    + labels: {"x":"y"}'),
        *("~ t1/resumed", "    - paused: true"),
        *("~ t1/scoped (its alert state is reset)", "    + scope: t = 1"),
    ]
    for action, summary in (("diff", "1 to add, 3 to change, 1 to remove"), ("apply", "1 added, 3 changed, 1 removed")):
        done = command("rules", action, folder, "--prefix", "t1/")
        assert (done.returncode, done.stdout.splitlines(), summary in done.stderr) == (0, expected, True), done.stderr
    found = {one.id: (one.paused, one.scope) for one in client.subscriptions()}
    plain = dict.fromkeys(("t1/same", "t1/resumed", "t1/new", "t10/other"), (False, None))
    assert found == plain | {"t1/held": (True, None), "t1/scoped": (False, "t = 1")}

    done = command("index", "import", "-", "--replace", "--check", stdin='{"id": "t1/held", "filter": "a = 2"}')
    assert done.stdout.splitlines() == [
        *(f"remove {id_}" for id_ in sorted(found.keys() - {"t1/held"})),
        "resume t1/held",
    ]
    assert "would remove 5 subscriptions" in done.stderr

    write(tmp_path / "rules", {"id": "t1/large", "filter": "a = 1 and b = 1 and c = 1"})
    done = command("rules", "apply", folder, "--prefix", "t1/")
    assert (done.returncode, "- t1/same" in done.stdout, "'t1/large'" in done.stderr) == (1, True, True)

    write(tmp_path / "rules")
    assert command("rules", "apply", folder, "--prefix", "t10/", "--allow-empty").stdout == "- t10/other\n"
    assert client.subscriptions() == []


def test_a_pause_between_the_comparison_and_the_commit_is_kept(job, client, command, tmp_path, monkeypatch):
    job.start()
    client.subscribe("t/a", "a = 1")
    read_present, pauses = replacement._read_present, ["t/a"]

    def pause_first(*arguments):
        if pauses:
            client.pause(pauses.pop())
        return read_present(*arguments)

    monkeypatch.setattr(replacement, "_read_present", pause_first)
    done = command("rules", "apply", write(tmp_path / "rules", {"id": "t/a", "filter": "a = 2"}), "--prefix", "t/")
    assert (done.returncode, done.stdout.splitlines()[0]) == (0, "~ t/a (stays paused)")
    assert client.get("t/a") == tocsin.Subscription("t/a", "a = 2", paused=True)


@pytest.mark.exhaustive
def test_applies_to_different_prefixes_both_succeed(job, while_indexing, tmp_path):
    def apply(team):
        write(tmp_path / team, {"id": f"{team}/x", "filter": "a = 1"})
        with tocsin.Client(settings=job.settings) as client:
            rules = RuleSet([tmp_path / team], job.settings.limits).rules
            return client.replace(make_plan(client, rules, f"{team}/", 60).new, wait=True).added

    job.start()
    with ThreadPoolExecutor(2) as pool:
        assert while_indexing(list, pool.map(apply, "ab")) == [1, 1]
    assert job.filters().keys() == {"a/x", "b/x"}


@pytest.mark.parametrize(
    ("rules", "prefix", "code", "message"),
    [
        ([{"id": "t/a", "filter": "a = 1"}], "t", 2, "longer prefixes"),
        ([{"id": "u/a", "filter": "a = 1"}], "t/", 1, "outside the prefix"),
        ([{"id": "t/a", "filter": "a = 1"}, {"id": "t/b"}], "t/", 1, "1 error, so nothing was changed"),
        ([], "t/", 1, "add --allow-empty"),
    ],
)
def test_these_end_before_connecting(rules, prefix, code, message, refusing, tmp_path):
    done = run_command(refusing, "rules", "apply", write(tmp_path, *rules), "--prefix", prefix, COLUMNS="300")
    assert (done.returncode, message in done.stderr) == (code, True), done.stderr


@pytest.mark.exhaustive
def test_a_replacement_is_still_validated_without_brokers(refusing):
    done = run_command(refusing, "index", "import", "-", "--replace", "--check", stdin='{"id": "s", "filter": "a = 1"}')
    assert (done.returncode, done.stderr.count("checked 1 subscription"), "cannot be listed" in done.stderr) == (
        0,
        1,
        True,
    )
