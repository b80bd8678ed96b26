"""``tocsin.spark.match`` in a real Spark session."""

import doctest
import json
import math
import random
import re
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

import pytest
from pyspark.sql import functions as sf

import tocsin
from tests.e2e.oracle import answer, as_subscriptions
from tests.support.failing_builds import fail_builds
from tests.support.index.wide_tables import FILTERS, draw_table
from tocsin.spark import match

PAGE = Path(__file__).parents[4] / "docs" / "dataframes.md"


def matcher_of(filters):
    matcher = tocsin.Matcher()
    matcher.add_many(filters)
    return matcher


def ids(frame):
    return [[found.subscription for found in row.matches] for row in frame.select("matches").collect()]


def test_typed_columns_and_json_give_the_oracles_answers(spark):
    rng = random.Random(3)
    filters = {f"s{n}": f"a in ({n % 7}^0.5, {7 + n % 5}) and b.c > {rng.randrange(100)}" for n in range(200)}
    events = [{"a": rng.sample(range(12), rng.randrange(3)), "b": {"c": rng.randrange(120)}} for _ in range(150)]
    frame = spark.createDataFrame(
        [(event["a"], event["b"], json.dumps(event)) for event in events],
        "a array<int>, b struct<c: long>, text string",
    )
    subscriptions = spark.createDataFrame(list(filters.items()), "id string, filter string")
    oracle = as_subscriptions(filters)
    for top, options in ((None, {"columns": ["a", "b"]}), (4, {"json": "text"})):
        result = match(frame, subscriptions, top=top, **options)
        assert result.columns == ["a", "b", "text", "matches", "match_error"]
        found = [[(one.subscription, one.score) for one in row.matches] for row in result.collect()]
        assert found == [answer(oracle, event, top or len(filters)) for event in events]


@pytest.mark.filterwarnings("ignore::tocsin.AmbiguousQueryWarning")
def test_only_a_copy_of_the_subscriptions_narrows_the_rows(spark, tmp_path):
    table = draw_table(random.Random(1), 40)
    frame = spark.createDataFrame(table)
    plain = [text for text in FILTERS if not re.search(r"\*|distinct", text)]
    frame = frame.withColumn("cased", sf.expr("named_struct('x', a, 'X', b)"))
    structure = ["s is null", "map is not null", "count(l) > 1"]
    for filters in (plain, structure, ["s.* = 2", "any l where (x = 1)", "cased.X = 1"], ["absent = 1"]):
        matcher = matcher_of({text: text for text in filters})
        matched = match(frame.drop("$top"), matcher)
        expected = matcher.match_many([row.asDict(True) for row in frame.drop("$top").collect()])
        assert ids(matched) == [[one.id for one in own] for own in expected]

    matcher.save(tmp_path)
    following, fixed = match(frame, tmp_path), match(frame, matcher, limits=tocsin.Limits(record_bytes=200))
    matcher.add("later", "rare = 7")
    matcher.save(tmp_path)
    assert ids(following) == [["later"] * (rare == 7) for rare in table["rare"].to_pylist()]
    assert fixed.where("match_error is not null").count() == 0


def test_spark_types_mean_what_the_page_states(spark):
    nan = math.nan
    cases = {
        "f float": (19.99, "f = 19.99"),
        "d decimal(20, 10)": (Decimal("0.0000001"), "d = 0.0000001"),
        "big long": (2**63 - 1, f"big = {2**63 - 1}"),
        "t timestamp": (datetime(2026, 5, 1, 8, 0, 0, 7, UTC), "t = '2026-05-01T08:00:00.000007Z'"),
        "wall timestamp_ntz": (datetime(2026, 5, 1, 8), "wall = '2026-05-01T08:00:00.000000'"),
        "day date": (date(2026, 5, 1), "day = '2026-05-01'"),
        "raw binary": (b"hi", "raw = 'hi'"),
        "nothing string": (None, "nothing not exists and nothing is explicit null"),
        "nan double": (nan, "nan not exists"),
        "`x.y` double": (1.5, "x.y = 1.5"),
        "legs array<struct<km: double>>": ([(nan,), (-math.inf,), None, (2.0,)], "legs.km = 2 and legs.km < -1e308"),
        "m map<string, float>": ({"k": nan, "j": 1.0}, "m.k not exists and m.j = 1"),
        "days array<map<date, double>>": ([{date(2026, 5, 1): 2.0}], "`days.2026-05-01` = 2"),
        "at map<timestamp, int>": (
            {datetime(2026, 5, 1, 8, tzinfo=UTC): 3},
            "`at.2026-05-01T08:00:00.000000Z` = 3",
        ),
        "numbers map<int, int>": ({7: 4}, "`numbers.7` = 4"),
    }
    frame = spark.createDataFrame([tuple(value for value, _ in cases.values())], ", ".join(cases))
    zone = spark.conf.get("spark.sql.session.timeZone")
    spark.conf.set("spark.sql.session.timeZone", "Asia/Tokyo")
    try:
        (found,) = ids(match(frame, matcher_of({column: text for column, (_, text) in cases.items()})))
    finally:
        spark.conf.set("spark.sql.session.timeZone", zone)
    assert sorted(found) == sorted(cases)


def test_invalid_events_are_reported_in_their_rows(spark):
    values = [b"{", b'{"a": 1}', None, b"\xff", b'{"a": 1, "$top": 0}', b'{"a": 2}', b'{"a": 1}']
    frame = spark.createDataFrame([(value,) for value in values], "value binary")
    rows = match(frame, matcher_of({"one": "a = 1"}), json="value").collect()
    assert [row.value for row in rows] == values
    assert [len(row.matches) for row in rows] == [0, 1, 0, 0, 0, 0, 1]
    assert [row.match_error and row.match_error.code for row in rows] == [
        *("event.json", None, "event.json", "event.utf8", "event.top", None, None)
    ]


def test_subscription_columns_are_record_fields_and_invalid_rows_are_reported(spark):
    may, june, july = (datetime(2026, month, 1, tzinfo=UTC) for month in (5, 6, 7))
    rows = [
        (1, "a = 1", 2.0, june, {"desk": "ops"}),
        (2, "a = 1", None, None, None),
        (3, "a = = 1", None, None, None),
        (4, "a = 1", math.nan, None, None),
        (None, "a = 1", None, None, None),
    ]
    schema = "id int, filter string, priority double, not_after timestamp, labels map<string, string>"
    subscriptions = spark.createDataFrame(rows, schema)
    events = spark.createDataFrame([(1, may), (1, july), (1, None)], "a int, at timestamp")
    with pytest.raises(tocsin.ValidationError, match="subscription '3'"):
        match(events, subscriptions)
    errors = {}
    result = match(events, subscriptions, time="at", on_error=errors.__setitem__)
    assert list(errors) == ["3", "4", ""]
    assert errors["3"].code == "filter.syntax"
    always = ("2", 1.0, {})
    assert [row.matches for row in result.collect()] == [[("1", 3.0, {"desk": "ops"}), always], [always], [always]]


def test_a_row_that_the_engine_fails_to_build_is_invalid(spark, monkeypatch):
    fail_builds(monkeypatch, lambda group: any(subscription.id == "1" for subscription in group))
    subscriptions, errors = spark.range(3).selectExpr("id", "'id >= 0' AS filter"), {}
    with pytest.raises(tocsin.ValidationError, match="subscription '1'"):
        match(spark.range(1), subscriptions)
    [row] = match(spark.range(1), subscriptions, on_error=errors.__setitem__).collect()
    assert [found[0] for found in row.matches] == ["0", "2"]
    assert {id_: error.code for id_, error in errors.items()} == {"1": "engine.failed"}


def test_policies_are_validated_but_not_applied_and_cause_a_warning(spark, tmp_path):
    matcher = matcher_of({"0": {"filter": "id >= 0", "alert": {"cooldown": "1m"}}})
    matcher.save(tmp_path)

    def frame(policy):
        return spark.range(1).selectExpr("id", "'id >= 0' AS filter", f"{policy} AS alert")

    for subscriptions in (matcher, tmp_path, frame("""'{"cooldown": "1m"}'"""), frame("struct('1m' AS cooldown)")):
        with pytest.warns(UserWarning, match=r"does not apply alert policies.*\(1\)"):
            result = match(spark.range(2), subscriptions)
    assert ids(result) == [["0"], ["0"]]
    with pytest.raises(tocsin.ValidationError, match="use a duration"):
        match(spark.range(2), frame("struct('1' AS cooldown)"))


def test_one_struct_column_holds_every_kind_of_policy_and_a_paused_row_matches_nothing(spark):
    policy = "per string, on_change boolean, until string, changed string, by double, silence string, "
    policy += "expect array<struct<host: string, zone: long>>"
    rows = [
        ("a", {"on_change": True, "until": "id < 0"}, None),
        ("b", {"changed": "id", "by": -0.5}, False),
        ("c", {"per": "host", "silence": "1h30m", "expect": [{"host": "x"}]}, True),
        ("d", {"per": "zone", "silence": "1w", "expect": [{"zone": 1}, {}]}, None),
        ("e", None, True),
    ]
    frame = spark.createDataFrame(rows, f"id string, alert struct<{policy}>, paused boolean")
    with pytest.warns(UserWarning, match="does not apply alert policies"):
        assert ids(match(spark.range(1), frame.withColumn("filter", sf.lit("id >= 0")))) == [["a", "b", "d"]]


def test_a_scope_is_a_column(spark):
    rows = [("all", "true"), ("odd", "id % 2 = 1")]
    frame = spark.createDataFrame(rows, "id string, scope string").withColumn("filter", sf.lit("id >= 0"))
    assert ids(match(spark.range(2), frame)) == [["all"], ["all", "odd"]]
    with pytest.raises(tocsin.ValidationError, match="the scope of 'all' is empty"):
        match(spark.range(2), frame.replace("true", None, "scope"))


def test_unsuitable_arguments_are_rejected_before_the_query_runs(spark, tmp_path):
    events, matcher = spark.range(1), matcher_of({"all": "* = 1"})
    valid = spark.range(2).selectExpr("id", "'a = 1' AS filter")
    twice = events.crossJoin(spark.range(1))
    assert ids(match(twice.withColumn("a", sf.lit(1)), valid, columns=["a", "a"])) == [["0", "1"]]
    for message, call in {
        "already have a column 'Matches'": lambda: match(events.withColumn("Matches", sf.lit(1)), matcher),
        "json column has the type long": lambda: match(events, matcher, json="id"),
        "time column has the type long": lambda: match(events, matcher, time="id"),
        "only one of them": lambda: match(events, matcher, json="id", columns=["id"]),
        "2 columns or fields named 'id'": lambda: match(twice, matcher),
        "fields named `id`": lambda: match(twice, matcher, columns=["id"]),
        "fields named `id`, ignoring case": lambda: match(twice.toDF("id", "ID"), matcher),
        "events have several columns": lambda: match(twice, matcher, json="id"),
        "2 columns or fields named 'a'": lambda: match(events.selectExpr("struct(1 AS a, 2 AS a) AS s"), matcher),
        "subscriptions have 2 columns": lambda: match(events, valid.select("*", "filter")),
        "top must be from 1": lambda: match(events, matcher, top=0),
        "there is no index in": lambda: match(events, tmp_path),
        "columns id, filter, not_afer; select": lambda: match(events, valid.withColumn("not_afer", sf.lit(1))),
        "is an address that Tocsin cannot use": lambda: match(events, "dbfs:/index"),
        "columns id; select": lambda: match(events, valid.select("id")),
        "several subscriptions have the id '0'": lambda: match(events, valid.union(valid)),
        "streaming DataFrame": lambda: match(events, spark.readStream.format("rate").load()),
    }.items():
        with pytest.raises(tocsin.TocsinError, match=message):
            call()
    with pytest.raises(TypeError, match="not dict"):
        match(events, {"one": "a = 1"})
    with pytest.raises(TypeError, match="list of names"):
        match(events, matcher, columns="id")


def test_filtering_on_the_result_matches_each_event_once(spark):
    result = match(spark.range(3), matcher_of({"one": "id = 1"})).where("match_error IS NULL AND size(matches) > 0")
    assert result._jdf.queryExecution().executedPlan().toString().count("ArrowEvalPython") == 1
    assert ids(result) == [["one"]]


def test_the_example_of_the_docstring_runs(spark):
    [example] = doctest.DocTestFinder().find(match, globs={"spark": spark, "tocsin": tocsin})
    failed, attempted = doctest.DocTestRunner().run(example)
    assert failed == 0 < attempted


def test_a_stream_rejects_a_table_of_subscriptions_and_takes_its_copy_in_a_matcher(spark):
    stream, table = spark.readStream.format("rate").load(), spark.sql("select 'one' as id, 'value = 1' as filter")
    with pytest.raises(tocsin.TocsinError, match=r"never see changes.*add_many\(subscriptions.toArrow\(\)\)"):
        match(stream, table)
    fixed = tocsin.Matcher()
    fixed.add_many(table.toArrow())
    assert match(stream, fixed).isStreaming
    assert ids(match(spark.sql("select 1 as value"), fixed)) == [["one"]]


def test_a_stream_follows_a_table_that_each_micro_batch_reads(spark, tmp_path):
    table, source, found = str(tmp_path / "subscriptions"), tmp_path / "events", []
    source.mkdir()

    def match_batch(batch, _):
        found.extend(ids(match(batch, batch.sparkSession.read.parquet(table))))

    writer = spark.readStream.schema("a int").json(str(source)).writeStream.foreachBatch(match_batch)
    query = writer.option("checkpointLocation", str(tmp_path / "checkpoint")).start()
    try:
        for id_ in ("old", "new"):
            spark.sql(f"select '{id_}' as id, 'a = 1' as filter").write.parquet(table, mode="overwrite")
            (tmp_path / "next").write_text('{"a": 1}')
            (tmp_path / "next").rename(source / f"{id_}.json")
            query.processAllAvailable()
    finally:
        query.stop()
    assert found == [["old"], ["new"]]


def test_a_stream_follows_an_index_directory_and_keeps_its_watermark(spark, tmp_path):
    index, source = tmp_path / "index", tmp_path / "events"
    source.mkdir()
    matcher_of({"old": "a = 1"}).save(index)
    events = spark.readStream.schema("a int, at timestamp").json(str(source)).withWatermark("at", "1 minute")
    # Spark rejects this operator on a stream without a watermark.
    result = match(events, index).dropDuplicatesWithinWatermark(["at"])
    writer = result.writeStream.format("memory").queryName("followed")
    query = writer.option("checkpointLocation", str(tmp_path / "checkpoint")).start()
    try:
        for second in (1, 2):
            (tmp_path / "next").write_text(json.dumps({"a": 1, "at": f"2026-05-01T08:00:0{second}Z"}))
            (tmp_path / "next").rename(source / f"{second}.json")
            query.processAllAvailable()
            matcher_of({"new": "a = 1"}).save(index)
    finally:
        query.stop()
    assert ids(spark.table("followed").orderBy("at")) == [["old"], ["new"]]


def test_the_first_example_of_the_page_prints_what_the_page_shows(spark, capsys):
    code, shown = re.findall(r"^```\w*\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)[:2]
    exec(code, {"spark": spark})
    assert capsys.readouterr().out.strip() == shown.strip()


def test_groups_and_seeds_give_the_matchers_results(spark):
    rows = [(n, "a = 1", str(n % 5)) for n in range(20)]
    subscriptions = spark.createDataFrame(rows, "id int, filter string, `labels.user` string")
    matcher = matcher_of([{"id": n, "filter": text, "labels.user": user} for n, text, user in rows])
    events = spark.createDataFrame([("{", 0), *(('{"a": 1}', seed) for seed in (1, 2, None))], "text string, n long")
    options = {"top": 7, "group_by": "user", "group_limit": 2}
    expected = [[one.id for one in matcher.match({"a": 1}, seed=seed, **options)] for seed in (1, 2, None)]
    assert ids(match(events, subscriptions, json="text", seed="n", **options)) == [[], *expected]
