//! Chooses the message of a record by Confluent's message indexes.
//!
//! The indexes are the path from the file to a nested message, after its length. The empty path stands for the first
//! message. Serializers disagree about them, so each reading is tried, and exactly one has to fit:
//!
//! - Python's counts in the descriptor, where each map has a nested message.
//! - Java's counts only the messages that the text declares.
//! - kafkajs's writes no indexes.

use super::file::Message;
use super::link::{MessageId, ProtoSchema};
use super::reader::decode;
use crate::decoding::avro::zigzag;
use crate::decoding::error::{DecodeError, Result, mismatch};
use crate::decoding::framing::Framed;
use crate::decoding::json::check_depth;
use crate::decoding::reading::{Reading, Style};

/// No message begins with a lower byte, since no field has the number 0.
const LOWEST_TAG: u8 = 8;

/// Decodes a record whose indexes refer to `file`.
pub(in crate::decoding) fn decode_framed(
    schema: &ProtoSchema,
    file: usize,
    framed: &Framed<'_>,
    style: Style,
) -> Result<Reading> {
    let mut fitting: Option<(MessageId, Reading)> = None;
    let mut first_mismatch = None;
    for (message, bytes) in candidates(schema, file, framed) {
        match (decode(schema, message, bytes, style), &fitting) {
            (Ok(reading), None) => fitting = Some((message, reading)),
            (Ok(_), Some((earlier, _))) => {
                let [one, other] = [*earlier, message].map(|it| schema.name(it));
                return Err(DecodeError::Ambiguous(format!(
                    "{one} and {other}, since serializers count nested messages differently"
                )));
            }
            (Err(error @ DecodeError::Mismatch(_)), _) => {
                first_mismatch = first_mismatch.or(Some(error))
            }
            (Err(error), _) => return Err(error),
        }
    }
    match (fitting, first_mismatch) {
        (Some((_, reading)), _) => Ok(reading),
        (None, Some(error)) => Err(error),
        (None, None) if may_lack_indexes(framed) => {
            Err(mismatch("it has no message indexes to choose among the schema's messages"))
        }
        (None, None) => Err(mismatch("its message indexes name no message of the schema")),
    }
}

/// The messages that a record may be, each with its bytes.
fn candidates<'a>(
    schema: &ProtoSchema,
    file: usize,
    framed: &Framed<'a>,
) -> Vec<(MessageId, &'a [u8])> {
    let mut found = Vec::new();
    let mut rest = framed.rest_of_header.unwrap_or(framed.payload);
    if let Some(path) = read_path(&mut rest) {
        let bytes = if framed.is_in_header() { framed.payload } else { rest };
        let in_text = follow(schema, file, &path, |it| !it.is_map_entry);
        let in_descriptor = follow(schema, file, &path, |_| true).filter(|it| Some(*it) != in_text);
        found.extend(in_text.into_iter().chain(in_descriptor).map(|message| (message, bytes)));
    }
    if may_lack_indexes(framed)
        && let [index] = schema.files[file].outer.messages[..]
    {
        found.push((MessageId { file, index }, framed.payload));
    }
    found
}

fn may_lack_indexes(framed: &Framed<'_>) -> bool {
    match framed.rest_of_header {
        Some(indexes) => indexes.is_empty(),
        None => framed.payload.first().is_none_or(|first| *first >= LOWEST_TAG),
    }
}

fn read_path(rest: &mut &[u8]) -> Option<Vec<usize>> {
    let mut unsigned = || usize::try_from(zigzag(rest).ok()?).ok();
    let n_indexes = unsigned()?;
    check_depth(n_indexes).ok()?;
    if n_indexes == 0 { Some(vec![0]) } else { (0..n_indexes).map(|_| unsigned()).collect() }
}

/// The message at the end of a path, if only some messages count.
fn follow(
    schema: &ProtoSchema,
    file: usize,
    path: &[usize],
    counts: fn(&Message) -> bool,
) -> Option<MessageId> {
    let messages = &schema.files[file].messages;
    let mut scope = &schema.files[file].outer;
    let mut index = 0;
    for step in path {
        index = *scope.messages.iter().filter(|it| counts(&messages[**it])).nth(*step)?;
        scope = &messages[index].nested;
    }
    (!messages[index].is_map_entry).then_some(MessageId { file, index })
}
