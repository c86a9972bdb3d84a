//! What openraft reads from the WAL: little for a backlog, and never nothing for a peer.

use std::path::Path;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt};
use openraft::storage::{RaftLogReader, RaftStateMachine};
use openraft::{Entry, EntryPayload};

use super::alone;
use crate::cluster::raft::network::in_flight::n_bytes;
use crate::cluster::raft::storage::log_store::LogReader;
use crate::cluster::raft::storage::shared_log::SharedLog;
use crate::cluster::raft::storage::state_machine::StateMachine;
use crate::cluster::raft::types::{self, Data, log_id};
use crate::log::fs::{Access, FileSystem, OsFileSystem};
use crate::log::node::replica::{Command, EntryKind, Extent, Replica, ReplicaConfig, Round};
use crate::log::node::wal::{Boundary, EntryId};
use crate::log::{LogId, NewRecord, Offset, Origin};

const N_ROUNDS: u64 = 7;

/// Three such records fill one read of the WAL.
const RECORD_BYTES: usize = 300_000;

/// A node whose WAL has a blank entry and then rounds of one record each. None is applied or cached.
fn with_backlog(dir: &Path) -> SharedLog {
    let config = ReplicaConfig::default();
    let replica = Replica::create(Arc::new(OsFileSystem), dir, config, (7, 1), Boundary::default());
    let log = SharedLog::new(Arc::new(replica.expect("a new member")));
    let id = |index| log_id(EntryId { index, term: 1 });
    let mut entries = vec![Entry { log_id: id(0), payload: EntryPayload::Blank }];
    let mut extent = Extent::default();
    for index in 1..=N_ROUNDS {
        let value = vec![index as u8; RECORD_BYTES];
        let mut frames = Vec::new();
        extent.append(
            &mut frames,
            [NewRecord::new(&value)].into_iter(),
            Origin::default(),
            1,
            u64::MAX,
        );
        let commands = vec![(LogId::default(), Command::Append(frames.into(), None))];
        let round = Round { id: index, after: index - 1, commands }.encode();
        let payload = EntryPayload::Normal(Data::Entry(EntryKind::Round, round.into()));
        entries.push(Entry { log_id: id(index), payload });
    }
    types::append(&log.wal, &entries).expect("appended");
    log
}

#[tokio::test]
async fn a_backlog_is_applied_although_openraft_holds_none_of_its_records() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = with_backlog(dir.path());
    let mut reader = LogReader::new(log.clone(), None);

    let at_start = reader.try_get_log_entries(..).await.expect("entries");
    let to_apply: Vec<_> = reader.entries_stream(..).await.try_collect().await.expect("entries");
    for entries in [&at_start, &to_apply] {
        assert!(entries.iter().map(|entry| entry.log_id.index).eq(0..=N_ROUNDS));
        assert_eq!(entries.iter().map(n_bytes).sum::<usize>(), 0);
    }

    let entries = futures_util::stream::iter(to_apply).map(|entry| Ok((entry, None)));
    StateMachine(log.clone()).apply(entries).await.expect("applied");
    for offset in 0..N_ROUNDS {
        let read = log
            .replica
            .with_log(log.replica.default_log(), |open| open.committed().read(Offset(offset)));
        assert!(read.expect("a record").value == vec![offset as u8 + 1; RECORD_BYTES]);
    }
}

#[tokio::test]
async fn the_read_of_an_entry_that_no_node_has_intact_is_not_empty() {
    let dir = tempfile::tempdir().expect("a directory");
    let other = tempfile::tempdir().expect("a directory");
    let (_consensus, links) = alone::start(other.path()).await;
    let log = with_backlog(dir.path());
    let store = OsFileSystem.open(&dir.path().join("wal/0.store"), Access::ReadWrite);
    let store = store.expect("the WAL's store");
    let mut reader = LogReader::new(log, Some(links));

    store.write_at(&[0], 1000).expect("damaged");
    let read =
        reader.limited_get_log_entries(1, 5).await.expect("no failure, which stops the node");
    assert_eq!(Vec::from_iter(read.iter().map(|entry| entry.log_id.index)), [1]);
    assert!(matches!(read[0].payload, EntryPayload::Normal(Data::Unread)));

    store.write_at(&[1], 1000).expect("mended");
    let read = reader.limited_get_log_entries(1, 5).await.expect("entries");
    assert!(n_bytes(&read[0]) > RECORD_BYTES, "the next read tries again");
}
