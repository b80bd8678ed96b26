"""Records that are older than their destination's retention are counted, and logged without flooding the log."""

from collections import Counter
from types import SimpleNamespace

from tocsin.stream.commit.output import CommitResult
from tocsin.stream.monitoring import retention
from tocsin.stream.monitoring.instruments import Instruments
from tocsin.stream.monitoring.retention import RetentionLog


def test_each_topic_is_logged_once_in_ten_minutes(monkeypatch):
    lines, times = [], iter([0, 1, 2, 600])
    monkeypatch.setattr(retention, "time", SimpleNamespace(monotonic=lambda: next(times)))
    log = RetentionLog(lines.append)
    for counts in ({"a": 2}, {}, {"a": 5, "b": 1}, {"a": 3, "b": 1}):
        log.write(counts)
    assert [line.partition(" with a timestamp older than retention.ms")[0] for line in lines] == [
        "warning: the topic a got 2 records",
        "warning: the topic b got 1 record",
        "warning: the topic a got 3 records",
    ]


def test_the_metric_counts_all_topics():
    instruments = Instruments("job")
    instruments.transaction("events", CommitResult(0.1, Counter(), {"a": 2, "b": 1}))
    assert instruments.registry.get_sample_value("tocsin_records_past_retention_total") == 3
