//! The catalog's entry for one log.

use std::collections::BTreeMap;

use super::cursor::Cursor;
use super::settings::LogSettings;
use crate::log::types::{CatalogError, LogId, LogName, Offset};

/// A log in the [`Catalog`](super::Catalog).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogEntry {
    /// The log's name.
    pub name: LogName,
    /// The log's id.
    pub id: LogId,
    /// The log's settings. The default log has none.
    pub settings: LogSettings,
    pub(super) cursors: BTreeMap<String, Cursor>,
}

impl LogEntry {
    /// A log without cursors.
    #[cfg(feature = "program")]
    pub(crate) fn new(name: LogName, id: LogId, settings: LogSettings) -> LogEntry {
        LogEntry { name, id, settings, cursors: BTreeMap::new() }
    }

    /// The same log with other cursors.
    #[cfg(feature = "directory")]
    pub(crate) fn with_cursors(&self, cursors: impl IntoIterator<Item = Cursor>) -> LogEntry {
        let cursors = cursors.into_iter().map(|cursor| (cursor.name.clone(), cursor)).collect();
        LogEntry { name: self.name.clone(), cursors, ..*self }
    }

    /// The log's cursors, sorted by name.
    pub fn cursors(&self) -> impl Iterator<Item = &Cursor> {
        self.cursors.values()
    }

    /// The cursor of this name.
    #[must_use]
    pub fn cursor(&self, name: &str) -> Option<&Cursor> {
        self.cursors.get(name)
    }

    pub(crate) fn find_cursor(&self, name: &str) -> Result<&Cursor, CatalogError> {
        Cursor::check_name(name)?;
        self.cursor(name).ok_or_else(|| CatalogError::NoSuchCursor { name: name.to_owned() })
    }

    /// The lowest offset of a holding cursor.
    #[must_use]
    pub fn hold(&self) -> Option<Offset> {
        self.cursors().filter(|cursor| cursor.hold).map(|cursor| cursor.offset).min()
    }
}
