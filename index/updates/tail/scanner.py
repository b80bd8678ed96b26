"""Runs the scan of a tail on the block that a searcher holds."""

from functools import cache
from typing import NamedTuple
from weakref import WeakKeyDictionary

from tocsin.index.engines.block.matching.chunks.translated_block import TranslatedBlock, Translation
from tocsin.index.engines.block.searching.block_searcher import BlockSearcher
from tocsin.index.engines.block.translation.kernels import FULL
from tocsin.index.events.projection import Projection
from tocsin.index.primitives.jit.addresses import Call, Pause, Program, native
from tocsin.index.search.searcher import Searcher
from tocsin.index.updates.tail.attributes import DerivedValues
from tocsin.index.updates.tail.costs import TooCostly
from tocsin.index.updates.tail.scan import CANDIDATES, CHANGES, FOUND, Requirements, ScanSpace, scan_tail

_TRANSLATE, _SCAN = range(2)


class _Steps(NamedTuple):
    """What a scanner has bound to one searcher. ``state`` is that of the ``space``; a view is quicker than an array."""

    program: Program
    space: ScanSpace
    state: memoryview
    translator: BlockSearcher | None
    first: int


class Scanner:
    """The steps ``translate | scan`` for a tail. Without derived attributes, it begins with the scan.

    Threads may share it.
    """

    def __init__(self, requirements: Requirements, derived: DerivedValues | None) -> None:
        self.derived = derived
        self._requirements = native(requirements if derived is None else requirements._replace(derived=derived.codes))
        self._bound: WeakKeyDictionary[Searcher, _Steps] = WeakKeyDictionary()

    def scan(self, searcher: Searcher, changes: int) -> list[list[int]]:
        """Return the candidates after the first so many changes, as ascending pairs of an event and a change.

        Raises
        ------
        TooCostly
            The tail has cost as much as a build, or the texts are too long for a quick translation.
        """
        program, space, state, translator, first = self._bound.get(searcher) or self._bind(searcher)
        state[CHANGES] = changes
        while (pause := program.run(first)) is not None:
            if pause == Pause(_SCAN, CANDIDATES):
                candidates: list[list[int]] = space.candidates[: state[FOUND]].tolist()
                return candidates
            if translator is None or pause != Pause(_TRANSLATE, FULL):
                raise TooCostly
            translator.grow_translation(searcher)
            if not translator.scratch.translation.is_small:
                raise TooCostly
        return []

    def _bind(self, searcher: Searcher) -> _Steps:
        space = native(ScanSpace.allocate())
        if self.derived is None:
            scan = Call(scan_tail, self._requirements, searcher.block, _no_translation(), space)
            steps = _Steps(Program([None, scan]), space, space.state.data, None, _SCAN)
        else:
            translator = self.derived.matcher.open_searcher(searcher, None)
            translate = translator.bind_translation(searcher, Projection())  # it needs no paths and no prefixes
            scan = Call(scan_tail, self._requirements, searcher.block, translator.scratch.translated, space)
            steps = _Steps(Program([translate, scan]), space, space.state.data, translator, _TRANSLATE)
        self._bound[searcher] = steps
        return steps


@cache
def _no_translation() -> TranslatedBlock:
    """Return an argument of the right type for a scan that does not read it."""
    return Translation().block
