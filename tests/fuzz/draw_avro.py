"""Draws Avro schemas, and records of them as bytes, so that values which no library would write occur too."""

import struct
from itertools import count

TEXT_PARTS = (*"abc.", '"', "\\", "\n", "\t", "\0", "\x1f", "\x7f", "/", "é", "€", "😀", "y" * 33, "$type")

PRIMITIVES = ("null", "boolean", "int", "long", "float", "double", "string", "bytes")
LOGICAL = (
    ("int", "date"),
    ("int", "time-millis"),
    ("long", "time-micros"),
    ("string", "uuid"),
    ("bytes", "big-decimal"),
    ("long", "unsigned"),
    *(("long", f"{zone}timestamp-{unit}") for zone in ("", "local-") for unit in ("millis", "micros", "nanos")),
)


def varint(bits):
    """Return 64 bits as a varint without zig-zag."""
    bits %= 2**64
    groups = [bits >> shift & 0x7F for shift in range(0, max(bits.bit_length(), 1), 7)]
    return bytes([group | 0x80 for group in groups[:-1]] + groups[-1:])


def avro_long(number):
    return varint(number << 1 ^ number >> 63)


def avro_bytes(data):
    return avro_long(len(data)) + data


def draw_integer(rng, bits):
    """Return a signed integer of any magnitude, or one at a boundary of its digits, of the type or of the calendar."""
    edges = (0, 10 ** rng.randrange(19), 2 ** (bits - 1), 86_400_000, -719_162, 2_932_897, 253_402_300_800)
    number = rng.choice(edges) - rng.randrange(2) if rng.random() < 0.2 else rng.getrandbits(rng.randrange(bits))
    number = -number if rng.random() < 0.3 else number
    return max(-(2 ** (bits - 1)), min(number, 2 ** (bits - 1) - 1))


def draw_float(rng, code):
    """Return the bytes of a float (``f``) or a double (``d``)."""
    special = rng.choice((0.0, -0.0, 7.0, 1e16, 1e-7, float("nan"), float("inf"), float("-inf")))
    number = rng.choice((special, rng.randrange(10**5) / 100, rng.uniform(-1, 1) * 10.0 ** rng.randint(-30, 30)))
    return struct.pack(f"<{code}", number)


def draw_text(rng):
    return "".join(rng.choices(TEXT_PARTS, k=rng.choice((0, 1, 1, 2, 4, 12)))).encode()


def draw_digits(rng):
    """Return the unscaled value of a decimal."""
    size = rng.choice((0, 1, 2, 3, 7, 8, 8, 9, 16, 40, 60))
    return draw_integer(rng, min(8 * size, rng.choice((64, 200)))).to_bytes(size, "big", signed=True) if size else b""


class AvroSchema:
    """A random schema of events: a record, or a union of records."""

    def __init__(self, rng):
        self._rng, self._numbers, self._named = rng, count(), {}
        records = [self._record(0) for _ in range(rng.choice((1, 1, 3)))]
        self.schema = records[0] if len(records) == 1 else records + ["null"] * rng.randrange(2)

    def _name(self, schema, last=None):
        schema["name"] = f"space.n{next(self._numbers)}.{last or 'T'}"
        self._named[schema["name"]] = schema
        return schema

    def _record(self, depth):
        record = self._name({"type": "record", "fields": []})
        for number in range(self._rng.randrange(5) if depth else 9):
            name = self._rng.choice(("f0", 'é"')) if self._rng.random() < 0.01 else f"f{number}"
            record["fields"].append({"name": name, "type": self._type(depth + 1)})
        return record

    def _type(self, depth):
        rng = self._rng
        match rng.randrange(0 if depth < 4 else 6, 18):
            case 0:
                return self._record(depth)
            case 1:
                return {"type": "array", "items": self._type(depth + 1)}
            case 2:
                return {"type": "map", "values": self._type(depth + 1)}
            case 3 | 4:
                other = self._type(depth + 1)
                return other if isinstance(other, list) or other == "null" else ["null", other]
            case 5:
                return ["null", rng.choice(list(self._named))]  # may be recursive
            case 6:
                return self._name({"type": "enum", "symbols": ["A", "Bé", "C" * 70]})
            case 7:
                logical = rng.choice(("decimal", "decimal", "uuid", "duration", "other"))
                size = {"uuid": 16, "duration": 12}.get(logical, rng.choice((5, 16)))
                return self._name({"type": "fixed", "size": size, "logicalType": logical, "precision": 9, "scale": 3})
            case 8:
                fields = [{"name": "scale", "type": "int"}, {"name": "value", "type": "bytes"}]
                return self._name({"type": "record", "fields": fields}, "VariableScaleDecimal")
            case 9:
                return {
                    "type": "bytes",
                    "logicalType": "decimal",
                    "precision": 64,
                    "scale": rng.choice((-2, 0, 2, 40, 41)),
                }
            case 10 | 11 | 12:
                return dict(zip(("type", "logicalType"), rng.choice(LOGICAL), strict=True))
        return rng.choice(PRIMITIVES)

    def draw(self):
        """Return a valid record."""
        return self._value(self.schema, 0)

    def _value(self, schema, depth):
        rng = self._rng
        if isinstance(schema, list):
            branch = rng.randrange(len(schema)) if depth < 6 else 0
            return avro_long(branch) + self._value(schema[branch], depth)
        schema = self._named.get(schema, {"type": schema}) if isinstance(schema, str) else schema
        match schema["type"]:
            case "record" if schema["name"].endswith("Decimal"):
                return avro_long(rng.randint(-2, 45)) + avro_bytes(draw_digits(rng))
            case "record":
                return b"".join(self._value(field["type"], depth + 1) for field in schema["fields"])
            case "array":
                return self._blocks(lambda: self._value(schema["items"], depth + 1))
            case "map":
                return self._blocks(lambda: avro_bytes(draw_text(rng)) + self._value(schema["values"], depth + 1))
            case "bytes" if schema.get("logicalType") == "big-decimal" and rng.random() < 0.9:
                return avro_bytes(avro_bytes(draw_digits(rng)) + avro_long(rng.randint(-2, 45)))
            case "bytes":
                return avro_bytes(draw_digits(rng))
            case "fixed":
                return draw_integer(rng, 8 * schema["size"]).to_bytes(schema["size"], "big", signed=True)
            case "int" | "long":
                return avro_long(draw_integer(rng, 32 if schema["type"] == "int" else 64))
            case "float" | "double":
                return draw_float(rng, schema["type"][0])
            case "string":
                return avro_bytes(draw_text(rng))
        return {"null": b"", "boolean": bytes([rng.randrange(2)]), "enum": avro_long(rng.randrange(3))}[schema["type"]]

    def _blocks(self, draw_item):
        """Return an array or a map. A block with a negative count also has its size."""
        blocks = []
        for _ in range(self._rng.choice((0, 1, 1, 2))):
            number = self._rng.randint(1, 2)
            items = b"".join(draw_item() for _ in range(number))
            blocks.append(self._rng.choice((avro_long(number) + items, avro_long(-number) + avro_bytes(items))))
        return b"".join(blocks) + b"\0"
