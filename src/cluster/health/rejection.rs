//! Whether a server takes appends, and why not.

use std::time::Duration;

use tokio::time::sleep;

use super::voters::other_cluster;
use crate::cluster::member::append_result::no_leader;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::Shared;
use crate::cluster::raft::Consensus;
use crate::log::LogError;
use crate::service::ServiceError;

/// How often a full disk is checked for free space.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Why this node rejects appends now, if it does.
pub(crate) fn find(shared: &Shared, member: &Member) -> Option<ServiceError> {
    let Member { consensus, disk, .. } = member;
    let standing = consensus.standing();
    let unavailable = |cause| ServiceError::Failed(LogError::TakesNoPart { cause });
    let shortage = || consensus.shortage_of_sole_voter().map(ServiceError::from);
    // Also if the disk is full, which can last: clients fail over.
    let hangs = || {
        let seconds = consensus.useless_for()?.as_secs();
        Some(ServiceError::Failed(LogError::DiskHangs { seconds }))
    };
    let removed = || shared.is_removed().then_some(ServiceError::Failed(LogError::Removed));
    let leaderless = || {
        let reason = || other_cluster(member, &standing).map_or_else(no_leader, unavailable);
        standing.leader.is_none().then(reason)
    };
    let full_disk = || disk.refusal_as_leader().filter(|_| standing.leader == Some(member.id()));
    let failed = standing.failure.clone().map(unavailable);
    failed.or_else(shortage).or_else(hangs).or_else(removed).or_else(leaderless).or_else(full_disk)
}

/// Looks again and again whether a full disk has room. That may wait for the disk, and the health monitor has to report a disk that
/// hangs.
pub(crate) async fn look_for_room(consensus: Consensus) {
    loop {
        consensus.look_for_room().await;
        sleep(CHECK_INTERVAL).await;
    }
}

/// Whether this server gets no more records either, so that readers should turn to another one.
pub(crate) const fn is_final(refusal: &ServiceError) -> bool {
    let passes = matches!(
        refusal,
        ServiceError::Failed(LogError::NoLeader)
            | ServiceError::DiskNearlyFull { .. }
            | ServiceError::DiskFull(_)
    );
    !passes
}

/// Logs why this server can't take appends any more.
pub(crate) fn report(before: Option<&ServiceError>, refusal: Option<&ServiceError>) {
    if let Some(ServiceError::Failed(LogError::DiskHangs { .. })) = before {
        tracing::info!("the disk has answered");
    }
    match refusal {
        // `leaders`, `incidents`, `disk` and `room` log these.
        None
        | Some(
            ServiceError::Failed(LogError::NoLeader)
            | ServiceError::DiskNearlyFull { .. }
            | ServiceError::DiskFull(_),
        ) => {}
        Some(refusal) => tracing::error!(code = refusal.code(), "{refusal}; {}", refusal.hint()),
    }
}
