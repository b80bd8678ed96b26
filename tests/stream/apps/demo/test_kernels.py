"""The demo's job needs no kernel that the demo has not compiled before it starts the job."""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests.support.index.compiled_kernels import compiled
from tocsin.index.api.warm_up.steps import DEMO, DEMO_WORDS, warm_up
from tocsin.index.engines.block.matching.chunks.spans import DEFAULT_WIDTHS
from tocsin.index.engines.registry import engine_named
from tocsin.index.segments.segment import write_segment
from tocsin.index.updates.writer import IndexWriter
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.stream.apps.demo import run
from tocsin.stream.apps.demo.alerts import alert_subscriptions
from tocsin.stream.apps.demo.workload import build_workload
from tocsin.stream.workers.matcher import EVENTS_PER_BLOCK
from tocsin.stream.workers.warm_up import build_segment, match


def match_the_workload():
    """Index the demo's subscriptions in steps, replacing some, and match the largest and the smallest blocks."""
    load = build_workload(EVENTS_PER_BLOCK, 2_000, 2013, lambda: None)
    policies = [decode_subscription(*record) for record in sorted(alert_subscriptions().items())]
    records = [(id_.encode(), body) for id_, body in load.subscriptions.items()]
    with tempfile.TemporaryDirectory() as index:
        writer = IndexWriter(index)
        writer.publish([write_segment(index, engine_named("block"), policies)], [], {0: 1})
        for step, part in enumerate((records[::2], records[1::2], records[:10]), 2):
            version = writer.publish([build_segment(index, *zip(*part, strict=True))], ["unknown"], {0: step})
        for size in (1, *(64 * words for words in DEFAULT_WIDTHS)):
            assert match(index, version, load.bodies[:size], run.TOP)


def print_kernels():
    warm_up(DEMO)
    demo = compiled()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(run.JobProcess, "start", lambda _, **more: [patch.setenv(*item) for item in more.items()])
        object.__new__(run._SubsetJob).start()
        match_the_workload()
    late = compiled() - demo
    warm_up()
    print(json.dumps([sorted(demo), sorted(late), sorted(compiled() - demo)]))


@pytest.fixture(scope="module")
def kernels():
    program = "from tests.stream.apps.demo.test_kernels import print_kernels; print_kernels()"
    done = subprocess.run(
        [sys.executable, "-c", program], cwd=Path(__file__).parents[4], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_the_demo_has_every_kernel_of_the_engine_at_its_mask_width(kernels):
    """So no block size, timing or number of matches can lead its job to a kernel that it lacks."""
    forms = " (UniTuple(int64, {}),", " (&Width(UniTuple(int64 x {}) x 1), &"  # called from Python, or by a program
    other_widths = [form.format(words) for form in forms for words in DEFAULT_WIDTHS if words != DEMO_WORDS]
    demo, _, rest = kernels
    assert not [kernel for kernel in demo if any(width in kernel for width in other_widths)]
    rest = [kernel for kernel in rest if not re.search(r" \(&(Requirements|ScanSpace)\(", kernel)]  # a Matcher's tail
    missing = {kernel.split()[0].rpartition(".")[2] for kernel in rest if not any(w in kernel for w in other_widths)}
    # For Avro and Protobuf, for one field searched in another, and for an event with thousands of strings.
    assert missing <= {"_scan_avro_records", "write_records", "_rewrite_records", "search_needles"}


def test_its_job_keeps_to_that_width_and_needs_no_other_kernel(kernels):
    assert kernels[1] == []
