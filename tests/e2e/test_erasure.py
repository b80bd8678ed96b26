"""After the steps of docs/erasure.md, no file and no internal topic has a value of a removed tenant's events."""

import json
import shutil
from pathlib import Path

from tests.e2e.harness import PATIENCE, running_job
from tests.support.stream.committed_records import committed
from tests.support.stream.index_commands import tocsin
from tests.support.waiting import wait_for
from tocsin.index.segments.storage.cache_folder import cache_folder
from tocsin.stream.base.config.query_names import alert_topic_of, state_topic_of

MARK, FILTER_MARK = "marked.person@mail.example", "marked-in-a-filter"
EVENT = {"tenant": "gone", "type": "paid", "mail": MARK, "unread": MARK, "balances": {MARK: 1}}
RULES = {
    "plain": {"filter": f"type in ('paid', '{FILTER_MARK}') and mail starts with 'm' and mail != 'x'"},
    "cooldown": {"filter": "type = 'paid'", "alert": {"per": "mail", "cooldown": "1h"}},
    "run": {"filter": "type = 'paid'", "alert": {"per": "mail", "on_change": True, "resolved": True}},
    "silence": {"filter": "type = 'paid'", "alert": {"per": "mail", "silence": "1h"}},
    "distinct": {"filter": "type = 'paid'", "alert": {"count": 9, "within": "1h", "distinct": "mail"}},
}


def rules_of(tenant, names):
    return {f"{tenant}/{name}": RULES[name] | {"scope": f"tenant = '{tenant}'"} for name in names}


def files_with(text, *folders):
    files = (path for folder in folders for path in folder.rglob("*") if path.is_file())
    return [str(path) for path in files if text.encode() in path.read_bytes()]


def topics_with_mark(settings):
    topics = settings.topics.subscriptions, state_topic_of(settings), alert_topic_of(settings)
    return [name for name in topics if any(MARK.encode() in (one.value() or b"") for one in committed(settings, name))]


def test_a_removed_tenant_leaves_no_event_behind(broker, spark, tmp_path):
    given = {"include_event": "true", "spool_bytes": 1, "commit": "driver"}
    with running_job(broker.bootstrap_servers, tmp_path, spark=spark, **given) as (job, client):
        index = Path(job.settings.job.index_dir)
        client.subscribe(rules_of("gone", RULES) | rules_of("stays", ["silence"]))

        def has_statistics():
            client.send_all(job.topics.events, [(MARK, json.dumps(EVENT))] * 20)
            client.await_committed(job.events_group, job.topics.events)
            return any(index.glob("statistics/*.s*"))

        wait_for(has_statistics, PATIENCE, "the workers wrote no statistics")
        assert MARK in json.dumps(client.found[0], default=str)
        assert topics_with_mark(job.settings) == [alert_topic_of(job.settings)]
        assert files_with(FILTER_MARK, index)
        wait_for(lambda: not any(index.glob("spool/*/*.arrow")), PATIENCE, "the idle job keeps its spool files")

        client.unsubscribe(list(rules_of("gone", RULES)))
        client.await_committed(job.subscriptions_group, job.topics.subscriptions)
        assert tocsin(index, "index", "compact", "--all").returncode == 0
        assert job.stop() == 0
        assert tocsin(index, "index", "gc", "--now").returncode == 0
        assert files_with(MARK, tmp_path) == files_with(FILTER_MARK, tmp_path) == []  # even with the statistics
        shutil.rmtree(index / "statistics")
        job.start()
        wait_for(lambda: not topics_with_mark(job.settings), PATIENCE, "the alert log keeps the events")
        assert job.stop() == 0
    assert files_with(MARK, tmp_path, cache_folder() / "scratch") == []
    assert files_with(FILTER_MARK, tmp_path) == []
