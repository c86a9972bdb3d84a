"""A descriptor that the registry has printed, and a text that it has compiled, mean to `protoc` what was sent."""

import base64
import importlib
import json
import os
from collections.abc import MutableSequence
from pathlib import Path
from random import Random
from urllib.parse import quote

import generated_protobuf
import google
from api import ok, register, server
from broker import WITH_NODE_MODULES
from google.protobuf.descriptor_pb2 import DescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import Message
from programs import run

SEED = int(os.environ.get("PROGLOG_SEED", 1))
# The options that change how a record is encoded, or whether a file is valid.
ESSENTIAL_OPTIONS = {"map_entry", "packed", "allow_alias"}
PARSE_AS_KAFKAJS = "for (const text of JSON.parse(fs.readFileSync(0))) require('protobufjs').parse(text)"


def protoc(folder: str, texts: dict[str, str]) -> dict[str, FileDescriptorProto]:
    """Returns the files and those that they import, each after its imports."""
    for name, text in texts.items():
        Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
        Path(folder, name).write_text(text)
    run(f"cd {folder}; python -m grpc_tools.protoc -I. --include_imports -o all.desc {' '.join(texts)}")
    return {file.name: file for file in FileDescriptorSet.FromString(Path(folder, "all.desc").read_bytes()).file}


def in_base64(file: FileDescriptorProto) -> str:
    return base64.b64encode(file.SerializeToString()).decode()


def public_files() -> dict[str, FileDescriptorProto]:
    """The installed files of Protobuf, googleapis and Confluent, each after its imports."""
    paths = [path.relative_to(root) for root in google.__path__ for path in Path(root).rglob("*_pb2.py")]
    modules = sorted(".".join(["google", *path.with_suffix("").parts]) for path in paths)
    modules += [f"confluent_kafka.schema_registry.confluent.{name}_pb2" for name in ("meta", "type.decimal")]
    waiting = [importlib.import_module(name).DESCRIPTOR for name in modules]
    files = {}
    while waiting:
        if lacking := [it for it in waiting[-1].dependencies if it.name not in files]:
            waiting += lacking
        else:
            file = waiting.pop()
            files[file.name] = FileDescriptorProto.FromString(file.serialized_pb)
    return {name: file for name, file in files.items() if file.syntax != "editions"}


def fill_placeholders(messages: MutableSequence[DescriptorProto]) -> None:
    """Moves the message of each map and group back to the place that an empty message has kept for it."""
    by_name = {it.name: DescriptorProto.FromString(it.SerializeToString()) for it in messages}
    names = dict.fromkeys(name.removesuffix("_IndexPlaceholder") for name in by_name)
    del messages[:]
    messages.extend(by_name[name] for name in names)


def reduce(part: Message) -> None:
    """Clears the placeholders, the options that may be dropped, and the JSON names that follow from the names."""
    if isinstance(part, FileDescriptorProto | DescriptorProto):
        fill_placeholders(part.nested_type if isinstance(part, DescriptorProto) else part.message_type)
    if isinstance(part, FieldDescriptorProto):
        first, *others = part.name.split("_")
        if part.json_name == first + "".join(word[:1].upper() + word[1:] for word in others):
            part.ClearField("json_name")
    for field, value in part.ListFields():
        if field.name == "options":
            kept = {option.name: it for option, it in value.ListFields() if option.name in ESSENTIAL_OPTIONS}
            part.ClearField("options")
            for name, setting in kept.items():
                setattr(part.options, name, setting)
        elif field.message_type:
            for inner in value if field.is_repeated else [value]:
                reduce(inner)


def assert_same(ours: FileDescriptorProto, original: FileDescriptorProto) -> None:
    reduced = [FileDescriptorProto.FromString(file.SerializeToString()) for file in (ours, original)]
    for file in reduced:
        reduce(file)
    assert reduced[0] == reduced[1], f"seed {SEED}: {reduced[0]}\ndiffers from\n{reduced[1]}"


def register_file(prefix: str, file: FileDescriptorProto, schema: str) -> tuple[int, list[dict]]:
    """Returns the id and the references. Like Confluent's serializers, this skips the imports that registries know."""
    names = [name for name in file.dependency if not name.startswith(("google/protobuf/", "google/type/"))]
    references = [{"name": name, "subject": f"sent/{name}", "version": 1} for name in names]
    return register(quote(f"{prefix}/{file.name}", safe=""), schema, "PROTOBUF", references=references), references


def check_descriptors_are_printed_and_compiled_again() -> None:
    choices = Random(SEED)
    generated = {f"p{n}.proto": generated_protobuf.file(choices, f"shop.p{n}", n == 3) for n in (2, 3)}
    generated["common.proto"] = generated_protobuf.COMMON
    files = public_files()
    files |= {name: file for name, file in protoc("generated", generated).items() if name not in files}
    assert len(files) > 60, list(files)

    texts, pool = {}, DescriptorPool()
    with server():
        for name, file in files.items():
            sent_id, _ = register_file("sent", file, in_base64(file))
            texts[name] = ok("GET", f"/schemas/ids/{sent_id}")["schema"]
            text_id, references = register_file("printed", file, texts[name])
            sought = {"schema": in_base64(file), "schemaType": "PROTOBUF", "references": references}
            assert ok("POST", f"/subjects/{quote(f'printed/{name}', safe='')}", sought)["id"] == text_id, name

            serialized = ok("GET", f"/schemas/ids/{text_id}?format=serialized")["schema"]
            compiled = FileDescriptorProto.FromString(base64.b64decode(serialized))
            compiled.name = name
            assert_same(compiled, file)
            pool.Add(compiled)

    for name, file in protoc("printed", texts).items():
        assert_same(file, files[name])
    run(f'{WITH_NODE_MODULES} node -e "{PARSE_AS_KAFKAJS}"', json.dumps(list(texts.values())))
    print(f"{len(files)} files")
