"""Builds the image, and runs the Compose file and the pod of the Kubernetes manifests on Docker or Podman.

``make container-test`` runs this file. ``make test`` does not collect it, because it needs a container engine and
compiles the kernels again. The ports of ``docker-compose.yml`` must be free.
"""

import json
import re
import secrets
import shutil
import urllib.request
from collections import Counter
from contextlib import ExitStack, contextmanager
from functools import cached_property
from pathlib import Path

import pytest
import yaml
from testcontainers.compose import DockerCompose
from testcontainers.core.config import testcontainers_config
from testcontainers.core.container import DockerContainer
from testcontainers.core.docker_client import DockerClient, is_podman
from testcontainers.core.image import DockerImage

import tocsin
from tests.support.waiting import wait_for
from tocsin._distribution import VERSION

ROOT = Path(__file__).parents[2]
IMAGE = f"tocsin:{VERSION}"
PROJECT = f"tocsin-test-{secrets.token_hex(4)}"  # removing its volumes must not touch those of a real deployment
TOKEN = secrets.token_hex(16)
BROKER, SERVER = "localhost:9094", "http://localhost:8470"
PATIENCE = 300

USES_AOT_CACHE = "grep --quiet 'spark-.*[.]aot' /proc/[0-9]*/maps"
"""The build succeeds without the AOT cache, and so does a start."""

FILTERS = {"even": "n_is_even = true", "stemmed": "stem(text, 'english') has all ('renting')"}


class Compose(DockerCompose):
    """Under Podman, prefers ``docker-compose``: Podman before 4.7 has no ``compose`` command."""

    @cached_property
    def compose_command_property(self):
        separate = shutil.which("docker-compose") if is_podman() else None
        return [*([separate] if separate else super().compose_command_property), "--project-name", PROJECT]


class Traffic:
    """Publishes numbered events for `FILTERS`, and compares the notifications with what they should give."""

    def __init__(self, client):
        self._client, self._count = client, 0
        for id_, text in FILTERS.items():
            client.subscribe(id_, text, wait=True, timeout=PATIENCE)

    def publish(self, count=200):
        numbers = range(self._count, self._count + count)
        events = [{"n_is_even": n % 2 == 0, "text": "rented flats" if n % 3 == 0 else "sold"} for n in numbers]
        self._count += self._client.publish_many(events, keys=map(str, numbers))

    def check(self, server):
        wait_for(lambda: _is_caught_up(server), PATIENCE, "the job did not commit all events")
        with self._client.notifications(from_beginning=True, timeout=10) as notifications:
            found = Counter((match.subscription, int(match.event.key)) for match in notifications)
        wanted = [(id_, n) for id_, step in (("even", 2), ("stemmed", 3)) for n in range(0, self._count, step)]
        assert found == Counter(wanted)


def get(url):
    """Return the body of a successful response, or None."""
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {TOKEN}"})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
            return response.read()
    except OSError:
        return None


def _is_caught_up(server):
    status = json.loads(get(f"{server}/api/status") or "{}")
    return bool(status.get("ready") and status["groups"]) and status["groups"][0]["lag"] == 0


@pytest.fixture(scope="module")
def engine():
    """The engine's client, once it has built the image."""
    testcontainers_config.ryuk_disabled = True  # the reaper needs privileges under Podman; the fixtures clean up
    with DockerImage(ROOT, tag=IMAGE, dockerfile_path="deploy/Dockerfile", clean_up=False):
        yield DockerClient().client


@pytest.fixture(scope="module")
def network(engine):
    """The name of the Compose project's network, in which its broker runs."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TOCSIN_TOKEN", TOKEN)
        try:
            Compose(ROOT, services=["broker"]).start()
            yield f"{PROJECT}_default"
        finally:
            Compose(ROOT).stop()


def test_compose_delivers_each_notification_once_across_a_killed_job(engine, network):
    compose = Compose(ROOT)
    try:
        compose.start()  # waits for the health checks
        job = engine.containers.get(compose.get_container("job").ID)
        with tocsin.Client(BROKER) as client:
            traffic = Traffic(client)
            traffic.publish()
            traffic.check(SERVER)
            assert job.exec_run(["sh", "-c", USES_AOT_CACHE]).exit_code == 0
            traffic.publish()
            job.kill()
            job.wait()
            traffic.publish()
            job.start()
            traffic.check(SERVER)
    finally:
        print(compose.get_logs("job", "server")[0])
        Compose(ROOT, services=["job", "server"]).stop(down=False)


def _security_options(pod, container):
    """Translate the security contexts and the memory limit to the engine's options, and fail for an unknown field."""
    shared, own = dict(pod["securityContext"]), dict(container["securityContext"])
    options = {
        "user": f"{shared.pop('runAsUser')}:{shared.pop('runAsGroup')}",
        "group_add": [str(shared.pop("fsGroup"))],
        "cap_drop": own.pop("capabilities")["drop"],
        "security_opt": [] if own.pop("allowPrivilegeEscalation") else ["no-new-privileges"],
        "mem_limit": container["resources"]["limits"]["memory"].replace("Gi", "g"),
    }
    defaults = {
        "runAsNonRoot": True,
        "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    assert (shared, own) == (defaults, {})
    return options


def _write_pod_settings(folder, names):
    """Write the pod's settings with the Compose broker, which has no security, and with names of their own."""
    text = (ROOT / "deploy/kubernetes/tocsin.toml").read_text()
    text = re.sub(r"(?s)\[kafka].*?(?=\[topics])", '[kafka]\nbootstrap_servers = "broker:9092"\n', text)
    for name, value in names.items():
        table, key = name.split(".")
        text = text.replace(f"[{table}]\n", f'[{table}]\n{key} = "{value}"\n')
    (folder / "tocsin.toml").write_text(text)
    (folder / "tocsin.toml").chmod(0o644)
    folder.chmod(0o755)


@contextmanager
def _persistent_volume(engine, group):
    """Yield the name of a volume as the kubelet prepares one: it belongs to root and to the pod's ``fsGroup``."""
    volume = engine.volumes.create(f"{PROJECT}-pod")
    try:
        script = f"mkdir /volume/lost+found && chown -R 0:{group} /volume && chmod -R 2775 /volume"
        options = {"entrypoint": "sh", "user": "0", "network_mode": "none", "volumes": [f"{volume.name}:/volume"]}
        container = engine.containers.run(IMAGE, ["-c", script], detach=True, **options)
        code = container.wait()["StatusCode"]
        container.remove(v=True)
        assert code == 0
        yield volume.name
    finally:
        volume.remove(force=True)


def _pod_container(pod, container, sources, **options):
    """Return a container of the pod. ``sources`` has the host folder or the volume for the name of a mount."""
    made = DockerContainer(
        container["image"], command=container["args"], **options, **_security_options(pod, container)
    )
    for variable in container["env"]:
        made.with_env(variable["name"], variable.get("value", TOKEN))
    for mount in container["volumeMounts"]:
        if mount["name"] in sources:
            made.with_volume_mapping(sources[mount["name"]], mount["mountPath"], "ro" if "readOnly" in mount else "rw")
    return made


def test_the_pod_becomes_ready_and_delivers_with_its_security_context(engine, network, tmp_path):
    pod = yaml.safe_load((ROOT / "deploy/kubernetes/statefulset.yaml").read_text())["spec"]["template"]["spec"]
    ports = {port["name"]: port["containerPort"] for one in pod["containers"] for port in one["ports"]}
    topics = ("events", "subscriptions", "notifications", "dead_letters")
    names = {"job.name": "pod"} | {f"topics.{topic}": f"pod-{topic}" for topic in topics}
    _write_pod_settings(tmp_path, names)
    with ExitStack() as cleanup:
        volume = cleanup.enter_context(_persistent_volume(engine, pod["securityContext"]["fsGroup"]))
        sources, (first, second) = {"data": volume, "settings": str(tmp_path)}, pod["containers"]
        job = _pod_container(pod, first, sources, network_mode=network)
        job.ports = {f"{port}/tcp": ("127.0.0.1", port) for port in ports.values()}
        job_id = cleanup.enter_context(job).get_wrapped_container().id
        server = cleanup.enter_context(_pod_container(pod, second, sources, network_mode=f"container:{job_id}"))
        cleanup.callback(lambda: print(*(part.decode() for one in (job, server) for part in one.get_logs())))

        probes = [one[key]["httpGet"] for one in pod["containers"] for key in one if key.endswith("Probe")]
        for url in (f"http://localhost:{ports[probe['port']]}{probe['path']}" for probe in probes):
            wait_for(lambda url=url: get(url) is not None, PATIENCE, f"{url} did not succeed")
        with tocsin.Client(BROKER, settings=names) as client:
            traffic = Traffic(client)
            traffic.publish()
            traffic.check(SERVER)
        for container in (job, server):
            status = container.exec(["cat", "/proc/1/status"]).output.decode()
            fields = dict(line.split()[:2] for line in status.splitlines() if len(line.split()) > 1)
            assert (fields["Uid:"], int(fields["CapBnd:"], 16), fields["NoNewPrivs:"]) == ("1000", 0, "1")
