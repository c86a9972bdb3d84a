//! Decides the changes of logs, topics, cursors and groups.

use super::Decider;
use crate::log::{Change, CursorStatus, Edit, LogError, LogId, TopicChange};

impl Decider {
    pub(super) fn change_topic(
        &mut self,
        change: &TopicChange,
    ) -> Result<Vec<CursorStatus>, LogError> {
        let plan = self.catalog.plan(change, self.limits.max_logs)?;
        self.change(&Change::All(plan))
    }

    /// Decides a change, and returns the cursors that it has set. A rejected change adds no command to the round.
    pub(super) fn change(&mut self, change: &Change) -> Result<Vec<CursorStatus>, LogError> {
        let edits = self.edits_of(change)?;
        let cursors = change.returned_cursors(&edits);
        let mut logs = Vec::new();
        for edit in edits {
            logs.push(self.push_edit(edit)?);
        }
        let status = |(cursor, log)| CursorStatus::of(cursor, self.tail(log).extent.append_offset);
        Ok(cursors.into_iter().zip(logs).map(status).collect())
    }

    /// The results of a change, within the leader's limits and the protocols that all members have.
    fn edits_of(&mut self, change: &Change) -> Result<Vec<Edit>, LogError> {
        Ok(match change {
            Change::Create { name, id, settings, .. } => {
                let max_logs = self.limits.max_logs;
                let create =
                    Change::Create { name: name.clone(), id: *id, settings: *settings, max_logs };
                self.catalog.edits_of(&create)?
            }
            Change::Use(feature) => {
                self.require_feature(*feature)?;
                self.catalog.edits_of(change)?
            }
            Change::Transaction(..) | Change::ForgetAborts(..) => {
                unreachable!(
                    "transactions have a request of their own, and each node forgets by itself"
                )
            }
            _ => self.catalog.edits_of(change)?,
        })
    }

    /// Adds a result to the round and to the catalog, and returns the id of its log.
    pub(super) fn push_edit(&mut self, edit: Edit) -> Result<LogId, LogError> {
        let log = self.round.push_edit(&self.catalog, edit.clone())?;
        let deleted = match &edit {
            Edit::Delete(_) | Edit::Unstage(..) => vec![log],
            Edit::Replace(logs) => {
                self.catalog.replaced_by(&Vec::from_iter(logs)).iter().map(|it| it.id).collect()
            }
            _ => Vec::new(),
        };
        self.catalog.put(edit);
        for id in deleted {
            // Only a standalone server's catalog marks its deleted logs.
            self.catalog.put(Edit::Forget(id));
            self.tails.remove(&id);
        }
        Ok(log)
    }

    /// Rejects cursors beyond the end of their logs.
    pub(super) fn check_cursors(&mut self, change: &Change) -> Result<(), LogError> {
        let Change::SetCursors(updates) = change else { return Ok(()) };
        for (name, id, update) in updates {
            self.catalog.find(name, Some(*id))?;
            self.check_range(*id, update.offset)?;
        }
        Ok(())
    }
}
