//! Builds the cluster's status, as this node sees it.

use std::time::Duration;

use super::diagnosis::Diagnosis;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::raft::RaftStatus;
use crate::cluster::runtime::machine::now_us;
use crate::log::Offset;
use crate::service::{ClusterInfo, ServerInfo, ServerRole};
use crate::wire::peers::NodeInfo;

pub(crate) fn describe(state: &NodeState) -> ClusterInfo {
    let me = state.describe();
    let mut cluster =
        ClusterInfo { id: me.cluster, seen_by: me.name.clone(), ..ClusterInfo::default() };
    let Some(member) = state.member() else { return cluster };

    let status = member.consensus.status();
    let RaftStatus { leader, ref members, .. } = status;
    let diagnosis = Diagnosis::new(state, member, &status, &me);

    for other in members {
        let role = match (leader == Some(other.id), other.is_voter) {
            (true, _) => ServerRole::Leader,
            (false, true) => ServerRole::Follower,
            (false, false) => ServerRole::Learner,
        };

        let (lag_records, lag_ms) = lag(other.id, leader, state, &me);
        let (info, silence) = diagnosis.last_report(other.id);
        let clock_ms = silence.map(|silence| clock_ms(&info, silence, &me));
        let problem = diagnosis.of_node(other, clock_ms);
        // A node that has been down since this one started has sent no gossip.
        let version = match state.peer_table.get(other.id) {
            Some(peer) if info.version.is_empty() => peer.release.version,
            _ => info.version.clone(),
        };
        cluster.servers.push(ServerInfo {
            id: other.id,
            name: other.name.clone(),
            role,
            http_address: text(&info.http_address),
            grpc_address: text(&info.grpc_address),
            external_grpc_address: text(&info.external_grpc_address),
            peer_address: text(&info.peer_address).unwrap_or_else(|| other.address.clone()),
            version,
            next_offset: Offset(info.next_offset),
            disk_percent: info.disk_used_percent.and_then(|percent| u8::try_from(percent).ok()),
            silence,
            lag_records,
            lag_ms,
            clock_ms,
            problem,
        });
    }

    cluster.servers.sort_by(|one, other| one.name.cmp(&other.name));
    cluster.problems = diagnosis.of_cluster();
    cluster
}

fn text(text: &str) -> Option<String> {
    Some(text.to_owned()).filter(|text| !text.is_empty())
}

/// How far a peer's clock is ahead of this node's, in milliseconds. Negative if it is behind.
fn clock_ms(info: &NodeInfo, silence: Duration, me: &NodeInfo) -> i64 {
    let ms = |time_us: u64| (time_us / 1000).cast_signed();
    ms(info.time_us) + silence.as_millis() as i64 - ms(me.time_us)
}

/// A node's replication lag, in records of all logs and in milliseconds. The leader uses match indexes, which are
/// fresher than gossip.
fn lag(
    id: u64,
    leader: Option<u64>,
    state: &NodeState,
    me: &NodeInfo,
) -> (Option<u64>, Option<u64>) {
    let measured = state.member().and_then(|member| member.lags.lock().get(&id).copied());
    let n_appended = |info: &NodeInfo| info.n_appended.unwrap_or(info.next_offset);
    let end = |id: u64| match id == me.id {
        true => Some(n_appended(me)),
        false => Some(n_appended(&state.peer_table.gossip(id)?)),
    };
    let gossiped = || Some(end(leader?)?.saturating_sub(end(id)?));
    let matched = measured.filter(|_| leader == Some(me.id)).map(|lag| lag.n_records);
    let n_records = matched.or_else(gossiped);
    let age_ms = match n_records {
        Some(0) => Some(0),
        _ => measured.and_then(|lag| Some(now_us().saturating_sub(lag.oldest_us?) / 1000)),
    };
    (n_records, age_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_compared_with_the_time_of_the_response() {
        let at = |seconds: u64| NodeInfo { time_us: seconds * 1_000_000, ..NodeInfo::default() };
        let silence = Duration::from_secs(60);
        assert_eq!(clock_ms(&at(1000), silence, &at(1060)), 0);
        assert_eq!(clock_ms(&at(1000), silence, &at(1040)), 20_000);
        assert_eq!(clock_ms(&at(1000), silence, &at(1080)), -20_000);
    }
}
