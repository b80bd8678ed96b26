"""``tocsin subscriptions``, and the guards of ``index import --replace`` and ``dead-letters --replay``."""

import json

import pytest
from typer.testing import CliRunner

from tests.support.stream.indexing import Indexing
from tocsin.stream.apps.cli.client import subscriptions
from tocsin.stream.apps.cli.command_table import app
from tocsin.stream.monitoring.counts.store import CountStore

LINE = '{"id": "s", "filter": "a = 1"}\n'


def run(*arguments, stdin="", servers="127.0.0.1:1"):
    return CliRunner().invoke(app, ["--set", f"kafka.bootstrap_servers={servers}", *arguments], input=stdin)


@pytest.mark.parametrize(
    ("command", "text", "code", "message"),
    [
        ("index import FILE --replace", LINE + '{"id": "t", "filter": "a ="}', 1, "line 2 is invalid, so nothing was"),
        ("index import FILE --replace", LINE + LINE[:20], 1, "nothing was changed"),
        ("index import FILE --replace", "", 1, "add --allow-empty"),
        ("index import FILE --replace --skip-bad", LINE, 2, "--skip-bad"),
        ("index import FILE --wait", LINE, 2, "needs --replace"),
        ("dead-letters --replay", "", 2, "choose records"),
        ("dead-letters --replay --last 1 --follow", "", 2, "cannot be combined"),
        ("dead-letters --again", "", 2, "needs --replay"),
        ("dead-letters --at 17", "", 2, "not PARTITION/OFFSET"),
    ],
)
def test_these_end_before_connecting(command, text, code, message, tmp_path):
    (tmp_path / "file").write_text(text)
    result = run(*(str(tmp_path / "file") if word == "FILE" else word for word in command.split()))
    assert (result.exit_code, message in result.stderr) == (code, True), result.stderr


def test_a_listing_pages_and_imports_as_it_is(broker, tmp_path, monkeypatch):
    monkeypatch.setattr(subscriptions, "TABLE_ROWS", 1)
    job = Indexing(broker.bootstrap_servers, tmp_path)
    names = {"job.name": job.settings.job.name, "job.checkpoint_dir": tmp_path, "topics.subscriptions": job.source}

    def tocsin(*arguments):
        return run(*(f"--set={name}={value}" for name, value in names.items()), *arguments, servers=job.bootstrap)

    tocsin("subscribe", "a b", "x=1", "--priority", "2", "--not-after", "2030-01-01", "--label", "desk=ops")
    tocsin("subscribe", "c", "y in (1,2)")
    job.start()
    job.catch_up()
    job.stop()
    assert len(tocsin("subscriptions", "list").stdout.splitlines()) == 2
    first = tocsin("subscriptions", "list", "--limit", "1")
    fields = {"priority": 2.0, "not_after": "2030-01-01T23:59:59.999999Z", "labels": {"desk": "ops"}}
    assert json.loads(first.stdout) == {"id": "a b", "filter": "x = 1"} | fields
    assert "--after 'a b'" in first.stderr
    assert tocsin("subscriptions", "list", "--label", "desk=ops").stdout == first.stdout
    assert tocsin("subscriptions", "list", "--prefix", "a ").stdout == first.stdout
    second = tocsin("subscriptions", "list", "--after", "a b")
    assert (json.loads(second.stdout), second.stderr) == ({"id": "c", "filter": "y in (1, 2)"}, "")
    one = tocsin("subscriptions", "get", "c")
    assert (one.exit_code, one.stdout, "no match counts" in one.stderr) == (0, second.stdout, True)
    CountStore(tmp_path).add([(b"c", 7, 0)])
    count = {"id": "c", "matches": 7, "last_match": "1970-01-01T00:00:00Z"}
    assert json.loads(tocsin("subscriptions", "top").stdout) == count
    assert json.loads(tocsin("subscriptions", "get", "c").stdout) == json.loads(second.stdout) | count
    assert json.loads(tocsin("subscriptions", "get", "a b").stdout)["matches"] == 0
    assert tocsin("subscriptions", "get", "unknown").exit_code == 1

    (tmp_path / "first.jsonl").write_text(first.stdout)
    replaced = tocsin("index", "import", str(tmp_path / "first.jsonl"), "--replace")
    assert "0 added, 0 changed, 1 removed, 1 unchanged" in replaced.stderr
