//! Logs the cluster's problems for the operator: once when each begins, and once when it is resolved.
//!
//! A peer that was stopped on purpose causes a warning only if it stays down, or if the others have no quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::diagnosis::NO_SPARE_VOTER;
use super::status;
use super::voters::is_available;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;

/// How long a problem has to last before it is logged. An election takes less.
const MIN_AGE: Duration = Duration::from_secs(3);

/// The subject of problems that belong to no single node.
const WHOLE: &str = "the cluster";

/// A current problem.
struct Finding {
    /// A peer's name, or the cluster.
    subject: String,
    text: String,
    /// Whether it was already logged where it was detected.
    is_logged: bool,
}

/// The problems of the cluster and of the peers, and all possible subjects. This node's own problems are logged where
/// they occur. So is the fencing of a peer, unless it happened before this node started.
fn find_problems(state: &NodeState, is_first: bool) -> (Vec<Finding>, Vec<String>) {
    let mut cluster = status::describe(state);
    cluster.servers.retain(|server| !state.peer_table.is_expected_back(server.id));
    if state.member().is_some_and(lacks_only_stopped_voters) {
        cluster.problems.retain(|problem| !problem.ends_with(NO_SPARE_VOTER));
    }

    let names = cluster.servers.iter().map(|server| server.name.clone());
    let subjects = names.chain([WHOLE.to_owned()]).collect();

    let members = state.member().map(|member| member.consensus.status().members);
    let members = members.unwrap_or_default();
    let is_fenced = |name: &str| {
        let mut namesakes = members.iter().filter(|member| member.name == name);
        namesakes.any(|member| state.peer_table.is_fenced(member.id))
    };
    let others = cluster.servers.into_iter().filter(|server| server.name != cluster.seen_by);
    let others = others.filter_map(|server| {
        let text = format!("{}: {}", server.name, server.problem?);
        let is_logged = !is_first && is_fenced(&server.name);
        Some(Finding { subject: server.name, text, is_logged })
    });

    let whole = cluster.problems.into_iter().map(|text| Finding {
        subject: WHOLE.to_owned(),
        text,
        is_logged: false,
    });

    let mut findings: Vec<Finding> = others.chain(whole).collect();
    // A node that rejoined without its disk is listed twice.
    findings.dedup_by(|one, other| one.subject == other.subject);
    (findings, subjects)
}

fn lacks_only_stopped_voters(member: &Member) -> bool {
    let mut voters = member.consensus.status().members.into_iter().filter(|other| other.is_voter);
    voters.all(|it| is_available(member, it.id) || member.links.peer_table.is_expected_back(it.id))
}

/// A line for the log.
#[derive(Debug, PartialEq, Eq)]
enum Line {
    Problem(String),
    Resolved(String),
}

/// The problems at the last check, by subject.
#[derive(Debug, Default)]
pub(crate) struct Incidents {
    open: BTreeMap<String, Incident>,
    has_checked: bool,
    /// The ids of the peers whose stop was logged.
    stopped: BTreeSet<u64>,
}

#[derive(Debug)]
struct Incident {
    /// The problem's text without numbers and without the error in parentheses, since those may change all the time.
    kind: String,
    since: Instant,
    is_logged: bool,
}

impl Incidents {
    /// Logs the problems that have begun or ended since the last check.
    pub(crate) fn check(&mut self, state: &NodeState) {
        self.log_stops(state);
        let (found, subjects) = find_problems(state, !self.has_checked);
        self.has_checked = true;
        for line in self.update(found, &subjects, Instant::now()) {
            match line {
                Line::Problem(text) => tracing::warn!("{text}"),
                Line::Resolved(text) => tracing::info!("{text}"),
            }
        }
    }

    /// Logs the peers that have announced their stop, and those that have come back from one.
    fn log_stops(&mut self, state: &NodeState) {
        let Some(member) = state.member() else { return };
        for peer in member.consensus.status().members {
            if state.peer_table.has_announced_stop(peer.id) {
                if self.stopped.insert(peer.id) {
                    tracing::info!("{} was told to stop", peer.name);
                }
            } else if self.stopped.remove(&peer.id) {
                tracing::info!("{} runs again", peer.name);
            }
        }
    }

    /// Records the current problems, and returns the lines to log. A node that is missing from `subjects` was removed
    /// or stopped, so its problem doesn't count as resolved.
    fn update(&mut self, found: Vec<Finding>, subjects: &[String], now: Instant) -> Vec<Line> {
        let mut lines = Vec::new();
        self.open.retain(|subject, incident| {
            let lasts = found.iter().any(|finding| finding.subject == *subject);
            if !lasts && incident.is_logged && subjects.contains(subject) {
                lines.push(Line::Resolved(format!("{subject} is healthy again")));
            }
            lasts
        });
        for Finding { subject, text, is_logged } in found {
            let before_error = text.chars().take_while(|letter| *letter != '(');
            let kind: String = before_error.filter(|letter| !letter.is_ascii_digit()).collect();
            let new = || Incident { kind: kind.clone(), since: now, is_logged };
            let incident = self.open.entry(subject).or_insert_with(new);
            if incident.kind != kind {
                // The subject has had a problem all along, so `since` stays.
                incident.kind = kind;
                incident.is_logged = is_logged;
            }
            if !incident.is_logged && now - incident.since >= MIN_AGE {
                incident.is_logged = true;
                lines.push(Line::Problem(text));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_is_logged_once() {
        let begun = Instant::now();
        let mut incidents = Incidents::default();
        let mut lines = |second: u64, found: &[(&str, &str)]| {
            let finding = |(subject, text): &(&str, &str)| Finding {
                subject: (*subject).to_owned(),
                text: (*text).to_owned(),
                is_logged: text.contains("fenced"),
            };
            let found = found.iter().map(finding).collect();
            let subjects = if second < 20 { &["the cluster", "c"][..] } else { &["the cluster"] };
            let subjects: Vec<String> = subjects.iter().map(ToString::to_string).collect();
            incidents.update(found, &subjects, begun + Duration::from_secs(second))
        };
        let wrong = |text: &str| vec![Line::Problem(text.to_owned())];
        let nothing: Vec<Line> = Vec::new();
        // An election.
        assert_eq!(lines(0, &[("the cluster", "no leader")]), nothing);
        assert_eq!(lines(1, &[]), nothing);
        assert_eq!(lines(2, &[("c", "silent for 5 s")]), nothing);
        assert_eq!(lines(5, &[("c", "silent for 8 s")]), wrong("silent for 8 s"));
        assert_eq!(lines(6, &[("c", "silent for 9 s")]), nothing);
        assert_eq!(lines(7, &[("c", "its disk is full")]), wrong("its disk is full"));
        assert_eq!(lines(8, &[("c", "fenced")]), nothing);
        assert_eq!(lines(9, &[]), [Line::Resolved("c is healthy again".to_owned())]);
        assert_eq!(lines(10, &[]), nothing);
        // The node stays silent, and is removed.
        assert_eq!(lines(11, &[("c", "silent for 5 s")]), nothing);
        assert_eq!(lines(14, &[("c", "silent for 8 s")]), wrong("silent for 8 s"));
        assert_eq!(lines(20, &[]), nothing);
    }
}
