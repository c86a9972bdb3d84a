//! The decoded key and value of a record.
//!
//! In Confluent's wire format, each begins with a zero byte and the id of its schema, in four bytes, big-endian.

use std::io::Write;
use std::sync::Arc;

use super::schema::{Definition, FileSchema, Schema};

const PREFIX_BYTES: usize = 5;

/// Causes quote schemas and records, which can be long.
const MAX_CAUSE_BYTES: usize = 400;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Key,
    Value,
}

impl Side {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Side::Key => "key",
            Side::Value => "value",
        }
    }
}

/// The id of the schema that a key or a value names. No registry assigns 0, and a small number in eight bytes, which
/// is a common key, begins like that.
pub(crate) fn schema_id(bytes: &[u8]) -> Option<u32> {
    let [0, id @ ..] = *bytes.first_chunk::<PREFIX_BYTES>()? else { return None };
    Some(u32::from_be_bytes(id)).filter(|id| *id != 0)
}

/// A schema in a registry.
#[derive(Debug)]
pub(crate) struct Registered {
    pub(super) id: Option<u32>,
    /// The subject and the version.
    pub(super) version: Option<(String, i32)>,
    pub(super) definition: Definition,
}

impl Registered {
    pub(super) fn subject(&self) -> &str {
        self.version.as_ref().map_or("", |(subject, _)| subject)
    }
}

/// The compiled schema of an id, or why it can't be used.
pub(crate) struct Found(Result<(Arc<Registered>, Arc<Schema>), String>);

impl Found {
    pub(super) fn new(registered: Arc<Registered>, schema: Result<Arc<Schema>, String>) -> Found {
        Found(schema.map(|schema| (registered, schema)))
    }

    pub(super) const fn unusable(cause: String) -> Found {
        Found(Err(cause))
    }
}

/// What has become of a key or a value.
#[derive(Debug, Default)]
pub(crate) enum Part {
    /// The key or value is null, or names no schema.
    #[default]
    Plain,
    /// The decoded JSON, and its schema unless that came from a file.
    Json(Vec<u8>, Option<Arc<Registered>>),
    /// Why the schema is missing or can't be used. That holds for all records with the same id.
    NoSchema(String),
    /// Why the bytes don't fit their schema.
    Broken(String),
}

impl Part {
    /// Decodes bytes for which [`schema_id`] has returned `id`. `if_unknown` continues the sentence "schema 7 ...".
    pub(crate) fn with_id(bytes: &[u8], id: u32, found: Option<Found>, if_unknown: &str) -> Part {
        match found {
            None => Part::NoSchema(format!("schema {id} {if_unknown}")),
            Some(Found(Err(cause))) => {
                Part::NoSchema(shortened(format!("schema {id} can't be used: {cause}")))
            }
            Some(Found(Ok((registered, schema)))) => match schema.decode(&bytes[PREFIX_BYTES..]) {
                Ok(json) => Part::Json(json, Some(registered)),
                Err(cause) => Part::Broken(shortened(format!("with schema {id}, {cause}"))),
            },
        }
    }

    /// Decodes with the schema of a file. Plain Avro can begin like an id by chance, so `by_id` is what has become of
    /// the same bytes that way, and the outcome is the one that fits.
    pub(crate) fn with_file(bytes: &[u8], schema: &FileSchema, by_id: Part) -> Part {
        match (schema.decode(bytes), by_id) {
            (Ok(_), Part::Json(..)) => {
                Part::Broken("it fits both the schema's file and the id at its start".to_owned())
            }
            (Ok(json), _) => Part::Json(json, None),
            (Err(cause), Part::Plain) => {
                Part::Broken(shortened(format!("with the schema's file, {cause}")))
            }
            (Err(_), by_id) => by_id,
        }
    }

    pub(crate) fn json(&self) -> Option<&[u8]> {
        match self {
            Part::Json(json, _) => Some(json),
            _ => None,
        }
    }

    /// Writes the fields for one side, each followed by a comma. Writing to a `Vec` never fails.
    fn write_fields(&self, side: Side, embedding: Embedding, out: &mut Vec<u8>) {
        let name = side.name();
        let (json, schema) = match self {
            Part::Plain => return,
            Part::Json(json, schema) => (json, schema),
            Part::NoSchema(cause) | Part::Broken(cause) => {
                let _ = write!(out, "\"{name}_error\":");
                let _ = serde_json::to_writer(&mut *out, cause);
                return out.push(b',');
            }
        };
        let _ = write!(out, "\"{name}\":");
        match embedding {
            Embedding::Json => out.extend_from_slice(json),
            Embedding::Text => {
                let _ = serde_json::to_writer(&mut *out, &String::from_utf8_lossy(json));
            }
        }
        if let Some(Registered { id: Some(id), version, definition }) = schema.as_deref() {
            let kind = definition.schema_type();
            let _ = write!(out, ",\"{name}_schema\":{{\"id\":{id},\"type\":\"{kind}\"");
            if let Some((subject, version)) = version {
                out.extend_from_slice(b",\"subject\":");
                let _ = serde_json::to_writer(&mut *out, subject);
                let _ = write!(out, ",\"version\":{version}");
            }
            out.push(b'}');
        }
        out.push(b',');
    }
}

/// How decoded JSON stands inside the JSON of its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Embedding {
    Json,
    /// As a string, for clients whose parser would round long numbers.
    Text,
}

#[derive(Debug, Default)]
pub(crate) struct Decoded {
    pub(crate) key: Part,
    pub(crate) value: Part,
}

impl Decoded {
    /// Whether the key was decoded to `wanted`. A string is also found without its quotes.
    pub(crate) fn has_key(&self, wanted: &[u8]) -> bool {
        self.key.json().is_some_and(|json| {
            json == wanted
                || (json.starts_with(b"\"")
                    && serde_json::from_slice(json).is_ok_and(|it: String| it.as_bytes() == wanted))
        })
    }

    /// Writes a comma and the field `decoded` of a record's JSON, unless both parts are plain.
    pub(crate) fn write_field(&self, embedding: Embedding, out: &mut Vec<u8>) {
        if matches!(self, Decoded { key: Part::Plain, value: Part::Plain }) {
            return;
        }
        out.extend_from_slice(b",\"decoded\":{");
        self.key.write_fields(Side::Key, embedding, out);
        self.value.write_fields(Side::Value, embedding, out);
        // The brace replaces the last comma.
        out.pop();
        out.push(b'}');
    }
}

fn shortened(mut cause: String) -> String {
    if cause.len() > MAX_CAUSE_BYTES {
        cause = format!("{}...", &cause[..cause.floor_char_boundary(MAX_CAUSE_BYTES)]);
    }
    cause
}
