//! Protobuf: `compile` makes descriptors of a schema, `check` bounds what a record may cost, and `print` writes JSON.

mod check;
mod compile;
mod print;

use prost_reflect::{DynamicMessage, FileDescriptor, MessageDescriptor};

#[cfg(test)]
pub(super) use self::compile::BUILT_IN;
pub(super) use self::compile::{compile, read_descriptor_set};
use super::avro::zigzag;
use super::json::{Json, check_depth};

/// Returns the JSON of a message, or why it doesn't fit the schema.
pub(super) fn decode(message: &MessageDescriptor, bytes: &[u8]) -> Result<Vec<u8>, String> {
    check::check(message, bytes)?;
    let decoded = DynamicMessage::decode(message.clone(), bytes).map_err(|it| it.to_string())?;
    let mut json = Json::for_record(bytes);
    print::message(&decoded, &mut json)?;
    json.finish()
}

/// Like [`decode`], for bytes that begin with Confluent's message indexes. They are the path from the file to a nested
/// message, after its length. The empty path stands for the first message.
pub(super) fn decode_indexed(file: &FileDescriptor, mut bytes: &[u8]) -> Result<Vec<u8>, String> {
    let n_indexes = unsigned(&mut bytes)?;
    check_depth(n_indexes)?;
    let first = if n_indexes == 0 { 0 } else { unsigned(&mut bytes)? };
    let mut message = file.messages().nth(first);
    for _ in 1..n_indexes {
        let index = unsigned(&mut bytes)?;
        message = message.and_then(|outer| outer.child_messages().nth(index));
    }
    match message {
        Some(message) if !message.is_map_entry() => decode(&message, bytes),
        _ => Err("its message indexes name no message of the schema".to_owned()),
    }
}

fn unsigned(bytes: &mut &[u8]) -> Result<usize, String> {
    Ok(usize::try_from(zigzag(bytes)?).map_err(|_| "a message index is negative")?)
}
