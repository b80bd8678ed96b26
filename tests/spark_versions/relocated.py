"""A job logs in through a connector whose Kafka client is relocated, as Databricks has it.

`tests.spark_versions.run` runs this file; ``make test`` does not collect it.
"""

import struct
import zipfile

import pytest

from tests.e2e.exchange import Exchange
from tests.e2e.harness import JobUnderTest, Topics, started
from tests.support.stream.oauth_fixtures import callback, kafka, oidc, provider  # noqa: F401 (fixtures)
from tocsin.stream.base.jvm.jars import connector_jars

TEXT, LONG, DOUBLE = 1, 5, 6
SIZES = {
    3: 4,
    4: 4,
    LONG: 8,
    DOUBLE: 8,
    7: 2,
    8: 2,
    9: 4,
    10: 4,
    11: 4,
    12: 4,
    15: 3,
    16: 2,
    17: 4,
    18: 4,
    19: 2,
    20: 2,
}
"""The bytes after the tag of each other kind of entry in a class file's constant pool."""


def relocate(text):
    slashed = text.replace(b"org/apache/kafka/", b"kafkashaded/org/apache/kafka/")
    return slashed.replace(b"org.apache.kafka.", b"kafkashaded.org.apache.kafka.")


def relocate_class(code):
    """All names are texts in the constant pool, and everything else refers to them by their number."""
    (count,), number, at, parts = struct.unpack_from(">H", code, 8), 1, 10, [code[:10]]
    while number < count:
        if (tag := code[at]) == TEXT:
            end = at + 3 + struct.unpack_from(">H", code, at + 1)[0]
            text = relocate(code[at + 3 : end])
            parts.append(struct.pack(">BH", TEXT, len(text)) + text)
        else:
            end = at + 1 + SIZES[tag]
            parts.append(code[at:end])
        at, number = end, number + (2 if tag in (LONG, DOUBLE) else 1)
    return b"".join([*parts, code[at:]])


@pytest.fixture(scope="module")
def relocated_jars(tmp_path_factory):
    folder = tmp_path_factory.mktemp("relocated")
    for jar in connector_jars():
        with zipfile.ZipFile(jar) as source, zipfile.ZipFile(folder / jar.name, "w") as copy:
            for name in source.namelist():
                content = source.read(name)
                content = relocate_class(content) if name.endswith(".class") else content
                copy.writestr(relocate(name.encode()).decode(), content)
    return ",".join(map(str, folder.iterdir()))


@pytest.mark.parametrize("login", ["oidc", "callback"])
def test_a_job_logs_in_and_matches(kafka, relocated_jars, tmp_path, request, login):  # noqa: F811
    broker, secure = kafka
    settings = request.getfixturevalue(login) | {"spark.spark.jars": relocated_jars}
    with started(JobUnderTest(secure, Topics(), tmp_path, **settings), broker.bootstrap_servers) as client:
        exchange = Exchange(client.job, client)
        exchange.publish()
        exchange.check()
        assert client.job.stop() == 0
