//! Writes a message by Protobuf's JSON mapping, with the field names of the `.proto`.
//!
//! `prost-reflect` writes the well-known types, such as `Timestamp`. It could write all others, too, but would put the
//! entries of a map in another order each time.

use prost_reflect::{DynamicMessage, Kind, MapKey, ReflectMessage, SerializeOptions, Value};

use crate::decoding::json::Json;

/// The message has to have passed `check`, which bounds the recursion.
pub(super) fn message(message: &DynamicMessage, json: &mut Json) -> Result<(), String> {
    if message.descriptor().package_name() == "google.protobuf" {
        let options = SerializeOptions::new().use_proto_field_name(true);
        let written =
            message.serialize_with_options(&mut serde_json::Serializer::new(json), &options);
        return written.map_err(|error| error.to_string());
    }
    json.raw("{");
    for (field, content) in message.fields() {
        entry(field.name(), content, &field.kind(), json)?;
    }
    for (extension, content) in message.extensions() {
        entry(extension.json_name(), content, &extension.kind(), json)?;
    }
    json.raw("}");
    Ok(())
}

fn entry(name: &str, content: &Value, kind: &Kind, json: &mut Json) -> Result<(), String> {
    json.separate();
    json.scalar(name);
    json.raw(":");
    value(content, kind, json)
}

fn value(content: &Value, kind: &Kind, json: &mut Json) -> Result<(), String> {
    json.check_room(1)?;
    match content {
        Value::Bool(truth) => json.scalar(truth),
        Value::I32(number) => json.scalar(number),
        Value::U32(number) => json.scalar(number),
        Value::I64(number) => json.quoted(number),
        Value::U64(number) => json.quoted(number),
        Value::F32(number) => json.float(*number),
        Value::F64(number) => json.float(*number),
        Value::String(text) => json.scalar(text),
        Value::Bytes(bytes) => json.base64(bytes),
        Value::EnumNumber(number) => match kind.as_enum().and_then(|it| it.get_value(*number)) {
            Some(named) if named.full_name() == "google.protobuf.NULL_VALUE" => json.raw("null"),
            Some(named) => json.scalar(named.name()),
            None => json.scalar(number),
        },
        Value::Message(nested) => message(nested, json)?,
        Value::List(items) => {
            json.raw("[");
            for item in items {
                json.separate();
                value(item, kind, json)?;
            }
            json.raw("]");
        }
        Value::Map(entries) => {
            let kind = kind.as_message().ok_or("a map has no type")?.map_entry_value_field().kind();
            let mut entries = Vec::from_iter(entries);
            entries.sort_unstable_by_key(|(key, _)| *key);
            json.raw("{");
            for (key, content) in entries {
                entry(&key_text(key), content, &kind, json)?;
            }
            json.raw("}");
        }
    }
    Ok(())
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(truth) => truth.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
        MapKey::String(text) => text.clone(),
    }
}
