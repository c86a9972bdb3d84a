"""Wherever the registry allows a change of a Protobuf schema, `protobuf` reads the old records with the same values.

The records hold only values that the reader's types can hold, too. Protobuf leaves that to whoever changes a type.
"""

import copy
import dataclasses
from collections import Counter
from random import Random

from api import ok, register, server
from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass
from protobuf_formats import SEED, in_base64, protoc

KEYS = "int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string".split()
MESSAGES = ["A", "B"]
TYPES = [*KEYS, "float", "double", "bytes", "E", *MESSAGES * 2]
NUMBERS = range(1, 7)
N_RECORDS = 12
INTEGERS = {
    FieldDescriptor.CPPTYPE_BOOL: range(2),
    FieldDescriptor.CPPTYPE_ENUM: range(3),
    FieldDescriptor.CPPTYPE_INT32: range(-(2**31), 2**31),
    FieldDescriptor.CPPTYPE_INT64: range(-(2**63), 2**63),
    FieldDescriptor.CPPTYPE_UINT32: range(2**32),
    FieldDescriptor.CPPTYPE_UINT64: range(2**64),
}


@dataclasses.dataclass
class Field:
    name: str
    kind: str
    # A label, `map` or the name of a `oneof`.
    shape: str
    key: str


Messages = dict[str, dict[int, Field]]


def random_field(choices: Random, number: int) -> Field:
    shape = choices.choice(["", "", "optional", "required", "repeated", "map", "x", "x", "y"])
    return Field(f"{choices.choice('fg')}{number}", choices.choice(TYPES), shape, choices.choice(KEYS))


def changed(choices: Random, original: Messages) -> Messages:
    messages = copy.deepcopy(original)
    for _ in range(choices.randint(1, 3)):
        fields, number = messages[choices.choice(MESSAGES)], choices.choice(NUMBERS)
        other = random_field(choices, number)
        part = choices.choice(["name", "kind", "kind", "shape", "shape", "key", "all"])
        if number not in fields:
            fields[number] = other
        elif part == "all":
            del fields[number]
        else:
            setattr(fields[number], part, getattr(other, part))
    return messages


def as_text(messages: Messages, package: str, is_proto3: bool) -> str:
    lines = [f'syntax = "proto{3 if is_proto3 else 2}"; package {package}; enum E {{ E0 = 0; E1 = 1; E2 = 2; }}']
    for name, fields in messages.items():
        groups = {"": "", "x": "", "y": ""}
        for number, field in fields.items():
            label = field.shape
            # A required message could contain itself.
            if label == "" or (label == "required" and (is_proto3 or field.kind in MESSAGES)):
                label = "" if is_proto3 else "optional"
            starts = {"map": f"map<{field.key}, {field.kind}>", "x": field.kind, "y": field.kind}
            start = starts.get(label, f"{label} {field.kind}")
            groups[label if label in groups else ""] += f"{start} {field.name} = {number}; "
        body = "".join(f"oneof {oneof} {{ {it}}} " if oneof and it else it for oneof, it in groups.items())
        lines.append(f"message {name} {{ {body}}}")
    return "\n".join(lines)


def is_map(field: FieldDescriptor) -> bool:
    return bool(field.message_type and field.message_type.GetOptions().map_entry)


def scalar(choices: Random, field: FieldDescriptor, read_as: FieldDescriptor | None) -> object:
    if field.cpp_type == field.CPPTYPE_STRING:
        text = choices.choice(["", "a", "Müller"])
        return text if field.type == field.TYPE_STRING else text.encode()
    if (ours := INTEGERS.get(field.cpp_type)) is None:
        return choices.choice([0.0, 1.0, -2.5])
    theirs = INTEGERS.get(read_as.cpp_type, ours) if read_as else ours
    candidates = [0, 1, 2, -1, 300, *(end for it in (ours, theirs) for end in (it[0], it[-1]))]
    value = choices.choice([it for it in candidates if it in ours and it in theirs])
    return bool(value) if field.type == field.TYPE_BOOL else value


def counterpart(reader: Descriptor | None, number: int) -> tuple[FieldDescriptor | None, Descriptor | None]:
    """The reader's field of this number, and the message that is its type."""
    field = reader.fields_by_number.get(number) if reader else None
    return field, field.message_type if field else None


def fill(choices: Random, message: Message, reader: Descriptor | None, depth: int) -> None:
    message.SetInParent()
    for field in choices.sample(list(message.DESCRIPTOR.fields), len(message.DESCRIPTOR.fields)):
        if not field.is_required and (choices.random() < 0.3 or (field.message_type and depth == 0)):
            continue
        content, (read_as, inner) = getattr(message, field.name), counterpart(reader, field.number)
        for _ in range(2 if field.is_repeated else 1):
            if is_map(field):
                key_field, value_field = field.message_type.fields
                key = scalar(choices, key_field, counterpart(inner, 1)[0])
                if value_field.message_type:
                    fill(choices, content[key], counterpart(inner, 2)[1], depth - 1)
                else:
                    content[key] = scalar(choices, value_field, counterpart(inner, 2)[0])
            elif field.message_type:
                fill(choices, content.add() if field.is_repeated else content, inner, depth - 1)
            elif field.is_repeated:
                content.append(scalar(choices, field, read_as))
            else:
                setattr(message, field.name, scalar(choices, field, read_as))


def values(message: Message, field: FieldDescriptor) -> list:
    """A map gives its keys and values in turn."""
    content = getattr(message, field.name)
    if is_map(field):
        return [it for key in sorted(content) for it in (key, content[key])]
    if field.is_repeated:
        return list(content)
    return [content] if not field.has_presence or message.HasField(field.name) else []


def is_same(written: object, read: object) -> bool:
    if not isinstance(written, Message) or not isinstance(read, Message):
        ours, theirs = (it.encode() if isinstance(it, str) else it for it in (written, read))
        return ours == theirs
    for field, _ in written.ListFields():
        if read_as := read.DESCRIPTOR.fields_by_number.get(field.number):
            ours, theirs = values(written, field), values(read, read_as)
            if len(ours) != len(theirs) or not all(map(is_same, ours, theirs)):
                return False
    return True


def reads_all(choices: Random, writer: Descriptor, reader: Descriptor) -> bool:
    for _ in range(N_RECORDS):
        written = GetMessageClass(writer)()
        fill(choices, written, reader, depth=2)
        try:
            read = GetMessageClass(reader).FromString(written.SerializeToString())
        except DecodeError:
            return False
        if not read.IsInitialized() or not is_same(written, read):
            return False
    return True


def compare_pairs(n_pairs: int) -> None:
    choices = Random(SEED)
    old_texts, new_texts = {}, {}
    for n in range(n_pairs):
        old = {name: {it: random_field(choices, it) for it in choices.sample(NUMBERS, 4)} for name in MESSAGES}
        is_proto3 = choices.random() < 0.5
        old_texts[f"p{n}.proto"] = as_text(old, f"p{n}", is_proto3)
        new_texts[f"p{n}.proto"] = as_text(changed(choices, old), f"p{n}", is_proto3 != (choices.random() < 0.1))
    old_files, new_files = protoc("old", old_texts), protoc("new", new_texts)

    outcomes = Counter()
    with server():
        for name, old_text in old_texts.items():
            register(name, choices.choice([old_text, in_base64(old_files[name])]), "PROTOBUF")
            new = {"schema": choices.choice([new_texts[name], in_base64(new_files[name])]), "schemaType": "PROTOBUF"}
            is_allowed = ok("POST", f"/compatibility/subjects/{name}/versions/latest", new)["is_compatible"]
            writer, reader = (DescriptorPool().Add(it[name]).message_types_by_name for it in (old_files, new_files))
            is_read = all(reads_all(choices, writer[it], reader[it]) for it in MESSAGES)
            assert is_read or not is_allowed, f"seed {SEED}:\n{new_texts[name]}\nmisreads\n{old_text}"
            outcomes["allowed" if is_allowed else "rejected but read" if is_read else "rejected and misread"] += 1
    print(dict(outcomes))
    assert min(outcomes["allowed"], outcomes["rejected and misread"]) > n_pairs // 5


def check_protobuf_reads_what_the_check_allows() -> None:
    compare_pairs(150)


def check_protobuf_reads_what_the_check_allows_at_length() -> None:
    compare_pairs(3000)
