//! Checks the disk watermarks of this node and of the quorum.

use crate::cluster::member::local_member::Member;
use crate::service::DiskWatch;

/// Measures this node's disk once, and transfers leadership if it is over the high watermark.
pub(crate) fn check(member: &Member, watch: &DiskWatch, runtime: &tokio::runtime::Handle) {
    member.disk.measure(watch);
    if member.disk.rejection().is_some() {
        runtime.block_on(member.transfer_to_eligible());
    }
}

/// On the leader, checks whether a quorum has free space for records.
pub(crate) fn check_quorum_disks(member: &Member) {
    let is_leader = member.consensus.leader() == Some(member.id());
    let members = member.consensus.status().members.into_iter();
    let voters = members.filter(|other| other.is_voter && is_leader);
    let rejections: Vec<_> = voters.map(|voter| member.disk_rejection(voter.id)).collect();
    member.disk.note_voters(&rejections);
}
