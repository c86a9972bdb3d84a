//! openraft's own tests of a storage, over the WAL and the applier.
//!
//! These tests treat the log and the state machine as independent. Some append to an empty log at index 1 or 2, or
//! apply entries that were never appended. [`FilledLog`] and [`FilledStateMachine`] bring the log into the state that
//! such a case starts from, and leave the rest to the storage that is tried.
//!
//! Eight cases need a state machine that contradicts the log. A checkpoint is taken only of what the WAL has, and the
//! WAL is purged only behind one, so these must fail: see `impossible`.

use std::sync::Arc;

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, LogState, RaftLogStorage, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{Entry, EntryPayload, StorageError};
use tempfile::TempDir;

use crate::cluster::raft::storage::log_store::{LogReader, LogStore};
use crate::cluster::raft::storage::shared_log::SharedLog;
use crate::cluster::raft::storage::state_machine::StateMachine;
use crate::cluster::raft::types::{self, Types, entry_id};
use crate::log::fs::OsFileSystem;
use crate::log::node::replica::{Checkpoint, Replica, ReplicaConfig};
use crate::log::node::wal::{Boundary, EntryId, MemberLog};

type Result<T> = std::io::Result<T>;

/// The entries to append so that the log has `entries`: the missing ones, preceded by blank entries that fill any gap.
fn lacking(member: &MemberLog, entries: Vec<EntryOf<Types>>) -> Vec<EntryOf<Types>> {
    let next_index = member.last().map_or(0, |last| last.index + 1);
    let first = entries[0].log_id;
    let blanks = (next_index..first.index).map(|index| {
        let id = LogIdOf::<Types> { index, ..first };
        Entry { log_id: id, payload: EntryPayload::Blank }
    });
    let is_there = |id: EntryId| member.id_at(id.index).is_ok_and(|there| there == Some(id));
    let new = entries.into_iter().filter(|entry| !is_there(entry_id(entry.log_id)));
    blanks.chain(new).collect()
}

struct FilledLog {
    store: LogStore,
    member: Arc<MemberLog>,
}

impl RaftLogStorage<Types> for FilledLog {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>> {
        self.store.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.store.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<()> {
        self.store.save_vote(vote).await
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<Types>>) -> Result<()> {
        self.store.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> Result<Option<LogIdOf<Types>>> {
        self.store.read_committed().await
    }

    async fn append<I>(&mut self, entries: I, written: IOFlushed<Types>) -> Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
        I::IntoIter: Send,
    {
        let entries = lacking(&self.member, entries.into_iter().collect());
        if entries.is_empty() {
            written.io_completed(Ok(()));
            return Ok(());
        }
        self.store.append(entries, written).await
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> Result<()> {
        self.store.truncate_after(last).await
    }

    /// Purging entries that the log doesn't have yet is what a snapshot from another member does.
    async fn purge(&mut self, last: LogIdOf<Types>) -> Result<()> {
        if self.member.last().is_some_and(|there| there.index < last.index) {
            let boundary = Boundary { last: Some(entry_id(last)), ..self.member.boundary() };
            self.member.install(&boundary).map_err(std::io::Error::other)?;
        }
        // The store itself purges only behind a checkpoint, which these cases don't take.
        self.member.purge(entry_id(last)).map_err(std::io::Error::other)
    }
}

struct FilledStateMachine {
    state_machine: StateMachine,
    member: Arc<MemberLog>,
}

impl RaftStateMachine<Types> for FilledStateMachine {
    type SnapshotData = Arc<Checkpoint>;
    type SnapshotBuilder = StateMachine;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        self.state_machine.applied_state().await
    }

    async fn apply<S>(&mut self, entries: S) -> Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types>>> + Unpin + Send,
    {
        let entries: Vec<EntryResponder<Types>> = entries.try_collect().await?;
        let applied = Vec::from_iter(entries.iter().map(|(entry, _)| entry.clone()));
        // One case applies entries after it has purged them, so they can't be read from the log.
        let purged = self.member.boundary().last;
        if purged.is_some_and(|last| applied.iter().all(|entry| entry.log_id.index <= last.index)) {
            return self.state_machine.0.apply(applied).await.map(drop);
        }
        let lacking = lacking(&self.member, applied);
        types::append(&self.member, &lacking).map_err(std::io::Error::other)?;
        self.state_machine.apply(futures_util::stream::iter(entries.into_iter().map(Ok))).await
    }

    async fn get_snapshot_builder(&mut self) -> StateMachine {
        self.state_machine.get_snapshot_builder().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        to: Arc<Checkpoint>,
    ) -> Result<()> {
        self.state_machine.install_snapshot(meta, to).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<Types, Arc<Checkpoint>>>> {
        self.state_machine.get_current_snapshot().await
    }
}

struct Builder;

impl StoreBuilder<Types, FilledLog, FilledStateMachine, TempDir> for Builder {
    async fn build(
        &self,
    ) -> std::result::Result<(TempDir, FilledLog, FilledStateMachine), StorageError<Types>> {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("log");
        let fs = Arc::new(OsFileSystem);
        let config = ReplicaConfig::default();
        let replica = Replica::create(fs, &path, config, (0, 1), Boundary::default());
        let shared = SharedLog::new(Arc::new(replica.expect("a new member")));
        let member = Arc::clone(&shared.wal);
        let store = LogStore::new(shared.clone(), None).expect("a thread");
        let state_machine = StateMachine(shared);
        let log = FilledLog { store, member: Arc::clone(&member) };
        Ok((dir, log, FilledStateMachine { state_machine, member }))
    }
}

/// Votes, purges and truncations are such writes.
#[tokio::test]
async fn a_write_that_blocks_raft_is_watched_for_a_stall() {
    let (_dir, _log, filled) = Builder.build().await.expect("an empty log");
    let shared = &filled.state_machine.0;
    let waits = shared.waits.clone();
    assert!(shared.write_blocking(move |_| Ok(waits.longest())).await.expect("a write").is_some());
    assert_eq!(shared.waits.longest(), None);
}

type Cases = Suite<Types, FilledLog, FilledStateMachine, Builder, TempDir>;

/// Makes a test of each case of the suite, with the attributes in brackets.
macro_rules! cases {
    ($attributes:tt $($case:ident)+) => { $(cases!(@test $attributes $case);)+ };
    (@test [$($attribute:meta)?] $case:ident) => {
        #[tokio::test]
        $(#[$attribute])?
        async fn $case() {
            let (_dir, log, state_machine) = Builder.build().await.expect("an empty log");
            Cases::$case(log, state_machine).await.expect("what the suite expects");
        }
    };
}

mod possible {
    use super::*;

    cases! {
        []
        last_membership_in_log_initial
        last_membership_in_log_multi_step
        get_membership_initial
        get_membership_from_log_and_empty_sm
        get_membership_from_empty_log_and_sm
        get_membership_from_log_le_sm_last_applied
        get_membership_from_log_gt_sm_last_applied_1
        get_membership_from_log_gt_sm_last_applied_2
        get_initial_state_without_init
        get_initial_state_membership_from_empty_log_and_sm
        get_initial_state_membership_from_sm_inlog_is_smaller
        get_initial_state_membership_from_log_insm_is_smaller
        get_initial_state_re_apply_committed
        get_initial_state_log_ids
        save_vote
        get_log_entries
        limited_get_log_entries
        leader_bounded_stream
        entries_stream
        try_get_log_entry
        log_reader_reads_new_entries
        initial_logs
        get_log_state
        get_log_id
        last_applied_state
        purge_logs_upto_0
        purge_logs_upto_5
        purge_logs_upto_20
        delete_logs_after_11
        delete_logs_after_5
        delete_logs_after_0
        delete_logs_after_none
        append_to_log
        snapshot_meta
        snapshot_meta_optional
        apply_single
        apply_multiple
    }

    #[tokio::test]
    async fn transfer_snapshot() {
        Cases::transfer_snapshot(&Builder).await.expect("what the suite expects");
    }
}

/// Each of these cases needs a log and a state machine that contradict each other.
mod impossible {
    use super::*;

    cases! {
        [should_panic]
        // A membership was applied, and must not be in the log.
        last_membership_in_log
        // Entry 2 was applied, and must not be in the log, or not as its last one.
        last_id_in_log
        get_initial_state_last_log_lt_sm
        // Another entry was applied than the one that the log has at that index.
        get_initial_state_with_state
        get_initial_state_last_log_gt_sm
        get_initial_state_inverted_log_order
        get_initial_state_conflict_at_same_index
    }
}
