"""Finds the subscriptions to which postings belong."""

import numpy as np

from tocsin.index.engines.block.format.layout import PostingArrays
from tocsin.index.primitives.columns.slices import slice_indices
from tocsin.index.primitives.jit.annotations import Int32s, Int64s


def resolve_refs(ref: Int32s, postings: PostingArrays) -> tuple[Int64s, Int64s]:
    """Return the pairs of the place of a ref and an ordinal that it stands for."""
    single, listed = np.flatnonzero(ref >= 0), np.flatnonzero(ref < 0)
    start = postings.owner_list_start[-1 - ref[listed]]
    lengths = postings.owner_list_start[-ref[listed]] - start
    refs = np.append(ref[single], postings.owner_list[slice_indices(start, lengths)])
    return np.append(single, listed.repeat(lengths)), refs.astype(np.int64) >> 1
