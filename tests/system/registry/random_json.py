"""Random pairs of similar JSON Schemas, and values that are likely to fit one.

There are only a few names, numbers and strings, so that a random value often finds a difference between two schemas.
"""

from collections.abc import Callable
from random import Random
from typing import Any

Schema = Any

DRAFT_7 = "http://json-schema.org/draft-07/schema#"
DRAFT_2020 = "https://json-schema.org/draft/2020-12/schema"
NAMES = ["a", "b", "xa"]
SCALARS = {
    "null": [None],
    "boolean": [False, True],
    "integer": [-1, 0, 1, 2, 3],
    "number": [-1, 0, 0.5, 1, 1.5, 2, 3],
    "string": ["", "a", "b", "ab", "äbc"],
}
TYPES = [*SCALARS, "array", "object"]
CONSTANTS = [None, True, 0, 1, 1.5, "a", "ab", [], {}]
BOUNDS = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]
OF_TYPE = {
    "integer": BOUNDS,
    "number": BOUNDS,
    "string": ["minLength", "maxLength", "pattern"],
    "array": ["items", "items", "prefixItems", "minItems", "maxItems", "uniqueItems", "contains", "minContains"],
    "object": ["properties", "required", "additionalProperties"] * 4
    + ["patternProperties"] * 3
    + ["minProperties", "maxProperties", "unevaluatedProperties", "dependentRequired"],
}
OF_ANY_TYPE = ["type", "enum", "const", "anyOf", "anyOf", "oneOf", "oneOf", "allOf", "not", "if", "then"]
ONE_SCHEMA = ["items", "contains", "additionalProperties", "unevaluatedProperties", "not", "if", "then"]
SCHEMA_LISTS = ["anyOf", "oneOf", "allOf", "prefixItems"]
SCHEMA_MAPS = ["properties", "patternProperties", "$defs"]


def json_pair(choices: Random) -> list[Schema]:
    """Returns a reader and a writer that differ in more than their drafts."""

    def change(schema: Schema) -> Schema:
        if choices.random() > 0.2:
            return schema
        if schema and choices.random() < 0.4:
            dropped = choices.choice(list(schema))
            return {key: value for key, value in schema.items() if key != dropped or key == "$defs"}
        name = choices.choice([*schema, *OF_TYPE.get(str(schema.get("type")), OF_ANY_TYPE)])
        return schema if name.startswith("$") else schema | {name: keyword(choices, name, 1)}

    while True:
        first = random_schema(choices, 2) | {"$defs": {"d": random_schema(choices, 1)}}
        second = rewritten(first, change)
        if first != second:
            return [in_some_draft(choices, it) for it in choices.sample([first, second], 2)]


def rewritten(schema: Schema, rewrite: Callable[[Schema], Schema]) -> Schema:
    """Applies `rewrite` to each subschema that is an object, beginning with the innermost."""
    if isinstance(schema, bool):
        return schema
    new = dict(schema)
    for name, value in schema.items():
        if name in ONE_SCHEMA:
            new[name] = rewritten(value, rewrite)
        elif name in SCHEMA_LISTS:
            new[name] = [rewritten(it, rewrite) for it in value]
        elif name in SCHEMA_MAPS:
            new[name] = {key: rewritten(it, rewrite) for key, it in value.items()}
    return rewrite(new)


def in_some_draft(choices: Random, schema: Schema) -> Schema:
    def with_old_tuple(new: Schema) -> Schema:
        old_names = {"prefixItems": "items", "items": "additionalItems"} if "prefixItems" in new else {}
        return {old_names.get(name, name): value for name, value in new.items()}

    if choices.random() < 0.8:
        return schema | {"$schema": DRAFT_2020}
    return (rewritten(schema, with_old_tuple) if choices.random() < 0.5 else schema) | {"$schema": DRAFT_7}


def random_schema(choices: Random, depth: int) -> Schema:
    kind = choices.choice([*SCALARS, None] + ["array", "object", "object", None] * 2 * depth)
    names = OF_TYPE.get(kind, []) if kind else OF_ANY_TYPE if depth else ["type", "enum", "const"]
    chosen = choices.choices(names, k=choices.randint(0, 5 if kind == "object" else 2)) if names else []
    return ({"type": kind} if kind else {}) | {name: keyword(choices, name, depth) for name in chosen}


def keyword(choices: Random, name: str, depth: int) -> object:
    def inner() -> Schema:
        return random_schema(choices, max(depth - 1, 0))

    def part() -> Schema:
        """Only an item or a property has a `$ref`, so that each cycle passes one."""
        target = {"$ref": choices.choice(["#", "#/$defs/d"])}
        return choices.choice([inner(), inner(), inner(), target, inner() | target])

    def tagged(tag: int) -> Schema:
        return {"type": "object", "properties": {"a": {"const": tag}, "b": part()}, "required": ["a"]}

    def some(values: list) -> list:
        return choices.sample(values, choices.randint(1, 3))

    makers = {
        "type": lambda: choices.choice([choices.choice(TYPES), some(TYPES)]),
        "enum": lambda: some(CONSTANTS),
        "const": lambda: choices.choice(CONSTANTS),
        "pattern": lambda: choices.choice(["^a", "b"]),
        "multipleOf": lambda: choices.randint(1, 2),
        "uniqueItems": lambda: choices.random() < 0.5,
        "required": lambda: some(NAMES)[:2],
        "dependentRequired": lambda: {"a": [choices.choice(NAMES)]},
        "properties": lambda: {it: part() for it in some(NAMES)},
        "patternProperties": lambda: {choices.choice(["^x", "a"]): part()},
        "prefixItems": lambda: [part() for _ in range(choices.randint(1, 2))],
    }
    if name in makers:
        return makers[name]()
    if name in SCHEMA_LISTS:
        is_tagged = name != "allOf" and choices.random() < 0.3
        return [tagged(it) if is_tagged else inner() for it in some([0, 1, 2])]
    if name in ("not", "if", "then"):
        return inner()
    if name in ONE_SCHEMA:
        return False if choices.random() < (0.2 if name == "items" else 0.6) else part()
    return choices.choice([0, 0.5, 1, 2] if name in BOUNDS else [0, 1, 2])


def json_value(choices: Random, schema: Schema, root: Schema, depth: int = 4) -> object:
    """Follows only some keywords, so the caller has to validate the value."""
    schema = schema if isinstance(schema, dict) and depth > 0 and choices.random() < 0.95 else {}
    if "$ref" in schema and choices.random() < 0.8:
        return json_value(choices, root if schema["$ref"] == "#" else root["$defs"]["d"], root, depth - 1)
    if branches := [it for name in ("anyOf", "oneOf", "allOf") for it in schema.get(name, [])]:
        schema = schema | choices.choice(branches)
    if "const" in schema or "enum" in schema:
        return choices.choice(schema.get("enum") or [schema["const"]])

    kinds = schema.get("type", TYPES if depth > 0 else list(SCALARS))
    kind = kinds if isinstance(kinds, str) else choices.choice(kinds)
    if kind == "array":
        first, rest = schema.get("prefixItems", []), schema.get("items")
        if isinstance(rest, list):
            first, rest = rest, schema.get("additionalItems")
        return [json_value(choices, it, root, depth - 1) for it in [*first, rest, rest, rest][: choices.randrange(4)]]
    if kind == "object":
        listed, other = schema.get("properties", {}), schema.get("additionalProperties")
        names = [it for it in [*NAMES, "c", "xc"] if choices.random() < (0.6 if it in listed else 0.15)]
        names += schema.get("required", [])
        return {it: json_value(choices, listed.get(it, other), root, depth - 1) for it in names}
    return choices.choice(SCALARS[kind])
