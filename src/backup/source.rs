//! What a backup reads from a directory or a server.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::error::BackupError;
#[cfg(feature = "program")]
use crate::client::CatalogVersion;
use crate::error::{ErrorClass, StableCode};
use crate::log::copies::backup::as_of::AsOf;
use crate::log::copies::backup::cut::{Decided, StableOffsets};
use crate::log::copies::backup::kept_ids::KeptIds;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::{
    Baselines, CatalogReader, FileLoss, FrameForm, Frames, LogEntry, LogError, LogId, LogName,
    LogReader, Offset, StoredFeature,
};

/// A directory or a server. A `LogEntry` stands for the log with its id, never for one that was created in its place.
pub(crate) trait Source: Sync {
    /// Fails if the source is itself a copy that hasn't finished.
    fn check_complete(&self) -> Result<(), BackupError>;

    /// How current the source is at `now_us`. A source that is itself a copy has that copy's time.
    fn as_of(&self, now_us: u64) -> AsOf {
        AsOf::at(now_us)
    }

    /// The logs that the caller may see, or those of them that `only` covers.
    fn list(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, BackupError>;

    /// If a server has lost the file of its catalog: the logs that the caller may see in the server's memory.
    fn list_from_memory(&self) -> Option<Vec<LogEntry>> {
        None
    }

    /// The id of the log that has this name now, or the error `no_such_log`.
    fn id_of(&self, name: &LogName) -> Result<LogId, BackupError>;

    /// Returns the `ids` of the logs that a user has deleted, as far as the source has recorded that.
    fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, BackupError>;

    /// Reads the stable offsets and then the catalog, for the logs that the caller may consume, or those that `only`
    /// covers.
    fn cut(&self, only: Option<&LogName>) -> Result<Cut, BackupError>;

    /// The offsets of a log, of which the records before `seen` were read earlier.
    fn bounds_to_copy(&self, log: &LogEntry, seen: Offset) -> Result<SourceBounds, BackupError>;

    /// Fails if a log doesn't know the outcomes of its transactions.
    fn check_outcomes(&self, log: &LogEntry) -> Result<(), BackupError>;

    /// Reads the outcomes of a log of a [`Cut`]. The log has reported `end` before.
    fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, BackupError>;

    /// The first frames of a range within the log's bounds: at least one, unless the range is empty.
    fn frames_as(
        &self,
        log: &LogEntry,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, BackupError>;

    /// Like [`Source::frames_as`], with a frame for each record.
    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, BackupError> {
        self.frames_as(log, range, FrameForm::Expanded)
    }

    /// The files that a log of a standalone source has lost. A node names none, since its peers have the records.
    fn missing_files(&self, log: &LogEntry) -> Result<FileLoss, BackupError>;

    /// The saved producer table of a log that has reached `end`. It is empty if there is none.
    fn saved_producers(&self, log: &LogEntry, end: Offset) -> Result<Vec<u8>, BackupError>;
}

/// The records of a source's log that a backup copies.
#[derive(Default)]
pub(crate) struct SourceBounds {
    /// From the log start offset to the append offset. So they include evicted records and open transactions.
    pub(crate) offsets: Range<Offset>,
    /// The records below this offset were removed on purpose. Those from here to the log start offset are lost, so a
    /// backup may have their only copy.
    pub(crate) removed_to: Offset,
    /// The average size of a record on a server's disk, or else 0.
    pub(crate) record_bytes: u64,
    /// Damage that opening the log has found.
    pub(crate) damage: Option<BackupError>,
}

/// The cursors and the transactions of logs at one moment.
pub(crate) struct Cut {
    /// Each log's entry, and a stable offset that the log had no later than that. The settings aren't filled in.
    logs: BTreeMap<LogId, (LogEntry, Offset)>,
    pub(super) ids: KeptIds,
    /// `None` unless the source's packs have counts.
    pub(super) baselines: Option<Baselines>,
    /// Whether the source has stored ACL rules or users. They are never copied.
    pub(super) has_stored_access: bool,
    /// Whether a server's ACL keeps logs out of the list that the caller gets.
    pub(super) hides_logs: bool,
    /// Whether the source compresses in columns.
    pub(super) has_columns: bool,
    /// Whether a copy may do so. A server with `--compatible-with` forbids it. A directory doesn't show whether its
    /// server has that flag, so it allows only the formats that it has.
    pub(super) allows_columns: bool,
}

#[cfg(feature = "program")]
impl From<CatalogVersion> for Cut {
    fn from(catalog: CatalogVersion) -> Cut {
        Cut {
            logs: catalog.logs.into_iter().map(|log| (log.0.id, log)).collect(),
            ids: catalog.ids,
            baselines: catalog.baselines,
            has_stored_access: catalog.has_stored_access,
            hides_logs: catalog.hides_logs,
            has_columns: catalog.has_columns,
            allows_columns: catalog.allows_columns,
        }
    }
}

impl Cut {
    /// The cut of a directory. `refreshed` returns a reader of a log as it is now.
    pub(crate) fn of_directory(
        reader: &CatalogReader,
        only: Option<&LogName>,
        refreshed: impl Fn(&LogEntry) -> Result<Arc<LogReader>, LogError>,
    ) -> Result<Cut, LogError> {
        let is_wanted = |log: &&LogEntry| only.is_none_or(|only| only.covers(&log.name));
        // The frames of a node or of a backup may be ahead of its catalog, so its end says nothing about that catalog.
        let is_standalone = reader.check_standalone().is_ok();
        let stable_offset = |log: &LogEntry| {
            let log = refreshed(log).ok()?;
            (!log.outcomes().is_backup()).then(|| log.stable_offset())
        };
        let earlier = reader.load()?;
        let logs = earlier.logs().filter(is_wanted);
        let logs = logs.filter(|log| is_standalone && log.needs_stable_offset());
        let stable = StableOffsets::read(logs, stable_offset);
        let catalog = reader.load()?;
        let logs = catalog.logs().filter(is_wanted);
        let has_columns = catalog.uses(StoredFeature::ColumnBlocks);
        Ok(Cut {
            logs: logs.map(|log| (log.id, (log.clone(), stable.of(log)))).collect(),
            ids: KeptIds::of(&catalog),
            baselines: catalog.baselines_for_copies(),
            has_stored_access: !catalog.access().is_empty(),
            hides_logs: false,
            has_columns,
            allows_columns: has_columns,
        })
    }

    /// The same cut, as if no records of these logs had been deleted.
    pub(crate) fn undeleting<'a>(mut self, logs: impl Iterator<Item = &'a LogId>) -> Cut {
        for id in logs {
            self.logs.entry(*id).and_modify(|(log, _)| log.deleted_to = Offset(0));
        }
        self
    }

    /// A listed log with the cursors and the numbers of this cut. A log that was created later has none.
    pub(super) fn entry(&self, listed: &LogEntry) -> LogEntry {
        let mut entry = self.logs.get(&listed.id).map(|(it, _)| it.clone()).unwrap_or_default();
        entry.name = listed.name.clone();
        entry.id = listed.id;
        entry.settings = listed.settings;
        entry.swap_end = Offset(0);
        entry.with_definition(listed.definition.clone())
    }

    /// How far this cut has decided the records of a log.
    pub(super) fn decided(&self, log: &LogEntry) -> Decided {
        let decided = self.logs.get(&log.id).map(|(log, stable)| Decided::new(log, *stable));
        decided.unwrap_or_default()
    }

    /// Whether any of the logs has been in a transaction.
    pub(super) fn has_transactions(&self) -> bool {
        self.logs.values().any(|(log, _)| !log.numbers.is_unused())
    }
}

pub(super) struct SourceListing {
    pub(super) logs: Vec<LogEntry>,
    /// The failure to report if they come from the memory of a server that has lost its catalog.
    pub(super) lost_catalog: Option<BackupError>,
}

/// Lists all logs of the source, or those that `only` covers. Fails if the source is an unfinished copy, or if a server
/// shows the caller no log, because the backup would look complete although it isn't.
pub(super) fn listing(
    source: &dyn Source,
    only: Option<&LogName>,
) -> Result<SourceListing, BackupError> {
    source.check_complete()?;
    let listing = match source.list(only) {
        Err(cause) if cause.code() == StableCode::CatalogDamaged => {
            let Some(mut logs) = source.list_from_memory() else { return Err(cause) };
            logs.retain(|log| only.is_none_or(|only| only.covers(&log.name)));
            let cause = Box::new(cause);
            SourceListing { logs, lost_catalog: Some(BackupError::LostCatalog { cause }) }
        }
        logs => SourceListing { logs: logs?, lost_catalog: None },
    };
    if listing.logs.is_empty() { Err(BackupError::NothingPermitted) } else { Ok(listing) }
}

/// Whether the source certainly lacks the log, which it may have deleted or lost. A log that the caller merely has no
/// permission to see doesn't count.
pub(super) fn has_deleted(source: &dyn Source, log: &LogEntry) -> bool {
    if log.name.is_default() {
        return false;
    }
    match source.check_complete().and_then(|()| source.id_of(&log.name)) {
        Ok(id) => id != log.id,
        // A missing directory has the same code, but another class.
        Err(error) => {
            error.class() == ErrorClass::Precondition && error.code() == StableCode::NoSuchLog
        }
    }
}
