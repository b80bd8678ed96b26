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
from tocsin.index.updates.tail.costs import TooCostly
from tocsin.index.updates.tail.derived import DerivedValues
from tocsin.index.updates.tail.scan import CANDIDATES, CHANGES, FOUND, Requirements, ScanSpace, scan_tail

_TRANSLATION_IS_FULL = Pause(0, FULL)


class _Steps(NamedTuple):
    """What a scanner has bound to one searcher. ``state`` is that of the ``space``; a view is quicker than an array."""

    program: Program
    space: ScanSpace
    state: memoryview
    translator: BlockSearcher | None


class Scanner:
    """The steps ``translate | scan`` for a tail. Without derived attributes there is only the scan.

    Threads may share it.
    """

    def __init__(self, requirements: Requirements, derived: DerivedValues | None) -> None:
        self.derived = derived
        self._requirements = native(requirements)
        self._bound: WeakKeyDictionary[Searcher, _Steps] = WeakKeyDictionary()

    def scan(self, searcher: Searcher, changes: int) -> list[list[int]]:
        """Return the candidates after the first so many changes, as ascending pairs of an event and a change.

        Raises
        ------
        TooCostly
            The tail has cost as much as a build, or the texts are too long for a quick translation.
        """
        program, space, state, translator = self._bound.get(searcher) or self._bind(searcher)
        state[CHANGES] = changes
        while (pause := program.run()) is not None:
            if pause == (translator is not None, CANDIDATES):
                candidates: list[list[int]] = space.candidates[: state[FOUND]].tolist()
                return candidates
            if translator is None or pause != _TRANSLATION_IS_FULL:
                raise TooCostly
            translator.grow_translation(searcher)
            if not translator.scratch.translation.is_small:
                raise TooCostly
        return []

    def _bind(self, searcher: Searcher) -> _Steps:
        space = native(ScanSpace.allocate())
        translator = None if self.derived is None else self.derived.matcher.open_searcher(searcher, None)
        translated = _no_translation() if translator is None else translator.scratch.translated
        calls = [Call(scan_tail, self._requirements, searcher.block, translated, space)]
        if translator is not None:
            calls.insert(0, translator.bind_translation(searcher, Projection()))  # it needs no paths and no prefixes
        steps = self._bound[searcher] = _Steps(Program(calls), space, space.state.data, translator)
        return steps


@cache
def _no_translation() -> TranslatedBlock:
    """Return an argument of the right type for a scan that does not read it."""
    return Translation().block
