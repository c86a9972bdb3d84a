//! Validates schemas, gives each its normal form, and checks whether one can read the records of another.
//!
//! - `avro`, `protobuf` and `json` do so for one type of schema each.
//! - `value` and `number` hold the JSON in which Avro and JSON Schema are written.
//! - `text` limits the size of a schema with its references.
//! - `verdict` has the reasons for a rejection, and the bound on the work of a request.
//!
//! Invariants: schemas are untrusted input, so time, memory and stack are bounded for each. A check that can't decide
//! rejects. Ids are derived from forms, so the form of a schema never changes. This layer does no I/O and imports only
//! `decoding`, so the fuzzer builds the two alone.

mod avro;
mod json;
mod number;
mod protobuf;
#[cfg(test)]
mod tests;
mod text;
mod value;
mod verdict;

use self::avro::AvroSchema;
use self::json::JsonSchema;
pub(crate) use self::protobuf::ProtobufSchema;
pub(crate) use self::text::Text;
use self::text::check_size;
pub(crate) use self::verdict::{Incompatibility, SchemaError, Steps};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SchemaType {
    Avro,
    Protobuf,
    Json,
}

impl SchemaType {
    pub(crate) const ALL: [SchemaType; 3] =
        [SchemaType::Avro, SchemaType::Protobuf, SchemaType::Json];

    /// The value of `schemaType`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            SchemaType::Avro => "AVRO",
            SchemaType::Protobuf => "PROTOBUF",
            SchemaType::Json => "JSON",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<SchemaType> {
        SchemaType::ALL.into_iter().find(|it| it.name() == name)
    }
}

/// A valid schema, together with all that it references.
#[derive(Debug)]
pub(crate) enum Schema {
    Avro(AvroSchema),
    Protobuf(Box<ProtobufSchema>),
    Json(JsonSchema),
}

impl Schema {
    /// `references` also has the indirect ones, each after those that it uses. All have the type `schema_type`.
    pub(crate) fn parse(
        schema_type: SchemaType,
        text: &str,
        references: &[Text<'_>],
    ) -> Result<Schema, SchemaError> {
        check_size(text, references)?;
        match schema_type {
            SchemaType::Avro => AvroSchema::parse(text, references).map(Schema::Avro),
            SchemaType::Protobuf => {
                ProtobufSchema::parse(text, references).map(|it| Schema::Protobuf(it.into()))
            }
            SchemaType::Json => JsonSchema::parse(text, references).map(Schema::Json),
        }
    }

    /// Two schemas of one type and with the same references are the same if their forms are. The form covers only the
    /// schema's own text.
    pub(crate) fn form(&self) -> Vec<u8> {
        match self {
            Schema::Avro(schema) => schema.form(),
            Schema::Protobuf(schema) => schema.form(),
            Schema::Json(schema) => schema.form(),
        }
    }

    /// Is equal for the spellings that other tools give a schema when they print it again. For Avro, it covers the
    /// references, too. No id is derived from this.
    pub(crate) fn lookup_form(&self) -> Option<Vec<u8>> {
        match self {
            Schema::Avro(schema) => Some(schema.lookup_form()),
            Schema::Protobuf(schema) => Some(schema.lookup_form()),
            Schema::Json(_) => None,
        }
    }

    /// Succeeds if a consumer with this schema can read all records that were written with `writer`.
    pub(crate) fn check_reads(
        &self,
        writer: &Schema,
        steps: &mut Steps,
    ) -> Result<(), Incompatibility> {
        match (self, writer) {
            (Schema::Avro(reader), Schema::Avro(writer)) => reader.check_reads(writer, steps),
            (Schema::Protobuf(reader), Schema::Protobuf(writer)) => {
                reader.check_reads(writer, steps)
            }
            (Schema::Json(reader), Schema::Json(writer)) => reader.check_reads(writer, steps),
            _ => {
                Err(Incompatibility::conflict("", "the two have different values of `schemaType`"))
            }
        }
    }
}
