//! Checks the disk watermarks of this node and of the quorum.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::wire::peers::LeaderCause;

const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);

/// Measures this node's disk, and transfers leadership while it is over the high watermark. Runs forever, also while a
/// new node catches up.
pub(crate) async fn run(state: Arc<NodeState>) {
    loop {
        let mut interval = None;
        if let Some(member) = state.member() {
            let measured = member.clone();
            interval = spawn_blocking(move || measure(&measured)).await.unwrap_or_default();
            if member.disk.rejection().is_some() {
                member.transfer_to_eligible(LeaderCause::FullDisk).await;
            }
        }
        sleep(interval.unwrap_or(DEFAULT_INTERVAL)).await;
    }
}

/// Measures the disk and restores the ballast. Returns the time until the next measurement.
fn measure(member: &Member) -> Option<Duration> {
    member.disk.release_entries(member.consensus.visible().borrow().next_index);
    let interval = member.disk.measure();
    if let Some(n_bytes) = member.disk.ballast_bytes()
        && let Err(error) = member.consensus.replica().fill_ballast(n_bytes)
    {
        tracing::debug!(%error, "the ballast is incomplete");
    }
    interval
}

/// On the leader, checks whether a quorum has free space for records.
pub(crate) fn check_quorum_disks(member: &Member) {
    let is_leader = member.is_leader();
    let members = member.consensus.status().members.into_iter();
    let voters = members.filter(|other| other.is_voter && is_leader);
    let rejections: Vec<_> = voters.map(|voter| member.disk_rejection(voter.id)).collect();
    member.disk.note_voters(&rejections);
}
