"""The tables with which blocks are translated for one segment. They are derived from its arrays on first use."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np

from tocsin.index.contract.arrays import load_group
from tocsin.index.contract.engine import Parts
from tocsin.index.engines.block.format.layout import (
    MATCH_ALL,
    Bools,
    Int32s,
    Int64s,
    PostingArrays,
    PredicateArrays,
    ScoreArrays,
    Sizes,
)
from tocsin.index.engines.block.matching.chunks.term_lookup import TermTables
from tocsin.index.engines.block.translation.entries.inert_terms import NO_CELL_BOUNDS, CellBounds
from tocsin.index.engines.block.translation.evaluators.count_triggers import add_count_triggers
from tocsin.index.engines.block.translation.evaluators.derived import ComputedFamilies, DerivedAttributes
from tocsin.index.engines.block.translation.evaluators.documents import DocumentTests
from tocsin.index.engines.block.translation.functions.arithmetic import Stack
from tocsin.index.engines.block.translation.functions.counts import TALLY
from tocsin.index.engines.block.translation.functions.recipes import Recipes, text_recipe
from tocsin.index.engines.block.translation.functions.text_steps import FOLD, LOWER
from tocsin.index.engines.block.translation.functions.word_cache import WordCache
from tocsin.index.engines.block.translation.guards.checks import Survivors
from tocsin.index.engines.block.translation.guards.derivation import Guards, derive_guards
from tocsin.index.engines.block.translation.guards.facts import Facts
from tocsin.index.engines.block.translation.guards.members import Members, guard_needles, number_members
from tocsin.index.engines.block.translation.guards.programs import Programs
from tocsin.index.engines.block.translation.guards.stamps import EVERY_EVENT, FIRST_ARRAY, UNKNOWN_STRUCTURE
from tocsin.index.engines.block.translation.side_indexes.evaluator import Evaluator
from tocsin.index.engines.block.translation.side_indexes.lookup import SideIndexes
from tocsin.index.engines.block.translation.side_indexes.shapes import Shapes, no_shapes
from tocsin.index.engines.block.translation.stand_ins.compared_values import SPAN_COLUMNS, Comparisons
from tocsin.index.engines.block.translation.stand_ins.element_conditions import Conditions, allocate_facts
from tocsin.index.engines.block.translation.stand_ins.near_words import NearScratch, NearTables, no_near_tables
from tocsin.index.engines.block.translation.strings.relevance import list_pattern_postings
from tocsin.index.engines.block.translation.strings.string_tests import StringTables, StringTests
from tocsin.index.events.name_table import NameTable, seeded_table
from tocsin.index.events.projection import Projection
from tocsin.index.primitives.columns.terms import Dictionary, bytes_value
from tocsin.index.primitives.jit.callbacks import Callback
from tocsin.index.primitives.jit.kernel import bundle
from tocsin.index.primitives.jit.prepared import prepared
from tocsin.index.primitives.text.case_maps import NO_MAP, CaseMap, fold_map, lower_map
from tocsin.index.primitives.text.prefilter import PrefilterScratch
from tocsin.index.primitives.text.substrings import NeedleScratch
from tocsin.index.primitives.text.tokeniser import WordRules, word_rules
from tocsin.schemas.semantics.logic.attribute_names import (
    base_name,
    fields_prefix,
    input_names,
    parse_derivation,
    sole_path,
)

_MANY_EVALUATORS = 64
"""An event calls for this many in about the time of testing its guards."""


@bundle
class Tables(NamedTuple):
    """What the translation kernels know about a segment.

    Attributes
    ----------
    names
        The segment's attributes, followed by the other names that matter: base attributes, paths and triggers. The
        arrays by attribute cover all of them.
    variant_start, variant_steps, variant_attribute
        The variants of each attribute; see `tocsin.index.engines.block.translation.functions.text_steps`.
    null_row, object_row
        int32 [attributes]: the id of the predicates ``explicit_null`` and ``is_object``, or 0.
    sole_row, has_soles
        int32 [attributes]: the id of the predicate that a path has exactly one element, or 0; and whether any has one.
    trigger_start, trigger
        The evaluators that a value or node of each attribute calls for. More lists follow: the evaluators that every
        event needs, those for an event of unknown structure, and those for several elements at each path.
    leader, leader_stop
        int32 [evaluators that Python calls]: the first evaluator with the same ``run``, and the end of those.
    members, sizes
        The members of the evaluators, and int64 [evaluators]: how many each has.
    is_untriggered, has_untriggered
        bool [evaluators]: whether any event needs the evaluator if a guard holds; and whether there is such a one.
    count_path, count_attribute
        int32 [evaluators]: for an evaluator of ``count(path)``, the ordinals of the path and of the count; else -1.
    first_compiled
        Evaluators from this number on test patterns. Python calls the others, unless a kernel stands in for them.
    needle_guards
        Those of `tocsin.index.engines.block.translation.strings.first_search`. Each attribute counts as an evaluator.
    shapes_evaluator, near_evaluator, compare_evaluator
        The evaluators of the predicates in ``shapes``, ``near`` and ``comparisons``, or -1. The first is followed by
        those of the further sources of points.
    mentions
        See `tocsin.index.engines.block.translation.strings.relevance`.
    was_served
        bool [evaluators]: whether a kernel has ever stood in for each. It is the only array that changes.
    match_depth
        See `Sizes`. It covers the ``conditions`` too.
    """

    names: NameTable
    terms: TermTables
    variant_start: Int64s
    variant_steps: Int32s
    variant_attribute: Int32s
    lower: CaseMap
    fold: CaseMap
    words: WordRules
    null_row: Int32s
    object_row: Int32s
    sole_row: Int32s
    has_soles: bool
    trigger_start: Int64s
    trigger: Int32s
    leader: Int32s
    leader_stop: Int32s
    members: Members
    sizes: Int64s
    is_untriggered: Bools
    has_untriggered: bool
    count_path: Int32s
    count_attribute: Int32s
    first_compiled: int
    guards: Guards
    needle_guards: Guards
    rows: PredicateArrays
    cell_bounds: CellBounds
    strings: StringTables
    recipes: Recipes
    shapes_evaluator: int
    shapes: Shapes
    near_evaluator: int
    near: NearTables
    compare_evaluator: int
    comparisons: Comparisons
    conditions: Conditions
    mentions: Programs
    was_served: Bools
    match_depth: int


@bundle
class TranslationScratch(NamedTuple):
    """One thread's scratch space for translating blocks for one segment.

    Attributes
    ----------
    clock, state
        int64 [1] and int64 [evaluators]; see `tocsin.index.engines.block.translation.guards.stamps`.
    called
        int32 [evaluators]: the evaluators that the event calls for.
    requested
        int64, like `Tables.leader`: the clock of the last event for which a leader was requested.
    elements, needs_search
        int64 [attributes]: stamps for the number of the event's elements at each path, and for the `needle_guards`.
    row_entry
        See `tocsin.index.engines.block.translation.entries.appending.has_row`.
    tally
        int64 [attributes, 3]; see `tocsin.index.engines.block.translation.functions.counts`.
    confirm
        Calls `StringTests.confirm` for the block that is being translated.
    spans
        int64 [attributes, 3]; see `tocsin.index.engines.block.translation.stand_ins.compared_values`.
    request_stop, shape_rows, frames
        int32, for grouping requests by evaluator, for the shapes around a point, and for nested match programs.
    verdicts
        int64: an even clock, and a stamp for each list of mentions. The clock as a stamp says that none of the list's
        postings can match the current event, and the next number that one may.
    """

    clock: Int64s
    state: Int64s
    called: Int32s
    requested: Int64s
    elements: Int64s
    needs_search: Int64s
    row_entry: Int32s
    tally: Int64s
    needles: NeedleScratch
    patterns: PrefilterScratch
    facts: Facts
    element_facts: Facts
    survivors: Survivors
    stack: Stack
    near: NearScratch
    confirm: Callback
    words: WordCache
    spans: Int64s
    request_stop: Int32s
    shape_rows: Int32s
    frames: Int32s
    verdicts: Int64s

    @classmethod
    def of(cls, tables: Tables, confirm: Callback, words: WordCache) -> TranslationScratch:
        """Allocate the scratch space for a segment."""
        attributes, evaluators, strings = len(tables.null_row), len(tables.guards.is_unguarded), tables.strings
        tests = len(strings.patterns.is_wildcard) + len(strings.needles.offsets) - 1
        return cls(  # type: ignore[call-arg]
            *(np.zeros(1, np.int64), np.zeros(evaluators, np.int64), np.empty(evaluators, np.int32)),
            np.zeros(len(tables.leader), np.int64),
            np.zeros(attributes if tables.has_soles else 0, np.int64),
            np.zeros(len(tables.needle_guards.is_unguarded), np.int64),
            np.zeros(tables.guards.first_in, np.int32),
            np.zeros((attributes if (tables.count_path >= 0).any() else 0, len(TALLY)), np.int64),
            NeedleScratch.of(strings.needles),
            PrefilterScratch.of(strings.patterns.prefilter),
            Facts.allocate(tables.guards.first_in if evaluators or tests else 0, tests, tables.rows),
            allocate_facts(tables.conditions),
            Survivors.allocate(len(tables.members.evaluator)),
            Stack.allocate(),
            NearScratch.of(tables.near),
            confirm,
            words,
            np.zeros((len(tables.comparisons.start), SPAN_COLUMNS), np.int64),
            *(np.empty(size, np.int32) for size in (evaluators, len(tables.shapes.arrays.row), tables.match_depth)),  # type: ignore[arg-type]
            np.zeros(len(tables.mentions.start), np.int64),
        )


class SegmentTables:
    """Derives the `Tables` of a segment.

    Attributes
    ----------
    evaluators
        Those that Python calls, by number.
    documents
        Stands in for the evaluators of counts and differences, if there are any, for events of unknown structure.
    batches
        Serves the evaluators of formulas over derived attributes, if there are several.
    projection
        What a block should have. It leaves out the prefixes of guarded evaluators, which fetch them for candidates,
        until `widen_projection` is called.
    prefixes, fields_evaluators
        The prefixes that recipes read, and the numbers of their evaluators.
    reads_documents
        Whether a block with this projection can be matched only if it also has its events.
    languages
        The language of each attribute that a kernel stems, by ordinal.
    has_derived
        Whether an event's terms can be out of the order of its attributes.
    """

    def __init__(self, parts: Parts, side: SideIndexes | None) -> None:
        names = [str(bytes_value(key)) for key in Dictionary.of(parts, "attribute").keys]
        derived = DerivedAttributes(names)
        self.batches = derived.batches or None
        self.has_derived = bool(derived.variants or derived.evaluators)
        self.fields_evaluators = derived.fields_evaluators
        self.evaluators = [*add_count_triggers(derived.evaluators, names, parts), *(side.evaluators if side else ())]
        differences = {len(derived.evaluators) + n: one for n, one in (side.differences if side else {}).items()}
        nulls, objects = (side.plan.nulls, side.plan.objects) if side else ({}, {})
        bases = [base for base, _, _ in derived.variants]
        triggers = [name for evaluator in self.evaluators for name in evaluator.triggers or ()]
        soles = {path: attribute for attribute, name in enumerate(names) if (path := sole_path(name)) is not None}
        recipes = [recipe for own in derived.recipes.values() for recipe in own]
        searched = side.plan.texts if side else []
        computed = [*(recipe.name for recipe in recipes), *searched]
        self.prefixes = frozenset(prefix for name in computed if (prefix := fields_prefix(name)) is not None)
        comparisons = side.comparisons if side else []
        compared = [recipe for left, _, right, _ in comparisons for recipe in (left, right)]
        inputs = [
            *(recipe.base for recipe in compared),
            *map(base_name, searched),
            *derived.counted.values(),
            *(name for one in recipes if one.program for name in input_names(one.name)),
        ]
        every = list(dict.fromkeys([*names, *bases, *triggers, *nulls, *objects, *soles, *inputs, *searched]))
        ordinal = {name: place for place, name in enumerate(every)}
        of_texts = (*recipes, *filter(None, map(text_recipe, searched)))
        self.languages = {ordinal[one.name]: one.language for one in of_texts if one.language}

        rows = load_group(PredicateArrays, parts)
        members, tests = number_members(parts, rows, self.evaluators, ordinal)
        self.strings = StringTests(parts, 1 + len(parts["term_tags"]) + len(parts["exists_attribute"]), tests)
        postings, scores = load_group(PostingArrays, parts), load_group(ScoreArrays, parts)
        first_needle = self.strings.tables.first_needle
        guards = derive_guards(rows, postings, scores, members.of_row, members.evaluator, first_needle)
        count = len(guards.is_unguarded)
        called, is_untriggered = _list_triggers(self.evaluators, ordinal, guards)
        called += [(tested, tests.item(tested)) for tested in np.flatnonzero(tests >= len(self.evaluators)).tolist()]
        counts = np.full((2, count), -1, np.int32)
        for number, path in derived.counted.items():
            counts[:, number] = ordinal[path], ordinal[self.evaluators[number].attributes[0]]
        self.documents = (
            DocumentTests(derived.counted, counts[1], differences) if derived.counted or differences else None
        )

        variants = [(ordinal[base], steps, attribute) for base, steps, attribute in derived.variants]
        variant_start, variant_steps, variant_attribute = _by_first(variants, len(every), 2)
        trigger_start, trigger = _by_first(called, len(every) + FIRST_ARRAY + (len(every) if soles else 0), 1)
        terms, sole_row = TermTables.of(parts, len(every)), np.zeros(len(every), np.int32)
        sole_row[[ordinal[path] for path in soles]] = terms.exists_row[list(soles.values())]
        leaders: dict[object, int] = {}
        leader = [leaders.setdefault(evaluator.run, number) for number, evaluator in enumerate(self.evaluators)]
        stops = {first: number + 1 for number, first in enumerate(leader)}
        table, mentions = seeded_table(every, 0), list_pattern_postings(rows, postings, scores, self.strings.tables)
        conditions = Conditions.without_elements(table, terms, mentions)
        if side and side.elements and side.elements.index:
            conditions = Conditions.of(leaders[side.elements.evaluators[0].run], side.elements.index, ordinal)
        steps = [*variant_steps.tolist(), *(recipe.steps for recipe in (*recipes, *compared))]
        shapes, near = (side.shapes, side.near) if side else (None, None)
        near_tables = NearTables.of(near.predicates, searched, ordinal) if near else no_near_tables()
        self.tables = prepared(
            Tables(
                table,
                terms,
                variant_start,
                variant_steps,
                variant_attribute,
                lower_map() if any(own & LOWER for own in steps) else NO_MAP,
                fold_map() if any(own & FOLD for own in steps) else NO_MAP,
                word_rules(),
                np.array([nulls.get(name, 0) for name in every], np.int32),
                np.array([objects.get(name, 0) for name in every], np.int32),
                sole_row,
                bool(soles),
                trigger_start,
                trigger,
                np.array(leader, np.int32),
                np.array([stops[first] for first in leader], np.int32),
                members if len(members.row) else members._replace(of_row=members.row),
                np.bincount(members.evaluator),
                is_untriggered,
                bool(is_untriggered.any()),
                counts[0],
                counts[1],
                len(self.evaluators),
                guards,
                guard_needles(parts, members.of_row, first_needle, sole_row),
                rows,
                CellBounds.of(rows) if derived.evaluators else NO_CELL_BOUNDS,
                self.strings.tables,
                Recipes.of(derived.recipes, count, ordinal),
                leaders[shapes.evaluators[0].run] if shapes else -1,
                shapes.tables if shapes else no_shapes(),
                leaders[near.evaluator.run] if near and len(near_tables.base) else -1,
                near_tables,
                leaders[side.compared.evaluator.run] if side and side.compared else -1,
                Comparisons.of(comparisons, ordinal),
                conditions,
                mentions,
                np.zeros(count, np.bool_),
                max(Sizes(*parts["sizes"].tolist()).match_depth, conditions.match_depth),
            )
        )
        self.families = ComputedFamilies(derived, self.tables.was_served)
        plain = {name for name in names if parse_derivation(name) is None and fields_prefix(name) is None}
        plain -= {names[attribute] for attribute in soles.values()}
        reads = [
            evaluator.reads if is_unguarded else Projection(evaluator.reads.names, paths=evaluator.reads.paths)
            for evaluator, is_unguarded in zip(self.evaluators, guards.is_unguarded, strict=False)
        ]
        self.projection = Projection.union(
            [Projection(frozenset([*plain, *bases, *soles]), paths=frozenset(soles)), *reads]
        )
        has_unscanned_paths = self.projection.paths != self.projection.scanned_paths
        self.reads_documents = has_unscanned_paths or any(evaluator.reads_documents for evaluator in self.evaluators)

    @property
    def may_widen(self) -> bool:
        """Whether `widen_projection` would change the projection."""
        return not self.prefixes <= self.projection.prefixes

    def widen_projection(self) -> None:
        """Add the `prefixes` to the projection, because fetching them for the candidates costs more."""
        if self.may_widen:
            self.projection = Projection.union([self.projection, Projection(prefixes=self.prefixes)])


def _list_triggers(
    evaluators: Sequence[Evaluator], ordinal: Mapping[str, int], guards: Guards
) -> tuple[list[tuple[int, int]], Bools]:
    """Return the pairs of a list of `Tables.trigger` and an evaluator, and `Tables.is_untriggered`."""
    attributes, is_unguarded, guarded = len(ordinal), guards.is_unguarded, _find_selective(evaluators, guards)
    called, is_untriggered = [], np.zeros(len(is_unguarded), np.bool_)
    for number, evaluator in enumerate(evaluators):
        if evaluator.triggers is not None and number not in guarded:
            called += [(ordinal[name], number) for name in evaluator.triggers]
        elif is_unguarded[number]:
            called.append((attributes + EVERY_EVENT, number))
        else:
            is_untriggered[number] = True
        if evaluator.reads.paths:
            called.append((attributes + UNKNOWN_STRUCTURE, number))
        called += [(attributes + FIRST_ARRAY + ordinal[path], number) for path in evaluator.arrays]
    return called, is_untriggered


def _find_selective(evaluators: Sequence[Evaluator], guards: Guards) -> set[int]:
    """Return the functions that their guards find faster than their triggers: many share those, but few each key."""
    if len(evaluators) <= _MANY_EVALUATORS:
        return set()
    runs = np.diff(guards.key_start)
    is_common = (runs > _MANY_EVALUATORS) | (np.arange(len(runs)) == MATCH_ALL)
    is_selective = ~guards.is_unguarded
    is_selective[guards.run_evaluator[is_common.repeat(runs)]] = False
    sharing = Counter(name for evaluator in evaluators for name in evaluator.triggers or ())
    return {
        number
        for number, evaluator in enumerate(evaluators)
        if evaluator.attributes
        and is_selective[number]
        and any(sharing[name] > _MANY_EVALUATORS for name in evaluator.triggers or ())
    }


def _by_first(items: Sequence[tuple[int, ...]], groups: int, columns: int) -> list[Any]:
    """Group tuples by their first member. Return the groups' offsets, and the other members as int32 columns."""
    group, *others = np.array(sorted(items), np.int32).reshape(-1, columns + 1).T.copy()
    return [group.searchsorted(np.arange(groups + 1)), *others]
