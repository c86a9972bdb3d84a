//! Describes a log that is being restored, and makes the checks that need no catalog.

use std::collections::BTreeSet;
use std::ops::Range;

use super::chunk::MAX_END;
use crate::log::catalog::{Change, CursorUpdate, GroupChange, LogEntry, codec};
use crate::log::format::message::{MessageReader, MessageWriter};
use crate::log::types::{CatalogError, LogError, Offset};

/// The longest string that Kafka's protocol can carry.
const MAX_TEXT_BYTES: usize = i16::MAX as usize;

/// A log as it is going to be published.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestoredLog {
    /// The log's name, id, settings, definition and cursors.
    pub(crate) entry: LogEntry,
    pub(crate) offsets: Range<Offset>,
    /// The most that its records count towards a size limit.
    pub(crate) count: u64,
    /// The timestamp of its first record.
    pub(crate) oldest_us: Option<u64>,
}

impl RestoredLog {
    pub(crate) fn encode_entry(entry: &LogEntry) -> Vec<u8> {
        let mut message = MessageWriter::default();
        codec::write_log(&mut message, entry);
        message.into_bytes()
    }

    pub(crate) fn decode_entry(bytes: &[u8]) -> Result<LogEntry, CatalogError> {
        let entry = MessageReader::new(bytes).read_all(codec::read_log);
        entry.map_err(|_| CatalogError::bad_restore("the entry of a log can't be read"))
    }

    pub(crate) fn entries(logs: &[RestoredLog]) -> Vec<&LogEntry> {
        logs.iter().map(|log| &log.entry).collect()
    }

    pub(crate) fn change_to_publish(logs: &[RestoredLog]) -> Change {
        Change::Publish(logs.iter().map(|log| log.entry.clone()).collect())
    }

    /// Fails unless the staged log, which ends at `next`, has got all its chunks.
    pub(crate) fn check_end(&self, next: Offset) -> Result<(), LogError> {
        if next == self.offsets.end {
            return Ok(());
        }
        let reason =
            format!("{} ends at offset {next}, not at {}", self.entry.name, self.offsets.end);
        Err(CatalogError::bad_restore(reason).into())
    }

    /// Fails unless these are the logs of whole topics.
    pub(crate) fn validate_all(logs: &[RestoredLog]) -> Result<(), CatalogError> {
        let names = BTreeSet::from_iter(logs.iter().map(|log| &log.entry.name));
        if logs.is_empty() || names.len() < logs.len() {
            return Err(CatalogError::bad_restore("it names no log, or one log twice"));
        }
        if logs.iter().any(|log| log.entry.is_replacement != logs[0].entry.is_replacement) {
            return Err(CatalogError::bad_restore("only some of its logs are replacements"));
        }
        for name in &names {
            let previous = name.partition(name.partition_number().cast_signed() - 1);
            if let Some(missing) = previous.filter(|previous| !names.contains(previous)) {
                let partition = missing.partition_number();
                return Err(CatalogError::TopicHasHole {
                    name: name.topic().to_owned(),
                    partition,
                });
            }
        }
        logs.iter().try_for_each(RestoredLog::validate)
    }

    fn validate(&self) -> Result<(), CatalogError> {
        let RestoredLog { entry, offsets, .. } = self;
        entry.name.topic_name().check_new_topic()?;
        for cursor in entry.cursors() {
            let update = CursorUpdate::new(&cursor.name, cursor.offset);
            CursorUpdate { note: Some(cursor.note.clone()), ..update }.validate()?;
            if cursor.is_group {
                GroupChange::check_name(&cursor.name)?;
            }
        }
        let is_too_long = |(name, text): (&str, &str)| name.len().max(text.len()) > MAX_TEXT_BYTES;
        let flaw = if offsets.start > offsets.end || offsets.end > MAX_END {
            "impossible offsets"
        } else if entry.cursors().any(|cursor| cursor.offset > offsets.end) {
            "a cursor beyond its end"
        } else if !entry.numbers.is_unused() || entry.deleted_to > Offset(0) {
            "transactions or deleted records"
        } else if entry.definition.texts().any(is_too_long) {
            "a setting that is too long"
        } else {
            return Ok(());
        };
        Err(CatalogError::bad_restore(format!("{} has {flaw}", entry.name)))
    }
}
