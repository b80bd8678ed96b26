"""Masked rows keep their other cells, and subclasses of the plain types are read as their values."""

import json

import numpy as np
import pytest

from tocsin.index.api.conversion import to_event_text

ROW = [("mag", "f4"), ("error", "f8"), ("at", [("ra", "f8"), ("dec", "f8")]), ("flux", "i4", 2)]


def converted(event):
    return json.loads(to_event_text(event))


def test_only_the_masked_cells_of_a_row_are_null():
    rows = np.ma.array([(16.1, 0, (1, 2), (3, 4))] * 2, ROW, mask=[(0, 1, (1, 0), (0, 1)), (0, 0, (0, 0), (0, 0))])
    masked = {"mag": 16.1, "error": None, "at": {"ra": None, "dec": 2}, "flux": [3, None]}
    whole = {"mag": 16.1, "error": 0, "at": {"ra": 1, "dec": 2}, "flux": [3, 4]}
    assert converted({"curve": rows}) == {"curve": [masked, whole]}
    assert [converted(row) for row in rows] == [masked, whole]


def test_a_masked_row_keeps_its_text_and_objects():
    rows = np.ma.array([("M31", [1, 2], 5)], [("name", "U5"), ("seen", "O"), ("n", "i8")], mask=[(0, 0, 1)])
    assert converted(rows[0]) == {"name": "M31", "seen": [1, 2], "n": None}


@pytest.mark.parametrize("value", [2**60 + 1, 2**70, 19.99, float("nan"), "Köln", b"\xff\xfe"])
def test_a_subclass_is_read_as_its_base_whatever_it_prints(value):
    labelled = type("Labelled", (type(value),), {"__str__": lambda _: "label", "__repr__": lambda _: "label"})(value)
    assert converted({"a": labelled, "b": [{"c": labelled}]}) == converted({"a": value, "b": [{"c": value}]})


def test_a_subclass_of_str_can_be_a_name():
    assert converted({type("Name", (str,), {})("a"): 1}) == {"a": 1}
