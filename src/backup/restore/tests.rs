//! Runs the engine against a fake server that fails each request in turn: before it takes effect, and after.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::time::Duration;

use tempfile::TempDir;

use super::*;
use crate::backup::tests::caller::Silent;
use crate::client::{CatalogVersion, ClientError, Refusal};
use crate::log::copies::backup::outcomes::SourceOutcomes;
use crate::log::copies::restore::live::records;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::copies::restore::{RestoredLog, Swap};
use crate::log::{
    Append, CatalogReader, Frames, GroupSummary, LogConfig, LogEntry, LogId, LogName, LogSet,
    LogSettings, LogSummary, NewRecord, Offset, SyncPolicy, TopicSummary,
};
use crate::wire::extended::CheckRestoreResponse;
use crate::wire::v1::RestoreChunk;

fn topic() -> LogName {
    LogName::new("t").unwrap()
}

/// A directory with the topic, which has one partition.
struct Directory {
    logs: LogSet,
    dir: TempDir,
}

impl Directory {
    fn with(values: &[&str]) -> Directory {
        let dir = tempfile::tempdir().unwrap();
        let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
        let logs = LogSet::open(dir.path(), config).unwrap();
        logs.create(&topic(), LogSettings::default()).unwrap();
        let directory = Directory { logs, dir };
        values.iter().for_each(|value| directory.append(value));
        directory
    }

    fn append(&self, value: &str) {
        let log = self.logs.get(&topic()).unwrap();
        log.append(&Append::new(&[NewRecord::new(value.as_bytes())])).unwrap();
        log.close().unwrap();
    }

    fn entry(&self) -> LogEntry {
        self.logs.list().unwrap().get(&topic()).unwrap().clone()
    }

    fn summary(&self) -> LogSummary {
        let entry = self.entry();
        LogSummary::of(&entry, &self.logs.catalog().read(&entry).unwrap().segments(), None)
    }
}

#[derive(Default)]
struct Staged {
    end: Offset,
    values: Vec<String>,
}

struct Fake {
    /// `None` if the topic's name is free.
    live: Option<Directory>,
    staged: RefCell<Option<Staged>>,
    published: RefCell<Option<Vec<String>>>,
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

    fn publish(&self, end: Offset) {
        let staged = self.staged.take().expect("the logs are staged");
        assert_eq!(staged.end, end, "a chunk is missing");
        self.published.replace(Some(staged.values));
    }
}

impl Server for Fake {
    fn check_restore(
        &self,
        _: &[RestoredLog],
        _: bool,
    ) -> Result<CheckRestoreResponse, ClientError> {
        self.serve(|| {
            Ok(CheckRestoreResponse { guards_clients: true, ..CheckRestoreResponse::default() })
        })
    }

    fn begin_restore(&self, _: &mut [RestoredLog], _: bool) -> Result<Option<u64>, ClientError> {
        self.serve(|| {
            self.staged.replace(Some(Staged::default()));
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
            let staged = staged.as_mut().expect("the logs are staged");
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
            self.publish(logs[0].offsets.end);
            Ok(())
        })
    }

    fn replace_topics(&self, swap: &Swap) -> Result<(), ClientError> {
        self.serve(|| {
            let live = self.live()?;
            if self.n_races.get() > 0 {
                self.n_races.set(self.n_races.get() - 1);
                live.append("racing");
            }
            swap.live[0]
                .check_end(live.summary().append_offset)
                .map_err(|_| rejection("topic_busy"))?;
            self.publish(swap.successors[0].offsets.end);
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
        self.serve(|| Ok(TopicSummary { name: name.clone(), logs: vec![self.live()?.summary()] }))
    }

    fn describe_log(&self, _: &LogName) -> Result<LogSummary, ClientError> {
        self.serve(|| Ok(self.live()?.summary()))
    }

    fn catalog(&self, _: &LogName) -> Result<CatalogVersion, ClientError> {
        self.serve(|| {
            Ok(CatalogVersion {
                logs: vec![(self.live()?.entry(), Offset(0))],
                ids: None,
                baselines: None,
                has_stored_access: false,
            })
        })
    }

    fn outcomes(&self, _: &LogEntry, _: Offset) -> Result<SourceOutcomes, ClientError> {
        self.serve(|| Ok(SourceOutcomes::unused()))
    }

    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, ClientError> {
        self.serve(|| Ok(self.live()?.logs.catalog().read(log).unwrap().frames(range).unwrap()))
    }

    fn start_of(&self, _: &LogEntry) -> Result<Offset, ClientError> {
        self.serve(|| Ok(self.live()?.summary().lowest))
    }

    fn wait(&self, _: Duration) {}
}

fn restore(server: &Fake, backup: &Directory) -> Result<(), RestoreError> {
    let reader = &CatalogReader::open(backup.dir.path()).unwrap();
    let sources =
        vec![SourceLog::new(reader, &backup.entry(), Offset(0), &Alterations::default()).unwrap()];
    let backup = SourceDir { path: backup.dir.path(), reader };
    let options = Options::default();
    if server.live.is_none() {
        return Restore::plan(server, backup, sources, None, &options)?.run(&Silent).map(drop);
    }
    let mut run = Replacement::compare(server, backup, &sources, &options)?;
    run.plan()?;
    run.run(&Silent)
}

/// Restores the records "a" and "b" with each possible failure. `live` makes the live topic.
fn fail_each_request(live: fn() -> Option<Directory>, expected: &[&str]) {
    let backup = Directory::with(&["a", "b"]);
    for (failing, loses_response) in (0..).flat_map(|number| [(number, false), (number, true)]) {
        let server = Fake {
            live: live(),
            staged: RefCell::default(),
            published: RefCell::default(),
            n_races: Cell::new(1),
            n_requests: Cell::new(0),
            failing,
            loses_response,
        };
        let result = restore(&server, &backup);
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

#[test]
fn a_free_name_gets_the_whole_topic_or_none() {
    fail_each_request(|| None, &["a", "b"]);
}

#[test]
fn a_topic_that_was_created_again_keeps_every_record() {
    fail_each_request(|| Some(Directory::with(&["new"])), &["a", "b", "new", "racing"]);
}

#[test]
fn an_emptied_topic_keeps_every_record() {
    let emptied = || {
        let live = Directory::with(&["a", "b"]);
        live.logs.get(&topic()).unwrap().trim(Offset(2)).unwrap();
        live.append("new");
        Some(live)
    };
    fail_each_request(emptied, &["a", "b", "new", "racing"]);
}
