//! Schemas of the three types: as a registry or a file defines them, and compiled.

use prost_reflect::{DescriptorPool, FileDescriptor, MessageDescriptor};
use serde::Deserialize;

use super::avro::{self, AvroSchema};
use super::{json, protobuf};

/// The name of a registered `.proto`, which has none of its own. No import can have it.
const ROOT_FILE: &str = "<schema>";

/// A schema as a registry has it, both in its topic and in its responses.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Definition {
    pub(super) schema: String,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
}

/// Another schema that a schema uses.
#[derive(Debug, Deserialize)]
pub(crate) struct Reference {
    /// For Protobuf, the name by which it is imported.
    pub(super) name: String,
    pub(crate) subject: String,
    /// -1 stands for the newest.
    pub(crate) version: i32,
}

impl Definition {
    pub(super) fn schema_type(&self) -> &str {
        self.schema_type.as_deref().unwrap_or("AVRO")
    }

    /// The schemas that decoding needs besides this one. JSON can be read without any.
    pub(crate) fn references(&self) -> &[Reference] {
        match &self.references {
            Some(references) if self.schema_type() != "JSON" => references,
            _ => &[],
        }
    }
}

/// A compiled schema of a registry.
#[derive(Debug)]
pub(super) enum Schema {
    Avro(AvroSchema),
    Protobuf(FileDescriptor),
    Json,
}

impl Schema {
    /// `referenced` has the names and texts of other schemas, each after those that it uses itself.
    pub(super) fn compile(root: &Definition, referenced: &[(&str, &str)]) -> Result<Self, String> {
        match root.schema_type() {
            "AVRO" => {
                let texts = Vec::from_iter(referenced.iter().map(|(_, text)| *text));
                AvroSchema::parse(&root.schema, &texts).map(Schema::Avro)
            }
            "PROTOBUF" => {
                // Of two versions of one file, the one that is closer to the root counts.
                let import = |wanted: &str| {
                    let found = referenced.iter().rfind(|(name, _)| *name == wanted);
                    Ok(found.map(|(_, text)| (*text).to_owned()))
                };
                protobuf::compile(ROOT_FILE, &root.schema, &import).map(Schema::Protobuf)
            }
            "JSON" => Ok(Schema::Json),
            other => Err(format!("its type {other} is none of AVRO, PROTOBUF and JSON")),
        }
    }

    /// Decodes the bytes that follow a schema's id.
    pub(super) fn decode(&self, bytes: &[u8]) -> Result<Vec<u8>, String> {
        match self {
            Schema::Avro(schema) => avro::decode(schema, bytes),
            Schema::Protobuf(file) => protobuf::decode_indexed(file, bytes),
            Schema::Json => json::compact(bytes),
        }
    }
}

/// The schema in a file, for records without an id.
#[derive(Debug)]
pub(crate) struct FileSchema(FileType);

#[derive(Debug)]
enum FileType {
    Avro(AvroSchema),
    Protobuf(MessageDescriptor),
}

impl FileSchema {
    pub(crate) fn avro(text: &str) -> Result<FileSchema, String> {
        Ok(FileSchema(FileType::Avro(AvroSchema::parse(text, &[])?)))
    }

    /// `import` returns the text of an imported file, if there is one. A file with one message needs no `message`.
    pub(crate) fn proto(
        name: &str,
        text: &str,
        import: &dyn Fn(&str) -> Result<Option<String>, String>,
        message: Option<&str>,
    ) -> Result<FileSchema, String> {
        let file = protobuf::compile(name, text, import)?;
        choose(file.parent_pool(), file.messages().collect(), message)
    }

    pub(crate) fn descriptor_set(bytes: &[u8], message: Option<&str>) -> Result<Self, String> {
        let pool = protobuf::read_descriptor_set(bytes)?;
        let is_usual = |it: &MessageDescriptor| {
            it.parent_message().is_none() && it.package_name() != "google.protobuf"
        };
        choose(&pool, pool.all_messages().filter(is_usual).collect(), message)
    }

    pub(super) fn decode(&self, bytes: &[u8]) -> Result<Vec<u8>, String> {
        match &self.0 {
            FileType::Avro(schema) => avro::decode(schema, bytes),
            FileType::Protobuf(message) => protobuf::decode(message, bytes),
        }
    }
}

/// Finds a message by its full name. One of the `usual` messages is also found by its short name.
fn choose(
    pool: &DescriptorPool,
    usual: Vec<MessageDescriptor>,
    name: Option<&str>,
) -> Result<FileSchema, String> {
    if let Some(message) = name.and_then(|name| pool.get_message_by_name(name)) {
        return Ok(FileSchema(FileType::Protobuf(message)));
    }
    let fitting = usual.iter().filter(|message| name.is_none_or(|name| message.name() == name));
    if let [only] = Vec::from_iter(fitting)[..] {
        return Ok(FileSchema(FileType::Protobuf(only.clone())));
    }
    if usual.is_empty() {
        return Err("it has no message".to_owned());
    }
    let names = Vec::from_iter(usual.iter().map(MessageDescriptor::full_name));
    Err(format!("--message has to name one of its messages: {}", names.join(", ")))
}
