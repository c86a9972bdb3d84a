//! Checks the disk watermarks of this node and of the quorum.

use crate::cluster::member::local_member::Member;
use crate::service::DiskWatch;

/// Measures the disk of a member once. While it is too full, another member is to lead.
pub(crate) fn check(member: &Member, watch: &DiskWatch, runtime: &tokio::runtime::Handle) {
    member.disk.measure(watch);
    if member.disk.refusal().is_some() {
        runtime.block_on(member.hand_over_to_fit());
    }
}

/// Looks whether a majority of the voters has room for records, if this member leads.
pub(crate) fn check_majority(member: &Member) {
    let is_leader = member.consensus.leader() == Some(member.id());
    let members = member.consensus.standing().members.into_iter();
    let voters = members.filter(|other| other.is_voter && is_leader);
    let refusals: Vec<_> = voters.map(|voter| member.disk_refusal(voter.id)).collect();
    member.disk.note_voters(&refusals);
}
