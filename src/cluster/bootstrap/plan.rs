//! Decides whether a node without a cluster bootstraps, joins or waits, from the responses of its seeds.

use std::collections::BTreeSet;

use crate::cluster::member::config::Seeds;
use crate::cluster::peers::peer::{Peer, to_peers};
use crate::cluster::peers::protocol::{INCOMPATIBLE, is_compatible};
use crate::wire::peers::NodeInfo;

/// The next step of a node that has no cluster yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BootstrapPlan {
    /// Join the cluster with this ID.
    Join(u64),
    /// All initial voters are ready, and this node is the first one by name.
    Bootstrap,
    /// Retry later. The reason is human-readable.
    Wait(String),
}

/// A seed's gossip, or why the call to it failed.
pub(crate) struct SeedResponse {
    pub(crate) address: String,
    pub(crate) info: Result<NodeInfo, String>,
}

/// Decides for the node called `name`. `callers` are the nodes that have gossiped with it: a cluster looks for a member
/// that has lost its disk, even if that member has none of its nodes as a seed.
pub(crate) fn plan(
    name: &str,
    seeds: &Seeds,
    responses: &[SeedResponse],
    callers: &[NodeInfo],
) -> BootstrapPlan {
    let nodes = || responses.iter().filter_map(|response| response.info.as_ref().ok());
    // A caller from another cluster may be looking for a previous owner of this address.
    let misses_me = |caller: &&NodeInfo| caller.members.iter().any(|member| member.name == name);
    let others = || nodes().chain(callers.iter().filter(misses_me));
    if let Some(reason) = others().find_map(incompatible_version) {
        return BootstrapPlan::Wait(reason);
    }

    let members = || others().filter(|info| !info.members.is_empty());
    let bootstrapped: BTreeSet<u64> = members().map(|info| info.cluster).collect();
    let mut clusters = bootstrapped.iter();
    match (clusters.next(), clusters.next()) {
        // A leaderless cluster may have to be recovered from one node, which changes its ID.
        (Some(_), None) if members().all(|info| info.leader == 0) => {
            let names = members().map(|info| &info.name[..]).collect::<BTreeSet<_>>();
            let names = names.into_iter().collect::<Vec<_>>().join(", ");
            return BootstrapPlan::Wait(format!("the cluster of {names} has no leader"));
        }
        (Some(cluster), None) => return BootstrapPlan::Join(*cluster),
        (Some(_), Some(_)) => {
            let members = members().map(|info| format!("{} to {:016x}", info.name, info.cluster));
            let members = members.collect::<Vec<_>>().join(", ");
            return BootstrapPlan::Wait(format!(
                "the nodes belong to different clusters: {members}"
            ));
        }
        (None, _) => {}
    }

    let initial_voters = seeds.initial_voters();
    let has_other_list = |info: &&NodeInfo| to_peers(&info.initial_voters) != initial_voters;
    if let Some(info) = nodes().find(has_other_list).filter(|_| !initial_voters.is_empty()) {
        return BootstrapPlan::Wait(format!(
            "{} was started with another list of nodes: {}, here it is {}",
            info.name,
            list(&to_peers(&info.initial_voters)),
            list(&initial_voters)
        ));
    }
    let misnamed = initial_voters.iter().find_map(|voter| {
        let response = responses.iter().find(|response| response.address == voter.address)?;
        check_name(voter, response.info.as_ref().ok()?).err()
    });
    if let Some(reason) = misnamed {
        return BootstrapPlan::Wait(reason);
    }

    let failures = responses.iter().filter_map(|response| response.info.as_ref().err());
    let silent = Vec::from_iter(failures.map(String::as_str));
    if !silent.is_empty() {
        let silent = silent.join("; ");
        return BootstrapPlan::Wait(format!("no cluster yet, and no response from {silent}"));
    }
    let Some(first) = initial_voters.first() else {
        return BootstrapPlan::Wait("the others belong to no cluster yet".to_owned());
    };
    if first.name != name {
        return BootstrapPlan::Wait(format!("{} is to bootstrap the cluster", first.name));
    }

    match nodes().find(|info| info.cluster != 0) {
        Some(info) => BootstrapPlan::Wait(format!(
            "{} has promised to belong to cluster {:016x}, which was never bootstrapped: stop it, and run \
             `proglog cluster forget` for its directory",
            info.name, info.cluster
        )),
        None => BootstrapPlan::Bootstrap,
    }
}

/// Names the version of a node that has no protocol in common with this one.
fn incompatible_version(info: &NodeInfo) -> Option<String> {
    let is_incompatible = !is_compatible(info.lowest_protocol, info.highest_protocol);
    is_incompatible.then(|| format!("{} runs proglog {}: {INCOMPATIBLE}", info.name, info.version))
}

/// Checks that the node at an initial voter's address has that voter's name. Otherwise one node might count twice.
///
/// # Errors
/// The node has another name.
pub(crate) fn check_name(voter: &Peer, info: &NodeInfo) -> Result<(), String> {
    if info.name == voter.name {
        return Ok(());
    }
    Err(format!(
        "the node at {} is called {}, but {} in the list of nodes",
        voter.address, info.name, voter.name
    ))
}

fn list(peers: &[Peer]) -> String {
    if peers.is_empty() {
        return "none".to_owned();
    }
    peers.iter().map(Peer::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::peers::peer::to_members;

    fn peers(names: &str) -> Vec<Peer> {
        let peer = |name| Peer { name: String::from(name), address: format!("{name}:8401") };
        names.chars().map(peer).collect()
    }

    fn response(name: &str, initial_voters: &str, cluster: u64, members: &str) -> SeedResponse {
        let info = NodeInfo {
            name: name.to_owned(),
            initial_voters: to_members(&peers(initial_voters)),
            cluster,
            members: to_members(&peers(members)),
            leader: u64::from(!members.is_empty()),
            highest_protocol: 12,
            ..NodeInfo::default()
        };
        SeedResponse { address: format!("{name}:8401"), info: Ok(info) }
    }

    fn silent(name: &str) -> SeedResponse {
        SeedResponse { address: format!("{name}:8401"), info: Err(format!("{name}:8401")) }
    }

    fn waits_for(plan: &BootstrapPlan, part: &str) {
        let BootstrapPlan::Wait(reason) = plan else { panic!("{plan:?}") };
        assert!(reason.contains(part), "{reason}");
    }

    #[test]
    fn the_first_by_name_bootstraps_once_all_are_there_with_the_same_list() {
        let seeds = Seeds::Found(peers("cab"));
        let all = [response("b", "abc", 0, ""), response("c", "abc", 0, "")];
        assert_eq!(plan("a", &seeds, &all, &[]), BootstrapPlan::Bootstrap);
        waits_for(&plan("b", &seeds, &all, &[]), "a is to bootstrap");
        waits_for(
            &plan("a", &seeds, &[response("b", "abc", 0, ""), silent("c")], &[]),
            "from c:8401",
        );
        let other_list = [response("b", "ab", 0, ""), response("c", "abc", 0, "")];
        waits_for(&plan("a", &seeds, &other_list, &[]), "b was started with another list");
        let twice = SeedResponse { address: "c:8401".to_owned(), ..response("b", "abc", 0, "") };
        let twice = [response("b", "abc", 0, ""), twice];
        waits_for(
            &plan("a", &seeds, &twice, &[]),
            "the node at c:8401 is called b, but c in the list",
        );
    }

    #[test]
    fn nobody_bootstraps_a_second_cluster() {
        let seeds = Seeds::Found(peers("abc"));
        // The first node has lost its disk, before and after the bootstrap finished.
        let promised = [response("b", "abc", 7, ""), response("c", "abc", 0, "")];
        waits_for(&plan("a", &seeds, &promised, &[]), "b has promised");
        let bootstrapped = [response("b", "abc", 7, "abc"), silent("c")];
        assert_eq!(plan("a", &seeds, &bootstrapped, &[]), BootstrapPlan::Join(7));
        let two = [response("b", "abc", 7, "abc"), response("c", "abc", 8, "abc")];
        waits_for(&plan("a", &seeds, &two, &[]), "different clusters");
    }

    #[test]
    fn initial_voters_without_their_disks_go_back_to_those_who_joined_later() {
        let seeds = Seeds::Found(peers("ab"));
        let responses = [response("b", "ab", 0, "")];
        let caller = |members| response("d", "", 7, members).info.expect("a node");
        let without_leader = NodeInfo { leader: 0, ..caller("abd") };
        waits_for(&plan("a", &seeds, &responses, &[without_leader]), "cluster of d has no leader");
        assert_eq!(plan("a", &seeds, &responses, &[caller("abd")]), BootstrapPlan::Join(7));
        assert_eq!(plan("a", &seeds, &responses, &[caller("xyd")]), BootstrapPlan::Bootstrap);
    }

    #[test]
    fn nobody_bootstraps_or_joins_among_nodes_that_it_does_not_understand() {
        let mut newer = response("b", "ab", 7, "ab");
        if let Ok(info) = &mut newer.info {
            info.version = "9.0.0".to_owned();
            info.lowest_protocol = 1000;
        }
        let seeds = Seeds::Found(peers("ab"));
        let caller = newer.info.clone().expect("b");
        waits_for(&plan("a", &seeds, &[newer], &[]), "b runs proglog 9.0.0");
        waits_for(&plan("a", &seeds, &[silent("b")], &[caller]), "b runs proglog 9.0.0");
    }

    #[test]
    fn who_joins_needs_one_response() {
        let seeds = Seeds::Join(vec!["a:8401".to_owned(), "b:8401".to_owned()]);
        assert_eq!(
            plan("d", &seeds, &[silent("a"), response("b", "ab", 7, "ab")], &[]),
            BootstrapPlan::Join(7)
        );
        waits_for(&plan("d", &seeds, &[silent("a"), silent("b")], &[]), "a:8401; b:8401");
        waits_for(
            &plan("d", &seeds, &[response("a", "ab", 0, ""), silent("b")], &[]),
            "no cluster yet",
        );
    }
}
