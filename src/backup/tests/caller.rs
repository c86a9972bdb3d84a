//! What the engine's caller supplies: the directory of a standalone server as the source, and an observer.

use std::ops::Range;
use std::sync::Arc;

use crate::backup::{BackupError, Cut, Observer, Source, SourceBounds, SourceError};
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::{
    CatalogReader, FileLoss, FrameForm, Frames, LogEntry, LogError, LogId, LogName, Offset,
};

/// An undamaged directory without evicted records. Each call sees it as it is at that moment.
pub(super) struct Directory<'a> {
    pub(super) reader: CatalogReader,
    /// Runs before each read of a log's records, so that a test can change the source.
    pub(super) before_read: &'a (dyn Fn(&LogEntry) + Sync),
}

fn of_source(error: LogError) -> BackupError {
    BackupError::Source(Box::new(SourceError {
        class: error.class(),
        code: error.stable_code(),
        message: error.to_string(),
        hint: None,
        resource: None,
        fields: Default::default(),
    }))
}

impl Directory<'_> {
    fn entry(&self, name: &LogName) -> Result<LogEntry, BackupError> {
        self.reader.load().and_then(|catalog| Ok(catalog.get(name)?.clone())).map_err(of_source)
    }
}

impl Source for Directory<'_> {
    fn check_complete(&self) -> Result<(), BackupError> {
        Ok(())
    }

    fn list(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, BackupError> {
        let is_wanted = |log: &&LogEntry| only.is_none_or(|only| only.covers(&log.name));
        Ok(self.reader.load().map_err(of_source)?.logs().filter(is_wanted).cloned().collect())
    }

    fn id_of(&self, name: &LogName) -> Result<LogId, BackupError> {
        Ok(self.entry(name)?.id)
    }

    fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, BackupError> {
        self.reader.deleted_among(ids).map_err(of_source)
    }

    fn cut(&self, only: Option<&LogName>) -> Result<Cut, BackupError> {
        let cut = Cut::of_directory(&self.reader, only, |log| self.reader.read(log).map(Arc::new));
        cut.map_err(of_source)
    }

    fn bounds_to_copy(&self, log: &LogEntry, _: Offset) -> Result<SourceBounds, BackupError> {
        let reader = self.reader.read(log).map_err(of_source)?;
        let offsets = reader.lowest_offset()..reader.append_offset();
        let offsets = self.entry(&log.name)?.without_deleted(offsets);
        Ok(SourceBounds { removed_to: offsets.start, offsets, record_bytes: 0, damage: None })
    }

    fn check_outcomes(&self, log: &LogEntry) -> Result<(), BackupError> {
        self.reader
            .read(log)
            .and_then(|log| log.outcomes_damage().map_or(Ok(()), Err))
            .map_err(of_source)
    }

    fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, BackupError> {
        SourceOutcomes::read(&self.reader, log, end).map_err(of_source)
    }

    fn frames_as(
        &self,
        log: &LogEntry,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, BackupError> {
        (self.before_read)(log);
        self.reader.read(log).and_then(|log| log.frames_as(range, form)).map_err(of_source)
    }

    fn missing_files(&self, log: &LogEntry) -> Result<FileLoss, BackupError> {
        self.reader.read(log).map(|log| log.missing_files()).map_err(of_source)
    }

    fn saved_producers(&self, log: &LogEntry, _: Offset) -> Result<Vec<u8>, BackupError> {
        self.reader.read(log).and_then(|log| log.saved_producers()).map_err(of_source)
    }
}

pub(in crate::backup) struct Silent;

impl Observer for Silent {
    fn note(&self, _: &str) {}
    fn note_topics(&self, _: &[LogEntry]) {}
    fn begin_progress(&self, _: u64) {}
    fn add_progress(&self, _: u64) {}
    fn end_progress(&self) {}
}
