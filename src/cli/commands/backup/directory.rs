//! A directory as the source of a backup. It needs no lock, so a writer or a server may run meanwhile.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::source::{Bounds, Source};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir;
use crate::locks::Mutex;
use crate::log::{
    CatalogReader, Cursor, Frames, LogEntry, LogError, LogId, LogName, LogReader, Offset,
};

/// How long a writer may take to recover the last records after a crash. Readers don't see them meanwhile.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct DirectorySource {
    dir: PathBuf,
    catalog: CatalogReader,
    /// The log that was last asked about.
    last: Mutex<Option<(LogId, Arc<LogReader>)>>,
}

impl DirectorySource {
    pub(super) fn open(
        dir: &Path,
        context: &Context,
        prunes: bool,
    ) -> Result<DirectorySource, Failure> {
        let catalog = CatalogReader::open(dir).map_err(failure)?;
        if catalog.check_standalone().is_err() {
            if prunes {
                let message = "--prune is unsafe on a node's directory: it would delete the backups of logs that \
                               this node hasn't received yet";
                return Err(Failure::usage(message).hint("back up the cluster with --server"));
            }
            context.note(
                "this is a node of a cluster: its directory may lack the newest records, logs and cursors, \
                 which --server gets",
            );
        }
        Ok(DirectorySource { dir: dir.to_owned(), catalog, last: Mutex::default() })
    }

    fn reader(&self, log: &LogEntry) -> Result<Arc<LogReader>, Failure> {
        let mut last = self.last.lock();
        if let Some((_, reader)) = last.as_ref().filter(|(id, _)| *id == log.id) {
            return Ok(Arc::clone(reader));
        }
        let reader = Arc::new(self.catalog.read(log).map_err(failure)?);
        *last = Some((log.id, Arc::clone(&reader)));
        Ok(reader)
    }
}

fn failure(error: LogError) -> Failure {
    Failure::from(&error)
}

impl Source for DirectorySource {
    fn logs(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, Failure> {
        log_dir::check_complete(&self.dir)?;
        let catalog = self.catalog.load().map_err(failure)?;
        match only {
            Some(name) => {
                Ok(vec![catalog.get(name).map_err(|error| failure(error.into()))?.clone()])
            }
            None => Ok(catalog.logs().cloned().collect()),
        }
    }

    fn cursors(&self, log: &LogEntry) -> Result<Vec<Cursor>, Failure> {
        Ok(log.cursors().cloned().collect())
    }

    fn bounds(&self, log: &LogEntry, copied: Offset) -> Result<Bounds, Failure> {
        let reader = self.reader(log)?;
        reader.refresh().map_err(failure)?;
        log_dir::check(&reader, &self.catalog.path_of(log))?;
        if reader.has_writer() && reader.next_offset() < copied {
            reader.wait_for(Offset(copied.0 - 1), RECOVERY_TIMEOUT).map_err(failure)?;
        }
        let damage = reader.recovery().damage.into_iter().next().map(LogError::Corrupt);
        Ok(Bounds {
            offsets: reader.lowest_offset()..reader.next_offset(),
            damage: damage.map(failure),
        })
    }

    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, Failure> {
        self.reader(log)?.frames(range).map_err(failure)
    }
}
