//! Adds the commands that remove or evict a log's oldest records. Both trim the nodes' disks, and differ in whether the
//! log's start in the catalog moves along.

use super::Decider;
use crate::cluster::member::outcome::Outcome;
use crate::log::node::replica::Command;
use crate::log::{Change, LogError, Offset, RemovalFacts, RemovalKind, SegmentInfo};
use crate::service::LogRef;

impl Decider {
    pub(super) fn remove(
        &mut self,
        (name, id): &LogRef,
        kind: RemovalKind,
        before: Offset,
        segments: &[SegmentInfo],
    ) -> Result<Outcome, LogError> {
        let entry = self.catalog.find(name, Some(*id))?.clone();
        let extent = self.tail(*id).extent;
        let facts = RemovalFacts {
            entry: &entry,
            segments,
            first_local: extent.first_local,
            stable_offset: extent.stable_offset(entry.numbers.stable_limit()),
            append_offset: extent.append_offset,
            hold_bytes: self.limits.hold_bytes,
        };
        let plan = facts.plan(kind, before)?;
        plan.warn_if_unread();

        if let Some(deleted_to) = plan.deleted_to.filter(|offset| *offset > plan.old_start) {
            self.change(&Change::DeleteRecords(name.clone(), *id, deleted_to))?;
        }
        if let Some(change) = plan.eviction_change() {
            self.change(&change)?;
        }
        if plan.first_local > extent.first_local {
            self.tail(*id).extent.first_local = plan.first_local;
            self.round.commands.push((*id, Command::Trim(plan.first_local)));
        }
        if let Some(change) = plan.final_change(plan.start) {
            self.change(&change)?;
        }
        Ok(Outcome::Trimmed(plan.start))
    }
}
