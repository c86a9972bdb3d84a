//! The catalog's entry for one log.

use std::ops::Range;

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::bucket::Eviction;
use super::cursor::Cursor;
use super::definition::Definition;
use super::settings::LogSettings;
use crate::log::transactions::Numbers;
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
    /// The definition of the topic whose partition 0 this log is. It is empty in all other logs.
    pub(crate) definition: Definition,
    /// The numbers of the transactions that the log has joined.
    pub(crate) numbers: Numbers,
    /// The records that are only in the server's bucket.
    pub(crate) eviction: Eviction,
    /// Kafka's DeleteRecords has deleted the records below this offset. A segment may still hold some of them.
    pub(crate) deleted_to: Offset,
    /// In a staged log: a random number of the run that has staged it, or 0.
    pub(crate) restore_run: u64,
    /// In a staged log: whether it is to replace a live topic, whose names it may share.
    pub(crate) is_replacement: bool,
    /// The log's end when it replaced a live topic's, or 0. Until its start passes this offset, a Kafka fetch below the
    /// start continues at the start. Only a removal that a client has asked for resets it. Copies don't have it.
    pub(crate) swap_end: Offset,
    cursors: RedBlackTreeMapSync<Box<str>, Cursor>,
    /// The offsets and names of the holding cursors.
    holds: RedBlackTreeSetSync<(Offset, String)>,
}

impl LogEntry {
    /// A log without cursors.
    pub(crate) fn new(name: LogName, id: LogId, settings: LogSettings) -> LogEntry {
        LogEntry { name, id, settings, ..LogEntry::default() }
    }

    pub(crate) fn with_definition(self, definition: Definition) -> LogEntry {
        LogEntry { definition, ..self }
    }

    /// The same log with other cursors, as a copy has it: without evicted records, and without its `swap_end`.
    pub(crate) fn with_cursors(&self, cursors: impl IntoIterator<Item = Cursor>) -> LogEntry {
        let mut log = LogEntry::new(self.name.clone(), self.id, self.settings);
        log.definition = self.definition.clone();
        log.numbers = self.numbers.clone();
        log.deleted_to = self.deleted_to;
        log.restore_run = self.restore_run;
        log.is_replacement = self.is_replacement;
        cursors.into_iter().for_each(|cursor| log.put_cursor(cursor));
        log
    }

    /// The log's cursors, sorted by name.
    pub fn cursors(&self) -> impl Iterator<Item = &Cursor> {
        self.cursors.values()
    }

    /// The cursors whose names come after `name`, sorted by name.
    pub(crate) fn cursors_after(&self, name: &str) -> impl Iterator<Item = &Cursor> + use<'_> {
        use std::ops::Bound::{Excluded, Unbounded};
        self.cursors.range((Excluded(Box::<str>::from(name)), Unbounded)).map(|(_, cursor)| cursor)
    }

    /// Whether a backup reads the log's stable offset before the catalog, to tell whether compaction has overtaken it.
    pub(crate) const fn needs_stable_offset(&self) -> bool {
        self.settings.compact && !self.numbers.is_unused()
    }

    /// The cursor of this name.
    #[must_use]
    pub fn cursor(&self, name: &str) -> Option<&Cursor> {
        self.cursors.get(name)
    }

    /// The cursor from which the consumer group of this name starts.
    pub(crate) fn group_offset(&self, group: &str) -> Option<&Cursor> {
        self.cursor(group).filter(|cursor| !cursor.is_foreign)
    }

    pub(crate) fn find_cursor(&self, name: &str) -> Result<&Cursor, CatalogError> {
        Cursor::check_name(name)?;
        self.cursor(name).ok_or_else(|| CatalogError::NoSuchCursor { name: name.to_owned() })
    }

    /// The lowest offset of a holding cursor.
    #[must_use]
    pub fn hold(&self) -> Option<Offset> {
        self.holds.first().map(|(offset, _)| *offset)
    }

    /// Whether the cursor of this name has a hold.
    pub(crate) fn is_held_by(&self, cursor: &str) -> bool {
        self.cursor(cursor).is_some_and(|cursor| cursor.hold)
    }

    /// The part of some stored offsets that isn't deleted.
    pub(crate) fn without_deleted(&self, stored: Range<Offset>) -> Range<Offset> {
        stored.start.max(self.deleted_to.min(stored.end))..stored.end
    }

    /// Whether the log is compacted, or has been.
    pub(crate) const fn may_be_compacted(&self) -> bool {
        self.settings.compact || self.eviction.was_compacted
    }

    pub(super) fn put_cursor(&mut self, cursor: Cursor) {
        self.release_hold(&cursor.name);
        if cursor.hold {
            self.holds.insert_mut((cursor.offset, cursor.name.clone()));
        }
        self.cursors.insert_mut(cursor.name.as_str().into(), cursor);
    }

    pub(super) fn remove_cursor(&mut self, name: &str) {
        self.release_hold(name);
        self.cursors.remove_mut(name);
    }

    fn release_hold(&mut self, name: &str) {
        if let Some(cursor) = self.cursors.get(name).filter(|cursor| cursor.hold) {
            self.holds.remove_mut(&(cursor.offset, cursor.name.clone()));
        }
    }
}
