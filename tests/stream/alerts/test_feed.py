"""The job starts its work for alert policies with the first one, and not before."""

from unittest.mock import patch

from tests.support.pinned import version_of_batch
from tests.support.stream.alerting_job import COOLDOWN
from tocsin.stream.alerts import policy_versions
from tocsin.stream.base.config.query_names import alert_topic_of


def test_a_job_does_nothing_for_policies_until_it_has_one(job_with):
    job = job_with()
    job.subscribe({"plain": {"filter": "x = 1"}})
    job.publish(0, {"x": 1})
    job.start().batch()
    job.subscribe({"later": {"filter": "x = 2"}})
    job.publish(0, {"x": 2})
    with patch.object(policy_versions, "read_manifest", side_effect=AssertionError("only the first is searched")):
        job.run.batch()
    assert ["alert" in n for n in job.alerts()] == [False, False]
    assert (job.run.feed.lag(), job.run.ends.of_all_records(alert_topic_of(job.settings))) == (None, {0: 0})
    job.subscribe({"plain": COOLDOWN})
    job.publish(0, {"x": 1})
    job.run.batch()
    assert [n["event"]["offset"] for n in job.alerts() if "alert" in n] == [2]


def test_a_replayed_batch_with_an_older_version_does_not_hide_the_first_policy(job_with):
    job = job_with()
    job.subscribe({"plain": {"filter": "x = 2"}})
    job.publish(0, {"x": 2})
    version_of_batch(job.start().handler, 1)  # the run ends before it commits this batch
    job.subscribe({"first": COOLDOWN})
    job.start(keeps_folders=True).batch()
    job.publish(0, {"x": 1})
    job.run.batch()
    assert [n["event"]["offset"] for n in job.alerts() if "alert" in n] == [1]
