"""Keeps the conditions of ``element`` predicates in a form, from which each build selects its nested indexes.

A condition is compiled once, whatever paths and levels it occurs at. Templates and merges then copy it like any other
node. `tocsin.index.contract.form` lists the arguments that hold it.
"""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec
import numpy as np

from tocsin.index.contract.form import RECORD, RECORD_MARK, Form
from tocsin.index.contract.form_operations import concatenate_forms, insert_integers, number_nodes
from tocsin.index.engines.block.building.compiler.form_writer import compile_form
from tocsin.index.engines.block.translation.side_indexes.nested import PATH
from tocsin.index.primitives.columns.gc_pause import no_garbage_collection
from tocsin.index.primitives.columns.slices import slice_indices, starts_of
from tocsin.index.primitives.columns.terms import bytes_value, value_bytes
from tocsin.index.primitives.jit.annotations import Bools, Int32s, Int64s
from tocsin.schemas.expression import And, Element, Exists, Expression, Not
from tocsin.schemas.records import Subscription
from tocsin.schemas.semantics.logic.flat_elements import can_flatten
from tocsin.schemas.semantics.logic.reduction import unscored_in

_ATTRIBUTE, _LEAF, _CAN_FLATTEN, _PATH, _FIRST_CONJUNCT = range(5)
"""The places of the arguments of an element's node."""

_ELEMENT = value_bytes(f"\0{Element.__struct_config__.tag}")

_ANY_PATH = Exists(PATH)
"""Stands for the test of the path while a condition is compiled. It also keeps an OR in one clause."""

_decode = msgspec.msgpack.Decoder(Element).decode
_encode = msgspec.msgpack.Encoder().encode


class _Link(NamedTuple):
    """Whether a leaf can be flattened, and the rows that have the test of its path and its condition."""

    can_flatten: bool
    path_row: int
    condition_row: int


@no_garbage_collection()
def attach_conditions(form: Form) -> Form:
    """Return a form in which every ``element``, at any level, has its condition."""
    forms = [form]
    links: dict[bytes, _Link] = {}
    rows: dict[bytes, int] = {}
    pending: list[Subscription] = []

    def find_row(expression: Expression) -> int:
        key = _encode(expression)
        if key not in rows:
            rows[key] = form.rows + len(rows)
            pending.append(Subscription("", expression))
        return rows[key]

    while True:  # each round compiles one level
        for key in _read_leaves(forms[-1], _find_bare(forms[-1])):
            if key not in links:
                leaf = _decode(key[len(RECORD_MARK) :])
                condition = And((_ANY_PATH, Not(Not(leaf.where))))  # nothing under a NOT scores
                path_test = unscored_in(PATH, (leaf.attribute,))
                links[key] = _Link(can_flatten(leaf), find_row(path_test), find_row(condition))
        if not pending:
            return _link(concatenate_forms(forms), links, form.rows) if links else form
        # Flattening in the nested indexes too would double the size with each level of nesting.
        forms.append(compile_form(pending, flattens=False))
        pending = []


def _link(form: Form, links: dict[bytes, _Link], rows: int) -> Form:
    """Append the conditions to the nodes of their leaves, and keep only the first ``rows``."""
    nodes = _find_bare(form)
    flag, path_row, condition_row = np.array([links[key] for key in _read_leaves(form, nodes)], np.int64).T
    first_conjunct = form.clause_start[form.row_start]  # these rows have at most one clause
    path_test = form.conjunct[first_conjunct[path_row]]
    counts = first_conjunct[condition_row + 1] - first_conjunct[condition_row]
    sizes = _FIRST_CONJUNCT - _CAN_FLATTEN + counts
    start = starts_of(sizes, len(sizes))
    added = np.empty(start[-1], np.int32)
    origin = start[:-1] - _CAN_FLATTEN  # where each node's own arguments would begin
    added[origin + _CAN_FLATTEN] = ~(len(form.values) + flag)
    added[origin + _PATH] = form.argument[form.node_start[path_test] + 1]
    condition = form.conjunct[slice_indices(first_conjunct[condition_row], counts)]
    added[slice_indices(origin + _FIRST_CONJUNCT, counts)] = condition
    # Nothing in a condition scores, so the compiler has kept `_ANY_PATH` first. The test of the path replaces it.
    added[origin[counts > 0] + _FIRST_CONJUNCT] = path_test[counts > 0]
    lengths = np.diff(form.node_start)
    lengths[nodes] += sizes
    clauses = form.row_start[rows]
    draft = form._replace(
        node_start=starts_of(lengths, len(lengths)),
        argument=np.insert(form.argument, form.node_start[nodes + 1].repeat(sizes), added),
        row_start=form.row_start[: rows + 1],
        clause_start=form.clause_start[: clauses + 1],
        conjunct=form.conjunct[: form.clause_start[clauses]],
        priority=form.priority[:rows],
    )
    return number_nodes(insert_integers(draft, np.arange(2)))


def detach_conditions(form: Form) -> Form:
    """Return the form of one index. An ``element`` has its node's number in ``form`` as its only operand."""
    if not len(nodes := find_elements(form)):
        return form
    lengths, argument = np.diff(form.node_start), form.argument.copy()
    argument[form.node_start[nodes] + _LEAF] = ~(len(form.values) + np.arange(len(nodes)))
    argument = np.delete(argument, slice_indices(form.node_start[nodes] + _CAN_FLATTEN, lengths[nodes] - _CAN_FLATTEN))
    lengths[nodes] = _CAN_FLATTEN
    draft = form._replace(node_start=starts_of(lengths, len(lengths)), argument=argument)
    return number_nodes(insert_integers(draft, nodes))


class Conditions(NamedTuple):
    """The conditions of some ``element`` predicates.

    Attributes
    ----------
    form
        One row for each predicate.
    paths, path
        The distinct paths in ascending order, and int64 [predicates]: the index of each one's.
    can_flatten
        bool [predicates]; see `tocsin.schemas.semantics.logic.flat_elements`.
    """

    form: Form
    paths: Sequence[str]
    path: Int64s
    can_flatten: Bools

    @classmethod
    def of(cls, form: Form, nodes: Int64s) -> Conditions:
        """Select the conditions that are attached to some nodes."""
        first = form.node_start[nodes] + _FIRST_CONJUNCT
        counts = form.node_start[nodes + 1] - first
        lengths = counts[counts > 0]
        draft = form._replace(
            row_start=starts_of(counts > 0, len(nodes)),
            clause_start=starts_of(lengths, len(lengths)),
            conjunct=form.argument[slice_indices(first, counts)],
            priority=np.zeros(len(nodes), np.int64),
        )
        paths, path = np.unique(_read_values(form, nodes, _PATH), return_inverse=True)
        flags, flag = np.unique(_read_values(form, nodes, _CAN_FLATTEN), return_inverse=True)
        is_set = np.array([bytes_value(key) == 1 for key in form.values.take(flags)])
        return cls(number_nodes(draft), [str(bytes_value(key)) for key in form.values.take(paths)], path, is_set[flag])


def find_elements(form: Form) -> Int64s:
    """Return the nodes of the ``element`` predicates."""
    nodes = (form.kind == RECORD).nonzero()[0]
    if not len(nodes):
        return nodes
    attribute = _read_values(form, nodes, _ATTRIBUTE)
    own = [value for value in np.unique(attribute).tolist() if form.values[value] == _ELEMENT]
    return nodes[attribute == own[0]] if own else nodes[:0]


def _find_bare(form: Form) -> Int64s:
    nodes = find_elements(form)
    return nodes[form.node_start[nodes + 1] - form.node_start[nodes] == _CAN_FLATTEN] if len(nodes) else nodes


def _read_leaves(form: Form, nodes: Int64s) -> list[bytes]:
    return form.values.take(_read_values(form, nodes, _LEAF)).to_list() if len(nodes) else []


def _read_values(form: Form, nodes: Int64s, place: int) -> Int32s:
    return ~form.argument[form.node_start[nodes] + place]
