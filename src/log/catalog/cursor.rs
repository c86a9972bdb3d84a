//! A cursor: a consumer's committed offset, stored under a name.

use crate::log::types::{CatalogError, Offset};
use crate::log::writing::writer::unix_micros;

const MAX_NAME_BYTES: usize = 255;
const MAX_NOTE_BYTES: usize = 4096;

/// A consumer's committed offset in one log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cursor {
    /// The cursor's name: 1 to 255 bytes without control characters.
    pub name: String,
    /// The next offset to read.
    pub offset: Offset,
    /// Any text of the consumer's, up to 4 KiB.
    pub note: String,
    /// When it was last set, in Unix microseconds.
    pub updated_us: u64,
    /// Whether retention and truncation keep the records from `offset` on.
    pub hold: bool,
    /// Whether it is marked as an offset of the consumer group of its name.
    pub is_group: bool,
    /// Whether its offset was set by a caller who may not use the consumer group of its name. That group ignores it.
    pub(crate) is_foreign: bool,
}

/// The condition of a compare-and-set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Expected {
    /// No condition.
    #[default]
    Any,
    /// The cursor doesn't exist.
    Absent,
    /// The cursor is at this offset.
    At(Offset),
}

/// A request to create or move a cursor.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CursorUpdate {
    /// The cursor's name.
    pub name: String,
    /// The next offset to read.
    pub offset: Offset,
    /// Where the cursor has to be now.
    pub expected: Expected,
    /// A new note; `None` keeps it.
    pub note: Option<String>,
    /// A new [`Cursor::hold`]; `None` keeps it.
    pub hold: Option<bool>,
    /// Whether the caller may not use the consumer group of this name.
    pub(crate) is_foreign: bool,
}

impl Cursor {
    /// How often a change of a note or a hold is tried again if a consumer has moved the cursor meanwhile.
    pub(crate) const MAX_RETRIES: u32 = 100;

    pub(crate) fn parse_name(name: &str) -> Result<String, CatalogError> {
        Cursor::check_name(name).map(|()| name.to_owned())
    }

    pub(crate) fn check_name(name: &str) -> Result<(), CatalogError> {
        let flaw = Cursor::flaw_in_name(name);
        flaw.map_or(Ok(()), |reason| Err(CatalogError::bad_cursor(name, reason)))
    }

    pub(super) fn flaw_in_name(name: &str) -> Option<&'static str> {
        Some(match name {
            "" => "its name is empty",
            // No URL can have these.
            "." | ".." => "its name stands for a directory",
            _ if name.len() > MAX_NAME_BYTES => "its name is longer than 255 bytes",
            _ if name.contains(char::is_control) => "its name has a control character",
            _ => return None,
        })
    }
}

impl Expected {
    /// The condition that a cursor is still as it was read.
    #[must_use]
    pub fn unchanged(offset: Option<Offset>) -> Expected {
        offset.map_or(Expected::Absent, Expected::At)
    }

    pub(super) fn check(self, name: &str, cursor: Option<&Cursor>) -> Result<(), CatalogError> {
        let expected = match self {
            Expected::Any => return Ok(()),
            Expected::Absent => None,
            Expected::At(offset) => Some(offset),
        };
        let actual = cursor.map(|cursor| cursor.offset);
        if actual != expected {
            return Err(CatalogError::CursorMismatch { name: name.to_owned(), expected, actual });
        }
        Ok(())
    }
}

impl CursorUpdate {
    /// Moves a cursor without a condition.
    #[must_use]
    pub fn new(name: impl Into<String>, offset: Offset) -> CursorUpdate {
        CursorUpdate {
            name: name.into(),
            offset,
            expected: Expected::Any,
            note: None,
            hold: None,
            is_foreign: false,
        }
    }

    /// Makes it a compare-and-set.
    #[must_use]
    pub fn expecting(self, expected: Expected) -> CursorUpdate {
        CursorUpdate { expected, ..self }
    }

    pub(crate) fn validate(&self) -> Result<(), CatalogError> {
        Cursor::check_name(&self.name)?;
        if self.note.as_ref().is_some_and(|note| note.len() > MAX_NOTE_BYTES) {
            return Err(CatalogError::bad_cursor(&self.name, "its note is longer than 4096 bytes"));
        }
        Ok(())
    }

    /// The cursor after this update.
    pub(super) fn apply(&self, cursor: Option<&Cursor>) -> Result<Cursor, CatalogError> {
        self.expected.check(&self.name, cursor)?;
        let is_foreign = match cursor {
            // A change of only the note or the hold doesn't make the offset the caller's own.
            Some(old) if self.expected == Expected::At(self.offset) => old.is_foreign,
            _ => self.is_foreign,
        };
        Ok(Cursor {
            name: self.name.clone(),
            offset: self.offset,
            note: self.note.as_ref().or(cursor.map(|old| &old.note)).cloned().unwrap_or_default(),
            updated_us: unix_micros(),
            hold: self.hold.or(cursor.map(|old| old.hold)).unwrap_or_default(),
            is_group: cursor.is_some_and(|old| old.is_group),
            is_foreign,
        })
    }
}
