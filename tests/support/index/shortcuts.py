"""Makes small segments take the shortcuts that are meant for many tenants."""

from contextlib import contextmanager
from unittest.mock import patch

from tocsin.index.engines.block.translation.guards import early
from tocsin.index.engines.block.translation.side_indexes import nested


@contextmanager
def eager_shortcuts(rng):
    """In the segments that are first matched meanwhile, run evaluators early, and decide only surviving expressions."""
    with (
        patch.multiple(early, MIN_SPARED=0, MIN_PREDICATES=rng.choice((1, 3)), _PREDICATES_PER_MEMBER=1000),
        patch.object(early, "FEW_ENTRIES", rng.choice((1, 1000, 1000))),
        patch.multiple(nested, MIN_EXPRESSIONS=0, FEW_CHOICES=rng.choice((4, 32, 1000))),
    ):
        yield
