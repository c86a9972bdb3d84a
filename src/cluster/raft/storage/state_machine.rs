//! openraft's state machine: applies entries by making their records visible, and builds and installs snapshots.
//!
//! An entry's records are visible before its proposer gets the result.

use std::io;

use futures_util::{Stream, TryStreamExt};
use openraft::EntryPayload;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf,
};

use super::shared_log::{SharedLog, blocking};
use crate::cluster::raft::messages::snapshot;
use crate::cluster::raft::types::{Data, Outcome, Types, entry_id};
use crate::log::member::{Boundary, EntryId};

/// The visible records. A snapshot is metadata only (a [`Boundary`]): the entries after it carry the records.
#[derive(Clone)]
pub(crate) struct StateMachine {
    log: SharedLog,
    /// The last applied entry.
    applied: Option<EntryId>,
}

impl StateMachine {
    pub(crate) fn new(log: SharedLog) -> StateMachine {
        StateMachine { applied: log.member.committed(), log }
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Boundary;
    type SnapshotBuilder = StateMachine;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let Snapshot { meta, .. } = self.build_snapshot().await?;
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        let entries: Vec<EntryResponder<Types>> = entries.try_collect().await?;
        let Some((last, _)) = entries.last() else { return Ok(()) };
        let last = entry_id(last.log_id);
        self.log.commit(last).await?;
        self.applied = Some(last);
        for (entry, proposer) in entries {
            if let Some(proposer) = proposer {
                proposer.send(outcome(&entry));
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> StateMachine {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMetaOf<Types>,
        boundary: Boundary,
    ) -> io::Result<()> {
        let last = boundary.last;
        self.log.install(boundary).await?;
        self.applied = last;
        Ok(())
    }

    /// The snapshot at the log's start. With a later one, a new node would miss records that are still retained. With
    /// an earlier one, it would need entries that openraft no longer sends.
    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Boundary>>> {
        let boundary = self.log.planned_snapshot().await?;
        boundary.last.is_some().then(|| snapshot(boundary)).transpose()
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    type SnapshotData = Boundary;

    /// Tells openraft how far it may purge.
    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Boundary>> {
        let applied = self.applied;
        let boundary = blocking(&self.log.member, move |member| {
            let boundary = member.boundary();
            // A later one than that may have been installed meanwhile.
            match applied
                .filter(|applied| boundary.last.is_none_or(|last| last.index < applied.index))
            {
                Some(applied) => member.boundary_after(applied),
                None => Ok(boundary),
            }
        });
        snapshot(boundary.await?)
    }
}

/// The result for an entry's proposer.
fn outcome(entry: &EntryOf<Types>) -> Outcome {
    match &entry.payload {
        EntryPayload::Normal(Data::Stored(stored)) => stored.into(),
        _ => Outcome::Noted,
    }
}
