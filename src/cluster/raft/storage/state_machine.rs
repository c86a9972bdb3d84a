//! openraft's state machine: the applier. Its snapshot is the durable checkpoint.
//!
//! An entry's records are visible before its proposer gets the result.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};

use super::shared_log::{SharedLog, blocking, missing};
use crate::cluster::raft::messages::{snapshot, snapshot_meta};
use crate::cluster::raft::types::Types;
use crate::log::node::replica::Checkpoint;

/// The most entries that are applied in one go. Fewer are if they are large.
const MAX_APPLIED_TOGETHER: usize = 256;

#[derive(Clone)]
pub(crate) struct StateMachine(pub(crate) SharedLog);

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Arc<Checkpoint>;
    type SnapshotBuilder = StateMachine;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let applied = blocking(&self.0.replica, |replica| replica.applied_boundary()).await?;
        let meta = snapshot_meta(applied.last, applied.membership.as_ref())?;
        Ok((meta.last_log_id, meta.last_membership))
    }

    /// The entries come without their data, which is read here, one piece at a time. So a backlog waits on the disk,
    /// and not in memory. A damaged entry stops the node.
    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        let mut chunks = entries.ready_chunks(MAX_APPLIED_TOGETHER);
        while let Some(chunk) = chunks.next().await {
            let mut waiting = chunk.into_iter().collect::<io::Result<VecDeque<_>>>()?;
            while let Some(start) = waiting.front().map(|(entry, _)| entry.log_id.index) {
                let read = self.0.read(start..start + waiting.len() as u64).await;
                let piece = read.map_err(io::Error::other)?;
                if piece.is_empty() {
                    return Err(missing(start));
                }

                let executed = self.0.apply(piece).await?;
                for ((_, proposer), is_executed) in waiting.drain(..executed.len()).zip(executed) {
                    if let Some(proposer) = proposer {
                        proposer.send(is_executed);
                    }
                }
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
        checkpoint: Arc<Checkpoint>,
    ) -> io::Result<()> {
        self.0.install(checkpoint).await
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<SnapshotOf<Types, Arc<Checkpoint>>>> {
        let checkpoint = self.0.replica.durable();
        checkpoint.last.is_some().then(|| snapshot(checkpoint)).transpose()
    }
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    type SnapshotData = Arc<Checkpoint>;

    /// Takes a checkpoint. On a full disk the last one stays, and another is due.
    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Arc<Checkpoint>>> {
        let disk_full = self.0.disk_full.clone();
        let taken = blocking(&self.0.replica, move |replica| match replica.checkpoint() {
            Err(error) if error.is_full_disk() && replica.wal().lasting_refusal().is_none() => {
                disk_full.note_checkpoint(Some(&error));
                Ok(())
            }
            taken => taken.inspect(|()| disk_full.note_checkpoint(None)),
        });
        taken.await?;
        snapshot(self.0.replica.durable())
    }
}
