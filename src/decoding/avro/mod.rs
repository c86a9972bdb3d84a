//! Avro: `types` parses a text, `link` joins the texts of a schema, and `reader` turns a record into JSON. `logical`
//! writes decimals, times and UUIDs.
//!
//! A record is read only with the schema that it was written with, so there is no schema resolution.

mod link;
mod logical;
mod reader;
mod types;

pub(super) use link::AvroSchema;
pub(super) use reader::{decode, decode_framed, zigzag};
pub(super) use types::Document;
