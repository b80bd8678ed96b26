"""What the worker daemon loads before it forks. Each worker would otherwise load it during its first task."""

import os
from importlib import import_module

from tocsin.stream.base.common.lazy_imports import resolve_lazy_imports
from tocsin.stream.spark.worker_check import ENGINE
lazy from tocsin.index.primitives.jit.compilation import await_kernels
lazy from tocsin.index.segments.storage.directory import SCHEME
lazy from tocsin.schemas.functions import stems
lazy from tocsin.stream.base.config.settings import Settings
lazy from tocsin.stream.records.registry import RegistryClient
lazy from tocsin.stream.workers.warm_up import rehearse_tasks

SUBSET = "TOCSIN_KERNEL_SUBSET"
"""The environment variable with which the demo names its kernels. A worker compiles any other at its first call."""

FEATURES = "TOCSIN_WORKER_FEATURES"
"""The environment variable that lists the job's keys of `_OPTIONAL_MODULES`."""

_MODULES = (
    "tocsin.stream.spark.heartbeat",
    "tocsin.stream.spark.task_functions",
    "tocsin.stream.commit.piece_rows",
    "tocsin.stream.commit.task_output",
    "tocsin.stream.workers.shard_merge",
    "tzdata",
    # The cached code of some kernels refers to these.
    "numba.cpython.numbers",
    "numba.cpython.unicode",
)

_OPTIONAL_MODULES = {
    "avro": (
        "tocsin.index.events.decoding.scanners",
        "tocsin.schemas.codecs.avro_codec",
        "tocsin.schemas.codecs.avro_container",
        "tocsin.schemas.codecs.avro_subscription",
    ),
    "protobuf": (
        "tocsin.index.events.decoding.scanners",
        "tocsin.schemas.codecs.protobuf.descriptor_set",
        "tocsin.stream.workers.event_formats.protobuf",
    ),
    "registry": ("tocsin.stream.records.registry", "encodings.idna"),
    "store": ("tocsin.index.segments.storage.files",),
}
"""Slow to import, and most jobs need none of them."""


def format_features(settings: Settings) -> str:
    """Return the value of `FEATURES` for a job."""
    formats = [settings.events.of_topic(topic).format for topic in settings.topics.event_topics]
    formats += [settings.subscriptions.format, settings.notifications.format]
    used = {*name.split("_") for name in formats}
    if SCHEME in settings.job.index_dir:
        used.add("store")
    return ",".join(sorted(used & _OPTIONAL_MODULES.keys()))


def load_kernels() -> None:
    """Load the common kernels, by running a few records through the workers' code."""
    engine = os.environ.get(SUBSET) or os.environ.get(ENGINE, "block")
    await_kernels(engine)
    rehearse_tasks(engine)


def import_tasks() -> None:
    """Import the other modules that the job's tasks need."""
    for name in _MODULES:
        import_module(name)
    features = os.environ.get(FEATURES, "").split(",")
    for feature in filter(None, features):
        for name in _OPTIONAL_MODULES[feature]:
            resolve_lazy_imports(import_module(name))
    if "registry" in features:
        RegistryClient({"url": "http://127.0.0.1"})  # imports its HTTP library, and connects to nothing
    stems.version()  # imports PyStemmer, if it is installed
