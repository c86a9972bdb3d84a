//! `read --decode`: prints Avro, Protobuf and JSON Schema records as JSON, and searches that JSON.
//!
//! Records are decoded here also with `--server`, so that all sources of schemas work alike.

mod args;
mod decoder;
mod encoded;
mod notes;
mod registry;
mod schema_file;
mod topic;

pub(super) use self::args::DecodeArgs;
pub(super) use self::decoder::Decoder;
pub(super) use self::encoded::EncodedRecords;
