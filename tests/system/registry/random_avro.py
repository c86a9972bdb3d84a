"""Random pairs of similar Avro schemas.

They avoid the cases in which Python's `avro` departs from the specification or from Java's reader: decimals, aliases
without a namespace, defaults of a wrong type, and two types of one simple name in a union.
"""

from random import Random
from typing import Any

Schema = Any

DEFAULTS = {"null": None, "boolean": True, "int": 1, "long": 2, "float": 0.5, "double": 1.5, "bytes": "", "string": "s"}
PRIMITIVES = list(DEFAULTS)
CHANGE_RATE = 0.15


def avro_pair(choices: Random) -> list[Schema]:
    """Returns a reader and a writer that differ."""
    while True:
        schemas = Schemas(choices)
        first = schemas.record(3, [])
        second = schemas.changed(first, {})
        if first != second:
            return choices.sample([first, second], 2)


def kind_of(schema: Schema) -> str:
    """What may occur only once in a union."""
    return schema if isinstance(schema, str) else schema.get("name", schema["type"])


def union(branches: list[Schema]) -> list[Schema]:
    flat = [it for branch in branches for it in (branch if isinstance(branch, list) else [branch])]
    return list({kind_of(it): it for it in flat}.values())


def default_of(schema: Schema) -> object:
    """Raises KeyError for the name of a record."""
    if isinstance(schema, list):
        return default_of(schema[0])
    if isinstance(schema, str):
        return DEFAULTS[schema]
    if schema["type"] == "record":
        return {field["name"]: default_of(field["type"]) for field in schema["fields"]}
    if schema["type"] == "enum":
        return schema["symbols"][0]
    return {"array": [], "map": {}, "fixed": "x" * schema.get("size", 0)}[schema["type"]]


class Schemas:
    def __init__(self, choices: Random) -> None:
        self.choices = choices
        self.n_names = 0

    def name(self, prefix: str) -> str:
        self.n_names += 1
        return f"{prefix}{self.n_names}"

    def field(self, name: str, schema: Schema) -> Schema:
        field = {"name": name, "type": schema}
        try:
            return field | {"default": default_of(schema)} if self.choices.random() < 0.6 else field
        except KeyError:
            return field

    def record(self, depth: int, outer: list[str]) -> Schema:
        name = self.name("a.R")
        types = [self.any(depth - 1, [*outer, name]) for _ in range(self.choices.randint(1, 3))]
        return {"type": "record", "name": name, "fields": [self.field(self.name("f"), it) for it in types]}

    def any(self, depth: int, outer: list[str]) -> Schema:
        """`outer` has the names of the enclosing records."""
        choices = self.choices
        match choices.randrange(9 if depth > 0 else 5):
            case 0 if outer:
                return ["null", choices.choice(outer)]
            case 1:
                return {"type": "fixed", "name": self.name("a.F"), "size": choices.randint(1, 2)}
            case 2:
                return self.enum({"type": "enum", "name": self.name("a.E")})
            case 5:
                return {"type": "array", "items": self.any(depth - 1, outer)}
            case 6:
                return {"type": "map", "values": self.any(depth - 1, outer)}
            case 7:
                return union([self.any(depth - 1, outer) for _ in range(choices.randint(1, 3))])
            case 8:
                return self.record(depth, outer)
        return choices.choice(PRIMITIVES)

    def enum(self, schema: Schema) -> Schema:
        symbols = self.choices.sample("ABC", self.choices.randint(1, 3))
        rest = {key: value for key, value in schema.items() if key != "default"}
        return rest | {"symbols": symbols} | ({"default": symbols[0]} if self.choices.random() < 0.3 else {})

    def is_due(self) -> bool:
        return self.choices.random() < CHANGE_RATE

    def changed(self, schema: Schema, renamed: dict[str, str]) -> Schema:
        """`renamed` gets the new name of each type."""
        if isinstance(schema, list):
            kept = [self.changed(it, renamed) for it in schema if not self.is_due()]
            return union(kept + ([self.any(1, [])] if not kept or self.is_due() else []))
        if isinstance(schema, str):
            new = self.choices.choice(PRIMITIVES[2:]) if self.is_due() else renamed.get(schema, schema)
        else:
            new = self.changed_object(dict(schema), renamed)
        return union([self.any(0, []), new]) if self.is_due() and self.is_due() else new

    def changed_object(self, new: Schema, renamed: dict[str, str]) -> Schema:
        if "name" in new and self.is_due():
            old = new["name"]
            new["name"] = renamed[old] = self.choices.choice([old.replace("a.", "b."), self.name("a.N")])
            new["aliases"] = self.choices.choice([[], [old], ["c.Other", old]])
        match new["type"]:
            case "array":
                new["items"] = self.changed(new["items"], renamed)
            case "map":
                new["values"] = self.changed(new["values"], renamed)
            case "fixed" if self.is_due():
                new["size"] += 1
            case "enum" if self.is_due():
                return self.enum(new)
            case "record":
                fields = [self.changed_field(it, renamed) for it in new["fields"] if not self.is_due()]
                new["fields"] = fields + ([self.field(self.name("f"), self.any(1, []))] if self.is_due() else [])
        return new

    def changed_field(self, field: Schema, renamed: dict[str, str]) -> Schema:
        schema = self.changed(field["type"], renamed)
        if self.is_due():
            return self.field(self.name("f"), schema) | {"aliases": self.choices.choice([[], [field["name"]]])}
        return field if schema == field["type"] else self.field(field["name"], schema)
