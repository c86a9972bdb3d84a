//! The decoded key and value of a record, and their form in the record's JSON.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

use serde::Serialize;

use super::error::{DecodeError, Result};
use super::files::FileSchema;
use super::framing::Framed;
use super::reading::{Caveat, Reading, Style};
use super::registered::Registered;
use super::schema::Schema;
use super::side::Side;
use super::subjects::Relation;

/// The schema of an id.
pub(crate) struct FoundSchema {
    /// The compiled schema, or why it can't be used.
    pub(super) schema: Result<(Arc<Registered>, Arc<Schema>)>,
    /// How closely its subject belongs to the key or the value.
    pub(crate) relation: Relation,
}

impl FoundSchema {
    /// Whether the records of this schema are Avro or Protobuf. Those of a JSON Schema are text.
    pub(crate) fn is_binary(&self) -> bool {
        !matches!(&self.schema, Ok((registered, _)) if registered.definition.schema_type() == "JSON")
    }
}

/// What has become of a key or a value.
#[derive(Debug, Default)]
pub(crate) enum DecodedPart {
    /// The key or value is null, or names no schema.
    #[default]
    Plain,
    /// The decoded JSON, and its schema unless that came from a file.
    Json(Reading, Option<Arc<Registered>>),
    Failed(DecodeError),
}

impl DecodedPart {
    /// Decodes with the schema that was found for the id. `if_unknown` continues the sentence "schema 7 ...".
    pub(crate) fn with_id(
        framed: &Framed<'_>,
        found: Option<FoundSchema>,
        if_unknown: &str,
        style: Style,
    ) -> DecodedPart {
        let id = framed.id;
        DecodedPart::Failed(match found {
            None if framed.may_be_number => DecodeError::MayBeNumber(framed.side),
            None => DecodeError::UnknownSchema { id, reason: if_unknown.into() },
            Some(FoundSchema { schema: Err(cause), .. }) => {
                DecodeError::UnusableSchema { id, cause: cause.into() }
            }
            Some(FoundSchema { schema: Ok((registered, schema)), relation }) => {
                match schema.decode(framed, style) {
                    Ok(mut reading) => {
                        if framed.may_be_number && relation != Relation::Own {
                            reading.caveats.push(Caveat::MayBeNumber(framed.side));
                        }
                        return DecodedPart::Json(reading, Some(registered));
                    }
                    Err(cause) => DecodeError::WithSchema { id, cause: cause.into() },
                }
            }
        })
    }

    /// Decodes with the schema of a file, whatever the id is.
    pub(crate) fn despite_id(
        framed: &Framed<'_>,
        schema: &FileSchema,
        style: Style,
    ) -> DecodedPart {
        match schema.decode_framed(framed, style) {
            Ok(reading) => DecodedPart::Json(reading, None),
            Err(cause) => DecodedPart::Failed(DecodeError::WithFile(cause.into())),
        }
    }

    /// Decodes all bytes with the schema of a file. Plain Avro can begin like an id by chance, so `by_id` is what has
    /// become of the same bytes that way, and the outcome is the one that fits.
    pub(crate) fn with_file(
        bytes: &[u8],
        schema: &FileSchema,
        by_id: DecodedPart,
        style: Style,
    ) -> DecodedPart {
        match (schema.decode(bytes, style), by_id) {
            (Ok(_), DecodedPart::Json(..)) => DecodedPart::Failed(DecodeError::Ambiguous(
                "the schema's file and the id at its start".to_owned(),
            )),
            (Ok(reading), _) => DecodedPart::Json(reading, None),
            (Err(cause), DecodedPart::Plain) => {
                DecodedPart::Failed(DecodeError::WithFile(cause.into()))
            }
            (Err(_), by_id) => by_id,
        }
    }

    pub(crate) fn json(&self) -> Option<&[u8]> {
        match self {
            DecodedPart::Json(reading, _) => Some(&reading.json),
            _ => None,
        }
    }

    /// The second form that a search has to try, if the JSON leaves out Protobuf's defaults.
    pub(crate) fn json_with_defaults(&self) -> Option<&[u8]> {
        match self {
            DecodedPart::Json(reading, _) => reading.with_defaults.as_deref(),
            _ => None,
        }
    }

    /// Why all of it, or one of its fields, stays bytes.
    pub(crate) const fn error(&self) -> Option<&DecodeError> {
        match self {
            DecodedPart::Plain => None,
            DecodedPart::Json(reading, _) => reading.warning.as_ref(),
            DecodedPart::Failed(error) => Some(error),
        }
    }

    pub(crate) fn caveats(&self) -> &[Caveat] {
        match self {
            DecodedPart::Json(reading, _) => &reading.caveats,
            _ => &[],
        }
    }

    /// Writes the fields for one side, each followed by a comma. Writing to a `Vec` never fails.
    fn write_fields(&self, side: Side, embedding: Embedding, out: &mut Vec<u8>) {
        let (reading, schema) = match self {
            DecodedPart::Plain => return,
            DecodedPart::Json(reading, schema) => (reading, schema),
            DecodedPart::Failed(error) => return write_field(side, "_error", error.brief(), out),
        };

        match embedding {
            Embedding::Json => {
                let _ = write!(out, "\"{}\":", side.name());
                out.extend_from_slice(&reading.json);
                out.push(b',');
            }
            Embedding::Text => write_field(side, "", String::from_utf8_lossy(&reading.json), out),
        }

        if let Some(name) = &reading.type_name {
            write_field(side, "_type", &**name, out);
        }
        if !reading.branches.is_empty() {
            let branches = reading.branches.iter().map(|it| (&it.pointer, &*it.type_name));
            write_field(side, "_branches", BTreeMap::from_iter(branches), out);
        }

        let caveats = reading.caveats.iter().map(Caveat::to_string);
        let warnings =
            Vec::from_iter(reading.warning.iter().map(DecodeError::brief).chain(caveats));
        if !warnings.is_empty() {
            write_field(side, "_warning", warnings.join("; "), out);
        }

        if let Some(schema) = schema {
            let _ = write!(out, "\"{}_schema\":", side.name());
            schema.write_name(out);
            out.push(b',');
        }
    }
}

fn write_field(side: Side, suffix: &str, value: impl Serialize, out: &mut Vec<u8>) {
    let _ = write!(out, "\"{}{suffix}\":", side.name());
    let _ = serde_json::to_writer(&mut *out, &value);
    out.push(b',');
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
    pub(crate) key: DecodedPart,
    pub(crate) value: DecodedPart,
}

impl Decoded {
    /// Whether the key was decoded to `wanted`. A string is also found without its quotes.
    pub(crate) fn has_key(&self, wanted: &[u8]) -> bool {
        self.key.json().is_some_and(|json| {
            json == wanted
                || self.key.json_with_defaults() == Some(wanted)
                || (json.starts_with(b"\"")
                    && serde_json::from_slice(json).is_ok_and(|it: String| it.as_bytes() == wanted))
        })
    }

    /// Writes a comma and the field `decoded` of a record's JSON, unless both parts are plain.
    pub(crate) fn write_field(&self, embedding: Embedding, out: &mut Vec<u8>) {
        if matches!(self, Decoded { key: DecodedPart::Plain, value: DecodedPart::Plain }) {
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
