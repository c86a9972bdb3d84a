//! The tail of the catalog's file: the items that a server appends for changes of cursors and groups. They carry
//! results, not requests, so replaying them applies no rule.

use super::change::{Change, Edit};
use super::codec::{self, repeated};
use super::cursor::Cursor;
use super::state::Catalog;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::format::torn_tail::is_torn;
use crate::log::types::{CatalogError, LogError, LogName};

/// The content of the catalog's file.
#[derive(Debug)]
pub(in crate::log) struct Replayed {
    pub(in crate::log) catalog: Catalog,
    /// The length of the first item.
    pub(in crate::log) first_bytes: usize,
    /// Whether the file ends in an item that a crash has cut short, or that is being written. That item is ignored.
    pub(in crate::log) is_torn: bool,
}

impl Edit {
    /// The results of an applied change that has set `cursors`. `None` if they don't follow from these.
    fn of(change: &Change, cursors: &[Cursor]) -> Option<Vec<Edit>> {
        match change {
            Change::SetCursors(updates) => {
                let logs = updates.iter().map(|(log, ..)| log.clone());
                let set = logs.zip(cursors.iter().cloned());
                Some(set.map(|(log, cursor)| Edit::SetCursor(log, cursor)).collect())
            }
            Change::DeleteCursor { name, cursor, .. } => {
                Some(vec![Edit::DeleteCursor(name.clone(), cursor.clone())])
            }
            Change::SetGroup(name, state) => {
                Some(vec![Edit::SetGroup(name.clone(), state.clone())])
            }
            Change::Create { .. }
            | Change::Configure { .. }
            | Change::Delete { .. }
            | Change::Group(..)
            | Change::Forget(_)
            | Change::All(_) => None,
        }
    }

    fn write(&self, message: &mut MessageWriter) {
        match self {
            Edit::SetCursor(log, cursor) => {
                message.bytes(2, log.as_str().as_bytes());
                message.message(7, |message| codec::write_cursor(message, cursor));
            }
            Edit::DeleteCursor(log, cursor) => {
                message.bytes(2, log.as_str().as_bytes());
                message.bytes(8, cursor.as_bytes());
            }
            Edit::SetGroup(name, state) => {
                message.message(9, |message| codec::write_group(message, name, state.as_deref()));
            }
        }
    }

    fn read(message: &mut MessageReader<'_>) -> Result<Edit, DecodeError> {
        let text = |bytes| str::from_utf8(bytes).map_err(|_| MALFORMED);
        let log = message.bytes(2)?.map(text).transpose()?;
        let log = log.map(LogName::new).transpose().map_err(|_| MALFORMED)?;
        let set = message.message(7, codec::read_cursor)?;
        let deleted = message.bytes(8)?.map(text).transpose()?;
        let group = message.message(9, codec::read_group)?;
        match (log, set, deleted, group) {
            (Some(log), Some(cursor), None, None) => Ok(Edit::SetCursor(log, cursor)),
            (Some(log), None, Some(cursor), None) => Ok(Edit::DeleteCursor(log, cursor.to_owned())),
            (None, None, None, Some((name, state))) => Ok(Edit::SetGroup(name, state)),
            (_, None, None, None) => Err(DecodeError::Newer),
            _ => Err(MALFORMED),
        }
    }

    fn apply(self, catalog: &mut Catalog) -> Result<(), DecodeError> {
        if let Edit::SetCursor(log, _) | Edit::DeleteCursor(log, _) = &self {
            catalog.get(log).map_err(|_| DecodeError::Damage("its items contradict each other"))?;
        }
        catalog.put(self);
        Ok(())
    }
}

/// Applies a change. Returns the cursors that it has set, and its results if the tail can hold them.
pub(super) fn apply(
    catalog: &mut Catalog,
    change: &Change,
) -> Result<(Vec<Cursor>, Option<Vec<Edit>>), CatalogError> {
    if let Change::Group(name, change) = change {
        return Ok((Vec::new(), Some(catalog.change_group(name, change, true)?)));
    }
    let cursors = catalog.apply(change)?;
    let edits = Edit::of(change, &cursors);
    Ok((cursors, edits))
}

/// Encodes one item of the tail.
pub(super) fn encode(edits: &[Edit]) -> Result<Vec<u8>, LogError> {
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
        let read = |message: &mut _| repeated(message, 6, Edit::read);
        let edits = item::decode(FileKind::Catalog, message, read)?;
        edits.into_iter().try_for_each(|edit| edit.apply(&mut catalog))?;
        rest = after;
    }
    if !rest.is_empty() && !is_torn(rest, bytes.len() - rest.len()) {
        return Err(DecodeError::Damage("the checksum of an appended change is wrong"));
    }
    Ok(Replayed { catalog, first_bytes, is_torn: !rest.is_empty() })
}

#[cfg(test)]
mod tests;
