"""Results as the responses of a FastAPI application, and the names that such an application needs."""

import importlib.metadata
import json
import subprocess
import sys

import msgspec
import pydantic
import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient

import tocsin
from tocsin.schemas.alerts import AlertPolicy
from tocsin.testing import MemoryClient


@pytest.fixture(scope="module")
def results():
    client, matcher = MemoryClient(settings={"job.include_event": True}), tocsin.Matcher()
    run = {"per": "a", "on_change": True}
    client.subscribe("s", "a = 1", not_after=client.now, alert=run)
    client.subscribe("rejected", "a = 1", topic="other")
    matcher.add("s", "a = 1", alert=run)
    receipt = client.publish({"a": 1}, key=b"\xff")
    (notification,) = client.notifications(from_beginning=True, timeout=0)
    letter = msgspec.structs.replace(client.dead_letters()[0], value=b"\xff")
    return [
        *(receipt, notification, notification.event, notification.alert, letter, client.replay([letter])),
        *(
            client.get("s"),
            client.match_count("s"),
            client.alert_count("s"),
            *client.firing(),
            client.replace({}, allow_empty=True),
        ),
        *(*matcher.match({"a": 1}), *matcher.notify([{"a": 1}])[0], matcher.explain("s", {"a": 2})),
    ]


def test_every_result_is_returned_as_json_with_and_without_a_return_type(results):
    app = FastAPI()

    def add_routes(number, result):
        app.get(f"/plain/{number}")(lambda: {"result": result})
        app.get(f"/typed/{number}", response_model=list[type(result)])(lambda: [result])

    for number, result in enumerate(results):
        add_routes(number, result)
    with TestClient(app) as web:
        for number, result in enumerate(results):
            expected = json.loads(msgspec.json.encode(result))
            assert web.get(f"/plain/{number}").json() == {"result": expected}
            assert web.get(f"/typed/{number}").json() == [expected]
        assert web.get("/typed/1").json()[0]["event_body"] == {"a": 1}
        described = web.get("/openapi.json").json()["paths"]["/typed/1"]["get"]["responses"]["200"]
    fields = described["content"]["application/json"]["schema"]["items"]["properties"]
    assert fields["event"]["properties"]["offset"] == {"type": "integer"}


def test_the_type_of_a_policy_has_every_option():
    assert tocsin.AlertPolicy.__optional_keys__ == set(AlertPolicy.__struct_encode_fields__)


def test_a_pydantic_model_validates_a_policy_without_changing_it():
    class Request(pydantic.BaseModel):
        alert: tocsin.AlertPolicy

    policy = {"per": ["card"], "sum": "amount", "over": 2**53 + 1, "within": "1h"}
    assert Request(alert=policy).alert == Request.model_validate_json(json.dumps({"alert": policy})).alert == policy
    assert "for" in Request.model_json_schema()["$defs"]["AlertPolicy"]["properties"]
    with pytest.raises(pydantic.ValidationError, match="cooldwn"):
        Request(alert={"cooldwn": "1m"})


def test_the_version_is_that_of_the_distribution():
    assert tocsin.__version__ == importlib.metadata.version("tocsin")


def test_a_notification_has_the_hooks_without_the_client_or_pydantic():
    program = (
        "import sys; sys.modules['pydantic'] = sys.modules['tocsin.stream.apps.client.results'] = None\n"
        "from tocsin.schemas.records import EventRef, Notification\n"
        "assert vars(Notification('s', 1.0, 1, EventRef('e', 0, 7, None, None), {}))['event']['offset'] == 7"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
