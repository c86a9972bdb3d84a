//! The advice for a node that is damaged or fenced: to wait for its repair, to replace it, or to keep its directory.
//!
//! Invariant: a node is to be replaced only if the other voters have a quorum, and one of them has no known damage. If
//! that quorum includes damaged voters, only one node at a time gets this advice.

use crate::wire::peers::{NodeInfo, Repair};

/// What the advice depends on of one member.
pub(super) struct Condition<'a> {
    pub(super) id: u64,
    pub(super) name: &'a str,
    pub(super) is_available_voter: bool,
    pub(super) is_damaged: bool,
}

/// Says what a damaged node does about its damage, followed by the operator's `step` unless that isn't needed.
pub(super) fn with_repair(info: &NodeInfo, step: &str) -> String {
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
