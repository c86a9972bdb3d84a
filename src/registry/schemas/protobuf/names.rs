//! The names that Protobuf derives or spells, for texts, descriptors and errors.

use prost_reflect::prost_types::field_descriptor_proto::Type;

use crate::decoding::protobuf::{Kind, ProtoSchema};

/// A text has no file name, so this stands for it in errors and in its descriptor.
pub(super) const FILE_NAME: &str = "schema";

/// The name of a field in JSON, unless an option sets another: `order_id` becomes `orderId`.
pub(super) fn json_name(field_name: &str) -> String {
    let mut words = field_name.split('_');
    let mut name = words.next().unwrap_or_default().to_owned();
    for word in words {
        let mut letters = word.chars();
        name.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        name.extend(letters);
    }
    name
}

/// The message that stands for an entry of a map: `order_ids` has `OrderIdsEntry`.
pub(super) fn entry_name(field_name: &str) -> String {
    json_name(&format!("_{field_name}")) + "Entry"
}

pub(super) const fn keyword(scalar: Type) -> &'static str {
    match scalar {
        Type::Double => "double",
        Type::Float => "float",
        Type::Int32 => "int32",
        Type::Int64 => "int64",
        Type::Uint32 => "uint32",
        Type::Uint64 => "uint64",
        Type::Sint32 => "sint32",
        Type::Sint64 => "sint64",
        Type::Fixed32 => "fixed32",
        Type::Fixed64 => "fixed64",
        Type::Sfixed32 => "sfixed32",
        Type::Sfixed64 => "sfixed64",
        Type::Bool => "bool",
        Type::String => "string",
        Type::Bytes => "bytes",
        Type::Group => "group",
        Type::Message => "message",
        Type::Enum => "enum",
    }
}

/// The keyword of a scalar, or the full name of an enum or a message.
pub(super) fn type_name<'a>(schema: &'a ProtoSchema, kind: Kind<'a>) -> &'a str {
    match kind {
        Kind::Scalar(scalar) => keyword(scalar),
        Kind::Enum(values) => &values.full_name,
        Kind::Message(message) => schema.name(message),
    }
}

/// The type that a descriptor has for this kind.
pub(super) const fn descriptor_type(kind: Kind<'_>, is_group: bool) -> Type {
    match kind {
        Kind::Scalar(scalar) => scalar,
        Kind::Enum(_) => Type::Enum,
        Kind::Message(_) if is_group => Type::Group,
        Kind::Message(_) => Type::Message,
    }
}
