"""Random Avro schemas and values, which include the extreme and special values of each type."""

import math
import struct
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from random import Random
from uuid import UUID

from serializers import avro_record, logical

# A schema, and a function that returns its next value.
Source = tuple[object, Callable[[], object]]

SPECIAL = [0.0, -0.0, 0.1, math.nan, math.inf, -math.inf]
FLOATS = [*SPECIAL, 2.0**-149, (2 - 2.0**-23) * 2.0**127, 2.0**24]
DOUBLES = [*SPECIAL, 5e-324, -1.7976931348623157e308, 2.0**53]
STRINGS = ["", "\0\x1f\x7f", '"\\/\r\n', "Zürich\u2028\ufeff", "\U0010ffff", "null", "x" * 200]
BYTES = [b"", b"\0", b"\xff\xfe\xfb", b"\x04hi", bytes(range(256))]
COMPLEX = ["record", "enum", "fixed", "array", "map", "union", "recursive"]


def cycle(choices: Random, special: list, other: Callable[[], object]) -> Callable[[], object]:
    """Returns each special value once, and then a mix of those and others."""
    left = choices.sample(special, len(special))
    return lambda: left.pop() if left else choices.choice(special) if choices.random() < 0.5 else other()


def integers(choices: Random, lowest: int, highest: int) -> Callable[[], int]:
    special = [lowest, highest, 0, 1, max(lowest, -1)]
    return cycle(choices, special, lambda: choices.randint(lowest, highest) >> choices.randrange(highest.bit_length()))


def primitives(choices: Random) -> dict[str, Callable[[], object]]:
    return {
        "boolean": cycle(choices, [False, True], bool),
        "int": integers(choices, -(2**31), 2**31 - 1),
        "long": integers(choices, -(2**63), 2**63 - 1),
        "float": cycle(choices, FLOATS, lambda: struct.unpack("f", choices.randbytes(4))[0]),
        "double": cycle(choices, DOUBLES, lambda: struct.unpack("d", choices.randbytes(8))[0]),
        "string": cycle(choices, STRINGS, lambda: "".join(chr(choices.randrange(0xD800)) for _ in range(5))),
        "bytes": cycle(choices, BYTES, lambda: choices.randbytes(choices.randrange(9))),
    }


class Schemas:
    def __init__(self, choices: Random) -> None:
        self.choices = choices
        self.n_names = 0

    def name(self) -> str:
        self.n_names += 1
        return f"{self.choices.choice(['a', 'a.b'])}.T{self.n_names}"

    def leaves(self) -> list[Source]:
        choices = self.choices
        special = [datetime.min, datetime.max, datetime(1970, 1, 1), datetime(1969, 12, 31, 23, 59, 59, 999_999)]

        def moments(convert: Callable[[datetime], date | time]) -> Callable[[], object]:
            moment = cycle(choices, special, lambda: datetime.min + timedelta(microseconds=choices.getrandbits(58)))
            return lambda: convert(moment())

        def decimals(kind: str, **more: object) -> Source:
            scale, unscaled = choices.choice([0, 2, 38]), integers(choices, 1 - 10**38, 10**38 - 1)
            schema = logical(kind, "decimal", precision=38, scale=scale, **more)
            return schema | ({"name": self.name()} if more else {}), lambda: Decimal(f"{unscaled()}e-{scale}")

        found = [("null", lambda: None), *primitives(choices).items(), decimals("bytes"), decimals("fixed", size=16)]
        found.append((logical("string", "uuid"), lambda: UUID(int=choices.getrandbits(128))))
        found.append((logical("int", "date"), moments(datetime.date)))
        for unit, kind in ("millis", "int"), ("micros", "long"):
            found.append((logical(kind, f"time-{unit}"), moments(datetime.time)))
            found.append((logical("long", f"timestamp-{unit}"), moments(lambda it: it.replace(tzinfo=UTC))))
            found.append((logical("long", f"local-timestamp-{unit}"), moments(lambda it: it)))
        return found

    def any(self, depth: int) -> Source:
        if depth == 0 or self.choices.random() < 0.5:
            return self.choices.choice(self.leaves())
        return self.complex(self.choices.choice(COMPLEX), depth - 1)

    def record(self, parts: list[Source]) -> Source:
        name = self.name()
        fields = {f"f{self.n_names}_{n}": part for n, part in enumerate(parts)}
        schema = avro_record(name, **{field: kind for field, (kind, _) in fields.items()})
        return schema, lambda: {field: value() for field, (_, value) in fields.items()}

    def complex(self, kind: str, depth: int) -> Source:
        choices, name = self.choices, self.name()
        size = choices.randrange(4)
        inner, value = self.any(depth)
        match kind:
            case "record":
                return self.record([self.any(depth) for _ in range(2 * size)])
            case "enum":
                symbols = [f"S{n}" for n in range(1 + 30 * size)]
                return {"type": kind, "name": name, "symbols": symbols}, lambda: choices.choice(symbols)
            case "fixed":
                return {"type": kind, "name": name, "size": size}, lambda: choices.randbytes(size)
            case "array":
                return {"type": kind, "items": inner}, lambda: [value() for _ in range(choices.randrange(4))]
            case "map":
                return {"type": kind, "values": inner}, lambda: {key: value() for key in choices.sample(STRINGS, size)}
            case "union":
                branches = choices.sample([it for it in self.leaves() if isinstance(it[0], str)], 2)
                branches += [self.record([("int", int), self.any(depth)]) for _ in range(size)]
                return [schema for schema, _ in branches], lambda: choices.choice(branches)[1]()

        def chain() -> dict:
            return {"item": value(), "next": chain() if choices.random() < 0.6 else None}

        return avro_record(name, item=inner, next=["null", name.rpartition(".")[2]]), chain

    def all(self, n_rounds: int) -> list[Source]:
        """Every type at the top level, every simple one in a record, and random nested types."""
        return [*self.leaves(), self.record(self.leaves()), *(self.complex(kind, 3) for kind in COMPLEX * n_rounds)]
