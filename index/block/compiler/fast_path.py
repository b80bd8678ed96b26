"""A fast path for expressions that are evidently in normal form: an AND of plain leaves, or an OR of such ANDs.

Nearly all filters have this shape. Leaves are cached by object identity, which is effective because the decoders return
one object for equal leaves.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Sequence
from itertools import permutations

from tocsin.index.block.compiler.nodes import LiteralNode
from tocsin.index.logic.attribute_names import base_attribute
from tocsin.index.logic.normal_form import LeafKeys, PlainLeaf, can_score, is_plain_leaf
from tocsin.schemas.expression import And, Expression, Or

NOT_PLAIN = 0
"""The form of an expression that is not a plain leaf."""

_MAX_BRANCHES = 16
"""An OR with more branches goes through the general normalizer, because branches are compared pairwise here."""


class FastPathReader:
    """Reads simple expressions as lists of *forms*. A form is the number of a (literal, scoring leaf) pair.

    Parameters
    ----------
    test
        Interns a leaf. It is called once per leaf, in the order of the calls to `intern`.

    Attributes
    ----------
    literal, leaf
        The literal and the leaf of each form, valid after the form has been interned.
    """

    def __init__(self, test: Callable[[Expression], LiteralNode]) -> None:
        self.literal, self.leaf = array("i", [0]), array("i", [0])
        self._test = test
        self._form: dict[int, int] = {}
        self._leaves: dict[int, PlainLeaf] = {}
        self._attribute = [-1]
        self._key = [-1]
        self._attributes: dict[str, int] = {}
        self._keys = LeafKeys()
        self._pending: dict[int, Expression] = {}
        self._forms: dict[LiteralNode, int] = {}

    def read(self, expression: Expression) -> list[list[int]] | None:
        """Return the forms of each clause, or None if the expression must be normalized first."""
        if type(expression) is not Or:
            result = self._conjunction(expression)
            return None if result is None else [result]
        clauses = [self._conjunction(branch) for branch in expression.args]
        conjunctions = [clause for clause in clauses if clause is not None]
        return self._drop_redundant(conjunctions) if len(conjunctions) == len(clauses) > 1 else None

    def intern(self, clauses: Iterable[Sequence[int]]) -> None:
        """Intern the new leaves in clauses that `read` returned."""
        if not self._pending:
            return
        for clause in clauses:
            for form in clause:
                if form in self._pending:
                    self.literal[form], self.leaf[form] = self._test(self._pending.pop(form))

    def form(self, test: LiteralNode) -> int:
        """Return the form of a literal that is already interned."""
        result = self._forms.get(test)
        if result is None:
            result = self._forms[test] = self._new(test)
        return result

    def _new(self, test: LiteralNode) -> int:
        self.literal.append(test.literal)
        self.leaf.append(test.leaf)
        self._attribute.append(-1)
        self._key.append(-1)
        return len(self.literal) - 1

    def _conjunction(self, expression: Expression) -> list[int] | None:
        """Return the forms of one plain leaf or of an AND of plain leaves on distinct attributes, otherwise None."""
        if type(expression) is And:
            leaves = expression.args
            if len(leaves) < 2:
                return None
        else:
            leaves = (expression,)
        known = self._form
        try:
            forms = list(map(known.__getitem__, map(id, leaves)))
        except KeyError:
            forms = [self._number(leaf) for leaf in leaves]
        attribute = self._attribute
        if NOT_PLAIN in forms or len(set(map(attribute.__getitem__, forms))) < len(forms):
            return None
        return forms

    def _number(self, leaf: Expression) -> int:
        result = self._form.get(id(leaf))
        if result is None:
            if not is_plain_leaf(leaf):
                return NOT_PLAIN
            result = self._form[id(leaf)] = self._new(LiteralNode(0, 0))
            self._leaves[result] = leaf  # keeps the object alive, so that its id() is not reused
            self._pending[result] = leaf
            name = base_attribute(leaf.attribute)
            self._attribute[result] = self._attributes.setdefault(name, len(self._attributes))
        return result

    def _drop_redundant(self, clauses: list[list[int]]) -> list[list[int]] | None:
        """Drop redundant OR branches as `tocsin.index.logic.simplify` would; return None if leaves interact."""
        single = [self._attribute[clause[0]] for clause in clauses if len(clause) == 1]
        if len(clauses) > _MAX_BRANCHES or len(set(single)) < len(single):
            return None
        attributes = [set(map(self._attribute.__getitem__, clause)) for clause in clauses]
        nested = [
            (small, large)
            for small, large in permutations(range(len(attributes)), 2)
            if attributes[small] <= attributes[large]
        ]
        if any(self._opposed(clauses[small], clauses[large]) for small, large in nested):
            return None
        redundant = {large for small, large in nested if self._subsumes(clauses, small, large)}
        return [clause for pos, clause in enumerate(clauses) if pos not in redundant] if redundant else clauses

    def _opposed(self, small: Sequence[int], large: Sequence[int]) -> bool:
        """Return whether ``small`` is one leaf and ``large`` has a leaf of opposite polarity on the same attribute."""
        negated, attribute = self._negated(small[0]), self._attribute[small[0]]
        return len(small) == 1 and any(
            self._attribute[form] == attribute and self._negated(form) != negated for form in large
        )

    def _negated(self, form: int) -> bool:
        return self._leaves[form].traits.is_negative

    def _subsumes(self, clauses: Sequence[list[int]], small: int, large: int) -> bool:
        """Return whether branch ``large`` is redundant: it implies branch ``small`` and has the same score."""
        more = set(map(self._leaf_key, clauses[large]))
        if self._leaf_key(clauses[small][0]) not in more:
            return False  # the common case
        less = set(map(self._leaf_key, clauses[small]))
        return less <= more and (len(less), small) < (len(more), large) and self._score(less) == self._score(more)

    def _score(self, keys: Iterable[int]) -> list[int]:
        """Return the sorted keys of the scoring leaves. They are distinct, since a branch's attributes are."""
        return sorted(key for key in keys if key & 1)

    def _leaf_key(self, form: int) -> int:
        """Return a key that identifies a leaf by value. It is odd if the leaf scores."""
        key = self._key[form]
        if key < 0:
            leaf = self._leaves[form]
            key = self._key[form] = self._keys.of(leaf) << 1 | can_score(leaf)
        return key
