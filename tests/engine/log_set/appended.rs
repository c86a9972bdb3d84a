//! A server appends its changes to its catalog: no acknowledged one is lost, whatever fails.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use proglog::log::{
    CatalogReader, CursorUpdate, Expected, Log, LogError, LogName, LogSet, LogSettings, Offset,
};
use proglog::testing::private_methods::*;
use proglog::testing::service::{Batch, LocalLogSetConfig, NewRecord, ServiceError};
use proglog::testing::standalone::LocalLogSet;

use crate::after_power_cut::DiskContent;
use crate::disk::{Call, Disk, Fault};
use crate::power_cuts::for_each_outcome;
use crate::support::{LogDir, seed, small_segments};

const EIO: i32 = 5;

/// The cursors of a commit take several pages, and a third of the first item.
const CURSORS_PER_COMMIT: usize = 6;

/// These cursors alone take more than the 256 KiB that the tail of a small catalog may have.
const CURSORS_PER_LARGE_COMMIT: usize = 66;

/// A server whose catalog is large enough for a tail.
struct Server {
    logs: LocalLogSet,
    disk: Disk,
    dir: LogDir,
}

fn start(disk: &Disk, dir: &Path) -> LocalLogSet {
    let log = Log::open_on(Arc::new(disk.clone()), dir, small_segments()).expect("a log");
    LocalLogSet::start(log, LocalLogSetConfig::default(), None).expect("a server")
}

/// The cursors `NAME-0`, `NAME-1` and so on, with long notes.
fn updates(name: &str, n_cursors: usize) -> impl Iterator<Item = CursorUpdate> {
    (0..n_cursors).map(move |number| {
        let mut update = CursorUpdate::new(format!("{name}-{number}"), Offset(0));
        update.note = Some("x".repeat(4000));
        update
    })
}

async fn commit(logs: &LocalLogSet, name: &str, n_cursors: usize) -> Result<(), ServiceError> {
    let updates = updates(name, n_cursors).map(|update| (LogName::default(), None, update));
    logs.set_cursors(updates.collect()).await.map(drop)
}

/// The names of all cursors in a directory.
fn stored(dir: &Path) -> Result<BTreeSet<String>, LogError> {
    let catalog = CatalogReader::open(dir)?.load()?;
    Ok(catalog.get(&LogName::default())?.cursors().map(|cursor| cursor.name.clone()).collect())
}

impl Server {
    async fn start() -> Server {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let logs = start(&disk, &dir.path());
        commit(&logs, "first", 17).await.expect("committed");
        Server { logs, disk, dir }
    }

    async fn commit(&self, name: &str) -> Result<(), ServiceError> {
        commit(&self.logs, name, CURSORS_PER_COMMIT).await
    }

    /// Sets a cursor as another process would.
    fn commit_beside(&self, name: &str) -> Result<(), LogError> {
        let reader = CatalogReader::open_on(Arc::new(self.disk.clone()), &self.dir.path())?;
        let update = CursorUpdate::new(name, Offset(0));
        reader.set_cursor(reader.load()?.get(&LogName::default())?, update).map(drop)
    }

    async fn shows(&self, cursor: &str) -> bool {
        let cursors = self.logs.cursors(&LogName::default(), None, None).await.expect("cursors");
        cursors.iter().any(|status| status.cursor.name == cursor)
    }

    fn has_tail(&self) -> bool {
        let bytes = fs::read(self.dir.path().join("logs/catalog")).expect("a catalog");
        let message_bytes = u32::from_be_bytes(*bytes.first_chunk().expect("a length"));
        bytes.len() > 8 + message_bytes.next_multiple_of(4) as usize
    }
}

/// Checks that every outcome of a power cut has one of the `allowed` sets of cursors.
fn assert_leaves(left: &DiskContent, dir: &LogDir, allowed: &[BTreeSet<String>], what: &str) {
    for_each_outcome(left, dir, seed(), |after, outcome| {
        let found = stored(&after.path());
        let is_allowed = found.as_ref().is_ok_and(|found| allowed.contains(found));
        assert!(is_allowed, "LOST at {what}, {outcome}: {found:?}");
    });
}

fn names(name: &str, n_cursors: usize) -> impl Iterator<Item = String> {
    updates(name, n_cursors).map(|update| update.name)
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Commit(&'static str),
    LargeCommit(&'static str),
    Delete(&'static str),
    CommitBeside(&'static str),
    Close,
}

/// Each step, and whether the file has a tail after it.
const STEPS: [(Step, bool); 9] = [
    (Step::Commit("a"), true),
    (Step::Delete("a-0"), true),
    (Step::Commit("b"), true),
    // The tail would be too long.
    (Step::LargeCommit("c"), false),
    (Step::Commit("d"), true),
    (Step::CommitBeside("other"), false),
    // The file is another process's.
    (Step::Commit("e"), false),
    (Step::Commit("f"), true),
    (Step::Close, false),
];

impl Step {
    async fn take(self, server: &Server) -> bool {
        let log = LogName::default();
        match self {
            Step::Commit(name) => server.commit(name).await.is_ok(),
            Step::LargeCommit(name) => {
                commit(&server.logs, name, CURSORS_PER_LARGE_COMMIT).await.is_ok()
            }
            Step::Delete(name) => {
                server.logs.delete_cursor(&log, None, name.to_owned(), Expected::Any).await.is_ok()
            }
            Step::CommitBeside(name) => server.commit_beside(name).is_ok(),
            Step::Close => server.logs.close().await.is_ok(),
        }
    }

    fn applied_to(self, mut cursors: BTreeSet<String>) -> BTreeSet<String> {
        match self {
            Step::Commit(name) => cursors.extend(names(name, CURSORS_PER_COMMIT)),
            Step::LargeCommit(name) => cursors.extend(names(name, CURSORS_PER_LARGE_COMMIT)),
            Step::Delete(name) => drop(cursors.remove(name)),
            Step::CommitBeside(name) => drop(cursors.insert(name.to_owned())),
            Step::Close => {}
        }
        cursors
    }
}

#[tokio::test]
async fn a_power_cut_keeps_each_acknowledged_commit_and_no_part_of_another() {
    for at in 0.. {
        let server = Server::start().await;
        server.disk.meet(at, Fault::PowerCut);
        let mut cursors = BTreeSet::from_iter(names("first", 17));
        let mut allowed = Vec::new();
        for (step, _) in STEPS {
            let after = step.applied_to(cursors.clone());
            if !step.take(&server).await {
                allowed.push(after);
                break;
            }
            cursors = after;
        }
        allowed.push(cursors);
        let left = server.disk.content_at_power_cut().unwrap_or_else(|| server.disk.content());
        assert_leaves(&left, &server.dir, &allowed, &format!("{:?} {at}", server.disk.hit()));
        if server.disk.hit().is_none() {
            return assert_eq!(allowed.len(), 1, "a step has failed");
        }
    }
}

#[tokio::test]
async fn a_server_appends_only_to_its_own_file_and_leaves_none_with_a_tail() {
    let server = Server::start().await;
    for (step, has_tail) in STEPS {
        assert!(step.take(&server).await, "{step:?}");
        assert_eq!(server.has_tail(), has_tail, "{step:?}");
    }
}

#[tokio::test]
async fn a_cursor_of_another_process_is_kept() {
    let server = Server::start().await;
    server.commit("a").await.expect("committed");
    server.commit_beside("other").expect("committed");
    server.commit("b").await.expect("committed");
    let stored = stored(&server.dir.path()).expect("a catalog");
    assert!(["a-0", "other", "b-0"].iter().all(|name| stored.contains(*name)), "LOST: {stored:?}");
    server.commit_beside("later").expect("committed");
    assert!(server.shows("later").await, "LOST");
}

#[tokio::test]
async fn a_failed_commit_is_not_shown_and_nothing_is_appended_after_it() {
    for call in [Call::Write, Call::Sync] {
        let server = Server::start().await;
        server.disk.fail_next(call, EIO);
        server.commit("failed").await.expect_err("the disk has failed");
        let is_shown = server.shows("failed-0").await;
        commit(&server.logs, "next", 1).await.expect("committed");
        let cursors = names("first", 17).chain(names("next", 1)).collect();
        assert_leaves(&server.disk.content(), &server.dir, &[cursors], &format!("{call:?}"));
        assert!(!is_shown, "{call:?}");
    }
}

#[tokio::test]
async fn a_start_makes_durable_what_the_last_server_left_unsynced() {
    let server = Server::start().await;
    server.disk.fail_next(Call::Sync, EIO);
    // The server can't take the commit back either.
    server.disk.fail_next(Call::Rename, EIO);
    server.commit("unsynced").await.expect_err("the disk has failed");
    let Server { logs, disk, dir } = server;
    drop(logs);
    let server = Server { logs: start(&disk, &dir.path()), disk, dir };
    assert!(server.shows("unsynced-0").await);
    let cursors = names("first", 17).chain(names("unsynced", CURSORS_PER_COMMIT)).collect();
    assert_leaves(&server.disk.content(), &server.dir, &[cursors], "a start");
}

#[tokio::test]
async fn a_log_whose_creation_has_failed_is_never_listed_without_its_directory() {
    let name = LogName::new("new").expect("a name");
    for at in 0.. {
        let server = Server::start().await;
        server
            .logs
            .create(&LogName::new("old").expect("a name"), LogSettings::default())
            .await
            .expect("created");
        server.disk.meet(at, Fault::Once(EIO));
        let created = server.logs.create(&name, LogSettings::default()).await;
        // This is what a start after a kill finds.
        let reader = CatalogReader::open(&server.dir.path()).expect("a directory");
        match reader.load().expect("a catalog").get(&name) {
            Ok(log) => {
                drop(reader.locate(log).unwrap_or_else(|error| panic!("call {at}: {error}")))
            }
            Err(_) => assert!(created.is_err(), "LOST at call {at}"),
        }
        if server.disk.hit().is_none() {
            return assert!(server.has_tail());
        }
    }
}

#[tokio::test]
async fn a_log_whose_deletion_has_failed_takes_appends_only_if_the_next_start_finds_it() {
    let name = LogName::new("orders").expect("a name");
    for can_take_back in [true, false] {
        let server = Server::start().await;
        server.logs.create(&name, LogSettings::default()).await.expect("created");
        let log = server.logs.get(&name, None).await.expect("a log");
        let append = || log.append(Batch::of(NewRecord::new(vec![1])));
        append().await.expect("appended");
        server.disk.fail_next(Call::Sync, EIO);
        if !can_take_back {
            server.disk.fail_next(Call::Rename, EIO);
        }
        server.logs.delete(&name, None).await.expect_err("the disk has failed");
        let reader = CatalogReader::open(&server.dir.path()).expect("a directory");
        let is_listed = reader.load().expect("a catalog").get(&name).is_ok();
        assert_eq!((is_listed, append().await.is_ok()), (can_take_back, can_take_back));
    }
}

#[tokio::test]
async fn a_start_on_a_full_disk_removes_the_files_of_a_deleted_log() {
    let name = LogName::new("orders").expect("a name");
    let Server { logs, disk, dir } = Server::start().await;
    logs.create(&name, LogSettings::default()).await.expect("created");
    let reader = CatalogReader::open(&dir.path()).expect("a directory");
    let entries = || fs::read_dir(dir.path().join("logs")).expect("a folder").flatten();
    let has_files =
        || entries().any(|entry| entry.file_name().to_string_lossy().starts_with("orders@"));
    disk.fail_next(Call::Remove, EIO);
    logs.delete(&name, None).await.expect("deleted");
    drop(logs);
    assert!(has_files() && reader.load().expect("a catalog").get(&name).is_err());

    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), small_segments()).expect("a log");
    disk.meet(0, Fault::Full);
    let _logs = LogSet::beside(&Arc::new(log)).expect("the named logs");
    assert!(!has_files());
}

#[tokio::test(flavor = "multi_thread")]
async fn lookups_read_nothing_and_neither_wait_for_a_sync_nor_show_its_commit() {
    let server = Arc::new(Server::start().await);
    let n_reads = server.disk.n_reads();
    let gate = server.disk.hold_others(Call::Sync);
    let committing = Arc::clone(&server);
    let committed = tokio::spawn(async move { committing.commit("a").await });
    assert!(gate.wait_for(1), "no sync");
    let is_shown_early = server.shows("a-0").await;
    gate.open();
    committed.await.expect("no panic").expect("committed");
    assert!(!is_shown_early && server.shows("a-0").await && server.has_tail());
    assert_eq!(server.disk.n_reads(), n_reads);
}
