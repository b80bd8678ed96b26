"""The Kubernetes manifests agree with each other, with the image, and with the job's settings and routes."""

import re
from pathlib import Path

import pytest
import trustme
import yaml

from tests.support.deployment_files import COMPOSE, DOCKERFILE, parse
from tocsin.stream.apps.server.access import TOKEN_VARIABLE, Access
from tocsin.stream.base.common.stop import STOP_SECONDS
from tocsin.stream.base.config.settings import load_settings
from tocsin.stream.state.startup.config_checks import check_settings

FOLDER = Path(__file__).parent.parent / "deploy" / "kubernetes"
KUSTOMIZATION = yaml.safe_load((FOLDER / "kustomization.yaml").read_text())
SERVICE, STATEFUL_SET = (yaml.safe_load((FOLDER / name).read_text()) for name in KUSTOMIZATION["resources"])
TEMPLATE = STATEFUL_SET["spec"]["template"]
POD = TEMPLATE["spec"]
JOB, SERVER = POD["containers"]
MOUNTS = {mount["name"]: mount["mountPath"] for mount in JOB["volumeMounts"]}
VOLUMES = {volume["name"]: volume for volume in POD["volumes"]}


@pytest.fixture(scope="module")
def settings():
    return load_settings(FOLDER / "tocsin.toml", environ={})


def test_one_pod_runs_the_job_as_the_images_user():
    assert STATEFUL_SET["spec"]["replicas"] == 1
    assert parse(JOB["args"])[0] == "run"
    assert JOB["image"] == COMPOSE["services"]["job"]["image"]
    assert f"useradd --uid {POD['securityContext']['runAsUser']} " in DOCKERFILE
    assert POD["terminationGracePeriodSeconds"] > STOP_SECONDS


def test_the_server_shares_the_jobs_volumes_and_accepts_the_service_and_the_probes():
    name, _, options = parse(SERVER["args"])
    assert (name, SERVER["image"], SERVER["volumeMounts"]) == ("serve", JOB["image"], JOB["volumeMounts"])
    access = Access(options["host"], options["port"], "t" * 16, tuple(options["allow_host"]))
    assert all(access.allows_host(f"{host}:{access.port}") for host in (SERVICE["metadata"]["name"], "10.1.2.3"))
    assert SERVER["ports"] == [{"name": "http", "containerPort": access.port}]
    assert (
        SERVER["livenessProbe"]["httpGet"] == SERVER["startupProbe"]["httpGet"] == {"path": "/healthz", "port": "http"}
    )
    *shared, token = SERVER["env"]
    assert (shared, token["name"]) == (JOB["env"], TOKEN_VARIABLE)
    secret = token["valueFrom"]["secretKeyRef"]
    assert f"generic {secret['name']} --from-literal={secret['key']}=" in (FOLDER.parent / "README.md").read_text()


def test_the_selectors_find_the_pod():
    assert STATEFUL_SET["spec"]["selector"]["matchLabels"] == TEMPLATE["metadata"]["labels"]
    assert SERVICE["spec"]["selector"] == TEMPLATE["metadata"]["labels"]
    assert STATEFUL_SET["spec"]["serviceName"] == SERVICE["metadata"]["name"]


def test_the_probes_and_the_service_reach_the_jobs_endpoint(settings):
    (port,) = JOB["ports"]
    assert settings.metrics.listen == f"0.0.0.0:{port['containerPort']}"
    assert [exposed["targetPort"] for exposed in SERVICE["spec"]["ports"]] == [port["name"], "http"]
    for probe, path in {"startup": "/healthz", "liveness": "/healthz", "readiness": "/readyz"}.items():
        assert JOB[f"{probe}Probe"]["httpGet"] == {"path": path, "port": port["name"]}


def test_the_settings_are_mounted_and_the_state_is_on_the_claimed_volume(settings):
    (generated,) = KUSTOMIZATION["configMapGenerator"]
    assert VOLUMES["settings"]["configMap"]["name"] == generated["name"]
    assert JOB["env"] == [{"name": "TOCSIN_CONFIG", "value": f"{MOUNTS['settings']}/{generated['files'][0]}"}]
    (claim,) = STATEFUL_SET["spec"]["volumeClaimTemplates"]
    assert MOUNTS.keys() == {*VOLUMES, claim["metadata"]["name"]}
    for path in (settings.job.index_dir, settings.job.checkpoint_dir, settings.job.log_file):
        assert Path(path).parent == Path(MOUNTS[claim["metadata"]["name"]])


def test_the_startup_checks_pass_with_the_secret_that_the_readme_creates(tmp_path):
    secret = VOLUMES["kafka"]["secret"]
    readme = (FOLDER.parent / "README.md").read_text()
    assert f"kubectl create secret generic {secret['secretName']} " in readme
    assert re.findall(r"--from-file=([\w.]+)", readme) == [item["key"] for item in secret["items"]]
    for item in secret["items"]:
        (tmp_path / item["path"]).write_bytes(trustme.CA().cert_pem.bytes() if ".pem" in item["key"] else b"k8s-value")
    file = tmp_path / "tocsin.toml"
    file.write_text((FOLDER / "tocsin.toml").read_text().replace(MOUNTS["kafka"], str(tmp_path)))
    check_settings(load_settings(file, environ={}))


def test_the_standby_option_turns_the_setting_on_in_both_containers_of_two_pods():
    folder = FOLDER.with_name("kubernetes-standby")
    overlay = yaml.safe_load((folder / "kustomization.yaml").read_text())
    base, budget = (folder / name for name in overlay["resources"])
    patch = yaml.safe_load((folder / overlay["patches"][0]["path"]).read_text())
    assert (base.resolve(), patch["metadata"]["name"]) == (FOLDER.resolve(), STATEFUL_SET["metadata"]["name"])
    assert patch["spec"]["replicas"] == 2
    assert yaml.safe_load(budget.read_text())["spec"]["selector"] == STATEFUL_SET["spec"]["selector"]
    containers = patch["spec"]["template"]["spec"]["containers"]
    assert [container["name"] for container in containers] == [JOB["name"], SERVER["name"]]
    for container in containers:
        environment = {variable["name"]: variable["value"] for variable in container["env"]}
        assert load_settings(FOLDER / "tocsin.toml", environ=environment).job.standby
