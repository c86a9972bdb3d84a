//! Shows Avro, Protobuf and JSON Schema records as JSON, with the schemas of a schema registry.
//!
//! - `framing` finds the id in a key or a value, and `record` holds the outcome for both.
//! - `contents` has the `registered` schemas, from a registry's topic or from a registry's responses. `index` finds the
//!   one that a record names, and `references` those that it uses.
//! - `schema` compiles a schema with those that it references, for `avro`, `protobuf` or `json`. `cache` keeps it.
//! - `files` makes a schema of the user's files.
//!
//! Invariants: schemas and records are untrusted input, so time, memory and stack are bounded for each. Bytes that can
//! be read in two ways aren't decoded. This layer does no I/O and imports no other, so the fuzzer builds it alone.

mod avro;
mod cache;
mod contents;
mod definition;
mod error;
mod files;
mod framing;
mod guid;
mod index;
mod json;
mod limits;
pub(crate) mod protobuf;
mod reading;
mod record;
mod references;
mod registered;
mod schema;
mod schema_id;
mod side;
mod subjects;
#[cfg(test)]
mod tests;
mod tokens;

pub(crate) use cache::check_avro_compiles;
pub(crate) use contents::{Contents, MAX_CONTENTS_BYTES, RegistryKey};
pub(crate) use definition::{Definition, parse_untrusted, split_context};
pub(crate) use error::{DecodeError, shortened};
pub(crate) use files::{FileSchema, SchemaText};
pub(crate) use framing::Framed;
pub(crate) use guid::plain_guid;
pub(crate) use index::{DEFAULT_TOPIC, SchemaIndex};
pub(crate) use limits::{Lookups, MAX_REFERENCES, MAX_SCHEMA_BYTES, check_json_memory, check_name};
pub(crate) use reading::{Caveat, Style};
pub(crate) use record::{Decoded, DecodedPart, Embedding, FoundSchema};
pub(crate) use references::Gathered;
pub(crate) use registered::{Fingerprint, Registered};
pub(crate) use schema_id::SchemaId;
pub(crate) use side::Side;
pub(crate) use subjects::{Relation, Subjects};
pub(crate) use tokens::{Tokens, without_comments};
