"""The registry's verdicts on random pairs of Avro schemas and of JSON Schemas, against independent libraries.

The second schema of a pair is the first with a few random changes. PROGLOG_SEED chooses other pairs.
"""

import json
import os
from collections.abc import Callable
from random import Random

import api
import avro.schema
import jsonschema
from avro.compatibility import ReaderWriterCompatibilityChecker, SchemaCompatibilityType
from random_avro import avro_pair
from random_json import json_pair, json_value

SEED = int(os.environ.get("PROGLOG_SEED", "1"))
N_RECORDS = 40

# Takes the type, the reader and the writer, and returns whether the reader may follow the writer.
Judge = Callable[[str, str, str], bool]


def ask_registry(schema_type: str, reader: str, writer: str) -> bool:
    subject = f"pair-{hash(writer)}"
    api.register(subject, writer, schema_type)
    body = {"schema": reader, "schemaType": schema_type}
    return api.ok("POST", f"/compatibility/subjects/{subject}/versions/latest", body)["is_compatible"]


def compare_avro(judge: Judge, n_pairs: int) -> None:
    choices = Random(SEED)
    n_allowed = 0
    for _ in range(n_pairs):
        reader, writer = map(json.dumps, avro_pair(choices))
        theirs = ReaderWriterCompatibilityChecker().get_compatibility(*map(avro.schema.parse, (reader, writer)))
        is_allowed = judge("AVRO", reader, writer)
        assert is_allowed == (theirs.compatibility is SchemaCompatibilityType.compatible), (
            f"PROGLOG_SEED={SEED}: {is_allowed} for the reader {reader} and the writer {writer}: {theirs.messages}"
        )
        n_allowed += is_allowed
    print(f"Avro: {n_allowed} of {n_pairs} pairs are allowed")
    assert 0.2 < n_allowed / n_pairs < 0.8


def compare_json(judge: Judge, n_pairs: int) -> None:
    choices = Random(SEED)
    n_allowed = n_records = 0
    for _ in range(n_pairs):
        reader, writer = json_pair(choices)
        if not judge("JSON", json.dumps(reader), json.dumps(writer)):
            continue
        n_allowed += 1
        reads, writes = (jsonschema.validators.validator_for(it)(it).is_valid for it in (reader, writer))
        for record in filter(writes, (json_value(choices, writer, writer) for _ in range(N_RECORDS))):
            n_records += 1
            assert reads(record), (
                f"PROGLOG_SEED={SEED}: the reader {json.dumps(reader)} may follow the writer {json.dumps(writer)}, "
                f"but rejects its record {json.dumps(record)}"
            )
    print(f"JSON Schema: {n_allowed} of {n_pairs} pairs are allowed, and have read {n_records} records")
    assert 0.2 < n_allowed / n_pairs < 0.8
    assert n_records > n_allowed * N_RECORDS / 4


def check_avro_verdicts_equal_those_of_apache_avro() -> None:
    with api.server():
        compare_avro(ask_registry, 150)


def check_an_allowed_json_schema_accepts_the_old_records() -> None:
    with api.server():
        compare_json(ask_registry, 150)


def check_avro_and_json_verdicts_at_length() -> None:
    with api.server():
        compare_avro(ask_registry, 3000)
        compare_json(ask_registry, 3000)
