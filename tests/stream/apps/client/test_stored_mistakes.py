"""A stored subscription survives the rejections and the new meanings that apply to one that is being written."""

import json

import pytest
from msgspec.json import encode
from msgspec.structs import replace

from tests.support.stream.console import run_command
from tocsin import ValidationError, parse_filter
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.stream.records.entries import merge, write_entry
from tocsin.testing import MemoryClient

pytestmark = pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")

WRONG = {"filter": "lower(a) = 'Lee' or zip = 01067"}


def test_a_client_keeps_and_pauses_a_stored_mistake_but_writes_none():
    with MemoryClient() as client:
        client._gateway._job.put(decode_subscription("old", json.dumps(WRONG).encode()))
        result = client.replace({"old": WRONG, "new": "a = 1"})
        assert (result.unchanged, b"01067" in encode(result)) == (1, True)
        for records in ({"old": WRONG | {"priority": 1}}, {"old": WRONG, "copy": WRONG}):
            with pytest.raises(ValidationError, match="01067"):
                client.replace(records)
        with pytest.raises(ValidationError, match="01067"):
            client.subscribe("copy", WRONG["filter"])
        client.pause("old")
        assert [(one.id, one.paused) for one in client.subscriptions()] == [("new", False), ("old", True)]


def test_an_import_rejects_a_mistake_in_text_and_restores_it_from_an_export():
    text = json.dumps({"id": "old", **WRONG})
    done = run_command("index", "import", "-", "--check", stdin=text)
    assert done.returncode != 0
    assert "01067" in done.stderr
    exported = json.dumps({"id": "old", "expression": parse_filter(WRONG["filter"])})
    done = run_command("index", "import", "-", "--check", stdin=exported)
    assert (done.returncode, "'lee'" in done.stderr) == (0, True)


def test_a_rebuild_keeps_the_form_in_which_a_record_was_accepted():
    accepted, again, later = (
        replace(write_entry(0, offset, 1), record=form) for offset, form in ((5, b"old"), (5, b"new"), (6, b"new"))
    )
    assert [merge(accepted, entry).record for entry in (again, later)] == [b"old", b"new"]
