"""A schema id is unique only within a context of the registry, which the topic's subject selects."""

import json
import threading
from http.server import ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit
from uuid import UUID

import msgspec
import pyarrow as pa
import pytest

from tests.e2e.registry import RegistryHandler
from tests.support.schemas.avro_records import body, record_of
from tests.support.stream.shard_workload import index_of
from tests.support.stream.worker_records import records
from tests.support.stream.worker_tasks import output
from tocsin.schemas.codecs.registry.framing import add_registry_prefix
from tocsin.schemas.codecs.registry.lookup import RegistryUnavailable, SchemaCache
from tocsin.schemas.errors import ValidationError
from tocsin.stream.records.decoding import Decoding, event_decoder
from tocsin.stream.records.registry import RegistryClient
from tocsin.stream.tasks import rows
from tocsin.stream.workers.topic_dispatch import match_by_topic

SCHEMAS = {None: "usual", "one-value": "b", "two-value": "other"}
"""The only field of schema 1, by subject."""

VALUE = add_registry_prefix(1, body(record_of(("b", "long")), {"b": 9}))


class Contexts(RegistryHandler):
    def found(self, path):
        [subject] = parse_qs(urlsplit(path).query).get("subject", [None])
        if "/guids/" in path or path.startswith("/elsewhere"):
            return 404, {"error_code": 0, "message": "No such resource"}
        if subject == "denied-value":
            return 403, {"error_code": 40301, "message": "User is denied operation Read"}
        if subject not in SCHEMAS:
            return 404, {"error_code": 40403, "message": "Schema not found"}
        return 200, {"schema": json.dumps(record_of((SCHEMAS[subject], "long")))}


@pytest.fixture(scope="module")
def decoding():
    with ThreadingHTTPServer(("127.0.0.1", 0), Contexts) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield Decoding("avro_registry", registry=(("url", f"http://127.0.0.1:{server.server_port}"),))
        server.shutdown()


@pytest.mark.parametrize(
    ("topic", "field"), [("one", "b"), ("two", "other"), ("unnamed", "usual"), ("denied", "usual")]
)
def test_the_topics_subject_is_tried_before_the_default_context(decoding, topic, field):
    assert event_decoder(decoding.of_topic(topic))(VALUE, 0).attributes[field] == (9,)


@pytest.mark.parametrize(("path", "error"), [("", ValidationError), ("/elsewhere", RegistryUnavailable)])
def test_a_guid_is_unknown_to_a_registry_without_guids_but_a_wrong_url_is_an_outage(decoding, path, error):
    client = RegistryClient({"url": dict(decoding.registry)["url"] + path})
    with pytest.raises(error):
        SchemaCache(client, "AVRO", dict).get(UUID(int=1))


def test_a_task_decodes_each_topic_in_its_own_context(decoding, tmp_path):
    task = msgspec.structs.replace(index_of(tmp_path, 1), topic="one,two", decoding=decoding)
    for topic, kinds in (("one", {rows.Kind.NOTIFICATION}), ("two", set())):
        batch = records((b"k", VALUE)).append_column("topic", pa.array([topic]))
        assert {kind for kind, _, _ in output(list(match_by_topic(task, iter([batch]))))} == kinds
