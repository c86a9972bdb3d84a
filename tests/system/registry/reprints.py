"""A lookup finds whatever an Avro library prints of a random schema, and no schema that means something else.

PROGLOG_SEED chooses other schemas.
"""

import copy
import json
import warnings
from collections.abc import Callable, Iterator
from random import Random

import api
import avro.schema
from random_avro import PRIMITIVES, Schema, avro_pair
from random_pairs import SEED

# Takes texts, and returns each as a library prints it.
Printer = Callable[[list[str]], list[str]]

NAMED = {"doc": ["a", "ü"], "aliases": [["Old"], ["z.Old", "Older"]]}
# For each kind of object, attributes that mean something. No two of their values mean the same.
MEANING = {
    "field": {"doc": ["a", "ü"], "aliases": [["old"], ["z", "b"]], "order": ["descending", "ignore"]},
    "record": NAMED,
    "enum": NAMED,
    "fixed": {"aliases": NAMED["aliases"]},
    "int": {"logicalType": ["date", "time-millis"]},
    "long": {"logicalType": ["timestamp-millis", "timestamp-micros"]},
    "string": {"logicalType": ["uuid"], "avro.java.string": ["String"]},
}
CUSTOM = {"custom": [None, "", 1, 2**63 - 1, 2**63 - 2, 1e-7, {"doc": None}, {}]}
UNNAMED = {"name": "tag", "namespace": "n", "doc": "d", "aliases": ["x"], "size": 1, "symbols": ["A"]}
# Attributes that mean nothing.
NOISE = {
    "field": {"doc": None, "aliases": [], "order": "ascending"},
    "record": {"doc": None, "aliases": [], "size": 1, "items": "int"},
    "enum": {"doc": None, "aliases": [], "fields": []},
    "fixed": {"doc": "d", "aliases": [], "values": "int"},
}


def objects(schema: Schema) -> Iterator[tuple[str, dict]]:
    """Each type and each field, with its kind. Primitives become objects on the way."""
    if isinstance(schema, list):
        for index in range(len(schema)):
            yield from objects_at(schema, index)
    elif isinstance(schema, dict):
        kind = schema["type"]
        if kind == "record":
            for field in schema["fields"]:
                yield "field", field
                yield from objects_at(field, "type")
        elif kind in ("array", "map"):
            yield from objects_at(schema, "items" if kind == "array" else "values")
        yield kind, schema


def objects_at(holder: Schema, key: int | str) -> Iterator[tuple[str, dict]]:
    if holder[key] in PRIMITIVES:
        holder[key] = {"type": holder[key]}
    return objects(holder[key])


def with_meaning(schema: Schema, choices: Random) -> Schema:
    for kind, part in list(objects(schema)):
        for name, values in (MEANING.get(kind, {}) | CUSTOM).items():
            if choices.random() < 0.2:
                part[name] = choices.choice(values)
        if kind == "bytes" and choices.random() < 0.5:
            part |= {"logicalType": "decimal", "precision": 4} | choices.choice([{}, {"scale": 0}, {"scale": 2}])
        if kind == "field" and part.get("default") in (0.5, 1.5):
            part["default"] = choices.choice([1, 0.1, 1e22, choices.random(), 2**53 + 1])
    return schema


def with_other_meaning(schema: Schema, choices: Random) -> Schema:
    """Changes one attribute."""
    schema = copy.deepcopy(schema)
    kind, part = choices.choice(list(objects(schema)))
    if part.get("logicalType") == "decimal":
        part["scale"] = part.get("scale", 0) + 1
    elif kind == "field" and "default" in part and choices.random() < 0.5:
        del part["default"]
    elif kind == "field" and type(part.get("default")) in (int, float):
        part["default"] = -part["default"]
    else:
        name, values = choices.choice(list((MEANING.get(kind, {}) | CUSTOM).items()))
        others = [it for it in values if name not in part or part[name] != it]
        if others:
            part[name] = choices.choice(others)
        else:
            del part[name]
    return schema


def with_noise(schema: Schema, choices: Random) -> str:
    schema = copy.deepcopy(schema)
    for kind, part in list(objects(schema)):
        for name, value in NOISE.get(kind, UNNAMED).items():
            if choices.random() < 0.3:
                part.setdefault(name, value)
    return json.dumps(schema)


def look_up(subject: str, text: str) -> int | None:
    status, found = api.call("POST", f"/subjects/{subject}", {"schema": text})
    assert status in (200, 404), f"PROGLOG_SEED={SEED}: {text}: {found}"
    return found.get("id")


def compare(name: str, printer: Printer, n_schemas: int) -> None:
    choices = Random(SEED)
    texts = []
    for _ in range(n_schemas):
        seed = choices.random()
        schema, reshaped = (with_meaning(it, Random(seed)) for it in avro_pair(choices))
        texts += [with_noise(it, choices) for it in (schema, reshaped, with_other_meaning(schema, choices))]
    printed = printer(texts)

    n_new_spellings = 0
    for at in range(0, len(texts), 3):
        ids = set()
        others = texts[at + 1 : at + 3] + printed[at + 1 : at + 3]
        # A sink looks up what it has printed, and a moved producer looks up what the old registry has printed.
        for side, (stored, sought) in enumerate([(texts[at], printed[at]), (printed[at], texts[at])]):
            subject = f"{name}-{at}-{side}"
            stored_id = api.register(subject, stored)
            ids.add(stored_id)
            assert look_up(subject, sought) == stored_id, f"PROGLOG_SEED={SEED}: {sought} misses {stored}"
            for other in others:
                assert look_up(subject, other) is None, f"PROGLOG_SEED={SEED}: {other} finds {stored}"
        n_new_spellings += len(ids) - 1
    print(f"{name}: {n_new_spellings} of {n_schemas} schemas were printed in a spelling with another id")
    assert n_new_spellings > n_schemas / 2


def print_in_python(texts: list[str]) -> list[str]:
    with warnings.catch_warnings(action="ignore"):
        return [str(avro.schema.parse(text)) for text in texts]


def check_what_pythons_avro_prints_is_found() -> None:
    with api.server():
        compare("python", print_in_python, 60)
