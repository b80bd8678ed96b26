"""Runs tasks in a process that has loaded what the worker daemon loads, and nothing else."""

import os
import pickle
import subprocess
import sys

from tocsin.stream.spark.job_workers import JobWorkers
from tocsin.stream.spark.session import spark_settings

VARIABLE = "spark.executorEnv."

PROGRAM = """
import os, pickle, sys
from tocsin.stream.spark import daemon

assert not {"numpy", "pyarrow"} & sys.modules.keys(), "they must be imported after the daemon has set their variables"
os.environ.update(daemon.SINGLE_THREADED)
daemon.with_output_on_stderr(daemon.load)
assert daemon.threads() == 1
loaded = set(sys.modules)
results = [list(function(iter(batches))) for function, batches in pickle.load(sys.stdin.buffer)]
imported = sorted(sys.modules.keys() - loaded)
pickle.dump((results, imported), sys.stdout.buffer)
"""


def run_in_new_worker(settings, *tasks):
    """Run pairs of a function and its input. Return the output of each, and the modules that they have imported."""
    given = spark_settings(settings, [], ())
    variables = {name.removeprefix(VARIABLE): value for name, value in given.items() if name.startswith(VARIABLE)}
    shipped = pickle.dumps([(JobWorkers().wrap(function), list(batches)) for function, batches in tasks])
    command = [sys.executable, "-c", PROGRAM]
    done = subprocess.run(command, input=shipped, env=os.environ | variables, capture_output=True, check=False)
    assert (done.returncode, done.stderr.decode()) == (0, "")
    return pickle.loads(done.stdout)
