//! The tail of the catalog's file: the items that a server appends for its changes. They carry results, not requests,
//! so replaying them applies no rule.

#[cfg(test)]
mod deletion_tests;
mod log_edit;
#[cfg(test)]
mod transaction_tests;

use std::sync::Arc;

use self::log_edit::{CONTRADICTION, LogEdit};
use super::bucket::{BucketState, Eviction};
use super::change::{Change, Edit};
use super::codec::transactions::{read_number_edit, read_state, write_number_edit, write_state};
use super::codec::{self, repeated};
use super::cursor::Cursor;
use super::state::Catalog;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::format::torn_tail::is_torn;
use crate::log::transactions::NumberEdit;
use crate::log::types::{CatalogError, LogError, LogName, Offset};

/// The field with an edit of a transactional id, or of the numbers of the log that the change names.
const TRANSACTION_FIELD: u8 = 15;

/// The content of the catalog's file.
#[derive(Debug)]
pub(in crate::log) struct Replayed {
    pub(in crate::log) catalog: Catalog,
    /// The length of the first item.
    pub(in crate::log) first_bytes: usize,
    /// Whether the file ends in an item that a crash has cut short, or that is being written. That item is ignored.
    pub(in crate::log) is_torn: bool,
}

/// One result in an item of the tail.
#[derive(Clone, Debug)]
pub(super) enum TailEdit {
    /// An edit of a cursor, a group, a transaction or the bucket.
    State(Edit),
    Log(LogEdit),
}

impl TailEdit {
    fn write(&self, message: &mut MessageWriter) {
        match self {
            TailEdit::State(Edit::SetCursor(log, cursor)) => {
                message.bytes(2, log.as_str().as_bytes());
                message.message(7, |message| codec::write_cursor(message, cursor));
            }
            TailEdit::State(Edit::DeleteCursor(log, cursor)) => {
                message.bytes(2, log.as_str().as_bytes());
                message.bytes(8, cursor.as_bytes());
            }
            TailEdit::State(Edit::SetGroup(name, state)) => {
                message.message(9, |message| codec::write_group(message, name, state.as_deref()));
            }
            TailEdit::State(Edit::SetTransaction(id, state)) => {
                message.message(TRANSACTION_FIELD, |it| write_state(it, id, state.as_deref()));
            }
            TailEdit::State(Edit::Number(log, edit)) => {
                message.bytes(2, log.as_str().as_bytes());
                message.message(TRANSACTION_FIELD, |message| write_number_edit(message, edit));
            }
            TailEdit::State(Edit::SetBucket(state)) => {
                message.message(3, |message| state.write(message))
            }
            TailEdit::State(Edit::SetEviction(log, eviction)) => {
                message.bytes(2, log.as_str().as_bytes());
                message.message(4, |message| eviction.write(message));
            }
            TailEdit::State(Edit::DeleteRecords(log, before)) => {
                message.bytes(2, log.as_str().as_bytes());
                message.optional_number(5, Some(before.0));
            }
            TailEdit::Log(edit) => edit.write(message),
        }
    }

    fn read(message: &mut MessageReader<'_>) -> Result<TailEdit, DecodeError> {
        let text = |bytes| str::from_utf8(bytes).map_err(|_| MALFORMED);
        let log = message.bytes(2)?.map(text).transpose()?;
        let log = log.map(LogName::new).transpose().map_err(|_| MALFORMED)?;
        if let Some(edit) = read_bucket_edit(log.as_ref(), message)? {
            return Ok(TailEdit::State(edit));
        }
        if let Some(before) = message.optional_number(5)? {
            return Ok(TailEdit::State(Edit::DeleteRecords(log.ok_or(MALFORMED)?, Offset(before))));
        }
        let set = message.message(7, codec::read_cursor)?;
        let deleted = message.bytes(8)?.map(text).transpose()?;
        let group = message.message(9, codec::read_group)?;
        Ok(TailEdit::State(match (log, set, deleted, group) {
            (Some(log), Some(cursor), None, None) => Edit::SetCursor(log, cursor),
            (Some(log), None, Some(cursor), None) => Edit::DeleteCursor(log, cursor.to_owned()),
            (None, None, None, Some((name, state))) => Edit::SetGroup(name, state),
            (log, None, None, None) => match LogEdit::read(log.clone(), message)? {
                Some(edit) => return Ok(TailEdit::Log(edit)),
                None => read_transaction_edit(log, message)?.ok_or(DecodeError::Newer)?,
            },
            _ => return Err(MALFORMED),
        }))
    }

    fn apply(self, catalog: &mut Catalog) -> Result<(), DecodeError> {
        let edit = match self {
            TailEdit::State(edit) => edit,
            TailEdit::Log(edit) => return edit.apply(catalog),
        };
        if let Edit::SetCursor(log, _)
        | Edit::DeleteCursor(log, _)
        | Edit::Number(log, _)
        | Edit::DeleteRecords(log, _)
        | Edit::SetEviction(log, _) = &edit
        {
            catalog.get(log).map_err(|_| CONTRADICTION)?;
        }
        catalog.put(edit);
        Ok(())
    }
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

/// Applies a change, and adds its results to `edits`; or does nothing. Returns the cursors that it has set.
pub(super) fn apply(
    catalog: &mut Catalog,
    change: &Change,
    edits: &mut Vec<TailEdit>,
) -> Result<Vec<Cursor>, CatalogError> {
    let had_definition = matches!(change, Change::Configure { name, .. }
        if catalog.get(name).is_ok_and(|log| !log.definition.is_empty()));
    let cursors = match change {
        Change::All(changes) => return apply_atomically(catalog, changes, edits),
        Change::Group(name, change) => {
            let results = catalog.change_group(name, change, true)?;
            edits.extend(results.into_iter().map(TailEdit::State));
            return Ok(Vec::new());
        }
        Change::Transaction(id, change) => {
            edits.extend(catalog.change_transaction(id, change)?.into_iter().map(TailEdit::State));
            return Ok(Vec::new());
        }
        _ => catalog.apply(change)?,
    };
    match change.clone() {
        Change::Create { name, id, settings, .. } => {
            edits.push(TailEdit::Log(LogEdit::Create(name, id, settings)));
        }
        Change::Configure { name, .. } => {
            let log = catalog.get(&name)?;
            edits.push(TailEdit::Log(LogEdit::Configure(name.clone(), log.settings)));
            // The new settings may have outdated some texts.
            let defined = had_definition.then(|| LogEdit::Define(name, log.definition.clone()));
            edits.extend(defined.map(TailEdit::Log));
        }
        Change::Define { name, .. } => {
            let definition = catalog.get(&name)?.definition.clone();
            edits.push(TailEdit::Log(LogEdit::Define(name, definition)));
        }
        Change::Delete { name, .. } => edits.push(TailEdit::Log(LogEdit::Delete(name))),
        Change::Forget(id) => edits.push(TailEdit::Log(LogEdit::Forget(id))),
        Change::SetCursors(updates) => {
            let set = updates.into_iter().zip(cursors.iter().cloned());
            let set = set.map(|((log, ..), cursor)| Edit::SetCursor(log, cursor));
            edits.extend(set.map(TailEdit::State));
        }
        Change::DeleteCursor { name, cursor, .. } => {
            edits.push(TailEdit::State(Edit::DeleteCursor(name, cursor)));
        }
        Change::SetGroup(name, state) => {
            edits.push(TailEdit::State(Edit::SetGroup(name, state)));
        }
        Change::ForgetAborts(name, _, saved) => {
            edits.push(TailEdit::State(Edit::Number(name, NumberEdit::Forget(saved))));
        }
        Change::SetBucket(state) => edits.push(TailEdit::State(Edit::SetBucket(state))),
        Change::SetEviction(name, _, eviction) => {
            edits.push(TailEdit::State(Edit::SetEviction(name, eviction)))
        }
        Change::DeleteRecords(name, _, before) => {
            edits.push(TailEdit::State(Edit::DeleteRecords(name, before)));
        }
        Change::All(_) | Change::Group(..) | Change::Transaction(..) => {}
    }
    Ok(cursors)
}

fn apply_atomically(
    catalog: &mut Catalog,
    changes: &[Change],
    edits: &mut Vec<TailEdit>,
) -> Result<Vec<Cursor>, CatalogError> {
    let mut changed = catalog.clone();
    let mut own_edits = Vec::new();
    let mut cursors = Vec::new();
    for change in changes {
        cursors.extend(apply(&mut changed, change, &mut own_edits)?);
    }
    *catalog = changed;
    edits.append(&mut own_edits);
    Ok(cursors)
}

/// Encodes one item of the tail.
pub(super) fn encode(edits: &[TailEdit]) -> Result<Vec<u8>, LogError> {
    item::encode(FileKind::Catalog, |message| {
        edits.iter().for_each(|edit| message.message(6, |message| edit.write(message)));
    })
}

/// Decodes a whole file: the first item, with the tail applied.
pub(in crate::log) fn replay(bytes: &[u8]) -> Result<Replayed, DecodeError> {
    let (first, mut rest) =
        item::split(bytes).ok_or(DecodeError::Damage("its checksum is wrong"))?;
    let mut catalog = codec::decode(first)?;
    let first_bytes = bytes.len() - rest.len();
    while let Some((message, after)) = item::split(rest) {
        let read = |message: &mut _| repeated(message, 6, TailEdit::read);
        let edits = item::decode(FileKind::Catalog, message, read)?;
        edits.into_iter().try_for_each(|edit| edit.apply(&mut catalog))?;
        rest = after;
    }
    if !rest.is_empty() && !is_torn(rest, bytes.len() - rest.len()) {
        return Err(DecodeError::Damage("the checksum of an appended change is wrong"));
    }
    if bytes.len() - rest.len() > first_bytes && !codec::has_distinct_ids(&catalog) {
        return Err(CONTRADICTION);
    }
    Ok(Replayed { catalog, first_bytes, is_torn: !rest.is_empty() })
}

#[cfg(test)]
mod tests;
