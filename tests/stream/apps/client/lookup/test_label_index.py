"""The client's index of labels finds the same ids as a scan."""

import json
import random
import sqlite3
from contextlib import closing

from tocsin.stream.apps.client.lookup.label_index import LabelIndex
from tocsin.stream.records.entries import Entry


def test_the_first_candidate_is_that_of_a_scan_under_changes():
    rng, entries = random.Random(1), {}

    def labels(least):
        return {name: rng.choice(["", "é", "1"]) for name in rng.sample("xyz", rng.randint(least, 3))}

    def may_have(entry, wanted):
        return entry.omitted or (entry.is_live and wanted.items() <= json.loads(entry.record)["labels"].items())

    with closing(sqlite3.connect(":memory:")) as db:
        index = LabelIndex(db)
        for _ in range(500):
            id_, live = b"%02d" % rng.randrange(60), Entry(record=json.dumps({"labels": labels(0)}).encode())
            index.remove({id_: entries.get(id_, Entry())})
            [entries[id_]] = rng.choices([live, Entry(), Entry(omitted=True)], [20, 3, 1])
            index.add({id_: entries[id_]})
            wanted, (start, stop) = labels(1), sorted(b"%02d" % rng.randrange(61) for _ in range(2))
            expected = (id_ for id_, entry in entries.items() if start <= id_ < stop and may_have(entry, wanted))
            assert index.first(wanted, start, stop) == min(expected, default=None)
        assert index.first({"x": "\udcff"}, b"a", b"b") is None
