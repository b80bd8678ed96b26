"""Selects the Spark installation and the workers' Python, whatever other work has left in the environment."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping
from importlib.metadata import distribution, version
from importlib.util import find_spec
from pathlib import Path

from tocsin._distribution import install_command, is_installed
from tocsin.schemas.errors import TocsinError
from tocsin.stream.jvm.environment import java_environment
from tocsin.stream.jvm.java import java_home
from tocsin.stream.jvm.spark_versions import installed_version, require_job_version

PYTHON_SETTING = "spark.pyspark.python"

IGNORED = (
    *("SPARK_REMOTE", "SPARK_API_MODE", "SPARK_CONNECT_MODE_ENABLED"),
    *("PYSPARK_DRIVER_PYTHON", "PYSPARK_DRIVER_PYTHON_OPTS", "PYSPARK_PIN_THREAD"),
    *("SPARK_TESTING", "SPARK_PREPEND_CLASSES", "DEPLOY_MODE"),
)
"""Variables that select another kind of driver than this process, such as Spark Connect or a notebook."""

CLUSTER_ONLY = (
    *("SPARK_HOME", "SPARK_CONF_DIR", "SPARK_DIST_CLASSPATH", "PYSPARK_PYTHON", "PYSPARK_SUBMIT_ARGS"),
    *("HADOOP_CONF_DIR", "YARN_CONF_DIR", "HADOOP_TOKEN_FILE_LOCATION", "HADOOP_PROXY_USER"),
)
"""Variables that describe a cluster. A job with a local master ignores them."""


def is_local(master: str) -> bool:
    """Return whether a master URL runs everything on this machine."""
    return master.startswith("local")


def is_submitted() -> bool:
    """Return whether ``spark-submit`` started this process."""
    return "PYSPARK_GATEWAY_PORT" in os.environ


def spark_environment(conf: Mapping[str, str]) -> dict[str, str]:
    """Return the environment for a driver with these Spark settings.

    Raises
    ------
    TocsinError
        Java is missing or unsuitable.
    """
    ignored = IGNORED + CLUSTER_ONLY if is_local(conf["spark.master"]) else IGNORED
    environment = {name: value for name, value in java_environment().items() if name not in ignored}
    return environment | {
        "JAVA_HOME": str(java_home()),
        "SPARK_HOME": _spark_home(environment.get("SPARK_HOME")),
        # PySpark reads only the variable. It is spark-submit that copies the setting there, for scripts that it starts.
        "PYSPARK_PYTHON": conf.get(PYTHON_SETTING) or environment.get("PYSPARK_PYTHON") or sys.executable,
    }


def require_spark() -> None:
    """Fail unless PySpark and pandas, which ``tocsin-skinny`` leaves out, are installed."""
    for package in ("pyspark", "pandas"):
        if not is_installed(package):
            raise TocsinError(f"the job needs the package {package}; install it with: {install_command('spark')}")


def check_pyspark() -> None:
    """Check that PYTHONPATH does not replace the installed PySpark with another version, and that the job runs on it.

    Raises
    ------
    TocsinError
        A check failed.
    """
    try:
        from pyspark import __version__ as imported
    except Exception:  # an old release can fail in any way on a new Python
        imported = ""
    if imported != version("pyspark") and (spec := find_spec("pyspark")) is not None:
        remedy = (
            "use the spark-submit of that version"
            if is_submitted()
            else "remove other Spark installations from PYTHONPATH"
        )
        raise TocsinError(
            f"Python imports PySpark from {spec.origin}, which is not a working PySpark {version('pyspark')}; {remedy}"
        )
    require_job_version(installed_version())


def check_worker_python(python: str) -> None:
    """Check that an interpreter on this machine can run the workers.

    Raises
    ------
    TocsinError
        It does not start, or lacks Tocsin. Spark would report only a NullPointerException.
    """
    try:
        subprocess.run([python, "-P", "-c", "import tocsin.stream.spark.daemon"], capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise TocsinError(
            f"{PYTHON_SETTING} is {python}, which is not a Python with Tocsin installed; correct or remove the setting"
        ) from error


def _spark_home(inherited: str | None) -> str:
    """Return the inherited installation if it has PySpark's version, or else the one inside PySpark."""
    if inherited and any(Path(inherited, "jars").glob(f"spark-core_*-{version('pyspark')}*.jar")):
        return inherited
    return str(distribution("pyspark").locate_file("pyspark"))
