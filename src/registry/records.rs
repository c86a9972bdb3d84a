//! The records of the topic, with the keys and values that Confluent's registry, Karapace and Redpanda all read.

use serde_json::{Map, Value, json};

use crate::decoding::{Contents, Definition, RegistryKey};
use crate::log::Reserved;
use crate::service::NewRecord;

pub(super) type Fields = Map<String, Value>;

/// The fields of a version, both in its record and in a response.
pub(super) fn version_fields(
    subject: &str,
    version: i32,
    id: u32,
    definition: &Definition,
) -> Fields {
    let mut fields = Fields::new();
    let mut add = |name: &str, value| fields.insert(name.to_owned(), value);
    add("subject", json!(subject));
    add("version", json!(version));
    add("id", json!(id));
    add("schema", json!(definition.schema));
    if definition.schema_type() != "AVRO" {
        add("schemaType", json!(definition.schema_type()));
    }
    if !definition.all_references().is_empty() {
        add("references", json!(definition.all_references()));
    }
    fields
}

pub(super) fn record(key: &RegistryKey, fields: Fields) -> NewRecord {
    NewRecord { key: Some(spell(key).into()), ..NewRecord::new(Value::Object(fields).to_string()) }
}

/// A delete marker for each spelling of the key. Compaction compares bytes, so a record with another spelling would
/// outlast a single marker.
pub(super) fn markers(contents: &Contents, key: &RegistryKey) -> Vec<NewRecord> {
    let mut headers = Vec::new();
    Reserved { is_value_null: true, ..Reserved::default() }.append_to(&mut headers);
    let marker = |spelling: Vec<u8>| NewRecord {
        key: Some(spelling.into()),
        headers: headers.clone(),
        ..NewRecord::default()
    };
    let spellings = contents.spellings(key);
    spellings.into_iter().map(marker).collect()
}

/// Spells a key as Confluent's registry does.
fn spell(key: &RegistryKey) -> Vec<u8> {
    let (keytype, subject, rest) = match key {
        RegistryKey::Version(subject, version) => {
            ("SCHEMA", json!(subject), format!(r#""version":{version},"magic":1"#))
        }
        RegistryKey::Config(subject) => ("CONFIG", json!(subject), r#""magic":0"#.to_owned()),
        RegistryKey::Mode(subject) => ("MODE", json!(subject), r#""magic":0"#.to_owned()),
    };
    format!(r#"{{"keytype":"{keytype}","subject":{subject},{rest}}}"#).into_bytes()
}

/// A value without the parts that say nothing, or `None` if no others are left. Clients spell out different defaults.
pub(super) fn essence(value: &Value) -> Option<Value> {
    match value {
        Value::Null | Value::Bool(false) => None,
        Value::Array(items) => {
            let items = Vec::from_iter(items.iter().filter_map(essence));
            (!items.is_empty()).then_some(Value::Array(items))
        }
        Value::Object(fields) => {
            let kept = fields.iter().filter_map(|(name, it)| Some((name.clone(), essence(it)?)));
            Some(Fields::from_iter(kept)).filter(|it| !it.is_empty()).map(Value::Object)
        }
        other => Some(other.clone()),
    }
}
