"""Every reader of notifications delivers alerts, in each format and for each ``job.emit``."""

import io
import json
from itertools import islice

import msgspec
import pytest
from rich.console import Console

from tests.support.schemas.notification_encoders import AvroNotificationEncoder
from tests.support.stream.own_topics import settings_of_its_own
from tests.support.stream.served import served
from tocsin import Client
from tocsin.schemas.alerts import AlertPolicy
from tocsin.schemas.codecs.avro_notification import ALERT_HEADER, notification_as_json
from tocsin.schemas.records import AlertDetails
from tocsin.stream.apps.cli.client.listen import _describe_alert, _matches, _table
from tocsin.stream.apps.client.reading.streams import format_alert
from tocsin.stream.apps.server import policy_schema
from tocsin.stream.kafka.topics import ensure_topics
from tocsin.stream.records.record_headers import copied_headers

ALERT = {"key": {"host": ["a\x1b"], "zone": []}, "status": "resolved"}
AVRO = AvroNotificationEncoder()
EVENT = AVRO.reference("e", 0, 9, None, 0)
MATCH = AVRO.match(b"hot", 0, 0, EVENT, b"{}", None)


def test_the_client_the_server_and_listen_deliver_the_alert_with_rank_0(broker, fresh):
    records = []
    for value in (MATCH, AVRO.event(EVENT, [(b"hot", 0, b"{}")], None)):
        records.append({"value": value, "headers": {ALERT_HEADER: json.dumps(ALERT, indent=1)}})
        records.append({"value": json.dumps(json.loads(notification_as_json(value)) | {"alert": ALERT})})
    settings = settings_of_its_own(broker, f"topics.notifications={fresh.notifications}")
    ensure_topics(settings)
    with (
        served(settings) as api,
        api.events() as events,
        Client(settings=settings) as client,
        client.notifications(timeout=60) as stream,
    ):
        fresh.produce(fresh.notifications, records)
        found = [*map(msgspec.to_builtins, islice(stream, 4)), *(data for _, data in islice(events, 4))]
    assert [(one["subscription"], one["rank"], one["alert"]) for one in found] == [("hot", 0, ALERT)] * 8
    listen = "listen", "--from-beginning", "--count", "4"
    assert [json.loads(line)["alert"] for line in fresh(*listen).stdout.splitlines()] == [ALERT] * 4
    assert "resolved host=a\\x1b zone=(absent)" in fresh.on_a_terminal(*listen, columns=200)[1]


def test_no_other_header_passes_for_an_alert():
    assert copied_headers(((ALERT_HEADER, b"{}"), ("a", b"")), ("*",)) == (("a", b""),)
    for header in (b"", b"\xff", b'{"key":{},"status":"\xff"}', b"[" * 100_000):
        assert notification_as_json(MATCH, header) == notification_as_json(MATCH)


def test_the_total_of_an_avro_alert_keeps_every_digit():
    header = b'{"key":{},"status":"firing","total":1000.000000000000000001}'
    assert notification_as_json(MATCH, header).endswith(b'"alert":%b}' % header)


def test_the_api_page_describes_every_option_of_a_policy():
    assert policy_schema.AlertPolicy.__struct_encode_fields__ == AlertPolicy.__struct_encode_fields__


def test_an_empty_text_in_a_key_is_not_shown_as_absent():
    alert = AlertDetails({"a": [""], "b": [], "c": [True, None, 1.5, "x"]}, "firing")
    assert format_alert(alert) == 'firing a="" b=(absent) c=true,null,1.5,x'


def test_listen_shows_the_reference_and_the_total():
    assert _describe_alert(AlertDetails({}, "firing", total=1000.5)) == "firing, total 1000.5"
    assert _describe_alert(AlertDetails({}, "firing", reference={"price": [100]})) == "firing, was price=100"


@pytest.mark.parametrize("width", [80, 119, 120, 200])
def test_listen_shows_the_whole_incident_id_beside_a_long_key(width):
    alert = {"key": {"host": ["a" * 300]}, "status": "firing", "incident": "5b0c7e41d2a9f368"}
    event = {"topic": "e", "partition": 0, "offset": 1, "key": None, "time": "2026-03-01T12:00:00.000Z"}
    value = {"subscription": "hot-host", "score": 1.0, "rank": 0, "event": event, "labels": {}, "alert": alert}
    screen = Console(file=io.StringIO(), width=width)
    screen.print(_table(_matches(json.dumps(value).encode()), "", screen))
    for text in ("12:00:00", "hot-host", "firing host=a", alert["incident"]):
        assert text in screen.file.getvalue()
