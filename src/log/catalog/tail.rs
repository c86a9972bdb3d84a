//! The tail of the catalog's file: the items that a server appends for its changes. They carry results, not requests,
//! so replaying them applies no rule.

#[cfg(test)]
mod deletion_tests;
#[cfg(test)]
mod transaction_tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use super::access;
use super::baseline::Baselines;
use super::bucket::{BucketState, Eviction};
use super::change::Edit;
use super::codec;
use super::codec::transactions::{read_number_edit, read_state, write_number_edit, write_state};
use super::feature::StoredFeature;
use super::state::Catalog;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::format::torn_tail::is_torn;
use crate::log::types::{LogError, LogId, LogName, Offset};

/// The field with an edit of a transactional id, or of the numbers of the log that the change names.
const TRANSACTION_FIELD: u8 = 15;

const BASELINES_FIELD: u8 = 16;
const STAGE_FIELD: u8 = 17;
const PUBLISH_FIELD: u8 = 18;

/// The fields of the edits that `topics restore --replace` makes.
const UNSTAGE_FIELD: u8 = 21;
const REPLACE_FIELD: u8 = 22;
const FORGET_SWAP_FIELD: u8 = 23;

const ACCESS_FIELD: u8 = 24;

const CONTRADICTION: DecodeError = DecodeError::Damage("its items contradict each other");

/// The content of the catalog's file.
#[derive(Debug)]
pub(in crate::log) struct Replayed {
    pub(in crate::log) catalog: Catalog,
    /// The length of the first item.
    pub(in crate::log) first_bytes: usize,
    /// Whether the file ends in an item that a crash has cut short, or that is being written. That item is ignored.
    pub(in crate::log) is_torn: bool,
    /// Whether the first item marks any log as deleted.
    pub(in crate::log) has_marks_in_first: bool,
    /// The ids that the tail has marked for the creation of a topic, and that no later item lists.
    pub(in crate::log) unfinished: BTreeSet<LogId>,
}

/// Writes one result. `encode` writes the definition of a `Configure` as a second one.
fn write_edit(message: &mut MessageWriter, edit: &Edit) {
    let log = match edit {
        Edit::Create(log, ..) => Some(log),
        _ => edit.existing_log(),
    };
    if let Some(log) = log {
        message.bytes(2, log.as_str().as_bytes());
    }

    match edit {
        Edit::SetBucket(state) => message.message(3, |message| state.write(message)),
        Edit::SetEviction(_, eviction) => message.message(4, |message| eviction.write(message)),
        Edit::DeleteRecords(_, before) => message.optional_number(5, Some(before.0)),
        Edit::ForgetSwap(_) => message.number(FORGET_SWAP_FIELD, 1),
        Edit::Access(edits) => {
            message.message(ACCESS_FIELD, |it| access::codec::write_edits(it, edits))
        }
        Edit::Use(feature) => message.number(feature.mark().tail, 1),
        Edit::Stage(log) => message.message(STAGE_FIELD, |it| codec::write_log(it, log)),
        Edit::Publish(log) => message.message(PUBLISH_FIELD, |it| codec::write_log(it, log)),
        Edit::SetBaselines(baselines) => message.bytes(BASELINES_FIELD, &baselines.encode()),
        Edit::SetCursor(_, cursor) => message.message(7, |it| codec::write_cursor(it, cursor)),
        Edit::DeleteCursor(_, cursor) => message.bytes(8, cursor.as_bytes()),
        Edit::SetGroup(name, state) => {
            message.message(9, |message| codec::write_group(message, name, state.as_deref()));
        }
        Edit::Create(_, id, settings) => message.message(10, |message| {
            message.fixed_64(1, id.0);
            codec::write_settings(message, settings);
        }),
        Edit::Configure(_, settings, _) => {
            message.message(11, |message| codec::write_settings(message, settings));
        }
        Edit::Delete(_) => message.number(12, 1),
        Edit::Unstage(name, id) => message.message(UNSTAGE_FIELD, |message| {
            message.fixed_64(1, id.0);
            message.bytes(2, name.as_str().as_bytes());
        }),
        Edit::Replace(logs) => message.message(REPLACE_FIELD, |it| codec::write_logs(it, logs)),
        Edit::Forget(id) => message.message(13, |message| message.fixed_64(1, id.0)),
        Edit::Define(_, definition) => {
            message.message(14, |message| codec::write_definition(message, definition));
        }
        Edit::SetTransaction(id, state) => {
            message.message(TRANSACTION_FIELD, |it| write_state(it, id, state.as_deref()));
        }
        Edit::Number(_, edit) => {
            message.message(TRANSACTION_FIELD, |message| write_number_edit(message, edit));
        }
    }
}

fn read_edit(message: &mut MessageReader<'_>) -> Result<Edit, DecodeError> {
    if let Some(log) = message.message(STAGE_FIELD, codec::read_log)? {
        return Ok(Edit::Stage(Box::new(log)));
    }
    if let Some(log) = message.message(PUBLISH_FIELD, codec::read_log)? {
        return Ok(Edit::Publish(Box::new(log)));
    }
    if let Some(edits) = message.message(ACCESS_FIELD, access::codec::read_edits)? {
        return Ok(Edit::Access(edits));
    }

    let text = |bytes| str::from_utf8(bytes).map_err(|_| MALFORMED);
    let log = message.bytes(2)?.map(text).transpose()?;
    let log = log.map(LogName::new).transpose().map_err(|_| MALFORMED)?;
    if let Some(edit) = read_replacement_edit(message)? {
        return if log.is_none() { Ok(edit) } else { Err(MALFORMED) };
    }
    if message.flag(FORGET_SWAP_FIELD)? {
        return Ok(Edit::ForgetSwap(log.ok_or(MALFORMED)?));
    }
    if let Some(baselines) = message.message(BASELINES_FIELD, Baselines::read)? {
        return if log.is_none() { Ok(Edit::SetBaselines(baselines)) } else { Err(MALFORMED) };
    }
    if let Some(edit) = read_bucket_edit(log.as_ref(), message)? {
        return Ok(edit);
    }
    if let Some(before) = message.optional_number(5)? {
        return Ok(Edit::DeleteRecords(log.ok_or(MALFORMED)?, Offset(before)));
    }
    if let Some(feature) = StoredFeature::read_mark(message, |mark| mark.tail)? {
        return if log.is_none() { Ok(Edit::Use(feature)) } else { Err(MALFORMED) };
    }

    let set = message.message(7, codec::read_cursor)?;
    let deleted = message.bytes(8)?.map(text).transpose()?;
    let group = message.message(9, codec::read_group)?;
    Ok(match (log, set, deleted, group) {
        (Some(log), Some(cursor), None, None) => Edit::SetCursor(log, cursor),
        (Some(log), None, Some(cursor), None) => Edit::DeleteCursor(log, cursor.to_owned()),
        (None, None, None, Some((name, state))) => Edit::SetGroup(name, state),
        (log, None, None, None) => match read_log_edit(log.clone(), message)? {
            Some(edit) => edit,
            None => read_transaction_edit(log, message)?.ok_or(DecodeError::Newer)?,
        },
        _ => return Err(MALFORMED),
    })
}

/// Reads the rest of a result that has named `log`. Returns `None` unless it creates, changes or deletes a log.
fn read_log_edit(
    log: Option<LogName>,
    message: &mut MessageReader<'_>,
) -> Result<Option<Edit>, DecodeError> {
    let created = message
        .message(10, |message| Ok((LogId(message.fixed_64(1)?), codec::read_settings(message)?)))?;
    let configured = message.message(11, codec::read_settings)?;
    let is_deleted = message.flag(12)?;
    let forgotten = message.message(13, |message| message.fixed_64(1).map(LogId))?;
    let defined = message.message(14, codec::read_definition)?;
    Ok(Some(match (log, created, configured, is_deleted, forgotten, defined) {
        (_, None, None, false, None, None) => return Ok(None),
        (Some(log), ..) if log.is_default() => return Err(MALFORMED),
        (Some(log), Some((id, settings)), None, false, None, None) => {
            Edit::Create(log, id, settings)
        }
        (Some(log), None, Some(settings), false, None, None) => {
            Edit::Configure(log, settings, None)
        }
        (Some(log), None, None, true, None, None) => Edit::Delete(log),
        (None, None, None, false, Some(id), None) => Edit::Forget(id),
        (Some(log), None, None, false, None, Some(definition)) => Edit::Define(log, definition),
        _ => return Err(MALFORMED),
    }))
}

fn read_replacement_edit(message: &mut MessageReader<'_>) -> Result<Option<Edit>, DecodeError> {
    let unstaged = message.message(UNSTAGE_FIELD, |message| {
        let id = LogId(message.fixed_64(1)?);
        Ok(Edit::Unstage(message.log_name(2)?, id))
    })?;
    if unstaged.is_some() {
        return Ok(unstaged);
    }
    Ok(message.message(REPLACE_FIELD, codec::read_logs)?.map(Edit::Replace))
}

fn read_bucket_edit(
    log: Option<&LogName>,
    message: &mut MessageReader<'_>,
) -> Result<Option<Edit>, DecodeError> {
    match (log, message.message(3, BucketState::read)?, message.message(4, Eviction::read)?) {
        (_, None, None) => Ok(None),
        (None, Some(state), None) => Ok(Some(Edit::SetBucket(Arc::new(state)))),
        (Some(log), None, Some(eviction)) => Ok(Some(Edit::SetEviction(log.clone(), eviction))),
        _ => Err(MALFORMED),
    }
}

fn read_transaction_edit(
    log: Option<LogName>,
    message: &mut MessageReader<'_>,
) -> Result<Option<Edit>, DecodeError> {
    message.message(TRANSACTION_FIELD, |message| match log {
        Some(log) => Ok(Edit::Number(log, read_number_edit(message)?)),
        None => read_state(message).map(|(id, state)| Edit::SetTransaction(id, state)),
    })
}

/// Encodes one item of the tail.
pub(in crate::log) fn encode(edits: &[Edit]) -> Result<Vec<u8>, LogError> {
    item::encode(FileKind::Catalog, |message| {
        for edit in edits {
            message.message(6, |message| write_edit(message, edit));
            if let Edit::Configure(log, _, Some(definition)) = edit {
                let defined = Edit::Define(log.clone(), definition.clone());
                message.message(6, |message| write_edit(message, &defined));
            }
        }
    })
}

/// Decodes a whole file: the first item, with the tail applied.
pub(in crate::log) fn replay(bytes: &[u8]) -> Result<Replayed, DecodeError> {
    let (first, mut rest) =
        item::split(bytes).ok_or(DecodeError::Damage("its checksum is wrong"))?;
    let mut catalog = codec::decode(first)?;
    let first_bytes = bytes.len() - rest.len();
    let has_marks_in_first = catalog.deleted().next().is_some();

    let mut unfinished = BTreeSet::new();
    while let Some((message, after)) = item::split(rest) {
        let edits = item::decode(FileKind::Catalog, message, |it| it.repeated(6, read_edit))?;
        // Only the marks of a creation add a log and delete it in one item.
        unfinished.extend(edits.iter().filter_map(Edit::added_log));
        edits.into_iter().try_for_each(|edit| put_checked(&mut catalog, edit))?;
        unfinished.retain(|id| catalog.is_marked_deleted(*id));
        rest = after;
    }

    if !rest.is_empty() && !is_torn(rest, bytes.len() - rest.len()) {
        return Err(DecodeError::Damage("the checksum of an appended change is wrong"));
    }
    if bytes.len() - rest.len() > first_bytes && !codec::has_distinct_ids(&catalog) {
        return Err(CONTRADICTION);
    }
    Ok(Replayed { catalog, first_bytes, is_torn: !rest.is_empty(), has_marks_in_first, unfinished })
}

/// Stores a result, unless it creates a log that exists, or changes one that doesn't.
fn put_checked(catalog: &mut Catalog, edit: Edit) -> Result<(), DecodeError> {
    let is_possible = match &edit {
        Edit::Create(log, ..) => catalog.find_stored(log, None).is_err(),
        Edit::Stage(log) => catalog.is_free_to_stage(log),
        Edit::Publish(log) => {
            catalog.is_staged(&log.name, log.id) && catalog.get(&log.name).is_err()
        }
        Edit::Unstage(name, id) => catalog.is_staged(name, *id),
        Edit::Replace(logs) => logs.iter().all(|log| catalog.is_staged(&log.name, log.id)),
        Edit::Delete(log) => catalog.find_stored(log, None).is_ok(),
        _ => edit.existing_log().is_none_or(|log| catalog.get(log).is_ok()),
    };
    if !is_possible {
        return Err(CONTRADICTION);
    }
    catalog.put(edit);
    Ok(())
}

#[cfg(test)]
mod tests;
