//! Diagnoses the problems of each node and of the cluster, with advice for the operator.
//!
//! Invariant: no advice deletes data or leads to a second cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use bytesize::ByteSize;
use jiff::SignedDuration;

use super::voters::{Voters, count_voters, is_available, other_cluster};
use crate::cluster::member::clock_skew;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::peers::peer_table::{MAX_SILENCE, PeerState, call_error};
use crate::cluster::raft::RaftStatus;
use crate::wire::peers::{self, NodeInfo, Repair};

const HALF_DONE: &str = "a membership change is half done: until the leader finishes it, a quorum of the old voters is \
                         needed, and one of the new ones";

const STALLED: &str = "the leader commits nothing, since no quorum stores its entries: see the problems of the nodes, and \
                       start those that are missing";

pub(super) const NO_SPARE_VOTER: &str = "if one more fails, nothing can be appended";

const GIVES_WAY: &str = "because of this damage it leaves the leadership to intact voters; ";

/// After this many election timeouts without a leader, the election counts as failed.
const ELECTION_TIMEOUTS: u32 = 6;

/// The cluster at one moment.
pub(crate) struct Diagnosis<'a> {
    state: &'a NodeState,
    member: &'a Member,
    status: &'a RaftStatus,
    me: &'a NodeInfo,
    voters: Voters,
}

impl<'a> Diagnosis<'a> {
    pub(crate) fn new(
        state: &'a NodeState,
        member: &'a Member,
        status: &'a RaftStatus,
        me: &'a NodeInfo,
    ) -> Diagnosis<'a> {
        Diagnosis { state, member, status, me, voters: count_voters(member, &status.members) }
    }

    fn peer(&self, id: u64) -> PeerState {
        self.state.peer_table.get(id).unwrap_or_default()
    }

    /// A node's last gossip, and its age.
    pub(crate) fn last_report(&self, id: u64) -> (NodeInfo, Option<Duration>) {
        if id == self.me.id {
            return (self.me.clone(), Some(Duration::ZERO));
        }
        let gossip = self.peer(id).gossip;
        gossip.map_or_else(Default::default, |(info, at)| (info, Some(at.elapsed())))
    }

    /// The most important problem of a node, followed by those that only the node itself can see. `clock_ms` is how far
    /// its clock is ahead.
    pub(crate) fn of_node(&self, node: &peers::Member, clock_ms: Option<i64>) -> Option<String> {
        let peer = self.peer(node.id);
        let (info, silence) = self.last_report(node.id);

        let is_back = |other: &peers::Member| other.name == node.name && !other.is_voter;
        if node.is_voter
            && self.status.members.iter().any(is_back)
            && !is_available(self.member, node.id)
        {
            return Some(format!(
                "it came back with an empty directory; unless it has --vote, run `proglog cluster replace {}`",
                node.name
            ));
        }
        if let Some(reason) = peer.fence_reason() {
            return Some(format!("{reason}; {}", self.replacement(node)));
        }

        // If two nodes have diverged, the problem is reported for the fenced one.
        let blocked = peer.block_reason().filter(|_| !self.state.peer_table.is_fenced(self.me.id));
        if let Some(unreachable) = self.unreachable(node, &peer, silence) {
            return Some(unreachable);
        }

        let main = self
            .own_problem(node, &info)
            .or_else(|| blocked.map(str::to_owned))
            .or_else(|| slow_round_trip(peer.round_trip()?, self.state.config.timing.heartbeat))
            .or_else(|| wrong_clock(clock_ms?, &self.me.name))
            .or_else(|| self.reported_by_leader(node));
        joined(main, info.problems)
    }

    /// The problem that a node reports about itself.
    fn own_problem(&self, node: &peers::Member, info: &NodeInfo) -> Option<String> {
        let percent = info.disk_percent;
        let full_disk = (percent > 0).then(|| {
            format!("its disk is {percent} % full, so it takes no more records: free some space or inodes")
        });
        // Damage may also make a node unavailable, and then a restart doesn't help.
        if !info.damage.is_empty() {
            let gives_way = if node.is_voter && self.voters.n_all > 1 { GIVES_WAY } else { "" };
            let advice = with_repair(info, &self.replacement(node));
            let damage = format!("{}; {gives_way}{advice}", info.damage);
            return joined(full_disk, [damage]);
        }
        let reason = Some(&info.unavailable_reason).filter(|reason| !reason.is_empty());
        let own = full_disk.or_else(|| reason.map(|reason| format!("it is unavailable: {reason}")));
        let snapshot = Some(info.snapshot_status.clone()).filter(|status| !status.is_empty());
        joined(own, snapshot)
    }

    /// How to replace a node, if the others can do without it.
    fn replacement(&self, node: &peers::Member) -> String {
        let members = Vec::from_iter(self.status.members.iter().map(|other| Condition {
            id: other.id,
            name: &other.name,
            is_available_voter: other.is_voter && is_available(self.member, other.id),
            is_damaged: !self.last_report(other.id).0.damage.is_empty(),
        }));
        match next_step(node.id, &members, self.voters.quorum()) {
            Some(step) => step,
            // A fenced node is cut off, so it can't tell.
            None if self.state.peer_table.is_fenced(self.me.id) => {
                "`proglog cluster status --server OTHER_NODE` says whether to replace it".to_owned()
            }
            None => "keep its directory, since too few other voters are intact to do without it"
                .to_owned(),
        }
    }

    fn unreachable(
        &self,
        node: &peers::Member,
        peer: &PeerState,
        silence: Option<Duration>,
    ) -> Option<String> {
        let is_heard = silence.is_some_and(|silence| silence <= MAX_SILENCE);
        let problem = match peer.outage() {
            Some((failure, _)) if failure.is_other_cluster => return Some(failure.error.clone()),
            // The peer's last call must be well after the first failure, or the peer may just have stopped.
            Some((failure, lasted))
                if is_heard && silence.is_some_and(|silence| silence < lasted / 2) =>
            {
                return Some(format!(
                    "it runs, but {} can't reach it ({}): check that address, the firewall and the --peer-tls flags",
                    self.me.name, failure.error
                ));
            }
            Some((failure, lasted)) => {
                format!("no response for {} s ({})", lasted.as_secs(), failure.error)
            }
            None if is_heard => return None,
            None => silence.map_or("no response yet".to_owned(), |silence| {
                format!("no response for {} s", silence.as_secs())
            }),
        };

        let problem = format!("{problem}: see whether it runs and can be reached");
        // Only a quorum can remove a node.
        Some(match self.status.leader.is_some() && silence.is_some() {
            true => {
                format!("{problem}; if it never comes back, `proglog cluster remove {}`", node.name)
            }
            false => problem,
        })
    }

    /// A node that the leader can't reach gets no records, although this one may reach it.
    fn reported_by_leader(&self, node: &peers::Member) -> Option<String> {
        let nodes = self.state.peer_table.recent_gossip(MAX_SILENCE);
        let leader =
            nodes.iter().find(|info| info.cluster == self.me.cluster && info.leader == info.id)?;
        let error = call_error(leader, node.id)?;
        Some(format!("the leader, {}, can't reach it ({error})", leader.name))
    }

    /// The problems of the cluster as a whole.
    pub(crate) fn of_cluster(&self) -> Vec<String> {
        let name = &self.me.name;
        // Such a node's view of the others is stale.
        if self.state.is_removed() {
            return vec![format!(
                "{name} was removed from this cluster: ask another node; to bring it back, start it with an empty directory"
            )];
        }
        if self.state.peer_table.is_fenced(self.me.id) {
            return vec![format!("{name} is fenced, and gets no more records: ask another node")];
        }
        if let Some(found) = other_cluster(self.member, self.status) {
            return vec![format!(
                "{found}. If that one was recovered from this one, stop {name}, move its directory aside, and start it \
                 with --join; otherwise correct the address"
            )];
        }

        let election_time = ELECTION_TIMEOUTS * self.state.config.timing.election;
        let leader = match self.status.leader {
            Some(_) if self.member.is_leader_stalled() => Leader::Stalled,
            Some(_) => Leader::Working,
            None if self.state.leaderless_for() < election_time => Leader::BeingElected,
            None => Leader::Missing(self.state.leaderless_for()),
        };
        let half_done = self.member.consensus.joint_config_index().map(|_| HALF_DONE.to_owned());
        let outage = availability(self.voters, leader);
        let all = [outage, half_done, self.different_retention(), self.different_compression()];
        all.into_iter().flatten().collect()
    }

    /// The leader's limits count, so a failover could remove records that were meant to stay.
    fn different_retention(&self) -> Option<String> {
        let groups = self.nodes_by_flags(|retention| Some(retention_flags(retention)))?;
        Some(format!(
            "retention differs ({groups}), so a failover may remove records: give all nodes the same flags"
        ))
    }

    fn different_compression(&self) -> Option<String> {
        let groups = self.nodes_by_flags(|retention| {
            Some(if retention.compress? { "--compress" } else { "no --compress" }.to_owned())
        })?;
        Some(format!(
            "compression differs ({groups}), so the nodes need different disk space: give all nodes the same flags"
        ))
    }

    /// Lists the nodes by the flags that they have reported, unless all agree.
    fn nodes_by_flags(
        &self,
        flags_of: impl Fn(peers::Retention) -> Option<String>,
    ) -> Option<String> {
        let mut names: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for node in &self.status.members {
            if let Some(flags) = self.last_report(node.id).0.retention.and_then(&flags_of) {
                names.entry(flags).or_default().push(&node.name);
            }
        }
        names.values_mut().for_each(|names| names.sort_unstable());
        let groups = names.iter().map(|(flags, names)| format!("{}: {flags}", names.join(", ")));
        (names.len() > 1).then(|| groups.collect::<Vec<_>>().join("; "))
    }
}

fn joined(first: Option<String>, others: impl IntoIterator<Item = String>) -> Option<String> {
    first.into_iter().chain(others).reduce(|one, other| format!("{one}; {other}"))
}

fn retention_flags(peers::Retention { max_age_ms, max_bytes, .. }: peers::Retention) -> String {
    let age = |ms| SignedDuration::from_millis(i64::try_from(ms).unwrap_or(i64::MAX));
    let age = max_age_ms.map(|ms| format!("--retain-age {:#}", age(ms)));
    let bytes = max_bytes.map(|bytes| format!("--retain-bytes {bytes} = {}", ByteSize(bytes)));
    let flags = [age, bytes].into_iter().flatten().reduce(|age, bytes| format!("{age} {bytes}"));
    flags.unwrap_or_else(|| "no limit".to_owned())
}

/// A heartbeat times out after one interval, and without heartbeats there is no quorum.
fn slow_round_trip(round_trip: Duration, heartbeat: Duration) -> Option<String> {
    (round_trip > heartbeat * 4 / 5).then(|| {
        format!(
            "a round trip to it takes {} ms, which is too long for --election-timeout: use {}s or more on all nodes",
            round_trip.as_millis(),
            (6 * round_trip).as_secs() + 1
        )
    })
}

fn wrong_clock(clock_ms: i64, seen_by: &str) -> Option<String> {
    let difference = Duration::from_millis(clock_ms.unsigned_abs());
    let seconds = difference.as_secs();
    (difference > clock_skew::MAX_DIFFERENCE)
        .then(|| format!("its clock and that of {seen_by} differ by {seconds} s: correct them"))
}

#[derive(Clone, Copy, Debug)]
enum Leader {
    Working,
    Stalled,
    BeingElected,
    Missing(Duration),
}

fn availability(voters: Voters, leader: Leader) -> Option<String> {
    let Voters { n_all, n_available } = voters;
    let quorum = voters.quorum();
    let available = format!("{n_available} of {n_all} voters are available");
    Some(match leader {
        _ if n_all == 1 && n_available == 0 => {
            "nothing can be appended until the only voter is available again".to_owned()
        }
        _ if !voters.have_quorum() => format!(
            "{available}, and a quorum is {quorum}: start the others, or ask them whether they run without this node; \
             only if their disks are lost, see `proglog cluster recover --help`"
        ),
        Leader::Stalled => STALLED.to_owned(),
        Leader::BeingElected => "there is no leader now; an election is in progress".to_owned(),
        Leader::Missing(since) => format!(
            "no leader has reached this node for {} s, although {available}: see the status at the other nodes",
            since.as_secs()
        ),
        Leader::Working if n_available == quorum && n_available < n_all => {
            format!("{available}: {NO_SPARE_VOTER}")
        }
        Leader::Working => return None,
    })
}

// The advice for a node that is damaged or fenced: to wait for its repair, to replace it, or to keep its directory.
//
// Invariant: a node is to be replaced only if the other voters have a quorum, and one of them has no known damage. If
// that quorum includes damaged voters, only one node at a time gets this advice.

/// What the advice depends on of one member.
pub(super) struct Condition<'a> {
    pub(super) id: u64,
    pub(super) name: &'a str,
    pub(super) is_available_voter: bool,
    pub(super) is_damaged: bool,
}

/// Says what a damaged node does about its damage, followed by the operator's `step` unless that isn't needed.
fn with_repair(info: &NodeInfo, step: &str) -> String {
    let obstacle = &info.repair_obstacle;
    match info.repair() {
        Repair::Running if obstacle.is_empty() => {
            "it is repairing the damage from its peers".to_owned()
        }
        Repair::Running => format!("its repair has failed: {obstacle}"),
        Repair::Retrying => format!("its repair has failed: {obstacle}; if that lasts, {step}"),
        Repair::AfterRestart => format!(
            "restart it: it then repairs the damage from its peers, or its error names the step that it needs. If \
             that doesn't help, {step}"
        ),
        Repair::Unspecified if obstacle.is_empty() => step.to_owned(),
        Repair::Unspecified => format!("it doesn't repair the damage ({obstacle}); {step}"),
    }
}

/// The next step for the member `id`. `None` if the others can't do without it.
pub(super) fn next_step(id: u64, members: &[Condition<'_>], quorum: usize) -> Option<String> {
    let others = |id: u64| members.iter().filter(move |it| it.id != id && it.is_available_voter);
    let n_intact = |id: u64| others(id).filter(|it| !it.is_damaged).count();
    let may_go = |id: u64| others(id).count() >= quorum && n_intact(id) > 0;
    let node = members.iter().find(|it| it.id == id && may_go(id))?;
    let waiting = members.iter().filter(|it| (it.is_damaged || it.id == id) && may_go(it.id));
    let first = waiting.min_by_key(|it| it.name)?;
    let name = node.name;
    Some(if n_intact(id) >= quorum || first.id == id {
        format!(
            "replace it: stop it, move its directory aside, start it with --join, and unless it has --vote, run \
             `proglog cluster replace {name}`"
        )
    } else {
        format!("keep its directory until {} is sound again", first.name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_may_differ_by_some_seconds() {
        for (clock_ms, is_wrong) in [(20_000, true), (-20_000, true), (9000, false)] {
            assert_eq!(wrong_clock(clock_ms, "a").is_some(), is_wrong, "{clock_ms}");
        }
    }

    #[test]
    fn the_advised_election_timeout_fits_the_round_trip() {
        let [round_trip, heartbeat] = [700, 375].map(Duration::from_millis);
        assert!(slow_round_trip(round_trip, heartbeat).expect("too slow").contains("use 5s"));
        assert_eq!(slow_round_trip(round_trip, Duration::from_secs(5) / 4), None);
    }

    #[test]
    fn the_cluster_says_how_many_nodes_it_may_lose() {
        for (n_all, n_available, leader, said) in [
            (3, 3, Leader::Working, None),
            (1, 1, Leader::Working, None),
            (1, 0, Leader::Working, Some("until the only voter is available again")),
            (3, 2, Leader::Working, Some("if one more fails")),
            (3, 2, Leader::Stalled, Some("commits nothing")),
            (3, 1, Leader::BeingElected, Some("1 of 3 voters are available, and a quorum is 2")),
            (3, 3, Leader::BeingElected, Some("no leader now")),
            (3, 3, Leader::Missing(Duration::from_secs(60)), Some("for 60 s")),
        ] {
            let problem = availability(Voters { n_all, n_available }, leader);
            assert_eq!(problem.is_some(), said.is_some(), "{problem:?}");
            assert!(problem.unwrap_or_default().contains(said.unwrap_or_default()), "{said:?}");
        }
    }
}
