//! Chooses the message of a record by Confluent's message indexes.
//!
//! The indexes are the path from the file to a nested message, after its length. The empty path stands for the first
//! message. Serializers disagree about them, so each reading is tried, and exactly one has to fit:
//!
//! - Python's counts in the descriptor, where each map has a nested message.
//! - Java's counts only the messages that the text declares.
//! - kafkajs's writes no indexes.
//!
//! Two less likely readings only cause a caveat, if they fit as well. A registry's text may have the maps before nested
//! messages that they followed in the writer's descriptor. And kafkajs can be told to write a nested message.

use std::sync::Arc;

use super::file::{Message, ProtoFile, Scope};
use super::link::{MessageId, ProtoSchema};
use super::reader::decode;
use crate::decoding::avro::zigzag;
use crate::decoding::error::{DecodeError, Result, mismatch};
use crate::decoding::framing::Framed;
use crate::decoding::json::check_depth;
use crate::decoding::reading::{Caveat, Reading, Style};

/// No message begins with a lower byte, since no field has the number 0.
const LOWEST_TAG: u8 = 8;

/// The most of the less likely readings that are tried for a record. A further one is assumed to fit.
const MAX_TRIED: usize = 32;

const MAPS_MOVED: &str = "a registry may have moved the maps that count for its message indexes";
const NO_INDEXES: &str = "it has no message indexes";

/// A record's message indexes, and the bytes of its message.
struct Indexed<'a> {
    path: Vec<usize>,
    bytes: &'a [u8],
}

/// Decodes a record whose indexes refer to `file`.
pub(in crate::decoding) fn decode_framed(
    schema: &ProtoSchema,
    file: usize,
    framed: &Framed<'_>,
    style: Style,
) -> Result<Reading> {
    let mut fitting: Option<(MessageId, Reading)> = None;
    let mut first_mismatch = None;
    let indexed = indexed(framed);
    for (message, bytes) in candidates(schema, file, framed, indexed.as_ref()) {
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
        (Some((message, mut reading)), _) => {
            reading.caveats.extend(other_reading(schema, message, framed, indexed.as_ref()));
            Ok(reading)
        }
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
    indexed: Option<&Indexed<'a>>,
) -> Vec<(MessageId, &'a [u8])> {
    let mut found = Vec::new();
    if let Some(Indexed { path, bytes }) = indexed {
        let in_text = follow(schema, file, path, |it| !it.is_map_entry);
        let in_descriptor = follow(schema, file, path, |_| true).filter(|it| Some(*it) != in_text);
        found.extend(in_text.into_iter().chain(in_descriptor).map(|message| (message, *bytes)));
    }
    if may_lack_indexes(framed)
        && let [index] = schema.files[file].outer.messages[..]
    {
        found.push((MessageId { file, index }, framed.payload));
    }
    found
}

/// Names a less likely message that a record fits as well as `shown`.
fn other_reading(
    schema: &ProtoSchema,
    shown: MessageId,
    framed: &Framed<'_>,
    indexed: Option<&Indexed<'_>>,
) -> Option<Caveat> {
    let file = &schema.files[shown.file];
    let mut others = Vec::new();
    if let Some(Indexed { path, bytes }) = indexed
        && path.len() > 1
    {
        let reached = follow_with_moved_maps(file, &file.outer, path);
        others.extend(reached.into_iter().map(|index| (index, *bytes, MAPS_MOVED)));
    }
    if may_lack_indexes(framed) {
        let declared = (0..file.messages.len()).filter(|it| !file.messages[*it].is_map_entry);
        others.extend(declared.map(|index| (index, framed.payload, NO_INDEXES)));
    }
    others.retain(|(index, ..)| *index != shown.index);
    others.into_iter().enumerate().find_map(|(n_tried, (index, bytes, reason))| {
        let other = MessageId { index, ..shown };
        let fits = n_tried >= MAX_TRIED || decode(schema, other, bytes, Style::default()).is_ok();
        let name = |index: usize| Arc::clone(&file.messages[index].full_name);
        fits.then(|| Caveat::MayBeOther { shown: name(shown.index), other: name(index), reason })
    })
}

fn indexed<'a>(framed: &Framed<'a>) -> Option<Indexed<'a>> {
    let mut rest = framed.rest_of_header.unwrap_or(framed.payload);
    let path = read_path(&mut rest)?;
    Some(Indexed { path, bytes: if framed.is_in_header() { framed.payload } else { rest } })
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

/// The messages at the end of a path, if any number of the maps before each message count.
fn follow_with_moved_maps(file: &ProtoFile, scope: &Scope, path: &[usize]) -> Vec<usize> {
    let mut reached = Vec::new();
    let Some((step, rest)) = path.split_first() else { return reached };
    let mut n_maps = 0;
    for (position, &index) in scope.messages.iter().enumerate() {
        let message = &file.messages[index];
        if message.is_map_entry {
            n_maps += 1;
        } else if (position - n_maps..=position).contains(step) {
            if rest.is_empty() {
                reached.push(index);
            }
            reached.extend(follow_with_moved_maps(file, &message.nested, rest));
        }
    }
    reached
}
