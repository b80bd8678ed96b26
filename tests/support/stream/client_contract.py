"""What every client does, with a real job or one in memory. A subclass provides the fixture ``client``.

The job may be shared, so each test has its own id prefix, which is also the key and the attribute ``test`` of its
events. Events with one key stay in order, so a notification that must not come would precede the expected one.
"""

import uuid
from datetime import UTC, datetime, timedelta

import pytest

import tocsin
from tests.support.waiting import wait_for

PATIENCE = 150
WAIT = {"wait": True, "timeout": PATIENCE}


def take(stream, count):
    return [next(stream) for _ in range(count)]


class ClientContract:
    def let_a_second_pass(self, client):
        """A real job's clock moves by itself."""

    @pytest.fixture
    def own(self, client):
        prefix = f"{uuid.uuid4().hex[:8]}/"
        yield prefix
        client.replace({}, prefix=prefix, **WAIT)

    def test_subscriptions_are_listed_paused_replaced_and_removed(self, client, own):
        a, b, c = (own + name for name in "abc")
        client.subscribe(b, "n>2", priority=1, labels={"desk": own})
        client.subscribe(a, {"filter": "n > 1"}, alert={"cooldown": "60s"}, **WAIT)
        client.pause(b, **WAIT)
        first = tocsin.Subscription(a, "n > 1", alert={"cooldown": "1m"})
        second = tocsin.Subscription(b, "n > 2", 1.0, labels={"desk": own}, paused=True)
        assert client.subscriptions(prefix=own) == [first, second]
        assert client.subscriptions(labels={"desk": own}) == client.subscriptions(prefix=own, after=a) == [second]
        with pytest.raises(tocsin.NotFoundError):
            client.resume(c)
        with pytest.raises(tocsin.ValidationError, match="outside the prefix"):
            client.replace({c: "n > 3", "outside": "n > 3"}, prefix=own)
        assert client.replace([first, (c, "n > 3")], prefix=own, **WAIT) == tocsin.Replacement(1, 0, 1, 1)
        client.unsubscribe(a, **WAIT)
        assert [client.get(id_) for id_ in (a, b, c)] == [None, None, tocsin.Subscription(c, "n > 3")]

    def test_a_bulk_change_spares_other_ids_and_reports_each_rejection(self, client, own):
        a, b, c, d = (own + name for name in "abcd")
        assert client.subscribe_many({a: "n = 1", b: "n = 2", c: "n = 3"}) == 3
        with pytest.raises(tocsin.ValidationError, match=f"subscription '{c}'"):
            client.subscribe_many({d: "n = 4", c: "n ="})
        misrouted, errors = {"filter": "n = 0", "topic": "not-permitted"}, {}
        changes = [{"id": a, "filter": "n = 1", "paused": True}, (b, misrouted), (d, "n =")]
        assert client.subscribe_many(changes, on_error=errors.__setitem__, **WAIT) == 1
        assert {id_: error.code for id_, error in errors.items()} == {b: "topic.not_permitted", d: "filter.syntax"}
        found = [(one.filter, one.paused) for one in client.subscriptions(prefix=own)]
        assert found == [("n = 1", True), ("n = 2", False), ("n = 3", False)]
        with pytest.raises(tocsin.ValidationError, match=f"except 1 subscription.*'{b}'"):
            client.subscribe_many({b: misrouted, d: "n = 4"}, **WAIT)
        assert client.get(d).filter == "n = 4"

    def test_a_listing_is_whole_and_an_empty_replacement_removes_nothing(self, client, own):
        client.replace({f"{own}{n}": f"test = '{own}' and n = {n}" for n in range(120)}, prefix=own, **WAIT)
        with pytest.raises(tocsin.TocsinError, match="allow_empty=True"):
            client.replace([])
        assert client.replace(client.subscriptions(prefix=own)[1:], prefix=own) == tocsin.Replacement(0, 0, 1, 119)

    def test_a_rejected_update_is_a_dead_letter_and_leaves_the_previous_version(self, client, own):
        client.subscribe(own, "n = 1")
        with pytest.raises(tocsin.ValidationError, match="the job rejected") as caught:
            client.subscribe(own, "n = 2", topic="not-permitted", **WAIT)
        (letter,) = client.dead_letters(key=own, reason="topic")
        assert letter.reason == caught.value.code == "topic.not_permitted"
        assert client.get(own).filter == "n = 1"
        client.unsubscribe(own)
        assert client.replay([letter]) == tocsin.Replay([], [(letter, "the id has a newer record")])
        assert client.replay([letter]) == tocsin.Replay([], [(letter, "an earlier replay has dealt with it")])
        assert client.replay([letter], again=True).skipped == [(letter, "the id has a newer record")]

    def test_matches_are_ranked_cite_their_event_and_are_filtered(self, client, own):
        client.subscribe(f"{own}low", f"test = '{own}'", labels={"desk": own})
        client.subscribe(f"{own}high", f"\"$key\" = '{own}' and \"$headers.h\" = 'é'", priority=5)
        time = datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=1)
        with (
            client.notifications(prefix=own, timeout=PATIENCE) as both,
            client.notifications(labels={"desk": own}, timeout=PATIENCE) as labelled,
        ):
            client.publish({"$headers": {"h": "é"}}, key=own)  # a field cannot pose as a header
            receipt = client.publish({"test": own}, key=own, headers={"h": "é"}, timestamp=time)
            matches = sorted(take(both, 2), key=lambda match: match.rank)
            event = tocsin.EventRef(receipt.topic, receipt.partition, receipt.offset, own, f"{time:%FT%T}.000Z")
            assert matches == [
                tocsin.Notification(f"{own}high", 7.0, 1, event, {}),
                tocsin.Notification(f"{own}low", 1.0, 2, event, {"desk": own}),
            ]
            assert next(labelled) == matches[1]
            with pytest.raises(tocsin.TocsinError, match="only a group"):
                both.commit()
            with pytest.raises(tocsin.ValidationError, match="event 1: "):
                client.publish_many([{"test": own}, "[]", {"test": own}], keys=[own] * 3, timestamps=[time] * 3)
            assert next(both).event.time == event.time

    def test_runs_and_silences_are_reported_listed_and_counted(self, client, own):
        hot, gone, start = f"{own}hot", f"{own}gone", datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=30)
        run = {"per": "host", "on_change": True, "until": f"test = '{own}' and load < 80", "resolved": True}
        client.subscribe(hot, f"test = '{own}' and load > 90", alert=run)
        client.subscribe(gone, f"test = '{own}' and beat exists", alert={"per": "host", "silence": "1s"}, **WAIT)
        with client.notifications(prefix=own, timeout=PATIENCE) as stream:
            loads = [("a", 95), ("a", 96), ("b", 95), ("a", 85), ("a", 40)]
            offsets = [
                client.publish({"test": own, "host": host, "load": load}, key=own).offset for host, load in loads
            ]
            alerts = take(stream, 3)
            beat = client.publish({"test": own, "host": "c", "beat": 1}, key=own, timestamp=start)
            self.let_a_second_pass(client)
            alerts.append(next(stream))
        assert [(one.subscription, one.rank, one.alert.status, one.alert.key, one.event.offset) for one in alerts] == [
            (hot, 0, "firing", {"host": ["a"]}, offsets[0]),
            (hot, 0, "firing", {"host": ["b"]}, offsets[2]),
            (hot, 0, "resolved", {"host": ["a"]}, offsets[4]),
            (gone, 0, "silent", {"host": ["c"]}, beat.offset),
        ]
        assert alerts[0].alert.incident == alerts[2].alert.incident != alerts[1].alert.incident
        assert [(one.key, one.status, one.incident) for one in client.firing(hot)] == [
            ({"host": ["b"]}, "firing", alerts[1].alert.incident)
        ]
        wait_for(lambda: getattr(client.match_count(hot), "matches", 0) == 3, PATIENCE)
        wait_for(lambda: getattr(client.alert_count(hot), "alerts", 0) == 3, PATIENCE)
        assert client.alert_count(hot).suppressed == 1

    def test_a_group_resumes_after_its_commit_and_belongs_to_one_filter(self, client, own):
        def member(**options):
            return client.notifications(prefix=own, group=own, timeout=PATIENCE, **options)

        client.subscribe(own, f"test = '{own}'")
        offsets = [client.publish({"test": own}, key=own).offset for _ in range(4)]
        with member(auto_commit=False) as stream:
            assert next(stream).event.offset == offsets[0]
            stream.commit()
            assert [one.event.offset for one in take(stream, 2)] == offsets[1:3]
        with member() as stream:
            assert [one.event.offset for one in take(stream, 2)] == offsets[1:3]
        with member() as stream:
            assert next(stream).event.offset == offsets[2]
        with pytest.raises(tocsin.TocsinError, match="give each filter a group of its own"):
            client.notifications(labels={"desk": own}, group=own)

    def test_a_group_that_has_read_one_id_refuses_another(self, client, own):
        for name in "ab":
            client.subscribe(own + name, f"test = '{own}'")
        client.publish({"test": own}, key=own)
        with client.notifications(f"{own}a", group=own, timeout=PATIENCE) as stream:
            assert next(stream).subscription == f"{own}a"
            stream.commit()
        for other in (f"{own}b", None):
            with pytest.raises(tocsin.TocsinError, match="give each filter a group of its own"):
                client.notifications(other, group=own)
