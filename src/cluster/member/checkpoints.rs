//! Takes checkpoints when they are due, purges the WAL behind them, and saves the aborts of transactions. Each node
//! does so by itself.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::local_member::Member;
use super::node_state::NodeState;
use crate::cluster::peers::peer_table::GOSSIP_MAX_AGE;
use crate::cluster::runtime::machine::{now_us, spawn_blocking};
use crate::log::LogError;

const INTERVAL: Duration = Duration::from_secs(1);

/// The WAL is quiet once it has grown by less than these bytes in this time. They allow for the commits of consumers.
const QUIET_TIME: Duration = Duration::from_secs(10);
const QUIET_BYTES: u64 = 256 << 10;

/// Runs forever, also while a new node catches up.
pub(crate) async fn run(state: Arc<NodeState>) {
    let mut has_warned = false;
    // When the WAL was last seen to have grown by `QUIET_BYTES`, and its written bytes then.
    let mut grown_at = Instant::now();
    let mut grown_to = 0;
    loop {
        sleep(INTERVAL).await;
        let Some(member) = state.member() else { continue };

        let looking = member.clone();
        let is_quiet = grown_at.elapsed() >= QUIET_TIME;
        let looked = spawn_blocking(move || {
            let replica = looking.consensus.replica();
            let removed = replica.ballast().retry(|| replica.wal().remove_purged());
            // The next start replays the WAL up to there, before it has a leader.
            let saved =
                replica.wal().save_committed().and(looking.discard_stale_copies()).and(removed);
            let released = if is_quiet { prepare_release(&looking) } else { Ok(None) };
            let is_due = replica.needs_checkpoint(now_us());
            (is_due, purge_limit(&looking), released, saved, replica.wal().written_bytes())
        });
        let Ok((is_due, limit, released, saved, written_bytes)) = looked.await else { continue };
        if written_bytes.abs_diff(grown_to) >= QUIET_BYTES {
            grown_at = Instant::now();
            grown_to = written_bytes;
        }

        let [last, last_released] = [&limit, &released].map(|it| it.clone().unwrap_or_default());
        let durable = member.consensus.replica().durable().last.map(|last| last.index);
        if last_released > durable {
            member.consensus.compact(true, last).await;
        } else {
            member.consensus.compact(is_due, last.max(last_released)).await;
        }

        let outcomes = member.on_replica(|replica| replica.save_outcomes()).await.unwrap_or(Ok(()));
        match limit.and(released).and(saved).and(outcomes) {
            Ok(()) | Err(LogError::Closed) => has_warned = false,
            Err(_) if has_warned => {}
            Err(error) => {
                has_warned = true;
                tracing::warn!(%error, "maintaining the WAL or the outcomes failed, and will be retried");
            }
        }
    }
}

/// The last entry of a quiet WAL that all members have applied. The WAL is kept only for members that lag, and may take
/// more space than the compressed logs. So it is released early, unless a member is down or behind.
fn prepare_release(member: &Member) -> Result<Option<u64>, LogError> {
    let gossip = member.links.peer_table.recent_gossip(GOSSIP_MAX_AGE);
    let next_index_of = |id| gossip.iter().find(|info| info.id == id)?.next_index;
    match member.others().map(|peer| next_index_of(peer.id)).min() {
        Some(None) => Ok(None),
        lowest => member.consensus.replica().prepare_release(lowest.flatten().unwrap_or(u64::MAX)),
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
    if member.is_leader() && member.any_peer(|info| info.is_out_of_space) {
        return Ok(replica.durable().last.map(|last| last.index));
    }
    replica.purge_limit(now_us())
}
