"""The server and `tocsin.Client` take up a renewed client certificate by themselves."""

import json
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest
import trustme
from confluent_kafka.admin import AclOperation, ResourceType

import tocsin
from tests.e2e.harness import PATIENCE, Topics
from tests.e2e.secure import CERTIFIED, client_files, prefixed, secure_broker
from tests.support.stream.served import served
from tests.support.waiting import wait_for
from tocsin.schemas.errors import TocsinError
from tocsin.stream.apps.client import connection
from tocsin.stream.apps.client.reading.group_reader import GroupReader
from tocsin.stream.apps.client.reading.reader import TopicReader, read_topic
from tocsin.stream.apps.client.writing.sender import Sender
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.kafka import renewal
from tocsin.stream.kafka.topics import ensure_topics

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    with secure_broker(tmp_path_factory.mktemp("secure")) as broker:
        yield broker


class Deployment:
    """Topics, and the files of a client certificate that may use them."""

    def __init__(self, secured, folder, *more):
        self._issuer, self._folder, names = secured.issuer, folder, Topics()
        kinds = ("events", "subscriptions", "notifications", "dead_letters")
        given = [*(f"topics.{kind}={getattr(names, kind)}" for kind in kinds), "topics.partitions=1"]
        given += [f"job.name={names.prefix}", f"job.index_dir={folder}/index", f"job.checkpoint_dir={folder}/state"]
        self._plain = load_settings(None, [*given, f"kafka.bootstrap_servers={secured.plain}"], {})
        ensure_topics(self._plain)
        resources = ResourceType.TOPIC, ResourceType.GROUP
        secured.allow(CERTIFIED, [prefixed(kind, names.prefix, AclOperation.ALL) for kind in resources])
        certificate, self.key = self.renew()
        login = {"security.protocol": "ssl", "ssl.ca.location": secured.authority}
        login |= {"ssl.certificate.location": certificate, "ssl.key.location": self.key}
        given += [f"kafka.client.{name}={value}" for name, value in login.items()]
        self.settings = load_settings(None, [*given, f"kafka.bootstrap_servers={secured.mutual}", *more], {})
        self.topic = names.events

    def renew(self, days=1):
        return client_files(self._issuer, self._folder, not_after=datetime.now(UTC) + timedelta(days))

    def events(self):
        with closing(connection.Connection(self._plain)) as plain:
            return [json.loads(record.value())["n"] for batch in read_topic(plain, self.topic) for record in batch]


@pytest.fixture
def deployment(secured, tmp_path, monkeypatch):
    monkeypatch.setattr(renewal, "CHECK_SECONDS", 0.0)
    monkeypatch.setattr(renewal, "PAUSE_SECONDS", 0.1)
    return Deployment(secured, tmp_path)


def test_the_server_names_an_expired_certificate_and_recovers(deployment, monkeypatch):
    monkeypatch.setattr(connection, "ACKNOWLEDGE_SECONDS", 2.0)
    with served(deployment.settings) as api:
        assert api("GET", "/api/dead-letters").status == 200
        assert api("GET", "/api/status").body["kafka"] is None
        deployment.renew(days=-1)  # the producer has yet to connect
        refused = api("POST", "/api/events", {"n": 0})
        assert (refused.status, "a login to Kafka has failed" in refused.body["message"]) == (503, True)
        wait_for(lambda: "a login to Kafka has failed" in (api("GET", "/api/status").body["kafka"] or ""), PATIENCE)

        monkeypatch.setattr(connection, "ACKNOWLEDGE_SECONDS", 30.0)
        deployment.renew()
        wait_for(lambda: api("GET", "/api/status").body["kafka"] is None, PATIENCE)
        assert api("POST", "/api/events", {"n": 1}).status == 200
    assert deployment.events() == [1]


def test_a_renewal_in_the_middle_of_a_call_keeps_each_event_once_and_in_order(deployment):
    producers = []

    def events():
        for number in range(300):
            if number % 100 == 50:
                producers.append(client.connection.producer())
                deployment.renew()
                wait_for(lambda: client.connection.producer() is not producers[-1], PATIENCE)
                assert len(producers[-1]) == 0
            yield {"n": number}

    with tocsin.Client(settings=deployment.settings) as client:
        assert client.publish_many(events()) == 300
    assert deployment.events() == list(range(300))


def test_a_queued_record_fails_before_the_new_producer_sends_and_is_not_sent_again(deployment, monkeypatch):
    monkeypatch.setattr(connection, "ACKNOWLEDGE_SECONDS", 2.0)
    with closing(connection.Connection(deployment.settings)) as shared:
        shared.metadata()
        deployment.renew(days=-1)
        stuck, old = Sender(deployment.settings, deployment.topic, shared), shared.producer()
        stuck.send(None, b'{"n": 0}')
        monkeypatch.setattr(connection, "ACKNOWLEDGE_SECONDS", 30.0)
        deployment.renew()
        wait_for(lambda: shared.producer() is not old, PATIENCE)
        assert stuck._error is not None  # the length of its queue would also count log lines
        Sender(deployment.settings, deployment.topic, shared).send_alone(None, b'{"n": 1}')
        with pytest.raises(TocsinError, match="cannot deliver a record"):
            stuck.send(None, b'{"n": 2}')
    assert deployment.events() == [1]


def test_a_faulty_renewal_leaves_the_working_clients_alone(deployment, tmp_path):
    with tocsin.Client(settings=deployment.settings) as client:
        client.publish({"n": 0})
        (tmp_path / "other").mkdir()
        deployment.key.write_bytes(client_files(trustme.CA(), tmp_path / "other")[1].read_bytes())
        client.publish({"n": 1})
        deployment.key.unlink()
        client.publish({"n": 2})
    assert deployment.events() == [0, 1, 2]


@pytest.mark.parametrize("has_group", [False, True])
def test_a_reader_that_cannot_log_in_reads_on_after_a_renewal(deployment, has_group):
    settings, topic, found = deployment.settings, deployment.topic, []
    with closing(connection.Connection(settings)) as shared:
        Sender(settings, topic, shared).send_alone(None, b"sent")
        deployment.renew(days=-1)
        group = f"{settings.job.name}-readers"
        with GroupReader(shared, group, [topic]) if has_group else TopicReader(settings, topic, True, shared) as reader:
            assert reader.read(0.2) == []
            deployment.renew()
            wait_for(lambda: found.extend(reader.read(0.1)) or found, PATIENCE)
    assert [record.value() for record in found] == [b"sent"]
