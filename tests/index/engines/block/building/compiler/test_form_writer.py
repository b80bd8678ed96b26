"""The compiled form of given subscriptions changes only together with the compiler's version."""

import hashlib
import json

import msgspec
import numpy as np
import pytest

from tests.contract.support import agree, numbered
from tests.support.leaf_examples import FUNCTION_EXAMPLES, PREDICATE_EXAMPLES
from tocsin.index.contract.form import COMPILER_VERSION
from tocsin.index.engines.block.building.compiler.form_writer import compile_form
from tocsin.index.engines.block.engine import BlockEngine
from tocsin.schemas import expression as nodes
from tocsin.schemas.codecs.json_codec import decode_subscription
from tocsin.schemas.expression import Or, Range
from tocsin.schemas.records import Event, Subscription

DIGESTS = {
    1: "d78339b27d17a16c",
    2: "97c4fc257c8a4e09",
    3: "f3815a2401ce288c",
    4: "2bbd7182b0ff6e15",
    5: "2bbd7182b0ff6e15",
    6: "2bbd7182b0ff6e15",
    7: "cec4a0822f1c1ded",
}
"""The digest of the examples' form under each version. Add a line for a new version; edit one only to add examples."""

PREDICATES = (
    *("In", "NotIn", "Range", "Exists", "NotExists", "ContainsAll", "Within", "EqualsSet", "Matches"),
    *("StartsWith", "EndsWith", "StartsWithAny", "EndsWithAny", "Contains", "Glob", "Version", "Cidr"),
    *("Keywords", "Element", "AtLeast", "ExplicitNull", "IsObject", "Compare", "Distinct", "Near"),
    *("GeoDistance", "GeoBox"),
)
FUNCTIONS = (
    *("mod", "add", "subtract", "multiply", "divide", "abs", "round", "floor", "ceil", "lower", "upper"),
    *("substring", "length", "unaccent", "words", "year", "month", "day", "weekday", "week", "hour", "minute"),
    *("second", "time_of_day", "to_time", "period_start", "age", "from_epoch_seconds", "from_epoch_millis"),
    *("to_number", "count", "fields"),
)
"""The examples in the digest. A new predicate or function changes no stored form, so it need not be listed."""

RECORDS = [
    {"filter": "a in (1 ^2, 'x' ^0.5, true) and (b > 1.5 or not (c exists and d <= 'm'))", "priority": 0.25},
    {"filter": "a = 1 or b = 2 and c != 3", "not_before": "2026-01-01T00:00:00Z", "scope": "tenant = 't'"},
    {"filter": "a = 1 ^2 and b in (1 ^3, 2) and c > 0", "mode": "relaxed"},
    {"filter": "t has 'red' or t has 'fox' ^2 or a in (1 ^3, 2)", "mode": "threshold", "threshold": 0.5},
    {"filter": "t has all ('Straße', 'ÉCOLE') and t has prefix 'ab' and t has none ('x y')"},
    {"filter": "price * 3 + 1 > 10 and at >= timestamp '2026-05-01 10:00:00' and name ilike '%an_%'"},
    {"filter": "at least 3 of (x = 1, x = 2, x = 3, x = 4, x = 5, x = 6, x = 7, x = 8)"},
    {"event_pattern": {"detail": {"n": [{"numeric": [">", 1, "<=", 5]}], "s": [{"anything-but": ["x"]}]}}},
]


def test_a_change_of_the_compiled_form_comes_with_a_new_version():
    """If this fails, increment COMPILER_VERSION, or merges would go on concatenating what the old compiler made."""
    examples = [PREDICATE_EXAMPLES[getattr(nodes, name)] for name in PREDICATES]
    examples += [FUNCTION_EXAMPLES[name] for name in FUNCTIONS]
    records = RECORDS + [{"filter": f"{prefix}({text})"} for text, *_ in examples for prefix in ("", "not ")]
    form = BlockEngine().compile([decode_subscription("s", json.dumps(record).encode()) for record in records])
    content = [form.values.to_list(), *(array.tolist() for array in form[1:])]
    assert hashlib.sha256(msgspec.msgpack.encode(content)).hexdigest()[:16] == DIGESTS[COMPILER_VERSION]


def test_bounds_that_round_to_one_double_keep_their_order():
    bounds = [2**53 + step for step in range(-1, 4)] + [2**63 - 2, 2**63 - 1, float(2**63), -(2**63), 1 - 2**63]
    population = numbered(Range("a", **{side: bound}) for bound in bounds for side in ("gt", "ge", "lt", "le"))
    agree(BlockEngine(), population, [Event({"a": (bound,)}) for bound in bounds])


@pytest.mark.parametrize("weight", [2.0**-20, 1.0, 1e5, -1e5])
def test_a_constant_score_keeps_both_of_its_halves(weight):
    either = Range("a", ge=1, weight=weight), Range("b", ge=1)
    record = Subscription("s", Or(either), mode="relaxed")
    agree(BlockEngine(), [record], [Event({"a": (1,)}), Event({"b": (1,)})])


def test_a_form_has_only_what_its_rows_use():
    form = compile_form([decode_subscription("s", b'{"filter": "a = 1 or b > 2 and b between 5 and 6 and false"}')])
    assert (form.values.to_list()[-1:], np.diff(form.row_start).tolist()) == ([b"sa"], [1])
