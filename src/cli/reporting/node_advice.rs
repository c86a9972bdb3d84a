//! What to do about the damaged directory of a node, the cheapest way first.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::output::quoted;
use super::suggestions::fill_name;
use crate::log::node::wal::MemberLog;

/// The way for damage in the segments and directories of a node's logs, unless [`for_obstacle`] has another.
pub(crate) const START: &str =
    "start the node if it is stopped: it gets damaged and missing records back from its peers";

/// The advice for damage that may lie only in the segments and directories of the logs.
pub(crate) fn for_records(dir: &Path) -> String {
    for_obstacle(dir).unwrap_or_else(|| format!("{START}; {}", after_start(dir)))
}

/// What follows [`START`].
pub(crate) fn after_start(dir: &Path) -> String {
    format!(
        "replace it only if it doesn't start, or if `proglog cluster status` says so. Even then, {}",
        replace(dir)
    )
}

/// `None` if nothing is known to keep the node from starting and repairing its logs.
pub(crate) fn for_obstacle(dir: &Path) -> Option<String> {
    thread_local! {
        /// A command may ask for each of thousands of logs, and each answer takes a look at all of them.
        static KNOWN: RefCell<BTreeMap<PathBuf, Option<String>>> = RefCell::default();
    }
    let examine = || {
        let may_start = MemberLog::lost_dirs(dir).is_ok_and(|lost| lost.may_be_created());
        (!may_start || is_alone(dir)).then(|| for_failed_start(dir))
    };
    KNOWN.with_borrow_mut(|known| known.entry(dir.to_owned()).or_insert_with(examine).clone())
}

/// The advice for a node that can't start as it is.
pub(crate) fn for_failed_start(dir: &Path) -> String {
    for_missing_volume(dir).unwrap_or_else(|| replace(dir))
}

/// `None` unless the directories of some logs may be on a volume that isn't mounted.
pub(crate) fn for_missing_volume(dir: &Path) -> Option<String> {
    let lost = MemberLog::lost_dirs(dir).ok()?;
    let volume = lost.missing_volume?;
    let mount = format!("if {} belongs on a volume, mount that", volume.place.display());
    if lost.had_outcomes || is_alone(dir) {
        return Some(format!("{mount}. Otherwise {}", replace(dir)));
    }
    Some(format!(
        "{mount}. Otherwise run `mkdir -p {}` as the node's user, and start the node, which then gets its logs back \
         from its peers",
        quoted(volume.dir.as_os_str())
    ))
}

/// The last resort. The directory may be the last copy, so the advice says to keep it.
pub(crate) fn replace(dir: &Path) -> String {
    let recover = format!(
        "`proglog -d {} cluster recover` says how to save what is left",
        quoted(dir.as_os_str())
    );
    if is_alone(dir) {
        return format!(
            "don't delete the directory, since this node has no peers. Restore a backup, or else {recover}"
        );
    }
    let advice = format!(
        "don't delete the directory. If the other nodes have a quorum, replace this one: move the directory aside, start \
         the node with an empty one and --initial-nodes or --join, then run `proglog cluster replace NAME`. If their data \
         is lost for good, {recover}"
    );
    match name_of(dir) {
        Some(name) => fill_name(&advice, &name),
        None => advice,
    }
}

/// The node's name, unless the damage hides it.
#[cfg(feature = "program")]
fn name_of(dir: &Path) -> Option<String> {
    Some(crate::cluster::Membership::of(dir).ok()??.server?.name)
}

/// This build can't decode a membership.
#[cfg(not(feature = "program"))]
const fn name_of(_: &Path) -> Option<String> {
    None
}

/// Whether the node is known to be the only one of its cluster.
#[cfg(feature = "program")]
pub(crate) fn is_alone(dir: &Path) -> bool {
    crate::cluster::Membership::of(dir).is_ok_and(|it| it.is_some_and(|it| it.members.len() == 1))
}

/// This build can't decode a membership.
#[cfg(not(feature = "program"))]
pub(crate) const fn is_alone(_: &Path) -> bool {
    false
}
