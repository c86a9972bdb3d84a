"""A record that Python's serializer writes is read as its own type, however a client counts nested messages.

All messages have a field of the same number and type, so the bytes of a record fit each of them. Before the serializer
registers its descriptor, the subject may already have another spelling of the file. PROGLOG_SEED chooses other files.
"""

import base64
import io
import json
import os
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import count
from random import Random

import fastavro
from api import ok, register, server
from broker import WITH_NODE_MODULES, produce
from clients import new_client
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from google.protobuf import message_factory
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from programs import GRPC, run
from protobuf_formats import PARSE_AS_KAFKAJS, protoc
from serializers import of_value

from decoding import parsed

SEED = int(os.environ.get("PROGLOG_SEED", 1))
N_FILES = 12


@dataclass
class Declared:
    """A message. Its parts are nested messages, the names of its maps, and the numbers of its enums."""

    name: str
    parts: list["Declared | str | int"]


def random_message(choices: Random, numbers: Iterator[int], depth: int) -> Declared:
    kinds: list[Callable[[], Declared | str | int]] = [lambda: f"map{next(numbers)}", lambda: next(numbers)]
    kinds += [lambda: random_message(choices, numbers, depth - 1)] * (2 if depth else 0)
    return Declared(f"M{next(numbers)}", [choices.choice(kinds)() for _ in range(choices.randint(depth, depth + 3))])


def spelled(message: Declared, spelling: str) -> str:
    parts = message.parts
    if spelling.startswith("maps"):
        parts = sorted(parts, key=lambda it: isinstance(it, str), reverse=spelling == "maps-first")
    lines = [f"int32 of{message.name} = 1;"]
    for part in parts:
        if isinstance(part, Declared):
            lines.append(spelled(part, spelling))
        elif isinstance(part, int):
            lines.append(f"enum E{part} {{ V{part} = 0; }}")
        elif spelling in ("java", "karapace"):
            option = "option map_entry = true;" if spelling == "java" else ""
            lines.append(f"repeated {part.title()}Entry {part} = {int(part[3:]) + 2};")
            lines.append(f"message {part.title()}Entry {{ {option} string key = 1; string value = 2; }}")
        else:
            lines.append(f"map<string, string> {part} = {int(part[3:]) + 2};")
    return f"message {message.name} {{ {' '.join(lines)} }}"


def full_names(scope: str, parts: list) -> Iterator[str]:
    for part in parts:
        if isinstance(part, Declared):
            yield f"{scope}.{part.name}"
            yield from full_names(f"{scope}.{part.name}", part.parts)


def write_topics() -> dict[str, dict[str, bytes]]:
    """Returns the records of each topic, by the full names of their types."""
    choices, numbers = Random(SEED), count()
    files = {f"p{n}": [random_message(choices, numbers, 2) for _ in range(2)] for n in range(N_FILES)}

    def text(package: str, spelling: str) -> str:
        return f'syntax = "proto3"; package {package}; ' + " ".join(spelled(it, spelling) for it in files[package])

    pool = DescriptorPool()
    for file in protoc("written", {f"{package}.proto": text(package, "source") for package in files}).values():
        pool.Add(file)

    topics: dict[str, dict[str, bytes]] = {}
    for package, messages in files.items():
        for earlier in "none", "source", "maps-first", "maps-last", "java", "karapace":
            topic = f"{package}-{earlier}"
            if earlier != "none":
                register(f"{topic}-value", text(package, earlier), "PROTOBUF")
            client = new_client()
            topics[topic] = {}
            for name in full_names(package, messages):
                kind = message_factory.GetMessageClass(pool.FindMessageTypeByName(name))
                message = kind(**{f"of{kind.DESCRIPTOR.name}": 7})
                topics[topic][name] = ProtobufSerializer(kind, client)(message, of_value(topic))
    return topics


def id_and_indexes(record: bytes) -> tuple[int, list[int]]:
    rest = io.BytesIO(record[5:])
    indexes = [fastavro.schemaless_reader(rest, "int") for _ in range(fastavro.schemaless_reader(rest, "int"))]
    return int.from_bytes(record[1:5]), indexes or [0]


def in_descriptor(file: FileDescriptorProto, indexes: list[int]) -> str:
    """The rule of Python's client, and of all that compile the text."""
    names, messages = [file.package], file.message_type
    for index in indexes:
        names.append(messages[index].name)
        messages = messages[index].nested_type
    return ".".join(names)


def in_text(text: str, indexes: list[int]) -> str:
    """The rule of Java's client, which counts only the messages that the text declares."""
    blocks: list[list] = [[]]
    for name, bracket in re.findall(r"(?:\bmessage (\w+) *)?([{}])", text):
        if bracket == "}":
            blocks.pop()
            continue
        blocks.append([])
        if name:
            blocks[-2].append((name, blocks[-1]))
    names, messages = re.findall(r"package (\w+);", text), blocks[0]
    for index in indexes:
        name, messages = messages[index]
        names.append(name)
    return ".".join(names)


def check_a_nested_record_is_read_as_its_own_type() -> None:
    with server():
        topics = write_topics()
        texts = {}
        for topic, records in topics.items():
            (schema_id,) = {id_and_indexes(record)[0] for record in records.values()}
            text = ok("GET", f"/schemas/ids/{schema_id}")["schema"]
            serialized = ok("GET", f"/schemas/ids/{schema_id}?format=serialized")["schema"]
            file = FileDescriptorProto.FromString(base64.b64decode(serialized))
            for name, record in records.items():
                indexes = id_and_indexes(record)[1]
                assert in_text(text, indexes) == in_descriptor(file, indexes) == name, f"seed {SEED}: {topic}: {text}"
            assert register(f"{topic}-value", text, "PROTOBUF") == schema_id, f"seed {SEED}: {topic}"
            if topic.endswith("-none"):
                texts[topic] = text

        written = [(name, record) for records in topics.values() for name, record in records.items()]
        produce("all", [{"value": record} for _, record in written])
        shown = parsed(run(f"proglog read --topic all --decode --format json --server {GRPC} 2>notes"))

    n_decoded = 0
    for (name, _), line in zip(written, shown, strict=True):
        decoded = line["decoded"]
        if decoded.get("value") == {f"of{name.rsplit('.', 1)[1]}": 7}:
            n_decoded += 1
        else:
            assert name in json.dumps(decoded.get("value_error") or decoded.get("value_warning")), (SEED, name, line)
    assert n_decoded > len(written) / 2

    assert any("Placeholder" in text for text in texts.values())
    compiled = protoc("printed", {f"{topic}.proto": text for topic, text in texts.items()})
    for topic in texts:
        for name, record in topics[topic].items():
            assert in_descriptor(compiled[f"{topic}.proto"], id_and_indexes(record)[1]) == name, f"seed {SEED}: {topic}"
    run(f'{WITH_NODE_MODULES} node -e "{PARSE_AS_KAFKAJS}"', json.dumps(list(texts.values())))
    print(f"{len(written)} records")
