"""The body that a notification must have for an event of the reference decoders."""

from tocsin.schemas.codecs.event_bodies import BinarySource, encode_exactly
from tocsin.schemas.records import Event


def encode_record(event: Event) -> bytes:
    """Encode the record of an event, with its nesting, order, repeats, nulls and digits."""
    return encode_exactly(event.source.read_exactly if isinstance(event.source, BinarySource) else event.document)
