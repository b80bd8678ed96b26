"""Subscriptions of release 0.10.0 whose texts this release reads in another way, or rejects.

Run with that release on ``PYTHONPATH``, this writes their golden data: a saved matcher with open runs, its export, and
the entries that its indexing task gives for the state topic.
"""

import json
import shutil
import subprocess
import sys
import tempfile
from datetime import UTC, datetime
from pathlib import Path

import pyarrow as pa

import tocsin
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.stream.records.decoding import Decoding
from tocsin.stream.tasks import rows
from tocsin.stream.tasks.spool import SpoolPlan
from tocsin.stream.workers.indexer import IndexTask, index_records

FOLDER = Path(__file__).parents[2] / "data" / "filter-texts-0.10.0"
NOON = datetime(2026, 5, 31, 12, tzinfo=UTC)
MILLIS = int(NOON.timestamp() * 1000)

RUN = {"per": "host", "on_change": True, "resolved": True}
RECORDS = {
    "dot": {"filter": "log matches '.*timeout.*'"},
    "scope-dot": {"filter": "load > 90", "scope": "log matches 'app.*'", "alert": RUN},
    "scope-flag": {"filter": "load > 90", "scope": "log matches '(?s)app.*'", "alert": RUN},
    "scope-no-flag": {"filter": "load > 90", "scope": "log matches '(?-s)app.*'", "alert": RUN},
    "scope-mistake": {"filter": "load > 90", "scope": "level >= 'error' and log matches '.+'", "alert": RUN},
    "until-dot": {"filter": "load > 90", "alert": RUN | {"until": "log matches '.*calm.*'"}},
    "until-mistake": {"filter": "load > 90", "alert": RUN | {"until": "note != '' and log matches '.*calm'"}},
}
FROM_JAVA = {
    "case": {"filter": "lower(level) = 'WARN' or log matches 'x.'"},
    "kql": {"bool_query": {"query_string": {"query": "not level:debug"}}},
    "zero": {"filter": "zip = 01067", "not_after": "1970-01-01T00:00:00Z"},
}
"""That release's clients rejected these, and its job accepted them."""

OVERLOAD = {"host": "a", "load": 95, "log": "app timeout", "level": "warn"}


def write():
    shutil.rmtree(FOLDER, ignore_errors=True)
    records = {id_: json.dumps(record).encode() for id_, record in (RECORDS | FROM_JAVA).items()}
    matcher = tocsin.Matcher()
    matcher.add_many(RECORDS)
    matcher._index.put([decode_subscription(id_, records[id_]) for id_ in FROM_JAVA])
    assert len(matcher.notify([OVERLOAD], [NOON])[0]) == len(RECORDS)
    matcher.save(FOLDER / "matcher")
    export = ["index", "export", str(FOLDER / "export.jsonl"), "--index", str(FOLDER / "matcher")]
    subprocess.run([sys.executable, "-m", "tocsin", *export], check=True)
    (FOLDER / "entries.json").write_text(json.dumps(_index(records), indent=1) + "\n")


def _index(records):
    count = len(records)
    columns = {"key": [id_.encode() for id_ in records], "value": list(records.values()), "offset": range(count)}
    columns |= {"partition": [0] * count, "millis": [MILLIS] * count}
    with tempfile.TemporaryDirectory() as folder:
        task = IndexTask(folder, "subscriptions", Decoding(), SpoolPlan(folder, sys.maxsize))
        results = list(index_records(task, iter([pa.record_batch(columns)])))
    found = (row for batch in results for row in zip(*batch.to_pydict().values(), strict=True))
    return {key.decode(): value.hex() for kind, key, value in found if kind == rows.Kind.CHANGE}


if __name__ == "__main__":
    write()
