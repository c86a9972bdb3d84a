//! What a file declares, apart from its options and its spelling. A text and its descriptor have the same outline.

use std::collections::HashMap;

use super::names::{descriptor_type, keyword, type_name};
use crate::decoding::protobuf::{MessageId, ProtoField, ProtoSchema};

/// The outline of the schema's own file. Names are quoted, since those of a descriptor can be any text.
pub(super) fn outline(schema: &ProtoSchema) -> String {
    outline_with(schema, |id| schema.message(id).is_map_entry)
}

/// `is_entry` says which messages count as the entries of maps.
pub(super) fn outline_with(schema: &ProtoSchema, is_entry: impl Fn(MessageId) -> bool) -> String {
    let file = &schema.files[0];
    let mut lines = vec![format!("package {:?}", file.package)];
    // The order of the messages decides their indexes. Registries reorder all else, including the entries of maps.
    let mut unordered = Vec::new();
    for (index, message) in file.messages.iter().enumerate() {
        let mut line = format!("message {:?}", message.full_name);
        // A `oneof` is known by its lowest number.
        let mut oneofs = HashMap::new();
        for field in &message.fields {
            let oneof = field.oneof.map(|index| *oneofs.entry(index).or_insert(field.number));
            line += &format!(", {} {oneof:?}", field_outline(schema, field));
        }
        if is_entry(MessageId { file: 0, index }) {
            unordered.push(format!("entry {line}"));
        } else {
            lines.push(line);
        }
    }

    unordered.extend(file.enums.iter().map(|it| format!("enum {:?} {:?}", it.full_name, it.names)));
    for (message, field) in schema.extensions_of(0) {
        unordered.push(format!(
            "extend {:?} {}",
            schema.name(message),
            field_outline(schema, field)
        ));
    }

    unordered.sort();
    lines.extend(unordered);
    lines.join("\n")
}

fn field_outline(schema: &ProtoSchema, field: &ProtoField) -> String {
    let kind = schema.kind(0, field);
    let label = [field.is_repeated, field.is_required, field.is_optional];
    let keyword = keyword(descriptor_type(kind, field.is_group()));
    format!("{label:?} {keyword} {:?} {:?} {}", type_name(schema, kind), field.name, field.number)
}
