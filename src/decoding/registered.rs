//! A schema in a registry, with its subject, version and id.

use std::io::Write;
use std::sync::OnceLock;

use serde_json::{Map, Value};

use super::definition::Definition;
use super::guid::GuidSource;
use super::schema_id::SchemaId;

#[derive(Clone, Debug, Default)]
pub(crate) struct Registered {
    pub(super) id: Option<SchemaId>,
    pub(super) guid_source: Option<GuidSource>,
    pub(super) guid: OnceLock<[u8; 16]>,
    /// Without a version, this is only the subject with which a registry was asked.
    pub(crate) subject: String,
    pub(super) version: Option<i32>,
    pub(crate) definition: Definition,
    /// `None` unless it comes from a topic.
    pub(super) offset: Option<u64>,
    /// Whether it is soft-deleted.
    pub(crate) is_deleted: bool,
    /// The JSON of the record's remaining fields, such as its metadata.
    pub(super) other_fields: Option<Vec<u8>>,
    /// The server's own registry keeps this here, so that it parses each schema only once to compare it.
    pub(crate) fingerprint: OnceLock<Fingerprint>,
}

/// The hashes by which a registry recognizes a schema in any spelling.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fingerprint {
    /// The hash of its type and its normal form.
    pub(crate) form: [u8; 32],
    /// For Protobuf: the hash of its messages, which is the same for a text and its descriptor.
    pub(crate) messages: Option<[u8; 32]>,
    /// For Protobuf: the hash of the indexes by which records name those messages.
    pub(crate) indexes: Option<[u8; 32]>,
    /// For Avro and Protobuf: the hash of what is left when another tool has printed it again.
    pub(crate) lookup: Option<[u8; 32]>,
}

impl Registered {
    pub(super) fn new(subject: String, definition: Definition) -> Registered {
        Registered { subject, definition, ..Registered::default() }
    }

    /// The id of a schema from a topic.
    pub(crate) const fn number(&self) -> u32 {
        if let Some(SchemaId::Number(number)) = self.id { number } else { 0 }
    }

    /// The version of a schema from a topic.
    pub(crate) fn version(&self) -> i32 {
        self.version.unwrap_or_default()
    }

    pub(crate) fn guid(&self) -> Option<SchemaId> {
        let source = self.guid_source.as_ref()?;
        Some(SchemaId::Guid(*self.guid.get_or_init(|| source.guid(&self.definition))))
    }

    pub(crate) fn other_fields(&self) -> Map<String, Value> {
        let fields = self.other_fields.as_ref().and_then(|it| serde_json::from_slice(it).ok());
        fields.unwrap_or_default()
    }

    /// Writes the object that names this schema.
    pub(super) fn write_name(&self, out: &mut Vec<u8>) {
        let _ = match self.id {
            Some(id @ SchemaId::Number(_)) => write!(out, "{{\"id\":{id},"),
            Some(id @ SchemaId::Guid(_)) => write!(out, "{{\"guid\":\"{id}\","),
            None => write!(out, "{{"),
        };
        let _ = write!(out, "\"type\":\"{}\"", self.definition.schema_type());
        if let Some(version) = self.version {
            out.extend_from_slice(b",\"subject\":");
            let _ = serde_json::to_writer(&mut *out, &self.subject);
            let _ = write!(out, ",\"version\":{version}");
        }
        out.push(b'}');
    }
}
