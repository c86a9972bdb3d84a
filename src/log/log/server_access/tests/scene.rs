//! A named log and its catalog, which a test changes in the order in which a server would.

use std::path::PathBuf;

use tempfile::TempDir;

use crate::log::catalog::{Change, LogEntry, TransactionChange};
use crate::log::format::record::NewRecord;
use crate::log::transactions::{OUTCOMES_FILE, TransactionOutcome};
use crate::log::types::{LogConfig, LogError, LogName, Offset, SyncPolicy};
use crate::log::writing::writer::{Appended, WriteBuffer};
use crate::log::{Log, LogReader, LogSet, LogSettings, Origin, Scan};

pub(in crate::log::log) const COMMIT: TransactionOutcome = TransactionOutcome::Commit;
pub(in crate::log::log) const ABORT: TransactionOutcome = TransactionOutcome::Abort;

#[derive(Debug)]
pub(in crate::log::log) struct Scene {
    pub(in crate::log::log) log: Log,
    logs: LogSet,
    dir: TempDir,
}

/// The offsets of the records that a scan returns until it pauses.
pub(super) fn offsets(scan: &mut Scan) -> Vec<u64> {
    Vec::from_iter(std::iter::from_fn(|| Some(scan.next_record()?.unwrap().offset.0)))
}

/// Like [`offsets`], but takes records in runs where it can.
pub(super) fn offsets_in_runs(scan: &mut Scan) -> Vec<u64> {
    let mut offsets = Vec::new();
    while let Some(record) = scan.next_record() {
        offsets.push(record.unwrap().offset.0);
        scan.take_run(Offset(u64::MAX), None, |record| {
            offsets.push(record.offset.0);
            true
        });
    }
    offsets
}

/// Records with the numbers 0, 1, 2, 1, 3 and 0. Number 1 is committed, 2 is aborted, and 3 is open for the id `third`.
pub(super) fn drawing() -> Scene {
    let scene = Scene::new();
    scene.append(0);
    scene.append(scene.join("first"));
    scene.append(scene.join("second"));
    scene.append(1);
    scene.end("first", COMMIT);
    scene.end("second", ABORT);
    scene.append(scene.join("third"));
    scene.append(0);
    scene
}

fn name() -> LogName {
    LogName::new("orders").unwrap()
}

fn config() -> LogConfig {
    LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() }
}

impl Scene {
    pub(in crate::log::log) fn new() -> Scene {
        let dir = tempfile::tempdir().unwrap();
        let logs = LogSet::open(dir.path(), config()).unwrap();
        logs.create(&name(), LogSettings::default()).unwrap();
        Scene { log: logs.get(&name()).unwrap(), logs, dir }
    }

    /// Closes the log, calls `meanwhile`, and opens the log by its path.
    pub(super) fn reopen(self, meanwhile: impl FnOnce()) -> Scene {
        let Scene { log, logs, dir } = self;
        let path = log.path().to_owned();
        drop(log);
        meanwhile();
        Scene { log: Log::open(&path, config()).unwrap(), logs, dir }
    }

    /// A reader like that of another process, which knows only the log's path.
    pub(in crate::log::log) fn reader(&self) -> LogReader {
        LogReader::open(self.log.path()).unwrap()
    }

    pub(super) fn catalog_path(&self) -> PathBuf {
        self.dir.path().join("logs/catalog")
    }

    pub(super) fn outcomes_path(&self) -> PathBuf {
        self.log.path().join(OUTCOMES_FILE)
    }

    fn entry(&self) -> LogEntry {
        self.logs.list().unwrap().get(&name()).unwrap().clone()
    }

    fn change(&self, change: Change) {
        self.logs.catalog().file.append_all(&[change]).unwrap().remove(0).unwrap();
        self.log.follow_catalog(&self.entry().numbers);
    }

    /// Opens a transaction for an id, and returns its number in the log.
    pub(in crate::log::log) fn join(&self, id: &str) -> u64 {
        let change = |change| self.change(Change::Transaction(id.to_owned(), change));
        let producer = || self.logs.list().unwrap().transaction(id).map(|state| state.producer);
        if producer().is_none() {
            change(TransactionChange::Init {
                timeout_ms: 60_000,
                named: None,
                new_producer_id: 7,
                max_timeout_ms: 60_000,
            });
        }
        let entry = self.entry();
        let logs = vec![(name(), entry.id, self.log.next_offset())];
        change(TransactionChange::Join { producer: producer().unwrap(), logs });
        if !self.log.has_saved_outcomes() {
            self.save();
        }
        entry.numbers.next()
    }

    pub(in crate::log::log) fn end(&self, id: &str, outcome: TransactionOutcome) {
        let producer = self.logs.list().unwrap().transaction(id).unwrap().producer;
        self.change(Change::Transaction(
            id.to_owned(),
            TransactionChange::End { producer, outcome },
        ));
    }

    /// Moves the aborts from the catalog to the file.
    pub(super) fn save(&self) {
        let saved = self.log.save_outcomes(None).unwrap();
        if !saved.is_empty() {
            self.change(Change::ForgetAborts(name(), self.entry().id, saved));
        }
    }

    pub(super) fn append(&self, number: u64) {
        self.append_records(&[NewRecord::new(b"value")], number).unwrap();
    }

    pub(super) fn append_records(
        &self,
        records: &[NewRecord<'_>],
        number: u64,
    ) -> Result<Appended, LogError> {
        let mut results = self.log.append_with(&mut WriteBuffer::default(), |group| {
            group.add(records.iter(), None, 0, Origin { transaction: number, ..Origin::default() });
        });
        results.remove(0)
    }
}
