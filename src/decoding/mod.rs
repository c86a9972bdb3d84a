//! Shows Avro, Protobuf and JSON Schema records as JSON, with the schemas of a schema registry.
//!
//! - `record` knows Confluent's wire format, and holds the outcome for a key and a value.
//! - `index` finds a schema by its id. It is filled from a registry's topic, or from a registry's responses.
//! - `schema` compiles a schema with those that it references, for `avro`, `protobuf` or `json`.
//!
//! Invariants: schemas and records are untrusted input, so time, memory and stack are bounded for each. A record is
//! either decoded whole or not at all. This layer does no I/O and imports no other, so the fuzzer builds it alone.

mod avro;
mod index;
mod json;
mod limits;
mod protobuf;
mod record;
mod schema;
#[cfg(test)]
mod tests;

pub(crate) use index::{DEFAULT_TOPIC, SchemaIndex, Subjects};
pub(crate) use limits::{MAX_REFERENCES, MAX_SCHEMA_BYTES};
pub(crate) use record::{Decoded, Embedding, Part, Side, schema_id};
pub(crate) use schema::{Definition, FileSchema};
