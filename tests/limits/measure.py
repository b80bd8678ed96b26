"""Runs one case under a memory cap. It changes the limits of its process, so each case needs a new one."""

import json
import random
import re
import resource
from datetime import UTC, datetime
from pathlib import Path

import pyarrow as pa

from tests.limits.cases import CASES
from tests.support.stream.worker_records import records
from tests.support.stream.worker_tasks import matched, task_for
from tocsin import Matcher, ValidationError
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.codecs.json_event import decode_event
from tocsin.schemas.filters.parser import parse_filter
from tocsin.schemas.limits import DEFAULT_LIMITS
from tocsin.schemas.semantics.reference import oracle
from tocsin.schemas.validation.cost import CostMeter
from tocsin.stream.workers.matcher import match_batches

ADDRESS_SPACE = 3 << 30
"""Beyond this growth, an allocation fails. It protects the machine if a bound is broken."""

TIME = 1_700_000_000_000


def measure(name, seed, root):
    """Check the answers of `Matcher` and of the worker, and return by how many bytes each grew while matching."""
    case, rng = CASES[name], random.Random(seed)
    predicates = find_most_predicates(case.predicate)
    sample = {f"sample {n}": predicates[n] for n in {0, *rng.sample(range(len(predicates)), 3)}}
    filters = {"any": " or ".join(predicates), "bystander": "ok = 1", **sample}
    filters |= {"extreme": case.extreme} if case.extreme else {}

    large, small = (encode({"ok": 1, **case.fields(rng, share)}) for share in (case.share, case.share / 500))
    texts = [large, large[:-1] + b',"ok":1}', small]  # the duplicate makes the second take the slow path

    matcher, task = Matcher(), task_for(root, filters, 1)
    matcher.add_many(filters)
    matcher.match(texts[-1])
    batch = records(*((None, text) for text in texts))
    batch = batch.set_column(4, "millis", pa.array([TIME] * len(texts)))

    limit = read_status("VmSize") + ADDRESS_SPACE
    resource.setrlimit(resource.RLIMIT_AS, (limit, limit))
    Path("/proc/self/clear_refs").write_text("5")  # resets the peak
    before = read_status("VmRSS")
    in_worker = matched(list(match_batches(task, iter([batch]))), len(texts))
    found = matcher.match_many(texts, time=datetime.fromtimestamp(TIME / 1000, UTC))
    growth = read_status("VmHWM") - before

    assert [sorted(match.id for match in matches) for matches in found] == in_worker
    assert in_worker[0] == in_worker[1]
    assert all("bystander" in ids for ids in in_worker)
    for row in (0, -1):
        event = decode_event(texts[row], 1000 * TIME)
        checked = sample | ({"extreme": case.extreme} if case.extreme and row == -1 else {})
        for id_, text in checked.items():
            holds = oracle.matches(parse_filter(text), event)
            assert (id_ in in_worker[row]) == holds, (id_, row)
            assert "any" in in_worker[row] or not (holds and id_ in sample), (id_, row)
    return growth


def find_most_predicates(predicate):
    """Return at least nine tenths of the predicates that the default limits accept in one subscription."""
    meter = CostMeter()
    meter.add(parse_filter(" or ".join(map(predicate, range(100)))))
    most = min(DEFAULT_LIMITS.leaves, int(100 * DEFAULT_LIMITS.cost / max(meter.cost(), 1)))
    predicates = list(map(predicate, range(most)))
    while True:
        try:
            decode_subscription("s", encode({"filter": " or ".join(predicates)}), DEFAULT_LIMITS)
        except ValidationError as error:
            if "limits." not in str(error):
                raise
            del predicates[len(predicates) * 9 // 10 :]
        else:
            return predicates


def encode(fields):
    return json.dumps(fields, separators=(",", ":"), ensure_ascii=False).encode()


def read_status(field):
    return 1024 * int(re.search(rf"{field}:\s*(\d+) kB", Path("/proc/self/status").read_text())[1])
