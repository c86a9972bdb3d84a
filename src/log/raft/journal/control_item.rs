//! The items of the journal, and their fields.

use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MessageReader, MessageWriter, read_id, write_id};
use crate::log::raft::types::{Boundary, Control, ControlEntry};
use crate::log::types::{LogError, Offset};

/// One change to the journal's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::log::raft) enum ControlItem {
    /// The first item, and only that one: where the log begins, and whether everything in it is being removed.
    Start { snapshot: Boundary, wipe: bool },
    /// Entries that hold no records.
    Entries(Vec<ControlEntry>),
    /// All entries after this index are being removed; after `None`, every one.
    Cut { after: Option<u64> },
    /// The pending removal is complete.
    Done,
}

const START: u8 = 3;
const ENTRY: u8 = 4;
const CUT: u8 = 5;
const DONE: u8 = 6;

impl ControlItem {
    pub(super) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(FileKind::Control, |message| match self {
            ControlItem::Start { snapshot, wipe } => {
                message.message(START, |message| write_start(message, snapshot, *wipe));
            }
            ControlItem::Entries(entries) => message.repeated(ENTRY, entries, write_entry),
            ControlItem::Cut { after } => {
                message.message(CUT, |message| message.optional_number(1, *after));
            }
            ControlItem::Done => message.number(DONE, 1),
        })
    }

    pub(super) fn decode(message: &[u8]) -> Result<ControlItem, DecodeError> {
        let (start, entries, cut, is_done) = item::decode(FileKind::Control, message, |message| {
            let start = message.message(START, read_start)?;
            let entries = message.repeated(ENTRY, read_entry)?;
            let cut = message.message(CUT, |message| message.optional_number(1))?;
            Ok((start, entries, cut, message.flag(DONE)?))
        })?;
        match (start, &entries[..], cut, is_done) {
            (Some(start), [], None, false) => Ok(start),
            (None, [_, ..], None, false) => Ok(ControlItem::Entries(entries)),
            (None, [], Some(after), false) => Ok(ControlItem::Cut { after }),
            (None, [], None, true) => Ok(ControlItem::Done),
            _ => Err(DecodeError::Damage("it has an item that says nothing, or several things")),
        }
    }
}

fn write_start(message: &mut MessageWriter, snapshot: &Boundary, wipe: bool) {
    if let Some(last) = snapshot.last {
        message.message(1, |message| write_id(message, last));
    }
    message.number(2, snapshot.next_offset.0);
    if let Some((id, members)) = &snapshot.membership {
        message.message(3, |message| write_id(message, *id));
        message.bytes(4, members);
    }
    message.number(5, snapshot.floor.0);
    message.number(6, wipe.into());
}

fn read_start(message: &mut MessageReader<'_>) -> Result<ControlItem, DecodeError> {
    let last = message.message(1, read_id)?;
    let next_offset = Offset(message.number(2)?);
    let membership = match (message.message(3, read_id)?, message.bytes(4)?) {
        (Some(id), Some(members)) => Some((id, members.to_vec())),
        (None, None) => None,
        _ => return Err(DecodeError::Damage("it has half a membership")),
    };
    let floor = Offset(message.number(5)?);
    let snapshot = Boundary { last, next_offset, membership, floor };
    Ok(ControlItem::Start { snapshot, wipe: message.flag(6)? })
}

fn write_entry(message: &mut MessageWriter, entry: &ControlEntry) {
    message.message(1, |message| write_id(message, entry.id));
    message.number(2, entry.next_offset.0);
    match &entry.control {
        Control::Blank => {}
        Control::Membership(members) => message.bytes(3, members),
        Control::Floor(floor) => message.optional_number(4, Some(floor.0)),
        Control::Void { expected, next } => message.message(5, |message| {
            message.number(1, expected.0);
            message.number(2, next.0);
        }),
    }
}

fn read_entry(message: &mut MessageReader<'_>) -> Result<ControlEntry, DecodeError> {
    let id =
        message.message(1, read_id)?.ok_or(DecodeError::Damage("it has an entry without an ID"))?;
    let next_offset = Offset(message.number(2)?);
    let members = message.bytes(3)?;
    let floor = message.optional_number(4)?;
    let void = message.message(5, |message| Ok((message.number(1)?, message.number(2)?)))?;
    let control = match (members, floor, void) {
        (None, None, None) => Control::Blank,
        (Some(members), None, None) => Control::Membership(members.to_vec()),
        (None, Some(floor), None) => Control::Floor(Offset(floor)),
        (None, None, Some((expected, next))) => {
            Control::Void { expected: Offset(expected), next: Offset(next) }
        }
        _ => return Err(DecodeError::Damage("it has an entry that says several things")),
    };
    Ok(ControlEntry { id, next_offset, control })
}
