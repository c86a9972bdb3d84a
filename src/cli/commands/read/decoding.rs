//! `read --decode`: prints Avro, Protobuf and JSON Schema records as JSON, and searches that JSON.
//!
//! Records are decoded here also with `--server`, so that all sources of schemas work alike.

mod args;
mod decoder;
mod notes;
mod schema_file;
mod source;

pub(super) use self::args::DecodeArgs;
pub(super) use self::decoder::Decoder;
