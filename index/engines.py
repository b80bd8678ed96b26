"""The registry of matching engines, by the names used in ``job.engine`` and in segment files."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from tocsin.index.block.engine import BlockEngine
from tocsin.index.classic.baselines.counting import Counting
from tocsin.index.classic.baselines.propagation import Propagation
from tocsin.index.classic.baselines.pscan import PScan
from tocsin.index.classic.baselines.scan import Scan
from tocsin.index.classic.kindex.enumerated import EnumeratedCnf, EnumeratedDnf
from tocsin.index.classic.kindex.kindex_cnf import KIndexCnf
from tocsin.index.classic.kindex.kindex_dnf import KIndexDnf
from tocsin.index.classic.labelled.dewey import Dewey
from tocsin.index.classic.labelled.interval import Interval
from tocsin.index.classic.trees.tree_conjunction_scan import ConjunctionScan
from tocsin.index.classic.trees.tree_expansion import DnfExpansion
from tocsin.index.classic.trees.tree_scan import TreeScan
from tocsin.index.contract.engine import Engine
from tocsin.index.keywords.engine import KEYWORD_ENGINES
from tocsin.index.ranked.engine import RANKED_ENGINES
from tocsin.index.segments.deletions import read_deletions
from tocsin.index.segments.manifest import SegmentEntry
from tocsin.index.segments.segment import Segment
from tocsin.index.storage.directory import AnyPath, IndexDirectory
from tocsin.schemas.errors import TocsinError

ENGINES: dict[str, Callable[[], Engine]] = {
    engine.name: engine
    for engine in (
        BlockEngine,
        Counting,
        KIndexCnf,
        EnumeratedCnf,
        KIndexDnf,
        EnumeratedDnf,
        Propagation,
        PScan,
        Scan,
        Dewey,
        Interval,
        DnfExpansion,
        ConjunctionScan,
        TreeScan,
        *RANKED_ENGINES,
        *KEYWORD_ENGINES,
    )
}
"""Maps names to engine factories. The default, ``block``, accepts every subscription; see ``docs/engines.md``."""


def engine_named(name: str) -> Engine:
    """Create the engine with this name.

    Raises
    ------
    TocsinError
        No engine has this name.
    """
    if name not in ENGINES:
        raise TocsinError(f"unknown engine {name!r}; the engines are {', '.join(sorted(ENGINES))}")
    return ENGINES[name]()


def check_segment_engine(
    directory: AnyPath | IndexDirectory, segments: Iterable[SegmentEntry], name: str, given: str = "job.engine"
) -> list[str]:
    """Check that the named engine built all segments of an index version. Return their `Segment.warnings`.

    Parameters
    ----------
    directory
        The index directory.
    segments
        The version's segments.
    name
        The name of the configured engine.
    given
        The setting or flag that selected the engine, for the error message.

    Raises
    ------
    TocsinError
        Another engine built one of the segments.
    DamagedFile
        A segment file is missing or truncated, or its metadata is corrupt.
    """
    warnings: list[str] = []
    for entry in segments:
        segment = Segment.open(directory, entry.segment.name)
        if segment.engine != name:
            raise TocsinError(
                f"The index {segment.file.path.parent.parent} was built by the engine {segment.engine!r}, and "
                f"{given} is {name!r}. Set it to {segment.engine!r}, or remove the index directory to rebuild the "
                "index from the subscriptions topic."
            )
        if segment.split is not None and entry.alive:
            dead = read_deletions(IndexDirectory.of(directory), entry)
            warnings += segment.warnings(dead)
    return warnings
