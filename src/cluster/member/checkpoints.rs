//! Takes checkpoints when they are due, and purges the WAL behind them. Each node does so by itself.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::local_member::Member;
use super::node_state::NodeState;
use crate::cluster::runtime::machine::{now_us, spawn_blocking};
use crate::log::LogError;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs forever, also while a new node catches up.
pub(crate) async fn run(state: Arc<NodeState>) {
    let mut has_warned = false;
    loop {
        sleep(INTERVAL).await;
        let Some(member) = state.member() else { continue };
        let looking = member.clone();
        let looked = spawn_blocking(move || {
            let replica = looking.consensus.replica();
            // The next start replays the WAL up to there, before it has a leader.
            let saved = replica.wal().save_committed().and(looking.discard_stale_copies());
            (replica.needs_checkpoint(now_us()), purge_limit(&looking), saved)
        });
        let Ok((is_due, limit, saved)) = looked.await else { continue };
        member.consensus.compact(is_due, limit.clone().unwrap_or_default()).await;
        match limit.and(saved) {
            Ok(()) | Err(LogError::Closed) => has_warned = false,
            Err(_) if has_warned => {}
            Err(error) => {
                has_warned = true;
                tracing::warn!(%error, "maintaining the WAL failed, and will be retried");
            }
        }
    }
}

/// The last entry that is to be purged.
fn purge_limit(member: &Member) -> Result<Option<u64>, LogError> {
    let replica = member.consensus.replica();
    // Without the entries after its snapshot, a peer would need the next one, and might never catch up.
    let wal_bytes = replica.wal().records().size_bytes();
    let has_space = member.disk.rejection().is_none()
        && member.disk.usage().is_none_or(|usage| wal_bytes < usage.available_bytes);
    if has_space && member.any_peer(|info| info.is_copying_snapshot) {
        return Ok(None);
    }
    // Such a follower can't reach the deletions that follow the records which it lacks. A snapshot skips those.
    if member.consensus.leader() == Some(member.id())
        && member.any_peer(|info| info.is_out_of_space)
    {
        return Ok(replica.durable().last.map(|last| last.index));
    }
    replica.purge_limit(now_us())
}
