//! Whether this node rejects appends, and why.

use std::time::Duration;

use tokio::time::sleep;

use super::voters::other_cluster;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::member::outcome::no_leader;
use crate::cluster::raft::Consensus;
use crate::error::StableCode;
use crate::log::LogError;
use crate::service::ServiceError;

/// How often a full disk is checked for free space.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Why this node rejects appends now, if it does.
pub(crate) fn find(state: &NodeState, member: &Member) -> Option<ServiceError> {
    let Member { consensus, disk, .. } = member;
    let status = consensus.status();
    let unavailable = |cause| ServiceError::from(LogError::TakesNoPart { cause });
    let disk_full = || consensus.disk_full_as_sole_voter().map(ServiceError::from);
    // A full disk counts as stalled, too: it can stay full for long, so clients should fail over.
    let stalled = || {
        let seconds = consensus.disk_stall()?.as_secs();
        Some(LogError::DiskHangs { seconds }.into())
    };
    let removed = || state.is_removed().then(|| LogError::Removed.into());
    let leaderless = || {
        let reason = || other_cluster(member, &status).map_or_else(no_leader, unavailable);
        status.leader.is_none().then(reason)
    };
    let full_disk = || disk.rejection_as_leader().filter(|_| status.leader == Some(member.id()));
    let failed = status.failure.clone().map(unavailable);
    failed
        .or_else(disk_full)
        .or_else(stalled)
        .or_else(removed)
        .or_else(leaderless)
        .or_else(full_disk)
}

/// Periodically checks whether a full disk has free space again. This is a task of its own because it may block on the
/// disk, while the health monitor has to report that stall.
pub(crate) async fn probe_free_space(consensus: Consensus) {
    loop {
        consensus.probe_free_space().await;
        sleep(CHECK_INTERVAL).await;
    }
}

/// Whether this node receives no more records either, so that readers should fail over.
pub(crate) const fn is_final(rejection: &ServiceError) -> bool {
    !matches!(
        rejection.code,
        StableCode::NoLeader | StableCode::DiskNearlyFull | StableCode::DiskFull
    )
}

/// Logs why this node has begun to reject appends.
pub(crate) fn report(before: Option<&ServiceError>, rejection: Option<&ServiceError>) {
    if let Some(LogError::DiskHangs { .. }) = before.and_then(ServiceError::cause) {
        tracing::info!("the disk is no longer stalled");
    }
    // `monitor`, `events`, `disk` and `shared_log` log the reasons that pass by themselves.
    if let Some(rejection) = rejection.filter(|rejection| is_final(rejection)) {
        tracing::error!(code = rejection.code.name(), "{rejection}; {}", rejection.hint());
    }
}
