//! The bytes of a node's directory, compared with golden files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::history::{self, History, seen_in};
use super::node::{self, IDS, apply_all, receive};
use crate::log::Edit;
use crate::log::LogName;
use crate::log::fs::OsFileSystem;
use crate::log::node::replica::{Command, Replica, ReplicaConfig, WalEntry};
use crate::log::node::wal::{Boundary, StoredPayload};
use crate::log::{LogId, LogSettings, Offset};

/// Each command once before the checkpoint, and once after it.
fn history() -> History {
    let mut history = History::empty();
    for (number, name) in [(0, "orders"), (1, "payments")] {
        let default = LogId::default();
        let log = LogId(0xA1 + number);
        let gone = LogId(0xB1 + number);
        let retain_age = Some(Duration::from_secs(60));
        let segment_bytes = Some(4096);
        let settings = LogSettings { retain_age, segment_bytes, ..LogSettings::default() };
        history.push(vec![history::create(log, name), history::create(gone, "gone")]);
        history.push(vec![history::append(default, 2 * number, 2), history::append(log, 0, 3)]);
        history.push(vec![(log, Command::Trim(Offset(1))), (log, Command::Configure(settings))]);
        history.push(vec![history::set_cursor(log, 2), history::set_cursor(default, 1)]);
        history.push(vec![
            (default, Command::Edit(Edit::DeleteCursor(LogName::default(), "c".to_owned()))),
            (gone, Command::Delete),
        ]);
    }
    history
}

fn write(dir: &Path, history: &History) {
    let config = ReplicaConfig::default();
    let created = Replica::create(Arc::new(OsFileSystem), dir, config, IDS, Boundary::default());
    let replica = created.unwrap();
    node::follow(&replica, history, 5, &mut 0).unwrap();
    (5..10).for_each(|_| receive(&replica, history).unwrap());
    replica.close().unwrap();
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        match entry.path().is_dir() {
            true => copy(&entry.path(), &to.join(entry.file_name())),
            false => drop(fs::copy(entry.path(), to.join(entry.file_name())).unwrap()),
        }
    }
}

#[test]
fn a_node_with_a_wal_is_written_and_read_as_ever() {
    let golden = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data/node-with-wal");
    let history = history();
    let scratch = tempfile::tempdir().unwrap();
    let written = scratch.path().join("written");
    let copied = scratch.path().join("copied");
    write(&written, &history);
    for file in ["raft/checkpoint", "raft/id", "0.store"] {
        assert_eq!(fs::read(written.join(file)).unwrap(), fs::read(golden.join(file)).unwrap());
    }
    copy(&golden, &copied);
    let replica = Replica::open(Arc::new(OsFileSystem), &copied, ReplicaConfig::default()).unwrap();
    assert_eq!(seen_in(&replica), history.models[5]);
    apply_all(&replica).unwrap();
    assert_eq!(seen_in(&replica), history.models[10]);
    let entries = replica.wal().entries(5..10, u64::MAX).unwrap();
    let rounds = entries.iter().map(|entry| match &entry.payload {
        StoredPayload::Frames(frame) => WalEntry::of_frame(frame).unwrap().bytes,
        StoredPayload::Control(_) => &[],
    });
    assert!(rounds.eq(history.rounds[5..].iter().map(Vec::as_slice)));
}
