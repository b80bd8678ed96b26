"""Rewrites ``element`` so that an event with one element at the path needs only plain predicates.

::

    any a where (x = 1 and not y = 2)
    a.x = 1 and (SOLE(a) and not a.y = 2 or any a where (x = 1 and not y = 2))

``SOLE(a)`` tests a reserved attribute, which an engine may give to an event that has exactly one element at ``a``. It
may then leave the ``element`` leaf false, unless the event has a field ``a.@``. Without that attribute the rewritten
tree is still right, because its leading conjuncts follow from the leaf.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from tocsin.index.logic.attribute_names import base_attribute, count_path, fields_prefix, is_computed, sole_name
from tocsin.index.logic.flat_tree import conjuncts, flat_tree, iterate_tests
from tocsin.schemas.expression import (
    SELF,
    And,
    AtLeast,
    Attribute,
    Derive,
    Element,
    Exists,
    Expression,
    Leaf,
    Not,
    NotExists,
    Or,
    RecordLeaf,
)
from tocsin.schemas.predicates import inputs_of
from tocsin.schemas.records import Subscription
from tocsin.schemas.traits import Reads


def flatten_elements(subscription: Subscription) -> Subscription:
    """Return an equivalent subscription in which every ``element`` that `can_flatten` accepts is rewritten."""
    expression = subscription.expression
    if not any(type(leaf) is Element for leaf in iterate_tests(expression)):
        return subscription
    if subscription.mode == "all":
        expression = _rewrite(expression)
        if isinstance(expression, And):  # the builder is faster on a flat conjunction
            expression = And(tuple(part for arg in expression.args for part in conjuncts(arg)))
    elif isinstance(expression, And | Or):
        expression = type(expression)(tuple(map(_rewrite_leaf, expression.args)))
    else:
        expression = _rewrite_leaf(expression)
    return replace(subscription, expression=expression)


def can_flatten(leaf: Element) -> bool:
    """Return whether the condition can be expressed with the dotted names below the path.

    That excludes ``*``, tests of the structure of ``@``, and paths that may lie outside of a record's value.
    """
    for part, name in _list_names(leaf.where):
        reads_structure = part.traits.reads is Reads.STRUCTURE
        if (name == SELF and reads_structure) or count_path(name) == SELF or fields_prefix(name) is not None:
            return False
    return not leaf.attribute.startswith("$")


def _rewrite_leaf(leaf: Expression) -> Expression:
    """Rewrite a leaf of the modes relaxed and threshold, which must remain one leaf with the same weight."""
    return AtLeast(1, (_rewrite(leaf),), leaf.weight) if isinstance(leaf, Element) else _rewrite(leaf)


def _rewrite(expression: Expression) -> Expression:
    """Recurse only into leaves, since validation limits their depth."""
    results: list[Expression] = []
    for node in reversed(flat_tree(expression).nodes):
        if isinstance(node, And | Or):
            results.append(type(node)(tuple([results.pop() for _ in node.args])))
        elif isinstance(node, Not):
            results.append(Not(results.pop()))
        elif isinstance(node, AtLeast):
            results.append(replace(node, args=tuple(map(_rewrite, node.args))))
        elif isinstance(node, Element) and can_flatten(node):
            results.append(And(tuple([Not(Not(part)) for part in _flatten(node)])))  # nothing under a NOT scores
        else:
            results.append(node)
    return results.pop()


def _flatten(leaf: Element) -> list[Expression]:
    """Return the conjuncts of a rewritten leaf. All but the last hold whenever the leaf does."""
    path = leaf.attribute
    implied: list[Expression] = []
    rest: list[Expression] = [Exists(sole_name(path))]
    if any(name == SELF for _, name in _list_names(leaf.where)):
        rest.append(NotExists(f"{path}.{SELF}"))
    for part in conjuncts(leaf.where):
        renamed = _rename(part, path)
        if _is_monotone(part):
            implied.append(renamed)
        elif isinstance(renamed, Element) and can_flatten(renamed):
            implied += _flatten(renamed)
            rest.append(implied.pop())
        else:
            rest.append(_rewrite(renamed))
    return [*implied, Or((And(tuple(rest)) if rest[1:] else rest[0], leaf))]


def _is_monotone(part: Expression) -> bool:
    """Return whether a condition that holds for one element also holds for the values of all elements together."""
    if isinstance(part, And | Or):
        return all(map(_is_monotone, part.args))
    if isinstance(part, Not | RecordLeaf) or not part.traits.is_monotone:  # a record leaf is too costly to repeat
        return False
    name = base_attribute(part.attribute)
    return name != SELF and not is_computed(name)


def _list_names(condition: Expression) -> Iterator[tuple[Leaf, str]]:
    """Yield each leaf that reads the element itself, once with each of its base attributes."""
    for leaf in iterate_tests(condition):
        for attribute in inputs_of(leaf).values():
            yield leaf, base_attribute(attribute)


def _rename(node: Expression, path: str) -> Expression:
    """Make the names of a condition relative to the record instead of the element."""
    if isinstance(node, And | Or | AtLeast):
        return replace(node, args=tuple([_rename(arg, path) for arg in node.args]))
    if isinstance(node, Not):
        return Not(_rename(node.arg, path))
    names: dict[str, Any] = {field: _qualify(attribute, path) for field, attribute in inputs_of(node).items()}
    return replace(node, **names)


def _qualify(attribute: Attribute, path: str) -> Attribute:
    if isinstance(attribute, Derive):
        return replace(attribute, of=_qualify(attribute.of, path))
    return path if attribute == SELF else f"{path}.{attribute}"
