//! Avro: `types` parses a schema, `reader` turns a record into JSON, and `logical` writes decimals, times and UUIDs.
//!
//! A record is read only with the schema that it was written with, so there is no schema resolution.

mod logical;
mod reader;
mod types;

pub(super) use reader::{decode, zigzag};
pub(super) use types::AvroSchema;
