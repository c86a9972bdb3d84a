//! Runs the engine against a fake server that fails each request in turn: before it takes effect, and after.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::time::Duration;

use tempfile::TempDir;

use super::*;
use crate::backup::tests::caller::Silent;
use crate::client::{CatalogVersion, ClientError, Refusal};
use crate::log::copies::backup::kept_ids::KeptIds;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::copies::restore::live::records;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::copies::restore::{RestoredLog, Swap};
use crate::log::{
    Append, CatalogReader, Frames, GroupSummary, LogConfig, LogEntry, LogId, LogName, LogSet,
    LogSettings, LogSummary, NewRecord, Offset, SyncPolicy, TopicSummary,
};
use crate::wire::v1::{CheckRestoreResponse, ConnectedProducer, RestoreChunk};

fn topic() -> LogName {
    LogName::new("t").unwrap()
}

/// A directory with the topic. Each record has its value as its key.
struct Directory {
    logs: LogSet,
    dir: TempDir,
}

impl Directory {
    fn with(partitions: &[&[&str]]) -> Directory {
        let dir = tempfile::tempdir().unwrap();
        let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
        let directory = Directory { logs: LogSet::open(dir.path(), config).unwrap(), dir };
        for (number, values) in (0..).zip(partitions) {
            directory
                .logs
                .create(&topic().partition(number).unwrap(), LogSettings::default())
                .unwrap();
            values.iter().for_each(|value| directory.append(number, value));
        }
        directory
    }

    fn append(&self, partition: i32, value: &str) {
        let log = self.logs.get(&topic().partition(partition).unwrap()).unwrap();
        let record = NewRecord { key: Some(value.as_bytes()), ..NewRecord::new(value.as_bytes()) };
        log.append(&Append::new(&[record])).unwrap();
        log.close().unwrap();
    }

    fn entries(&self) -> Vec<LogEntry> {
        self.logs.list().unwrap().logs_of_topic(&topic()).cloned().collect()
    }

    fn summary(&self, log: &LogName) -> LogSummary {
        let entry = self.logs.list().unwrap().get(log).unwrap().clone();
        LogSummary::of(&entry, &self.logs.catalog().read(&entry).unwrap().segments(), None)
    }
}

#[derive(Clone, Default)]
struct Staged {
    end: Offset,
    values: Vec<String>,
}

#[derive(Default)]
struct Fake {
    /// `None` if the topic's name is free.
    live: Option<Directory>,
    /// By partition, as is `published`.
    staged: RefCell<Option<Vec<Staged>>>,
    published: RefCell<Option<Vec<Vec<String>>>>,
    /// Whether a producer is connected until the logs are staged, and whether the server restarts then.
    has_producer: bool,
    restarts: bool,
    /// The number of swaps that a producer is still going to get ahead of.
    n_races: Cell<u32>,
    n_requests: Cell<u32>,
    failing: u32,
    loses_response: bool,
}

fn rejection(code: &str) -> ClientError {
    ClientError::Refused(Box::new(Refusal { code: code.to_owned(), ..Refusal::default() }))
}

impl Fake {
    fn serve<T>(&self, effect: impl FnOnce() -> Result<T, ClientError>) -> Result<T, ClientError> {
        if self.n_requests.replace(self.n_requests.get() + 1) != self.failing {
            return effect();
        }
        if self.loses_response {
            let _ = effect();
        }
        Err(ClientError::Unavailable {
            address: "fake".to_owned(),
            reason: "it is its turn".to_owned(),
        })
    }

    fn live(&self) -> Result<&Directory, ClientError> {
        self.live.as_ref().ok_or_else(|| rejection("no_such_topic"))
    }

    fn publish(&self, ends: impl Iterator<Item = Offset>) {
        let staged = self.staged.take().expect("the logs are staged");
        assert!(staged.iter().map(|log| log.end).eq(ends), "a chunk is missing");
        self.published.replace(Some(staged.into_iter().map(|log| log.values).collect()));
    }
}

impl Server for Fake {
    fn check_restore(
        &self,
        _: &[RestoredLog],
        _: bool,
    ) -> Result<CheckRestoreResponse, ClientError> {
        let has_begun = self.staged.borrow().is_some();
        let producer =
            ConnectedProducer { topic: topic().to_string(), ..ConnectedProducer::default() };
        self.serve(|| {
            Ok(CheckRestoreResponse {
                guards_clients: true,
                producers: if self.has_producer && !has_begun {
                    vec![producer]
                } else {
                    Vec::new()
                },
                producers_id: u64::from(self.restarts && has_begun),
                ..CheckRestoreResponse::default()
            })
        })
    }

    fn begin_restore(&self, logs: &mut [RestoredLog], _: bool) -> Result<Option<u64>, ClientError> {
        self.serve(|| {
            self.staged.replace(Some(vec![Staged::default(); logs.len()]));
            Ok(None)
        })
    }

    fn append_to_restore(
        &self,
        chunk: &RestoreChunk,
        meanwhile: &mut dyn FnMut(),
    ) -> Result<Offset, ClientError> {
        meanwhile();
        self.serve(|| {
            let mut staged = self.staged.borrow_mut();
            let partition = LogName::new(&chunk.log).unwrap().partition_number();
            let staged = &mut staged.as_mut().expect("the logs are staged")[partition as usize];
            assert_eq!(staged.end, Offset(chunk.start_offset));
            let values = records(&chunk.frames)
                .map(|(record, _)| String::from_utf8_lossy(record.value).into_owned());
            staged.values.extend(values);
            staged.end = Offset(chunk.end_offset);
            Ok(staged.end)
        })
    }

    fn publish_restore(&self, logs: &[RestoredLog]) -> Result<(), ClientError> {
        self.serve(|| {
            self.publish(logs.iter().map(|log| log.offsets.end));
            Ok(())
        })
    }

    fn replace_topics(&self, swap: &Swap) -> Result<(), ClientError> {
        self.serve(|| {
            let live = self.live()?;
            if self.n_races.get() > 0 {
                self.n_races.set(self.n_races.get() - 1);
                live.append(swap.live.len() as i32 - 1, "racing");
            }
            assert_eq!(swap.live.len(), live.entries().len(), "a live partition is unchecked");
            for log in &swap.live {
                let end = live.summary(&log.entry.name).append_offset;
                log.check_end(end).map_err(|_| rejection("topic_busy"))?;
            }
            self.publish(swap.successors.iter().map(|log| log.offsets.end));
            Ok(())
        })
    }

    fn cancel_restore(&self, _: &[(LogName, Option<LogId>)]) -> Result<(), ClientError> {
        self.serve(|| {
            self.staged.take();
            Ok(())
        })
    }

    fn node_names(&self) -> Result<Vec<String>, ClientError> {
        self.serve(|| Ok(Vec::new()))
    }

    fn list_groups(&self) -> Result<Vec<GroupSummary>, ClientError> {
        self.serve(|| Ok(Vec::new()))
    }

    fn describe_topic(&self, name: &LogName) -> Result<TopicSummary, ClientError> {
        self.serve(|| {
            let live = self.live()?;
            let logs = live.entries().iter().map(|log| live.summary(&log.name)).collect();
            Ok(TopicSummary { name: name.clone(), logs })
        })
    }

    fn describe_log(&self, log: &LogName) -> Result<LogSummary, ClientError> {
        self.serve(|| Ok(self.live()?.summary(log)))
    }

    fn catalog(&self, _: &LogName) -> Result<CatalogVersion, ClientError> {
        self.serve(|| {
            Ok(CatalogVersion {
                logs: self.live()?.entries().into_iter().map(|log| (log, Offset(0))).collect(),
                ids: KeptIds::default(),
                baselines: None,
                has_columns: false,
                allows_columns: false,
                has_stored_access: false,
                hides_logs: false,
            })
        })
    }

    fn outcomes(&self, _: &LogEntry, _: Offset) -> Result<SourceOutcomes, ClientError> {
        self.serve(|| Ok(SourceOutcomes::unused()))
    }

    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, ClientError> {
        self.serve(|| Ok(self.live()?.logs.catalog().read(log).unwrap().frames(range).unwrap()))
    }

    fn start_of(&self, log: &LogEntry) -> Result<Offset, ClientError> {
        self.serve(|| Ok(self.live()?.summary(&log.name).lowest))
    }

    fn first_lost(&self, _: &LogEntry) -> Result<Option<Offset>, ClientError> {
        self.serve(|| Ok(None))
    }

    fn wait(&self, _: Duration) {}
}

fn restore(server: &Fake, backup: &Directory, options: &Options) -> Result<(), RestoreError> {
    let reader = &CatalogReader::open(backup.dir.path()).unwrap();
    let source = |log| SourceLog::new(reader, log, Offset(0), &Alterations::default()).unwrap();
    let entries = backup.entries();
    let sources = Vec::from_iter(entries.iter().map(source));
    let backup = SourceDir { path: backup.dir.path(), reader };
    if server.live.is_none() {
        return Restore::plan(server, backup, sources, None, options)?.run(&Silent).map(drop);
    }
    let mut run = Replacement::compare(server, backup, &sources, options)?;
    run.plan()?;
    run.run(&Silent)
}

/// Restores a backup with these partitions, with each possible failure. `live` makes the live topic.
fn fail_each_request(backup: &[&[&str]], live: fn() -> Option<Directory>, expected: &[&[&str]]) {
    let backup = Directory::with(backup);
    for (failing, loses_response) in (0..).flat_map(|number| [(number, false), (number, true)]) {
        let n_races = Cell::new(1);
        let server = Fake { live: live(), n_races, failing, loses_response, ..Fake::default() };
        let result = restore(&server, &backup, &Options::default());
        let case = format!("request {failing}, loses its response: {loses_response}, {result:?}");

        match server.published.take() {
            Some(values) => assert_eq!(values, expected, "{case}"),
            None => assert!(result.is_err(), "{case}"),
        }
        let may_stay_staged = matches!(
            result,
            // If only the response to the first step is lost, the engine doesn't know the ids of the staged logs.
            Err(RestoreError::Step(_)
                | RestoreError::Unfinished { .. }
                | RestoreError::Unpublished { .. })
        );
        assert!(server.staged.take().is_none() || may_stay_staged, "{case}");
        if server.n_requests.get() <= failing {
            assert!(result.is_ok() && failing > 3, "{case}");
            return;
        }
    }
}

const ONE_PARTITION: &[&[&str]] = &[&["a", "b"]];

/// With three partitions, the default partitioner puts these keys there.
const THREE_PARTITIONS: &[&[&str]] = &[&["f"], &["a"], &["b"]];

#[test]
fn a_free_name_gets_the_whole_topic_or_none() {
    fail_each_request(THREE_PARTITIONS, || None, THREE_PARTITIONS);
}

#[test]
fn a_topic_that_was_created_again_keeps_every_record() {
    let live = || Some(Directory::with(&[&["new"]]));
    fail_each_request(ONE_PARTITION, live, &[&["a", "b", "new", "racing"]]);
}

#[test]
fn an_emptied_topic_keeps_every_record() {
    let emptied = || {
        let live = Directory::with(&[&["a", "b"], &["added"]]);
        live.logs.get(&topic()).unwrap().trim(Offset(2)).unwrap();
        live.append(0, "new");
        Some(live)
    };
    fail_each_request(ONE_PARTITION, emptied, &[&["a", "b", "new"], &["added", "racing"]]);
}

#[test]
fn the_keys_of_a_topic_that_has_come_back_smaller_go_to_their_old_partitions() {
    let live = || Some(Directory::with(&[&["d", "c"], &["g"]]));
    fail_each_request(THREE_PARTITIONS, live, &[&["f", "g"], &["a", "c"], &["b", "d", "racing"]]);
}

#[test]
fn a_topic_that_has_come_back_larger_loses_no_partition() {
    let live = || Some(Directory::with(&[&["x"], &["y"], &["z"]]));
    fail_each_request(ONE_PARTITION, live, &[&["a", "b", "x", "y", "z", "racing"]]);
}

#[test]
fn with_the_same_number_of_partitions_no_record_moves() {
    let live = || Some(Directory::with(&[&["c"], &["d"], &[]]));
    fail_each_request(THREE_PARTITIONS, live, &[&["f", "c"], &["a", "d"], &["b", "racing"]]);
}

#[test]
fn a_producer_counts_as_stopped_only_if_the_same_server_says_so() {
    let backup = Directory::with(THREE_PARTITIONS);
    let compacted = LogSettings { compact: true, ..LogSettings::default() };
    backup.entries().iter().for_each(|log| backup.logs.configure(&log.name, compacted).unwrap());
    for (has_producer, restarts, accepts_loss, swaps) in [
        (true, true, false, false),
        (true, true, true, true),
        (true, false, false, true),
        (false, true, false, true),
    ] {
        let live = Some(Directory::with(&[&["new"]]));
        let server = Fake { live, has_producer, restarts, failing: u32::MAX, ..Fake::default() };
        let result = restore(&server, &backup, &Options { accepts_loss, ..Options::default() });
        assert_eq!(
            (result.is_ok(), server.published.take().is_some()),
            (swaps, swaps),
            "{result:?}"
        );
        assert!(result.err().is_none_or(|error| error.to_string().contains("has restarted")));
    }
}
