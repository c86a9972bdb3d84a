//! Samples of the logs in a directory, with or without a running writer. How much was appended is the growth of their
//! stores.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::logs::LogState;
use super::sample::{Counters, Health, Look, Sample};
use crate::cli::commands::info::report::state;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, quoted};
use crate::cli::system::log_dir;
use crate::cli::target::Directory;
use crate::log::{
    CatalogReader, LogEntry, LogError, LogId, LogName, LogReader, Offset, Recovery, SegmentInfo,
};
use crate::service::DiskUse;

/// A log in a directory that is watched.
pub(super) struct DirectorySource {
    log: LogReader,
    dir: PathBuf,
    growth: Growth,
}

impl DirectorySource {
    pub(super) fn open(dir: &Path) -> Result<DirectorySource, Failure> {
        let log = LogReader::open(dir)?;
        log_dir::check_waiting(&log, dir)?;
        let growth = Growth::of(&log.segments());
        Ok(DirectorySource { log, dir: dir.to_path_buf(), growth })
    }

    pub(super) fn sample(&mut self) -> Result<Sample, Failure> {
        let log = &self.log;
        log.refresh()?;
        let segments = log.segments();
        self.growth.grow(&segments);
        let lowest = log.log_start()?;
        let sample = Sample::new(health(log, &self.dir), segments.len() as u64, log.size_bytes());
        let appended = Counters { records: log.append_offset().0, bytes: Some(self.growth.bytes) };
        Ok(Sample {
            offsets: Some((lowest.0, log.stable_offset().0)),
            appended: Some(appended),
            disk: DiskUse::measure(&self.dir).ok().map(Into::into),
            ..sample
        })
    }
}

/// Several logs of a directory that are watched.
pub(super) struct DirectoryLogs {
    root: PathBuf,
    dir: Directory,
    growth: HashMap<LogId, Growth>,
}

impl DirectoryLogs {
    pub(super) fn new(root: &Path) -> DirectoryLogs {
        let dir = Directory::new(root).keeping_readers();
        DirectoryLogs { root: root.to_owned(), dir, growth: HashMap::new() }
    }

    /// The default log's sample with the counters of all logs, which are unknown if the catalog can't be read.
    pub(super) fn sample_all(&mut self, default: &mut DirectorySource) -> Result<Look, Failure> {
        // The default log comes last, so that its offsets include each record that the rates count.
        let catalog = self.dir.catalog().and_then(CatalogReader::load).ok();
        let logs = catalog.map(|catalog| self.look(&Vec::from_iter(catalog.logs())));
        let appended = logs.is_some().then(|| self.appended());
        Ok((Sample { appended, ..default.sample()? }, logs))
    }

    pub(super) fn sample_topic(&mut self, topic: &LogName) -> Result<Look, Failure> {
        let catalog = self.dir.catalog()?.load()?;
        let logs = self.look(&catalog.topic(topic).map_err(LogError::from)?);
        let sample = Sample {
            appended: Some(self.appended()),
            disk: DiskUse::measure(&self.root).ok().map(Into::into),
            ..Sample::of_topic(&logs, "readable", "damaged")
        };
        Ok((sample, Some(logs)))
    }

    /// The bytes that were appended. The records are counted from the offsets of the logs.
    fn appended(&self) -> Counters {
        Counters { records: 0, bytes: Some(self.growth.values().map(|it| it.bytes).sum()) }
    }

    fn look(&mut self, logs: &[&LogEntry]) -> Vec<LogState> {
        // The reader of a deleted log would keep its files on the disk.
        if logs.iter().filter(|log| self.growth.contains_key(&log.id)).count() < self.growth.len() {
            *self = DirectoryLogs::new(&self.root);
        }
        logs.iter().map(|log| self.state_of(log)).collect()
    }

    fn state_of(&mut self, log: &LogEntry) -> LogState {
        let name = log.name.to_string();
        let reader = match self.dir.refreshed(log) {
            Ok(reader) => reader,
            Err(error) => {
                let problem = Some(error.to_string());
                return LogState { name, append_offset: 0, segments: 0, bytes: 0, problem };
            }
        };
        let segments = reader.segments();
        self.growth.entry(log.id).or_insert_with(|| Growth::of(&segments)).grow(&segments);
        LogState {
            name,
            append_offset: reader.append_offset().0,
            segments: segments.len() as u64,
            bytes: reader.size_bytes(),
            problem: recovery_of(&reader).damage.first().map(ToString::to_string),
        }
    }
}

/// A log is still shown if its bounds can't be read.
fn recovery_of(log: &LogReader) -> Recovery {
    log.checked_recovery().unwrap_or_else(|_| log.recovery())
}

fn health(log: &LogReader, dir: &Path) -> Health {
    let recovery = recovery_of(log);
    let word = state(&recovery, log.has_writer());
    let n_damaged = recovery.damage.len() as u64 + recovery.damage_untold;
    let detail = match word {
        "damaged" => {
            let places = counted(n_damaged, "place");
            Some(format!("in {places}; `proglog -d {} verify` lists them", quoted(dir.as_os_str())))
        }
        "needs_recovery" => Some("the next writer does it".to_owned()),
        "open" => Some("a writer is at work".to_owned()),
        _ => Some("no writer".to_owned()),
    };
    Health { word, detail, is_good: word != "damaged" }
}

/// How much the stores have grown. Segments that are removed don't count.
#[derive(Debug, Default)]
struct Growth {
    bytes: u64,
    stores: HashMap<Offset, u64>,
}

impl Growth {
    fn of(segments: &[SegmentInfo]) -> Growth {
        let stores = segments.iter().map(|segment| (segment.base_offset, segment.store_bytes));
        Growth { bytes: 0, stores: stores.collect() }
    }

    fn grow(&mut self, segments: &[SegmentInfo]) {
        let grown = |segment: &SegmentInfo| {
            let before = self.stores.get(&segment.base_offset).copied().unwrap_or(0);
            segment.store_bytes.saturating_sub(before)
        };
        let bytes = self.bytes + segments.iter().map(grown).sum::<u64>();
        *self = Growth { bytes, ..Growth::of(segments) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Append, Log, LogConfig, NewRecord};

    fn segment(base: u64, store_bytes: u64) -> SegmentInfo {
        let offset = Offset(base);
        SegmentInfo::new(offset..offset, store_bytes, 0)
    }

    #[test]
    fn old_segments_that_go_take_nothing_away() {
        let mut growth = Growth::of(&[segment(0, 100), segment(5, 10)]);
        growth.grow(&[segment(0, 100), segment(5, 30)]);
        assert_eq!(growth.bytes, 20);
        growth.grow(&[segment(5, 50), segment(9, 7)]);
        assert_eq!(growth.bytes, 47);
        growth.grow(&[segment(5, 20)]);
        assert_eq!(growth.bytes, 47, "what was undone is no growth");
    }

    #[test]
    fn a_writer_is_watched_without_its_lock() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
        let mut source = DirectorySource::open(dir.path()).expect("beside it");
        let before = source.sample().expect("a look");
        assert_eq!((before.offsets, before.health.word), (Some((0, 0)), "open"));
        log.append(&Append::new(&[NewRecord::new(b"hello"), NewRecord::new(b"you")])).expect("it");
        let after = source.sample().expect("a look");
        let appended = after.appended.expect("counters");
        assert_eq!((after.offsets, appended.records), (Some((0, 2)), 2));
        assert!(appended.bytes > before.appended.expect("counters").bytes, "{after:?}");
        drop(log);
        // A process that another test is just starting shares the lock for a moment.
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        while source.sample().expect("a look").health.word != "clean" {
            assert!(std::time::Instant::now() < deadline, "the log still has a writer");
        }
    }
}
