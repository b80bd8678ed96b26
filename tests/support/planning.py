"""Looks at how the block engine translates a block and divides it into chunks."""

from tocsin.index.block.chunks.translated_block import Translation


def planned(matcher, block):
    """Return the translated block, its event order and its chunks."""
    translation = Translation()
    order, spans = matcher._plan(matcher._acquire(), translation, block)
    return translation.block, order, spans
