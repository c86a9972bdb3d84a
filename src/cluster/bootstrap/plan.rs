//! What a server without a cluster does next, after it has asked all others that it was told of.

use std::collections::BTreeSet;

use crate::cluster::member::config::Seeds;
use crate::cluster::peers::peer::{Peer, to_peers};
use crate::cluster::peers::protocol::{TOO_DIFFERENT, is_common};
use crate::wire::peers::Server;

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Plan {
    /// Become a new member of this cluster.
    Join(u64),
    /// Found a cluster: all others are ready, and this server is the first one by name.
    Found,
    /// Ask again later. The reason is for people.
    Wait(String),
}

/// What another server has answered: what it says of itself, or why the call failed.
pub(crate) struct Answer {
    pub(crate) address: String,
    pub(crate) server: Result<Server, String>,
}

/// Decides for the server called `name`. `callers` are those that have introduced themselves: members of a cluster look for
/// a server that has lost its disk, also if it isn't told of them.
pub(crate) fn plan(name: &str, seeds: &Seeds, answers: &[Answer], callers: &[Server]) -> Plan {
    let servers = || answers.iter().filter_map(|answer| answer.server.as_ref().ok());
    // A caller from another cluster may look for a server that was at this address before.
    let misses_me = |caller: &&Server| caller.members.iter().any(|member| member.name == name);
    let others = || servers().chain(callers.iter().filter(misses_me));
    if let Some(reason) = others().find_map(foreign_protocol) {
        return Plan::Wait(reason);
    }
    let members = || others().filter(|server| !server.members.is_empty());
    let begun: BTreeSet<u64> = members().map(|server| server.cluster).collect();
    let mut clusters = begun.iter();
    match (clusters.next(), clusters.next()) {
        // Without a leader, it may have to be made anew out of one server, with another number.
        (Some(_), None) if members().all(|server| server.leader == 0) => {
            let names = members().map(|server| &server.name[..]).collect::<BTreeSet<_>>();
            let names = names.into_iter().collect::<Vec<_>>().join(", ");
            return Plan::Wait(format!("the cluster of {names} has no leader"));
        }
        (Some(cluster), None) => return Plan::Join(*cluster),
        (Some(_), Some(_)) => {
            let members =
                members().map(|server| format!("{} to {:016x}", server.name, server.cluster));
            let members = members.collect::<Vec<_>>().join(", ");
            return Plan::Wait(format!("the servers belong to different clusters: {members}"));
        }
        (None, _) => {}
    }
    let silent: Vec<&str> = answers
        .iter()
        .filter_map(|answer| answer.server.as_ref().err().map(String::as_str))
        .collect();
    let founders = seeds.founders();
    let has_other_list = |server: &&Server| to_peers(&server.founders) != founders;
    if let Some(server) = servers().find(has_other_list).filter(|_| !founders.is_empty()) {
        return Plan::Wait(format!(
            "{} was started with another list of servers: {}, here it is {}",
            server.name,
            list(&to_peers(&server.founders)),
            list(&founders)
        ));
    }
    let misnamed = founders.iter().find_map(|founder| {
        let answer = answers.iter().find(|answer| answer.address == founder.address)?;
        check_name(founder, answer.server.as_ref().ok()?).err()
    });
    if let Some(reason) = misnamed {
        return Plan::Wait(reason);
    }
    if !silent.is_empty() {
        return Plan::Wait(format!("no cluster yet, and no response from {}", silent.join("; ")));
    }
    if founders.is_empty() {
        return Plan::Wait("the others belong to no cluster yet".to_owned());
    }
    if founders[0].name != name {
        return Plan::Wait(format!("{} is to found the cluster", founders[0].name));
    }
    match servers().find(|server| server.cluster != 0) {
        Some(server) => Plan::Wait(format!(
            "{} has promised to belong to cluster {:016x}, which never began: stop it, and run `proglog cluster forget` \
             for its directory",
            server.name, server.cluster
        )),
        None => Plan::Found,
    }
}

/// Says which version a server runs, if that doesn't understand this one.
fn foreign_protocol(server: &Server) -> Option<String> {
    let is_foreign = !is_common(server.lowest_protocol, server.highest_protocol);
    is_foreign.then(|| format!("{} runs proglog {}: {TOO_DIFFERENT}", server.name, server.version))
}

/// Makes sure that the server at the address of a founder is that founder. Otherwise, one server might count twice.
///
/// # Errors
/// It is another one.
pub(crate) fn check_name(founder: &Peer, server: &Server) -> Result<(), String> {
    if server.name == founder.name {
        return Ok(());
    }
    Err(format!(
        "the server at {} is called {}, but {} in the list of servers",
        founder.address, server.name, founder.name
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

    fn answer(name: &str, founders: &str, cluster: u64, members: &str) -> Answer {
        let server = Server {
            name: name.to_owned(),
            founders: to_members(&peers(founders)),
            cluster,
            members: to_members(&peers(members)),
            leader: u64::from(!members.is_empty()),
            ..Server::default()
        };
        Answer { address: format!("{name}:8401"), server: Ok(server) }
    }

    fn silent(name: &str) -> Answer {
        Answer { address: format!("{name}:8401"), server: Err(format!("{name}:8401")) }
    }

    fn waits_for(plan: &Plan, part: &str) {
        let Plan::Wait(reason) = plan else { panic!("{plan:?}") };
        assert!(reason.contains(part), "{reason}");
    }

    #[test]
    fn the_first_by_name_founds_once_all_are_there_with_the_same_list() {
        let seeds = Seeds::Found(peers("cab"));
        let all = [answer("b", "abc", 0, ""), answer("c", "abc", 0, "")];
        assert_eq!(plan("a", &seeds, &all, &[]), Plan::Found);
        waits_for(&plan("b", &seeds, &all, &[]), "a is to found");
        waits_for(
            &plan("a", &seeds, &[answer("b", "abc", 0, ""), silent("c")], &[]),
            "from c:8401",
        );
        let other_list = [answer("b", "ab", 0, ""), answer("c", "abc", 0, "")];
        waits_for(&plan("a", &seeds, &other_list, &[]), "b was started with another list");
        let twice = Answer { address: "c:8401".to_owned(), ..answer("b", "abc", 0, "") };
        let twice = [answer("b", "abc", 0, ""), twice];
        waits_for(
            &plan("a", &seeds, &twice, &[]),
            "the server at c:8401 is called b, but c in the list",
        );
    }

    #[test]
    fn nobody_founds_a_second_cluster() {
        let seeds = Seeds::Found(peers("abc"));
        // The founder has lost its disk, before and after the cluster began.
        let promised = [answer("b", "abc", 7, ""), answer("c", "abc", 0, "")];
        waits_for(&plan("a", &seeds, &promised, &[]), "b has promised");
        let begun = [answer("b", "abc", 7, "abc"), silent("c")];
        assert_eq!(plan("a", &seeds, &begun, &[]), Plan::Join(7));
        let two = [answer("b", "abc", 7, "abc"), answer("c", "abc", 8, "abc")];
        waits_for(&plan("a", &seeds, &two, &[]), "different clusters");
    }

    #[test]
    fn founders_without_their_disks_go_back_to_those_who_joined_later() {
        let seeds = Seeds::Found(peers("ab"));
        let answers = [answer("b", "ab", 0, "")];
        let caller = |members| answer("d", "", 7, members).server.expect("a server");
        let without_leader = Server { leader: 0, ..caller("abd") };
        waits_for(&plan("a", &seeds, &answers, &[without_leader]), "cluster of d has no leader");
        assert_eq!(plan("a", &seeds, &answers, &[caller("abd")]), Plan::Join(7));
        assert_eq!(plan("a", &seeds, &answers, &[caller("xyd")]), Plan::Found);
    }

    #[test]
    fn nobody_founds_or_joins_among_servers_that_it_does_not_understand() {
        let mut newer = answer("b", "ab", 7, "ab");
        if let Ok(server) = &mut newer.server {
            (server.version, server.lowest_protocol) = ("9.0.0".to_owned(), 1000);
        }
        let (seeds, caller) = (Seeds::Found(peers("ab")), newer.server.clone().expect("b"));
        waits_for(&plan("a", &seeds, &[newer], &[]), "b runs proglog 9.0.0");
        waits_for(&plan("a", &seeds, &[silent("b")], &[caller]), "b runs proglog 9.0.0");
    }

    #[test]
    fn who_joins_needs_one_answer() {
        let seeds = Seeds::Join(vec!["a:8401".to_owned(), "b:8401".to_owned()]);
        assert_eq!(
            plan("d", &seeds, &[silent("a"), answer("b", "ab", 7, "ab")], &[]),
            Plan::Join(7)
        );
        waits_for(&plan("d", &seeds, &[silent("a"), silent("b")], &[]), "a:8401; b:8401");
        waits_for(
            &plan("d", &seeds, &[answer("a", "ab", 0, ""), silent("b")], &[]),
            "no cluster yet",
        );
    }
}
