"""Random Protobuf files and messages, with every scalar and every well-known type, and their extreme values."""

import math
from random import Random

from generated_avro import integers, primitives
from google.protobuf import message_factory
from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message

KEYS = "int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string".split()
WRAPPERS = [f"{name}Value" for name in "Double Float Int64 UInt64 Int32 UInt32 Bool String Bytes".split()]
OTHERS = "Any Api Duration Empty Enum FieldMask ListValue SourceContext Struct Timestamp Type Value".split()
WELL_KNOWN = [f"google.protobuf.{name}" for name in WRAPPERS + OTHERS]
IMPORTS = "any api duration empty field_mask source_context struct timestamp type wrappers".split()
TYPES = [*KEYS, "float", "double", "bytes", *WELL_KNOWN, "google.protobuf.NullValue"]
TYPES += ["State", "Shared", "Inner", "Outer", "Outer.Inner", ".shop.Inner"]

# `Inner` is declared both here and in `Outer`, so the scope of a field decides which one it has.
COMMON = 'syntax = "proto3"; package shop; message Shared { sint32 id = 1; } message Inner { string outside = 1; }'


def fields(choices: Random, types: list[str], is_proto3: bool) -> str:
    numbers = choices.sample([*range(1, 99), 2047, 2048, 2**29 - 1], len(types))
    lines, oneof = [], []
    for number, kind in zip(numbers, types, strict=True):
        singular = f"{'' if is_proto3 else 'optional'} {kind}"
        form = choices.choice([singular] * 3 + [f"optional {kind}", f"repeated {kind}", "map", "oneof"])
        start = {"map": f"map<{choices.choice(KEYS)}, {kind}>", "oneof": kind}.get(form, form)
        is_packable = form.startswith("repeated") and kind in KEYS[:-1]
        option = f"packed = {choices.choice(['true', 'false'])}" if is_packable else "deprecated = false"
        (oneof if form == "oneof" else lines).append(f"{start} field_{number} = {number} [{option}];")
    return "\n".join(lines + (["oneof choice {", *oneof, "}"] if oneof else []))


def file(choices: Random, package: str, is_proto3: bool) -> str:
    imports = "".join(f'import "google/protobuf/{name}.proto";' for name in IMPORTS)
    of_proto2 = """repeated group Part = 100 { required int32 id = 1 [default = 7]; optional Outer outer = 2; }
        extensions 200 to 299; extend Outer { optional State added = 200; repeated Shared more = 201; }"""
    return f"""syntax = "proto{3 if is_proto3 else 2}"; package {package}; import "common.proto"; {imports}
    enum State {{ NEW = 0; LOWEST = -2147483648; HIGHEST = 2147483647; }}
    message Outer {{
        message Inner {{ {fields(choices, choices.sample(TYPES, 5), is_proto3)} }}
        reserved 150 to 160; // option x = "not one";
        {fields(choices, TYPES, is_proto3)}
        {"" if is_proto3 else of_proto2}
    }}
    message Second {{ {fields(choices, choices.sample(TYPES, 12), is_proto3)} }}"""


class Messages:
    def __init__(self, choices: Random) -> None:
        self.choices = choices
        of_avro = primitives(choices)
        self.bytes = of_avro["bytes"]
        self.scalars = {
            FieldDescriptor.CPPTYPE_BOOL: of_avro["boolean"],
            FieldDescriptor.CPPTYPE_INT32: of_avro["int"],
            FieldDescriptor.CPPTYPE_INT64: of_avro["long"],
            FieldDescriptor.CPPTYPE_UINT32: integers(choices, 0, 2**32 - 1),
            FieldDescriptor.CPPTYPE_UINT64: integers(choices, 0, 2**64 - 1),
            FieldDescriptor.CPPTYPE_FLOAT: of_avro["float"],
            FieldDescriptor.CPPTYPE_DOUBLE: of_avro["double"],
            FieldDescriptor.CPPTYPE_STRING: of_avro["string"],
        }
        self.instants = integers(choices, -62_135_596_800, 253_402_300_799)
        self.durations = integers(choices, 0, 315_576_000_000)
        self.packable: list[Descriptor] = []

    def scalar(self, field: FieldDescriptor) -> object:
        if enum := field.enum_type:
            has_unknown = not enum.is_closed and enum.name != "NullValue"
            return self.choices.choice([value.number for value in enum.values] + [77] * has_unknown)
        return self.bytes() if field.type == field.TYPE_BYTES else self.scalars[field.cpp_type]()

    def new(self, descriptor: Descriptor, depth: int) -> Message:
        message = message_factory.GetMessageClass(descriptor)()
        self.fill(message, depth)
        return message

    def fill(self, message: Message, depth: int) -> None:
        choices, descriptor = self.choices, message.DESCRIPTOR
        nanos = choices.choice([0, 1, 1000, 120_000_000, 999_999_999])
        message.SetInParent()
        match descriptor.full_name.removeprefix("google.protobuf."):
            case "Timestamp":
                message.seconds, message.nanos = self.instants(), nanos
            case "Duration":
                sign = choices.choice([1, -1])
                message.seconds, message.nanos = sign * self.durations(), sign * nanos
            case "FieldMask":
                message.paths.extend(choices.sample(["a", "user.display_name", "x1_y"], choices.randrange(4)))
            case "Any":
                if choices.random() < 0.9:
                    message.Pack(self.new(choices.choice(self.packable), depth - 1))
            case name:
                extensions = sorted(descriptor.file.pool.FindAllExtensions(descriptor), key=lambda it: it.number)
                all_fields = [*descriptor.fields, *extensions]
                for field in choices.sample(all_fields, len(all_fields)):
                    if field.is_required or (choices.random() < 0.7 and (depth > 0 or not field.message_type)):
                        self.set(message, field, depth - 1)
                # Protobuf's printer rejects these.
                if name == "Value" and not math.isfinite(message.number_value):
                    message.Clear()

    def set(self, message: Message, field: FieldDescriptor, depth: int) -> None:
        content = message.Extensions[field] if field.is_extension else getattr(message, field.name)
        for _ in range(self.choices.randrange(4) if field.is_repeated else 1):
            if field.message_type and field.message_type.GetOptions().map_entry:
                key, value = field.message_type.fields
                if value.message_type:
                    self.fill(content[self.scalar(key)], depth)
                else:
                    content[self.scalar(key)] = self.scalar(value)
            elif field.message_type:
                self.fill(content.add() if field.is_repeated else content, depth)
            elif field.is_repeated:
                content.append(self.scalar(field))
            elif field.is_extension:
                message.Extensions[field] = self.scalar(field)
            else:
                setattr(message, field.name, self.scalar(field))
