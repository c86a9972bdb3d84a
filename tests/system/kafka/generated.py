"""`read --decode` agrees with confluent-kafka's deserializers and Protobuf's JSON printer on generated records.

PROGLOG_SEED chooses other schemas and values.
"""

import base64
import io
import json
import os
import struct
from collections.abc import Callable
from pathlib import Path
from random import Random

import fastavro
import generated_protobuf
from broker import ROOT
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from generated_avro import Schemas
from google.protobuf import descriptor_pb2, json_format
from google.protobuf.descriptor_pool import DescriptorPool
from programs import run
from serializers import BY_TOPIC, avro_record

from decoding import PARSERS

SEED = int(os.environ.get("PROGLOG_SEED", 1))
N_VALUES = 12
N_FILES = 6
PADDING = b"padding"

# The id comes before the value, or in a header.
SETTINGS = [BY_TOPIC, {**BY_TOPIC, "schema.id.serializer": header_schema_id_serializer}]


def narrowed(number: float) -> float | None:
    return struct.unpack("f", struct.pack("f", number))[0] if abs(number) <= 3.4028235e38 else None


def is_same_number(ours: float, theirs: float) -> bool:
    """A float of 32 bits is printed with at most nine digits, and printers choose different ones."""
    ours_is_short, theirs_is_short = (float(f"{it:.9g}") == it for it in (ours, theirs))
    if ours_is_short and narrowed(theirs) and (theirs_is_short or narrowed(theirs) == theirs):
        return narrowed(ours) == narrowed(theirs)
    return repr(ours) == repr(theirs)


def assert_same(ours: object, theirs: object, path: str) -> None:
    if isinstance(theirs, list) and isinstance(ours, list):
        ours, theirs = dict(enumerate(ours)), dict(enumerate(theirs))
    if isinstance(theirs, dict):
        is_same = isinstance(ours, dict) and ours.keys() == theirs.keys()
    elif isinstance(theirs, float):
        is_number = isinstance(ours, float) or ours in ("NaN", "Infinity", "-Infinity")
        is_same = is_number and is_same_number(float(ours), theirs)
    elif parse := PARSERS.get(type(theirs)):
        is_same = isinstance(ours, str) and parse(ours) == theirs
    else:
        is_same = (type(ours), ours) == (type(theirs), theirs)
    assert is_same, f"WRONG VALUE with PROGLOG_SEED={SEED} at {path}: {ours!r:.500} is not {theirs!r:.500}"
    for name in theirs if isinstance(theirs, dict) else []:
        assert_same(ours[name], theirs[name], f"{path}/{name}")


def binary(data: bytes) -> dict:
    return {"value": base64.b64encode(data).decode()}


def store(topic: str, records: list[dict]) -> None:
    lines = "".join(json.dumps(record) + "\n" for record in records)
    run(f"proglog -d data topics create {topic} && proglog -d data append --topic {topic} --format json", lines)


def schema_record(subject: str, version: int, **value: object) -> dict:
    return {"key": json.dumps({"keytype": "SCHEMA", "subject": subject, "version": version}), "text": json.dumps(value)}


def store_schemas(topic: str, client: SchemaRegistryClient, convert: Callable[[str], str] = str) -> None:
    records = []
    for subject in client.get_subjects():
        for version in client.get_versions(subject):
            found = client.get_version(subject, version)
            value = found.schema.to_dict() | {"schema": convert(found.schema.schema_str)}
            records.append(schema_record(subject, version, id=found.schema_id, guid=found.guid, **value))
    store(topic, records)


def round_trip(value: object, topic: str, write: Callable, read: Callable) -> tuple[dict, object]:
    """Returns the record of a value, and what the deserializer makes of it."""
    context = SerializationContext(topic, MessageField.VALUE, [])
    data = write(value, context)
    headers = [{"name": name, **binary(content)} for name, content in context.headers]
    return {"value": None} if data is None else {"headers": headers, **binary(data)}, read(data, context)


def decoded(flags: str = "") -> list[dict]:
    lines = run(f"proglog -d data read --topic all --decode --format json {flags}").split("\n")[:-1]
    return [json.loads(line).get("decoded", {"value": None}) for line in lines]


def is_also_plain_avro(value: object) -> bool:
    """Whether bytes begin with their own length, so that a serializer of plain Avro could have written them."""
    try:
        stream = io.BytesIO(value)
        fastavro.schemaless_reader(stream, "bytes")
        return not stream.read()
    except (EOFError, TypeError, ValueError):
        return False


def check_generated_avro_equals_the_deserializer() -> None:
    client = SchemaRegistryClient.new_client({"url": "mock://"})
    deserialize = AvroDeserializer(client, conf=BY_TOPIC)

    def read(data: bytes | None, context: SerializationContext) -> object:
        if data is None or len(data) > 5:
            return deserialize(data, context)
        # The deserializer rejects short records of its own serializer. It ignores padding, unless it returns all bytes.
        padded = deserialize(data + PADDING, context)
        return padded.removesuffix(PADDING) if isinstance(padded, bytes) else padded

    cases = []
    for number, (schema, value) in enumerate(Schemas(Random(SEED)).all(n_rounds=15)):
        # At the top level, the serializer takes only bytes for a decimal in bytes.
        if isinstance(schema, dict) and schema["type"] == "bytes":
            schema = [schema]
        writers = [AvroSerializer(client, json.dumps(schema), conf=settings) for settings in SETTINGS]
        cases += [(schema, *round_trip(value(), f"t{number}", writers[n % 2], read)) for n in range(N_VALUES)]
    store_schemas("_schemas", client)
    store("all", [record for _, record, _ in cases])
    for ours, (schema, _, theirs) in zip(decoded(), cases, strict=True):
        if schema == "bytes" and "value_error" in ours:
            assert "fits both" in ours["value_error"] and is_also_plain_avro(theirs), (SEED, ours, theirs)
        else:
            assert_same(ours.get("value", ours), theirs, f"{schema!s:.300}")
    print(f"{len(cases)} records")


def compiled(texts: dict[str, str]) -> DescriptorPool:
    for name, text in texts.items():
        Path(name).write_text(text)
    run(f"python -m grpc_tools.protoc -I. --include_imports --descriptor_set_out=all.desc {' '.join(texts)}")
    pool = DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(Path("all.desc").read_bytes()).file:
        pool.Add(file)
    return pool


def check_generated_protobuf_equals_its_json_printer() -> None:
    choices = Random(SEED)
    texts = {f"p{n}.proto": generated_protobuf.file(choices, f"shop.p{n}", n % 3 > 0) for n in range(N_FILES)}
    texts["common.proto"] = generated_protobuf.COMMON
    pool = compiled(texts)
    client = SchemaRegistryClient.new_client({"url": "mock://"})
    messages = generated_protobuf.Messages(choices)
    well_known = [pool.FindMessageTypeByName(name) for name in generated_protobuf.WELL_KNOWN]
    names = [f"shop.p{n}.{name}" for n in range(N_FILES) for name in ("Outer", "Outer.Inner", "Second")]
    cases = []
    for descriptor in well_known + [pool.FindMessageTypeByName(name) for name in names]:
        messages.packable = well_known + [descriptor] * 5
        values = [messages.new(descriptor, depth=2) for _ in range(N_VALUES)]
        writers = [ProtobufSerializer(type(values[0]), client, settings) for settings in SETTINGS]
        read = ProtobufDeserializer(type(values[0]), BY_TOPIC)
        cases += [round_trip(value, descriptor.full_name, writers[n % 2], read) for n, value in enumerate(values)]
    store("all", [record for record, _ in cases])

    # The serializer registers descriptors, and most registries store texts.
    def as_text(encoded: str) -> str:
        return texts.get(descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(encoded)).name, encoded)

    store_schemas("descriptors", client)
    store_schemas("texts", client, as_text)
    for flags in "descriptors", "texts", "texts --print-defaults":
        options = {"preserving_proto_field_name": True, "always_print_fields_with_no_presence": "defaults" in flags}
        for ours, (_, message) in zip(decoded(f"--schemas-topic {flags}"), cases, strict=True):
            theirs = json_format.MessageToDict(message, descriptor_pool=pool, **options)
            assert_same(ours.get("value", ours), theirs, f"{flags}: {message.DESCRIPTOR.full_name}")
            assert_same(ours["value_type"], message.DESCRIPTOR.full_name, flags)
    print(f"{len(cases)} records")


def check_records_of_kafkajs_decode_or_get_a_note() -> None:
    order = {"id": 4711, "item": "tea"}
    proto = 'syntax = "proto3"; package shop; message Order { int32 id = 1; string item = 2; }'
    cases = [
        ("AVRO", json.dumps(avro_record("Order", id="int", item="string") | {"namespace": "shop"}), order),
        ("JSON", '{"type": "object"}', order),
        *(("PROTOBUF", proto, value) for value in (order, {"item": "tea"}, {})),
        # The client doesn't write which message it has used.
        ("PROTOBUF", proto + " message Refund { int32 cents = 1; string reason = 2; }", order),
    ]
    node = f"NODE_PATH={ROOT}/target/node/node_modules node {ROOT}/tests/system/kafka/kafkajs_registry.cjs"
    store("all", [{"value": line} for line in run(node, json.dumps(cases)).splitlines()])
    numbered = enumerate(cases, 1)
    store("_schemas", [schema_record("s", n, id=n, schemaType=kind, schema=text) for n, (kind, text, _) in numbered])
    *clear, unclear = decoded()
    assert [it.get("value", it) for it in clear] == [value for *_, value in cases[:-1]], clear
    assert "no message indexes" in unclear["value_error"], unclear
