"""Compiles what a subscription requires of an event, as a program for `tocsin.index.updates.tail.scan`.

A test that the scan cannot make counts as true, and so does every negated predicate. That only adds candidates.
"""

import math
from array import array
from collections.abc import Callable, Sequence
from itertools import takewhile
from typing import NamedTuple, cast
from zlib import crc32

from tocsin.index.primitives.columns.terms import text_bytes, value_bytes
from tocsin.index.primitives.text.literals import required_literals
from tocsin.index.updates.tail.scan import (
    ACCEPT,
    ALL,
    ANY,
    BETWEEN,
    CODE_MASK,
    GRAM_BYTES,
    GRAMS,
    MAX_PREFIX,
    OPERANDS,
    REJECT,
    TALLY,
)
from tocsin.schemas.expression import (
    And,
    AtLeast,
    Attribute,
    Contains,
    Derive,
    Element,
    Exists,
    Expression,
    In,
    Leaf,
    Matches,
    Near,
    Not,
    Or,
    Range,
)
from tocsin.schemas.functions.proximity import sides_of
from tocsin.schemas.functions.texts import prefix_bounds
from tocsin.schemas.records import Event, Subscription
from tocsin.schemas.semantics.logic.attribute_names import attribute_name
from tocsin.schemas.semantics.logic.flat_elements import flatten_elements
from tocsin.schemas.semantics.logic.keyword_reduction import sides_occur
from tocsin.schemas.semantics.logic.reduction import reduce_leaf
from tocsin.schemas.semantics.reference.oracle_leaves import threshold_shares

MAX_DEPTH = 32
"""Deeper parts of a filter require nothing, which bounds the recursion."""

_MAX_GRAMS = 8
"""A substring is tested at this many places."""

_SLACK = 1 + 1e-9
"""Raises each share of a `TALLY` by more than the sum can lose to rounding."""

_NO_EVENT = Event({})


class Requirement(NamedTuple):
    """The words of a program, and what it uses of each attribute, by canonical name."""

    words: Sequence[float]
    uses: dict[str, int]


NEVER = Requirement([REJECT], {})


def compile_requirement(subscription: Subscription, is_scanned: Callable[[str], bool], room: int) -> Requirement:
    """Return a program that accepts every matching event, and reads only the attributes whose names are scanned.

    It has at least one word. The tests that would take it beyond ``room`` words are left out.
    """
    if subscription.paused:
        return NEVER
    writer = _Writer(is_scanned, room)
    start = writer.write_filter(subscription)
    if subscription.scope is not None:
        start = writer.write(subscription.scope, start, REJECT, MAX_DEPTH)
    writer.words[0] = start
    return Requirement(writer.words, writer.uses)


def name_code(name: str) -> int:
    """Return the code of an attribute, given its canonical name."""
    return crc32(text_bytes(name))


class _Writer:
    """Writes a program from its end, so that each test knows where to go on.

    The methods take the offsets to go to if an expression may be true and if it is false, and return its own.
    """

    def __init__(self, is_scanned: Callable[[str], bool], room: int) -> None:
        self.words = array("d", [0])
        self.uses: dict[str, int] = {}
        self._is_scanned = is_scanned
        self._room = room
        self._flattens = True
        self._named: tuple[Attribute, str] = "", ""

    def write_filter(self, subscription: Subscription) -> int:
        expression = subscription.expression
        if subscription.mode == "all":
            return self.write(expression, ACCEPT, REJECT, MAX_DEPTH)
        leaves = expression.args if isinstance(expression, And | Or) else (expression,)
        if subscription.threshold is None:
            return self.write(Or(leaves), ACCEPT, REJECT, MAX_DEPTH)
        weights = [threshold_shares(cast(Leaf, leaf), _NO_EVENT)[1] for leaf in leaves]
        return self._write_tally(leaves, weights, subscription.threshold * sum(weights), ACCEPT, REJECT, MAX_DEPTH)

    def write(self, node: Expression, if_true: int, if_false: int, depth: int) -> int:
        if not depth or if_true == if_false:
            return if_true
        if type(node) is And:
            for arg in reversed(node.args):
                if_true = self.write(arg, if_true, if_false, depth - 1)
            return if_true
        if type(node) is Or:
            for arg in reversed(node.args):
                if_false = self.write(arg, if_true, if_false, depth - 1)
            return if_false
        if type(node) is In:
            return self._write_list(node, if_true, if_false)
        reduced = _move_negation(node.arg) if type(node) is Not else reduce_leaf(node)
        if reduced is not node:
            return self.write(reduced, if_true, if_false, depth - 1)
        return self._write_basic(node, if_true, if_false, depth - 1)

    def _write_basic(self, leaf: Expression, if_true: int, if_false: int, depth: int) -> int:
        match leaf:
            case Range():
                return self._write_range(leaf, if_true, if_false)
            case Exists(attribute):
                return self._write_prefix(attribute, b"", if_true, if_false)
            case Contains(attribute, text):
                return self._write_substring(attribute, text_bytes(text), if_true, if_false)
            case Matches():
                return self.write(_implied_substrings(leaf), if_true, if_false, depth)
            case Near():
                return self.write(sides_occur(leaf, sides_of(leaf)), if_true, if_false, depth)
            case AtLeast(count, args) if count > 0:
                return self._write_tally(args, [1] * len(args), count, if_true, if_false, depth)
            case Element() if self._flattens:
                self._flattens = False  # the result contains the leaf itself
                start = self.write(flatten_elements(leaf), if_true, if_false, depth)
                self._flattens = True
                return start
        return if_true

    def _write_tally(
        self, args: Sequence[Expression], weights: Sequence[int], least: float, if_true: int, if_false: int, depth: int
    ) -> int:
        """All tallies of a program share one sum. What another has added can only make this one true sooner."""
        for arg, weight in zip(reversed(args), reversed(weights), strict=True):
            tally = self._append(TALLY, [weight / least * _SLACK], if_true, if_false)
            if_false = self.write(arg, tally, if_false, depth)
        return if_false

    def _write_list(self, leaf: In, if_true: int, if_false: int) -> int:
        if (name := self._use(leaf.attribute, 1)) is None:
            return if_true
        codes = [crc32(value_bytes(value), name) ^ CODE_MASK for value in leaf.values]
        return self._append(ANY, codes, if_true, if_false)

    def _write_range(self, leaf: Range, if_true: int, if_false: int) -> int:
        low = leaf.gt if leaf.ge is None else leaf.ge
        high = leaf.lt if leaf.le is None else leaf.le
        if isinstance(low, str) and leaf.lt is not None and leaf.lt == prefix_bounds(low)[1]:
            return self._write_prefix(leaf.attribute, value_bytes(low), if_true, if_false)
        if isinstance(low, str) or isinstance(high, str):
            pairs = zip(value_bytes(low or ""), value_bytes(high or ""), strict=False)
            shared = bytes(byte for byte, _ in takewhile(lambda pair: pair[0] == pair[1], pairs))
            return self._write_prefix(leaf.attribute, shared, if_true, if_false)
        if (name := self._use(leaf.attribute, 1)) is None:
            return if_true
        bounds = -math.inf if low is None else low, math.inf if high is None else high
        return self._append(BETWEEN, [name, *bounds], if_true, if_false)  # rounding to doubles keeps the order

    def _write_prefix(self, attribute: Attribute, key: bytes, if_true: int, if_false: int) -> int:
        key = key[:MAX_PREFIX]
        name = self._use(attribute, 1 << len(key))
        return if_true if name is None else self._append(ANY, [crc32(key, name)], if_true, if_false)

    def _write_substring(self, attribute: Attribute, text: bytes, if_true: int, if_false: int) -> int:
        if len(text) < GRAM_BYTES:
            return self._write_prefix(attribute, value_bytes(""), if_true, if_false)
        if (name := self._use(attribute, GRAMS)) is None:
            return if_true
        starts = {(len(text) - GRAM_BYTES) * place // (_MAX_GRAMS - 1) for place in range(_MAX_GRAMS)}
        return self._append(ALL, [crc32(text[at : at + GRAM_BYTES], name) for at in starts], if_true, if_false)

    def _use(self, attribute: Attribute, bits: int) -> int | None:
        """Record a use of an attribute and return its code, unless the scan does not have its values."""
        if attribute is not self._named[0]:  # the words of a predicate share theirs, and its name is slow to write
            self._named = attribute, attribute_name(attribute)
        name = self._named[1]
        if not self._is_scanned(name):
            return None
        self.uses[name] = self.uses.get(name, 0) | bits
        return name_code(name)

    def _append(self, opcode: int, operands: Sequence[float], if_true: int, if_false: int) -> int:
        offset = len(self.words)
        if offset + OPERANDS + len(operands) > self._room:
            return if_true
        self.words.extend((opcode, if_true, if_false, len(operands), *operands))
        return offset


def _move_negation(negated: Expression) -> Expression:
    """Return an expression that is true whenever the given one is false."""
    if type(negated) is Not:
        return negated.arg
    if type(negated) is And or type(negated) is Or:
        return (Or if type(negated) is And else And)(tuple(map(Not, negated.args)))
    return And(())


def _implied_substrings(leaf: Matches) -> Expression:
    is_folded = isinstance(leaf.attribute, Derive) and leaf.attribute.function == "~fold"
    folded = leaf.attribute if is_folded else Derive("~fold", leaf.attribute)
    return And(tuple(Or(tuple(Contains(folded, text) for text in one)) for one in required_literals(leaf.pattern)))
