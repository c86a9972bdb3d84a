//! Completes the producer tables that no file covers, as after an upgrade or a crash, before a failover needs them.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::local_member::Member;
use super::node_state::NodeState;
use crate::log::LogError;
use crate::log::node::replica::Replica;

const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a failed scan, which may have read much.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// Runs forever, also while a new node catches up.
pub(crate) async fn run(state: Arc<NodeState>) {
    loop {
        sleep(INTERVAL).await;
        let Some(member) = state.member() else { continue };
        if let Some(error) = scan_all(member).await {
            tracing::warn!(%error, "reading the producers of a log failed, and will be retried");
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Scans log by log, so that a shutdown waits for only one. Returns the last failure.
async fn scan_all(member: &Member) -> Option<LogError> {
    let mut failure = None;
    for log in member.on_replica(Replica::logs_to_scan).await.ok()? {
        match member.on_replica(move |replica| replica.scan_producers(&log)).await.ok()? {
            Ok(()) | Err(LogError::Closed | LogError::Catalog(_)) => {}
            Err(error) => failure = Some(error),
        }
    }
    failure
}
