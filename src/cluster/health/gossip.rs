//! How members keep in touch: each tells all others how it is, and asks how they are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

use super::disk_monitor;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::{MEET_INTERVAL, Shared};
use crate::cluster::peers::peer_table::{CallFailure, JUST_MET};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::wire::peers::{self, Role, Server};

/// Never ends. One that hangs doesn't hold up the others.
pub(crate) async fn keep_in_touch(shared: Arc<Shared>) {
    let Some(member) = shared.member() else { return };
    let (mut meetings, mut last) = (JoinSet::new(), BTreeMap::<u64, AbortHandle>::new());
    let mut saving = None;
    loop {
        let others = member.consensus.standing().members.into_iter();
        for other in others.filter(|other| other.id != member.id()) {
            if last.get(&other.id).is_none_or(AbortHandle::is_finished) {
                let id = other.id;
                last.insert(id, meetings.spawn(meet(Arc::clone(&shared), member.clone(), other)));
            }
        }
        sleep(MEET_INTERVAL).await;
        while meetings.try_join_next().is_some() {}

        disk_monitor::check_majority(member);
        // A disk that hangs doesn't hold up the rest.
        if saving.as_ref().is_none_or(JoinHandle::is_finished) {
            let (neighbours, file) = (Arc::clone(&shared.neighbours), shared.neighbours_file());
            saving = Some(spawn_blocking(move || neighbours.save(&file)));
        }
    }
}

/// Gossips with a member at the address that Raft uses, and notes the result. If that fails, looks for it elsewhere.
async fn meet(shared: Arc<Shared>, member: Member, other: peers::Member) {
    let (address, begun) = (member.address_of(other.id), Instant::now());
    let result = match shared.meet(&address).await {
        Ok(server) if server.id == other.id => Ok(begun.elapsed()),
        Ok(server) => Err(wrong_node(&address, &server, member.links.cluster)),
        Err(status) => Err(CallFailure {
            error: shared.explain(&address, &status).await,
            is_other_cluster: false,
        }),
    };
    let has_failed = result.is_err();
    shared.neighbours.note_call(other.id, result);
    if has_failed {
        let mut addresses = other_addresses(&shared, &other);
        addresses.remove(&address);
        // Whoever responds says where it is.
        join_all(addresses.iter().map(|address| shared.meet(address))).await;
    }
    let mut met = shared.neighbours.met(JUST_MET);
    met.retain(|server| server.cluster == member.links.cluster);
    // Only a fresh response counts: an older one may be from before this node joined.
    let leader = newest_leader(&met, member.consensus.standing().term);
    if let Some(leader) = leader.filter(|leader| leader.id == other.id && !has_failed) {
        shared.set_removed(leader.members.iter().all(|other| other.id != member.id()));
    }
}

fn wrong_node(address: &str, found: &Server, cluster: u64) -> CallFailure {
    let is_other_cluster = found.cluster != 0 && found.cluster != cluster;
    let error = match is_other_cluster {
        true => format!(
            "{} at {address} belongs to another cluster, {:016x}",
            found.name, found.cluster
        ),
        false => format!("{} at {address} has another node ID", found.name),
    };
    CallFailure { error, is_other_cluster }
}

/// Where else a member may be: where the membership or other nodes have it, and at `--initial-nodes` or `--join`, which are
/// the only right addresses after all nodes have moved.
fn other_addresses(shared: &Shared, other: &peers::Member) -> BTreeSet<String> {
    let met = shared.neighbours.met(JUST_MET);
    let listed = met.iter().flat_map(|server| &server.members).filter(|found| found.id == other.id);
    let listed = listed.chain([other]).map(|found| found.address.clone());
    let is_taken = |address: &String| {
        *address == shared.config.peer_address
            || met.iter().any(|server| server.id != other.id && server.peer_address == *address)
    };
    let all = listed.chain(shared.config.seeds.addresses());
    all.filter(|address| !address.is_empty() && !is_taken(address)).collect()
}

/// The server that surely knows the members: the leader of the newest term. One that was suspended may still take itself
/// for the leader of an earlier one. `term` is that of this server.
fn newest_leader(servers: &[Server], term: u64) -> Option<&Server> {
    let leaders = servers.iter().filter(|server| server.role() == Role::Leader);
    leaders.filter(|leader| leader.term >= term).max_by_key(|leader| leader.term)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_of_an_earlier_term_does_not_count() {
        let says = |role: Role, term| Server { role: role.into(), term, ..Server::default() };
        let met = [says(Role::Leader, 3), says(Role::Leader, 4), says(Role::Follower, 5)];
        assert_eq!(newest_leader(&met, 4).map(|leader| leader.term), Some(4));
        assert_eq!(newest_leader(&met[..1], 4), None);
    }
}
