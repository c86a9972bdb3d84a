//! Gossip: each second, this node exchanges its state with every peer, and compares the two.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::disk_monitor;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::{GOSSIP_INTERVAL, GOSSIP_TIMEOUT, NodeState};
use crate::cluster::peers::channels::ChannelKind;
use crate::cluster::peers::peer_table::{CallFailure, GOSSIP_MAX_AGE};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::wire::peers::{self, NodeInfo, Role};

/// Enough for a full packet of Ethernet, also if HTTP/2 writes the message in two parts.
const PROBE_BYTES: usize = 4000;

/// Runs forever. A peer that hangs doesn't delay the others.
pub(crate) async fn run_gossip(state: Arc<NodeState>) {
    let Some(member) = state.member() else { return };
    let mut calls_in_flight = JoinSet::new();
    let mut last = BTreeMap::<u64, AbortHandle>::new();
    let mut saving = None;
    loop {
        for other in member.others() {
            if last.get(&other.id).is_none_or(AbortHandle::is_finished) {
                let id = other.id;
                let call = gossip_with(Arc::clone(&state), member.clone(), other);
                last.insert(id, calls_in_flight.spawn(call));
            }
        }
        sleep(GOSSIP_INTERVAL).await;
        while calls_in_flight.try_join_next().is_some() {}

        disk_monitor::check_quorum_disks(member);
        // A stalled disk must not block gossip.
        if saving.as_ref().is_none_or(JoinHandle::is_finished) {
            let peer_table = Arc::clone(&state.peer_table);
            let file = state.peer_table_file();
            let member = member.clone();
            saving = Some(spawn_blocking(move || {
                // By now this node has applied what the peers have gossiped, unless it lags.
                member.compare_with_peers();
                peer_table.save(&file);
            }));
        }
    }
}

/// Tells the peers at once that this node stops, so that they neither make it the leader nor warn of its absence.
pub(crate) async fn announce_stop(state: &NodeState, member: &Member) {
    let addresses = Vec::from_iter(member.others().map(|other| member.address_of(other.id)));
    let calls = join_all(addresses.iter().map(|address| state.gossip_with(address)));
    // A peer that hangs must not hold up the stop for long.
    let _ = timeout(GOSSIP_INTERVAL, calls).await;
}

/// Gossips with a member at the address that Raft uses, and notes the result. If that fails, looks for it elsewhere.
async fn gossip_with(state: Arc<NodeState>, member: Member, other: peers::Member) {
    let address = member.address_of(other.id);
    let begun = Instant::now();
    let result = match state.gossip_with(&address).await {
        Ok(info) if info.id == other.id => {
            let round_trip = begun.elapsed();
            probe_if_leader(&state, &member, other.id).await.map(|()| round_trip)
        }
        Ok(info) => Err(wrong_node(&address, &info, member.links.cluster)),
        Err(status) => Err(CallFailure {
            error: state.explain(&address, &status).await,
            is_other_cluster: false,
        }),
    };

    let has_failed = result.is_err();
    state.peer_table.note_call(other.id, result);
    if has_failed {
        let mut addresses = other_addresses(&state, &other);
        addresses.remove(&address);
        // A node that responds reports its current address.
        join_all(addresses.iter().map(|address| state.gossip_with(address))).await;
    }

    let mut gossip = state.peer_table.recent_gossip(GOSSIP_MAX_AGE);
    gossip.retain(|info| info.cluster == member.links.cluster);
    // Only a fresh response counts: an older one may be from before this node joined.
    let leader = newest_leader(&gossip, member.consensus.status().term);
    if let Some(leader) = leader.filter(|leader| leader.id == other.id && !has_failed) {
        state.set_removed(leader.members.iter().all(|other| other.id != member.id()));
    }
}

/// Sends the leader a message of more than one packet. Gossip may pass where forwarded records don't.
async fn probe_if_leader(state: &NodeState, member: &Member, id: u64) -> Result<(), CallFailure> {
    if member.consensus.leader() != Some(id) {
        return Ok(());
    }
    let address = member.address_of(id);
    let probe = NodeInfo { padding: vec![0; PROBE_BYTES].into(), ..NodeInfo::default() };
    let probed = async { state.channels.to(&address, ChannelKind::Probe)?.meet(probe).await };
    if let Ok(Ok(_)) = timeout(GOSSIP_TIMEOUT, probed).await {
        return Ok(());
    }
    let error = format!(
        "{address}: gossip arrives, but {PROBE_BYTES} bytes on another connection don't; is the MTU too high?"
    );
    Err(CallFailure { error, is_other_cluster: false })
}

fn wrong_node(address: &str, found: &NodeInfo, cluster: u64) -> CallFailure {
    let is_other_cluster = found.cluster != 0 && found.cluster != cluster;
    let name = &found.name;
    let error = match is_other_cluster {
        true => format!("{name} at {address} belongs to another cluster, {:016x}", found.cluster),
        false => format!(
            "{name} at {address} has another node ID, so its directory is new, or is that of a former node"
        ),
    };
    CallFailure { error, is_other_cluster }
}

/// Where else a member may be: where the membership or other nodes have it, and at `--initial-nodes` or `--join`, which
/// are the only right addresses after all nodes have moved.
fn other_addresses(state: &NodeState, other: &peers::Member) -> BTreeSet<String> {
    let gossip = state.peer_table.recent_gossip(GOSSIP_MAX_AGE);
    let listed = gossip.iter().flat_map(|info| &info.members).filter(|found| found.id == other.id);
    let listed = listed.chain([other]).map(|found| found.address.clone());
    let is_taken = |address: &String| {
        *address == state.config.peer_address
            || gossip.iter().any(|info| info.id != other.id && info.peer_address == *address)
    };
    let all = listed.chain(state.config.seeds.addresses());
    all.filter(|address| !address.is_empty() && !is_taken(address)).collect()
}

/// The leader of the newest term, whose membership is authoritative. A node that was suspended may still believe that
/// it leads an earlier term. `term` is this node's.
fn newest_leader(nodes: &[NodeInfo], term: u64) -> Option<&NodeInfo> {
    let leaders = nodes.iter().filter(|info| info.role() == Role::Leader);
    leaders.filter(|leader| leader.term >= term).max_by_key(|leader| leader.term)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_of_an_earlier_term_does_not_count() {
        let says = |role: Role, term| NodeInfo { role: role.into(), term, ..NodeInfo::default() };
        let gossip = [says(Role::Leader, 3), says(Role::Leader, 4), says(Role::Follower, 5)];
        assert_eq!(newest_leader(&gossip, 4).map(|leader| leader.term), Some(4));
        assert_eq!(newest_leader(&gossip[..1], 4), None);
    }
}
