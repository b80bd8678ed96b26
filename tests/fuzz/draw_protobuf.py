"""Draws Protobuf files, and messages of them as bytes, with the liberties that the wire format gives a serializer."""

import base64

from google.protobuf.descriptor import FieldDescriptor as Field
from google.protobuf.descriptor_pb2 import EDITION_2023, FeatureSet, FileDescriptorProto, FileDescriptorSet

from tests.fuzz.draw_avro import avro_long, draw_digits, draw_float, draw_integer, draw_text, varint
from tocsin.schemas.codecs.protobuf.event_decoder import _message_classes

IMPORTS = (
    *(f"google/protobuf/{name}.proto" for name in ("timestamp", "duration", "wrappers", "struct", "any", "empty")),
    "confluent/type/decimal.proto",
)
STANDARD = (
    *(f".google.protobuf.{name}" for name in ("Timestamp", "Duration", "Any", "Empty", "Struct", "Value", "ListValue")),
    *(f".google.protobuf.{name}Value" for name in ("UInt64", "Int32", "String", "Bytes", "Float", "Double", "Bool")),
    ".confluent.type.Decimal",
    ".p.VariableScaleDecimal",
)
OWN = {(0,): ".p.A", (1,): ".p.B", (1, 0): ".p.B.Inner"}
KEYS = (Field.TYPE_STRING,) * 6 + (3, 4, 5, 6, 7, 8, 13, 15, 16, 17, 18)
SCALARS = (*range(1, 10), *range(12, 19))
NUMBERS = (*range(1, 30), 2047, 2048, 2**29 - 1)
EXTENSIONS = range(100, 200)
OPTIONAL, REQUIRED, REPEATED = 1, 2, 3


def tagged(number, wire_type, data):
    return varint(number << 3 | wire_type) + (varint(len(data)) + data if wire_type == 2 else data)


class ProtobufFile:
    """A random file with three messages that can be events. ``text`` is its form in a registry."""

    def __init__(self, rng):
        self._rng = rng
        self._syntax = rng.choice(("proto2", "proto3", "proto3", "editions"))
        file = FileDescriptorProto(name="f.proto", package="p", syntax=self._syntax, dependency=IMPORTS)
        if self._syntax == "editions":
            file.edition = EDITION_2023
        values = [{"name": name, "number": number} for name, number in zip("ZNMX", (0, 7, -1, 7), strict=True)]
        file.enum_type.add(name="E", value=values, options={"allow_alias": True})
        first, second = file.message_type.add(name="A"), file.message_type.add(name="B")
        for message, name in zip((first, second, second.nested_type.add(name="Inner")), OWN.values(), strict=True):
            self._add_fields(message, name)
        decimal = [{"name": "scale", "number": 1, "type": 5}, {"name": "value", "number": 2, "type": 12}]
        file.message_type.add(name="VariableScaleDecimal", field=[field | {"label": OPTIONAL} for field in decimal])
        if self._syntax != "proto3":
            first.extension_range.add(start=EXTENSIONS.start, end=EXTENSIONS.stop)
            file.extension.add(name="more", extendee=".p.A", number=100, label=OPTIONAL, type=11, type_name=".p.B")
        self.descriptor_set = FileDescriptorSet(file=[file]).SerializeToString()
        self.text = base64.b64encode(file.SerializeToString()).decode()
        self._classes = _message_classes(self.text, {})

    def _add_fields(self, message, name):
        rng = self._rng
        message.oneof_decl.add(name="choice")
        for place, number in enumerate(rng.sample(NUMBERS, rng.randint(2, 10))):
            type_ = self._type()
            field = message.field.add(name=f"f{place}", number=number, label=OPTIONAL, **type_)
            if place < 2:
                field.oneof_index = 0
            elif rng.random() < 0.2:
                pair = [{"name": "key", "number": 1, "type": rng.choice(KEYS)}, {"name": "value", "number": 2, **type_}]
                pair = [part | {"label": OPTIONAL} for part in pair]
                message.nested_type.add(name=f"F{place}Entry", field=pair, options={"map_entry": True})
                field.label, field.type, field.type_name = REPEATED, Field.TYPE_MESSAGE, f"{name}.F{place}Entry"
            elif rng.random() < 0.3:
                field.label = REPEATED
            elif self._syntax == "proto2" and rng.random() < 0.2:
                field.label = REQUIRED
            elif self._syntax == "editions" and rng.random() < 0.5:
                if field.type != Field.TYPE_MESSAGE:
                    field.options.features.field_presence = FeatureSet.IMPLICIT
                elif rng.random() < 0.2:
                    field.options.features.message_encoding = FeatureSet.DELIMITED

    def _type(self):
        rng = self._rng
        if rng.random() < 0.35:
            return {"type": Field.TYPE_MESSAGE, "type_name": rng.choice(rng.choice((STANDARD, tuple(OWN.values()))))}
        type_ = Field.TYPE_ENUM if rng.random() < 0.1 else rng.choice(SCALARS)
        enum = rng.choice((".p.E", ".p.E", ".google.protobuf.NullValue"))
        return {"type": type_, "type_name": enum} if type_ == Field.TYPE_ENUM else {"type": type_}

    def draw(self):
        """Return the indexes of a message, and a record of it, which is usually valid."""
        indexes = self._rng.choice(list(OWN))
        is_short = indexes == (0,) and self._rng.random() < 0.8
        framing = b"\0" if is_short else b"".join(map(avro_long, (len(indexes), *indexes)))
        return framing, self._message(self._classes[indexes].DESCRIPTOR, 0)

    def draw_bare(self):
        """Return a record of ``p.A``, or sometimes of another message."""
        return self._message(self._classes[(0,) if self._rng.random() < 0.8 else (1,)].DESCRIPTOR, 0)

    def _message(self, descriptor, depth):
        rng, parts, has_choice = self._rng, [], False
        for field in descriptor.fields if depth < (7 if descriptor.full_name.startswith("google.") else 4) else ():
            if rng.random() < 0.3 or (field.containing_oneof and has_choice and rng.random() < 0.99):
                continue
            has_choice |= field.containing_oneof is not None
            values = [self._value(field, depth) for _ in range(rng.randrange(4) if field.is_repeated else 1)]
            if field.is_repeated and rng.random() < 0.5 and all(wire_type in (0, 1, 5) for wire_type, _ in values):
                values = [(2, b"".join(data for _, data in values))] if values else []
            parts.append(b"".join(tagged(field.number, *value) for value in values))
        if rng.random() < 0.1:  # an unknown field, or else an extension
            value = rng.choice(((0, varint(-1)), (1, bytes(8)), (2, rng.randbytes(rng.randrange(3))), (5, bytes(4))))
            parts.append(tagged(rng.choice((99, 100, 150, 2**28)), *value))
        if parts and rng.random() < 0.01:
            parts.append(rng.choice(parts))
        if rng.random() < 0.3:
            rng.shuffle(parts)
        return b"".join(parts)

    def _value(self, field, depth):
        """Return a wire type and the bytes of a value."""
        rng = self._rng
        match field.type:
            case Field.TYPE_MESSAGE:
                return 2, self._message(field.message_type, depth + 1)
            case Field.TYPE_GROUP:
                return 3, self._message(field.message_type, depth + 1) + varint(field.number << 3 | 4)
            case Field.TYPE_STRING:
                return 2, draw_text(rng)
            case Field.TYPE_BYTES:
                return 2, draw_digits(rng)
            case Field.TYPE_DOUBLE:
                return 1, draw_float(rng, "d")
            case Field.TYPE_FLOAT:
                return 5, draw_float(rng, "f")
            case Field.TYPE_FIXED64 | Field.TYPE_SFIXED64:
                return 1, draw_integer(rng, 64).to_bytes(8, "little", signed=True)
            case Field.TYPE_FIXED32 | Field.TYPE_SFIXED32:
                return 5, draw_integer(rng, 32).to_bytes(4, "little", signed=True)
            case Field.TYPE_ENUM if rng.random() < 0.97:
                return 0, varint(rng.choice(field.enum_type.values).number)
        if field.name in ("scale", "nanos") and rng.random() < 0.9:
            return 0, varint(rng.randrange(12 if field.name == "scale" else 10**9))
        return 0, varint(draw_integer(rng, 64))
