"""Launches Spark's JVM with its AOT cache, or without it if that fails.

``spark-submit`` asks Spark's launcher for a command and runs it. A cache needs changes to that command that no
setting can make, so this module asks the launcher itself.
"""

import os
import subprocess
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

lazy from py4j.java_gateway import JavaGateway
lazy from pyspark.errors import PySparkException

from tocsin.stream.base.common.wording import LogFunction
from tocsin.stream.base.jvm.aot_cache import COMMAND, OPTIONS, AotCache
from tocsin.stream.base.jvm.java import java_executable
from tocsin.stream.base.jvm.spark_home import spark_home
from tocsin.stream.base.jvm.token_handler import is_token_handler
from tocsin.stream.spark.connector import SOURCE
from tocsin.stream.spark.gateway import Rewrite

RECORDING_VARIABLE = "TOCSIN_AOT_RECORDING"
"""The environment variable with which a training names the file in which its job's JVM records what it has run."""

INCUBATOR = "--add-modules=jdk.incubator.vector"
"""A JVM with an incubating module cannot use linked classes. Only Spark's machine learning needs this one."""

_RECORD = "-XX:AOTMode=record"
_SUBMIT = "org.apache.spark.deploy.SparkSubmit"
_COMMAND_ERRORS = (subprocess.CalledProcessError, ValueError, OSError)


def cache_for(jars: Sequence[Path], environment: Mapping[str, str]) -> AotCache | None:
    """Return the cache for a JVM to which the job adds these jars, or None if no training could give one.

    That is so for another Spark than PySpark's, for a connector that is not Tocsin's, and with a configuration folder.
    The folder would precede the jars on the class path, and only ``spark-submit`` runs its ``spark-env.sh``.
    """
    home = spark_home()
    has_configuration = bool(environment.get("SPARK_CONF_DIR")) or (home / "conf").exists()
    has_connector = any(SOURCE in jar.name for jar in jars)
    if has_configuration or not has_connector or spark_home(environment.get("SPARK_HOME")) != home:
        return None
    return AotCache(home, [jar for jar in jars if not is_token_handler(jar)])


def launch_with_cache(
    launch: Callable[[Rewrite | None], JavaGateway], cache: AotCache | None, warn: LogFunction
) -> JavaGateway:
    """Launch the JVM with the cache if there is one. Raises what a launch without it raises."""
    if cache is None:
        return launch(None)
    if recording := os.environ.get(RECORDING_VARIABLE):
        return launch(partial(java_command, cache, [_RECORD, f"-XX:AOTConfiguration={recording}"]))
    if (file := cache.find(warn)) is None:
        return launch(None)
    with suppress(PySparkException, *_COMMAND_ERRORS):
        return launch(partial(java_command, cache, _using(file)))
    gateway = launch(None)
    warn(
        f"Java cannot use the AOT cache {file}, so the job starts more slowly; the reason is in the .output file "
        f"beside job.log_file; unless it is one of your JVM options, such as an agent, run: {COMMAND}"
    )
    return gateway


def is_accepted(cache: AotCache, file: Path) -> bool:
    """Return whether a JVM without options of the user's can start with a file."""
    try:
        command = java_command(cache, _using(file), ["spark-submit", "pyspark-shell"])
        subprocess.run([*command[: command.index(_SUBMIT)], "-version"], capture_output=True, check=True)
    except _COMMAND_ERRORS:
        return False
    return True


def assembly_command(recorded: Sequence[str], output: Path) -> list[str]:
    """Return the command that writes a cache, given that of the JVM which has recorded a training."""
    mode = recorded.index(_RECORD)
    return [*recorded[:mode], "-XX:AOTMode=create", f"-XX:AOTCache={output}", *recorded[mode + 1 :]]


def _using(file: Path) -> list[str]:
    """In this mode, a JVM exits at once if anything rules the cache out, such as an agent or another class path."""
    return ["-XX:AOTMode=on", f"-XX:AOTCache={file}"]


def java_command(cache: AotCache, options: Sequence[str], submit_command: Sequence[str]) -> list[str]:
    """Return the command that ``spark-submit`` would run, with these options and the jars of the cache.

    Raises
    ------
    subprocess.CalledProcessError
        The launcher has rejected the arguments.
    ValueError
        Its output is not as expected.
    """
    library = os.pathsep.join(map(str, cache.spark_home.glob("jars/spark-launcher_*.jar")))
    printed = subprocess.run(
        [java_executable(), "-Xmx128m", "-cp", library, "org.apache.spark.launcher.Main", _SUBMIT, *submit_command[1:]],
        env=os.environ
        | {"SPARK_HOME": str(cache.spark_home), "SPARK_SCALA_VERSION": "2.13", "SPARK_CONNECT_MODE": "0"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=True,
    ).stdout
    # After a line with only a NUL, each argument ends in a NUL.
    command = os.fsdecode(printed.partition(b"\0\n")[2]).split("\0")[:-1]
    command = [argument for argument in command if argument != INCUBATOR]
    flag = command.index("-cp")  # the command can begin with env
    entries = command[flag + 1].split(os.pathsep)
    wildcard = entries.index(str(cache.spark_home / "jars" / "*"))
    # The JVM caches no class of spark.jars. It accepts further entries, such as Hadoop's, only after the trained ones.
    entries[wildcard : wildcard + 1] = map(str, cache.class_path())
    return [*command[:flag], *OPTIONS, *options, "-cp", os.pathsep.join(entries), *command[flag + 2 :]]
