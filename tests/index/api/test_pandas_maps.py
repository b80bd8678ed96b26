"""A map column is a record after ``pandas.read_parquet`` too."""

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from tocsin import Matcher


def test_the_maps_of_events_and_of_labels_keep_their_keys(tmp_path):
    def read(**columns):
        pq.write_table(pa.table(columns), tmp_path / "table.parquet")
        return pd.read_parquet(tmp_path / "table.parquet")

    def maps(*sections):
        return pa.array([[("section", one)] for one in sections], pa.map_(pa.string(), pa.string()))

    matcher = Matcher()
    matcher.add_many(read(id=["s"], filter=["kv.section != 'wine'"], labels=maps("ads")))
    assert matcher.get("s").labels == {"section": "ads"}
    assert list(map(len, matcher.match_many(read(kv=maps("toys", "wine"))))) == [1, 0]
