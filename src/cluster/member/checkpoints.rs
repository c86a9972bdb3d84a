//! Takes checkpoints when they are due, and purges the WAL behind them. Each node does so by itself.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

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
        let replica = Arc::clone(member.consensus.replica());
        let looked = spawn_blocking(move || {
            // The next start replays the WAL up to there, before it has a leader.
            let saved = replica.wal().save_committed();
            (replica.needs_checkpoint(now_us()), replica.purge_limit(now_us()), saved)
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
