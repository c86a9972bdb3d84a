//! Promotes a learner that was started with `--vote`, once it has caught up. One that came back with an empty directory
//! replaces the voter of its name.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::requests::change_router;
use crate::wire::peers::{self, change_request::Change};

/// Catching up may take long, and other nodes may join at the same time.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Requests promotion from the leader until this node is a voter.
pub(crate) async fn run(state: Arc<NodeState>, member: Member) {
    let mut last_reason = String::new();
    loop {
        match stage(member.id(), &state.config.name, &member.consensus.status().members) {
            Stage::Voter => return,
            Stage::Learner(change) => match change_router::route(&state, &member, change).await {
                Ok(()) => tracing::info!("this node has caught up, and is a voter now"),
                Err(reason) if reason == last_reason => {}
                Err(reason) => {
                    tracing::info!("this node is no voter yet: {reason}");
                    last_reason = reason;
                }
            },
            Stage::Removed => {}
        }
        sleep(RETRY_INTERVAL).await;
    }
}

#[derive(Clone, Debug, PartialEq)]
enum Stage {
    Voter,
    /// This change promotes it.
    Learner(Change),
    Removed,
}

/// Replacing is safe even if the old disk comes back: it takes a quorum of the old voters, and removes the old ID for
/// good.
fn stage(id: u64, name: &str, members: &[peers::Member]) -> Stage {
    let has_old_vote = members.iter().any(|other| other.is_voter && other.name == name);
    match members.iter().find(|other| other.id == id) {
        None => Stage::Removed,
        Some(me) if me.is_voter => Stage::Voter,
        Some(_) if has_old_vote => Stage::Learner(Change::Replace(name.to_owned())),
        Some(_) => Stage::Learner(Change::Add(name.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_replaces_the_voter_of_its_name() {
        let member = |id, name: &str, is_voter| peers::Member {
            id,
            name: name.to_owned(),
            is_voter,
            ..peers::Member::default()
        };
        let [a, old, new] = [member(1, "a", true), member(2, "b", true), member(3, "b", false)];
        assert_eq!(
            stage(3, "b", &[a.clone(), old.clone(), new.clone()]),
            Stage::Learner(Change::Replace("b".into()))
        );
        assert_eq!(stage(3, "b", &[a.clone(), new]), Stage::Learner(Change::Add("b".into())));
        assert_eq!(stage(3, "b", &[a.clone(), member(3, "b", true)]), Stage::Voter);
        assert_eq!(stage(3, "b", &[a]), Stage::Removed);
    }
}
