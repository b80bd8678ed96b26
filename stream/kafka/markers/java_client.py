"""Sends single requests of Kafka's protocol through the Java client of Spark's connector, in a JVM of its own.

librdkafka can neither describe a transaction nor add a partition to one without a record. The Java client can do both,
and has every login that the job supports. Spark's own JVM is not up yet when a job starts.
"""

import json
import os
import shlex
import subprocess
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import IO, Any, NamedTuple

lazy from py4j.java_gateway import GatewayParameters, JavaGateway, is_instance_of
lazy from py4j.protocol import Py4JError, Py4JJavaError

from tocsin.schemas.errors import TocsinError
from tocsin.stream.base.config.log_files import tail
from tocsin.stream.base.config.secrets import resolve_table
from tocsin.stream.base.config.settings import Settings
from tocsin.stream.base.jvm.class_path import added_jars
from tocsin.stream.base.jvm.environment import LOCALE_OPTIONS, java_environment
from tocsin.stream.base.jvm.java import java_executable
from tocsin.stream.kafka import client_config
from tocsin.stream.kafka.clients import PartitionKey
from tocsin.stream.kafka.logins import login_key
lazy from tocsin.stream.base.jvm.jars import connector_jars
lazy from tocsin.stream.base.jvm.java_compiler import spark_jars
lazy from tocsin.stream.base.jvm.token_handler import token_handler_jars

IDLE_SECONDS = 60.0
"""The JVM ends after this long without a request."""

JVM_OPTIONS = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx128m", *LOCALE_OPTIONS)

GATEWAY = ("py4j.GatewayServer", "--die-on-broken-pipe", "--enable-auth", "0")
"""Prints a free port on the loopback interface and a secret, and ends with this process."""

UNSUPPORTED = "org.apache.kafka.common.errors.UnsupportedVersionException"

KNOWN_CLIENT = "kafka-clients-3.9."
"""The builders of requests are no stable API, so the client of another release is not used."""

TIMEOUT_MILLIS = round(1000 * client_config.REQUEST_SECONDS)

Message = dict[str, Any]
"""A request or a response, with the fields of Kafka's message schemas in lower camel case."""

_clients: dict[str, JavaClient] = {}


class Address(NamedTuple):
    """A broker."""

    id: int
    host: str
    port: int


class RequestFailed(TocsinError):
    """A request has had no answer, or one with an error."""


class Unsupported(RequestFailed):
    """The broker does not know a request, so it is no recent release of Kafka."""


class JavaClient:
    """One JVM for all threads of this process. It runs from the first request until it is idle or closed."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._lock = threading.RLock()
        self._process: subprocess.Popen[str] | None = None
        self._timer: threading.Timer | None = None
        self._gateway: Any = None
        self._network: Any = None

    @staticmethod
    def of(settings: Settings) -> JavaClient:
        """Return this process's client for the brokers and the login of these settings."""
        return _clients.setdefault(login_key(settings), JavaClient(settings))

    @property
    def is_running(self) -> bool:
        """Whether a request would be sent without the second that a JVM takes to start."""
        return self._process is not None

    def ask(self, broker: Address, name: str, version: int, request: Message) -> Message:
        """Send a request with the fields of that version of its schema. The client agrees on a version itself.

        Raises
        ------
        TocsinError
            The JVM does not start. If the broker does not answer, this is a `RequestFailed`.
        """
        with self._running() as jvm:
            common = jvm.org.apache.kafka.common
            fields = jvm.com.fasterxml.jackson.databind.ObjectMapper().readTree(json.dumps(request))
            data = getattr(common.message, f"{name}RequestDataJsonConverter").read(fields, version)
            return self._send(broker, name, getattr(common.requests, f"{name}Request").Builder(data))

    def add_partitions(
        self, broker: Address, name: str, producer: int, epoch: int, places: Iterable[PartitionKey]
    ) -> Message:
        """Like `ask`, for ``AddPartitionsToTxn``, whose builder takes no message."""
        with self._running() as jvm:
            common, partitions = jvm.org.apache.kafka.common, jvm.java.util.ArrayList()
            for place in places:
                partitions.add(common.TopicPartition(*place))
            builder = common.requests.AddPartitionsToTxnRequest.Builder.forClient(name, producer, epoch, partitions)
            return self._send(broker, "AddPartitionsToTxn", builder)

    def close(self) -> None:
        """End the JVM if it runs."""
        if self._timer is not None:
            self._timer.cancel()
        if (process := self._process) is not None:
            process.kill()  # ends a request that holds the lock
        with self._lock:
            if self._gateway is not None:
                self._gateway.close()
            if self._process is not None:
                self._process.kill()
                self._process.wait()
            self._process = self._gateway = self._network = None

    @contextmanager
    def _running(self) -> Iterator[Any]:
        with self._lock:
            if self._timer is not None:
                self._timer.cancel()
            try:
                if self._process is None:
                    self._start()
                yield self._gateway.jvm
            except Py4JJavaError as error:
                cause = error.java_exception.toString()
                is_unsupported = is_instance_of(self._gateway, error.java_exception, UNSUPPORTED)
                if self._network is None:
                    self.close()
                raise (Unsupported if is_unsupported else RequestFailed)(cause) from None
            except Py4JError as error:
                self.close()
                raise RequestFailed(f"the JVM of the Java client has failed: {error}") from None
            finally:
                self._timer = threading.Timer(IDLE_SECONDS, self.close)
                self._timer.daemon = True
                self._timer.start()

    def _start(self) -> None:
        self._process = subprocess.Popen(
            _command(self._settings),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=java_environment(),
            errors="replace",
            process_group=0,  # after Ctrl-C, the job still settles its last transactions
        )
        output, earlier = self._process.stdout, ""
        assert output is not None
        while not (port := output.readline()).strip().isdecimal():  # agents and inherited options print too
            if not port:
                raise Py4JError(tail(earlier))
            earlier += port
        token = output.readline().strip()
        threading.Thread(target=_discard, args=(output,), name="tocsin-java-output", daemon=True).start()
        self._gateway = JavaGateway(gateway_parameters=GatewayParameters(port=int(port), auth_token=token))
        self._network = self._connect(self._gateway.jvm)

    def _connect(self, jvm: Any) -> Any:
        kafka, properties = jvm.org.apache.kafka, jvm.java.util.HashMap()
        for name, value in client_config.spark_options(self._settings).items():
            properties.put(name.removeprefix("kafka."), value)
        return kafka.clients.ClientUtils.createNetworkClient(
            kafka.clients.admin.AdminClientConfig(properties),
            "tocsin",
            kafka.common.metrics.Metrics(),
            "tocsin",
            kafka.common.utils.LogContext(),
            kafka.clients.ApiVersions(),
            kafka.common.utils.Time.SYSTEM,
            1,
            TIMEOUT_MILLIS,
            kafka.clients.ManualMetadataUpdater(),
            kafka.clients.DefaultHostResolver(),
        )

    def _send(self, broker: Address, name: str, builder: Any) -> Message:
        kafka = self._gateway.jvm.org.apache.kafka
        clock, node, calls = (
            kafka.common.utils.Time.SYSTEM,
            kafka.common.Node(*broker),
            kafka.clients.NetworkClientUtils,
        )
        if not calls.awaitReady(self._network, node, clock, TIMEOUT_MILLIS):
            self._network.close(node.idString())
            raise RequestFailed(f"the broker at {broker.host}:{broker.port} does not answer")
        request = self._network.newClientRequest(node.idString(), builder, clock.milliseconds(), True)
        response = calls.sendAndReceive(self._network, request, clock)
        converter = getattr(kafka.common.message, f"{name}ResponseDataJsonConverter")
        text = converter.write(response.responseBody().data(), response.requestHeader().apiVersion()).toString()
        answer: Message = json.loads(text)
        return answer


def _command(settings: Settings) -> list[str]:
    """Return the JVM's command line. It gets the jars and the system properties of Spark's driver, for the login."""
    conf = resolve_table("spark", settings.spark)
    added = [jar for jar in added_jars(conf) if jar.exists()]
    present = (jar for jar in [*spark_jars("kafka-clients"), *added] if KNOWN_CLIENT in jar.name)
    client = next(present, None) or next(jar for jar in connector_jars() if "kafka-clients" in jar.name)
    jars = [*spark_jars("py4j", "slf4j-api", "jackson"), client, *added]
    jars += token_handler_jars(settings, {"kafka-clients": client})
    properties = [one for one in shlex.split(conf.get("spark.driver.extraJavaOptions", "")) if one.startswith("-D")]
    return [str(java_executable()), *properties, *JVM_OPTIONS, "-cp", os.pathsep.join(map(str, jars)), *GATEWAY]


def _discard(output: IO[str]) -> None:
    with output:
        while output.readline():
            pass
