//! A registry's schemas of the three types, compiled.
//!
//! Each text is parsed by itself, and the texts of a schema are then linked. So schemas share what they reference.

use std::sync::Arc;

use super::avro::{self, AvroSchema, Document};
use super::definition::Definition;
use super::error::{Result, invalid};
use super::framing::Framed;
use super::json;
use super::protobuf::{self, ProtoFile, ProtoSchema};
use super::reading::{Reading, Style};

/// About how much memory a parsed schema takes for each byte of its text, apart from the full names of its types.
const GROWTH: usize = 8;

/// One text, in which the types of other texts are only names.
#[derive(Clone, Debug)]
pub(super) enum Parsed {
    Avro(Arc<Document>),
    Protobuf(Arc<ProtoFile>),
    Json,
}

impl Parsed {
    /// `name` is for errors.
    pub(super) fn new(name: &str, definition: &Definition) -> Result<Parsed> {
        let text = &definition.schema;
        match definition.schema_type() {
            "AVRO" => Ok(Parsed::Avro(Document::parse(text)?.into())),
            "PROTOBUF" => Ok(Parsed::Protobuf(ProtoFile::parse(name, text)?.into())),
            "JSON" => Ok(Parsed::Json),
            other => Err(invalid(format!("its type {other} is none of AVRO, PROTOBUF and JSON"))),
        }
    }

    pub(super) fn memory_bytes(&self, text_bytes: usize) -> usize {
        match self {
            Parsed::Avro(document) => GROWTH * text_bytes + document.name_bytes(),
            Parsed::Protobuf(file) => GROWTH * text_bytes + file.name_bytes(),
            Parsed::Json => 0,
        }
    }
}

#[derive(Debug)]
pub(super) enum Schema {
    Avro(AvroSchema),
    Protobuf(ProtoSchema),
    Json,
}

impl Schema {
    /// Each text has its name, and comes after those that it uses. So the last is the schema's own.
    pub(super) fn link(texts: &[(&str, Parsed)]) -> Result<Schema> {
        match texts.last() {
            Some((_, Parsed::Avro(_))) => {
                let documents = texts.iter().filter_map(|(_, text)| match text {
                    Parsed::Avro(document) => Some(Arc::clone(document)),
                    _ => None,
                });
                AvroSchema::link_in_order(documents.collect()).map(Schema::Avro)
            }
            Some((name, Parsed::Protobuf(root))) => {
                // Of two versions of one file, the one that is closer to the root counts.
                let import = |wanted: &str| match texts.iter().rfind(|(name, _)| *name == wanted) {
                    Some((_, Parsed::Protobuf(file))) => Ok(Some(Arc::clone(file))),
                    _ => Ok(None),
                };
                let root = ((*name).to_owned(), Arc::clone(root));
                ProtoSchema::link(vec![root], &import).map(Schema::Protobuf)
            }
            Some((_, Parsed::Json)) | None => Ok(Schema::Json),
        }
    }

    /// The number of names that linking has resolved.
    pub(super) fn n_links(&self) -> usize {
        match self {
            Schema::Avro(schema) => schema.n_links(),
            Schema::Protobuf(schema) => schema.n_links(),
            Schema::Json => 0,
        }
    }

    pub(super) fn decode(&self, framed: &Framed<'_>, style: Style) -> Result<Reading> {
        match self {
            Schema::Avro(schema) => avro::decode_framed(schema, framed.payload, style),
            Schema::Protobuf(schema) => {
                protobuf::decode_framed(schema, schema.root(), framed, style)
            }
            Schema::Json => {
                Ok(Reading { json: json::compact(framed.payload)?, ..Reading::default() })
            }
        }
    }
}
