"""Columns that Spark SQL compares otherwise than a filter get a warning, also after Spark has exported them."""

import warnings

import pyarrow.parquet as pq
import pytest
from pyspark.sql import functions as sf

import tocsin
from tests.support.stream.console import run_command
from tocsin.spark import match

pytestmark = pytest.mark.skipif(pytest.importorskip("pyspark").__version__ < "4", reason="needs the types of Spark 4")


def matcher_of(text):
    matcher = tocsin.Matcher()
    matcher.add("s", text)
    return matcher


def warnings_of(call, *arguments, **options):
    with warnings.catch_warnings(record=True, action="always") as caught:
        call(*arguments, **options)
    return [str(warning.message) for warning in caught if warning.category is RuntimeWarning]


@pytest.fixture
def frame(spark, tmp_path):
    spark.sql("SELECT 'JFK' AS code").write.parquet(str(tmp_path / "codes"))
    spark.sql(f"CREATE TABLE suspect_codes (code CHAR(5)) USING parquet LOCATION '{tmp_path / 'codes'}'")
    others = (
        *("'JFK' AS ORIGIN", "named_struct('Seats', 180) AS plane", "'JFK' COLLATE UTF8_LCASE AS city"),
        *("""parse_json('{"origin": "JFK"}') AS v""", "INTERVAL '90' SECOND AS span", "1 AS n"),
    )
    yield spark.table("suspect_codes").selectExpr("code", *others)
    spark.sql("DROP TABLE suspect_codes")


def test_a_column_gets_a_warning_only_from_a_filter_that_misreads_it(frame, tmp_path):
    for text, words in {
        "code = 'JFK'": "'code' has the type char(5)",
        "origin = 'JFK'": "reads 'origin', but the column is named 'ORIGIN'",
        "plane.seats > 1": "named 'plane.Seats'",
        "V.origin = 'JFK'": "named 'v'",
        "city = 'jfk'": "collation UTF8_LCASE",
    }.items():
        (warning,) = warnings_of(match, frame, matcher_of(text))
        assert words in warning
    matcher_of("origin = 'JFK'").save(tmp_path / "index")
    assert len(warnings_of(match, frame, tmp_path / "index")) == 1
    assert warnings_of(match, frame, tmp_path / "index", columns=["n"]) == []
    right = "code = 'JFK' and ORIGIN = 'JFK' and lower(city) = 'jfk' and v.origin = 'JFK' and span = 90 and x != 1"
    with warnings.catch_warnings(action="error", category=RuntimeWarning):
        assert match(frame.withColumn("code", sf.rtrim("code")), matcher_of(right)).first().matches


def test_an_exported_column_gets_a_warning(frame, tmp_path):
    frame.write.parquet(str(tmp_path / "all"))
    (file,) = (tmp_path / "all").glob("*.parquet")
    for events in (frame.toArrow(), pq.read_table(file)):
        assert "VARIANT" in warnings_of(matcher_of("v.origin = 'JFK'").match_many, events)[0]
        assert "rtrim" in warnings_of(matcher_of("code = 'JFK'").match_many, events)[0]
        assert warnings_of(matcher_of("n = 1").match_many, events) == []
    assert "microseconds" in warnings_of(matcher_of("span = 90").match_many, pq.read_table(file))[0]
    for command in ("check", "preview"):
        assert "VARIANT" in run_command(command, "v.origin = 'JFK'", str(file)).stderr
        assert "warning" not in run_command(command, "n = 1", str(file)).stderr


@pytest.mark.skipif(not hasattr(sf, "st_geomfromwkb"), reason="this Spark has no geometries")
def test_a_geometry_does_not_fail_the_query(spark, request):
    spark.conf.set("spark.sql.geospatial.enabled", "true")
    request.addfinalizer(lambda: spark.conf.unset("spark.sql.geospatial.enabled"))
    shape = "st_geomfromwkb(X'0101000000000000000000F03F0000000000000040')"
    shapes = spark.sql(f"SELECT {shape} AS place, array({shape}) AS places, 1 AS n")
    assert match(shapes, matcher_of("n = 1")).select("matches").first().matches
    assert "'place' is a geometry" in warnings_of(match, shapes, matcher_of("place within 1 km of (2, 1)"))[0]


def test_a_number_that_is_not_finite_is_a_string_only_in_a_variant(spark):
    events = spark.sql("SELECT double('NaN') d, double('NaN')::variant v, double('-inf')::variant w")
    assert match(events, matcher_of("d not exists and v = 'NaN' and w = '-Infinity'")).first().matches
