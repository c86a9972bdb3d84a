//! Decides the changes of logs, topics, cursors and groups.

use super::Decider;
use crate::log::replica::Command;
use crate::log::{Change, CursorStatus, Edit, GroupChange, LogError, LogId, TopicChange};

impl Decider {
    pub(super) fn change_topic(
        &mut self,
        change: &TopicChange,
    ) -> Result<Vec<CursorStatus>, LogError> {
        if change.definition.producer_codec.is_some() && !self.may_store_codec() {
            return Err(LogError::UpgradeNeeded);
        }
        let mut plan = self.catalog.plan(change, self.limits.max_logs)?;
        let is_definition = |change: &Change| matches!(change, Change::Define { .. });
        if plan.iter().any(is_definition) && !self.may_define() {
            if change.definition.is_required {
                return Err(LogError::UpgradeNeeded);
            }
            plan.retain(|change| !is_definition(change));
        }
        self.change(&Change::All(plan))
    }

    pub(super) fn change(&mut self, change: &Change) -> Result<Vec<CursorStatus>, LogError> {
        if let Change::All(changes) = change {
            // The round must not get the commands of some.
            self.catalog.clone().apply(change)?;
            let results = changes.iter().map(|change| self.change(change));
            return Ok(results.collect::<Result<Vec<_>, _>>()?.concat());
        }
        if let Change::Group(name, change) = change {
            return self.change_group(name, change).map(|()| Vec::new());
        }
        if matches!(change, Change::SetBucket(_)) && !self.may_use_bucket() {
            return Err(LogError::UpgradeNeeded);
        }
        let mut change = change.clone();
        if let Change::Create { max_logs, .. } = &mut change {
            *max_logs = self.limits.max_logs;
        }
        let had_definition = matches!(&change, Change::Configure { name, .. }
            if self.catalog.get(name).is_ok_and(|log| !log.definition.is_empty()));
        let cursors = self.catalog.apply(&change)?;
        let command = match change {
            Change::Create { name, id, settings, .. } => (id, Command::Create(name, settings)),
            Change::Configure { name, id, .. } => {
                let log = self.catalog.get(&name)?;
                // The new settings may have outdated some texts.
                let defined = had_definition.then(|| Command::Define(log.definition.clone()));
                self.round.commands.extend(defined.map(|command| (id, command)));
                (id, Command::Configure(log.settings))
            }
            Change::Define { name, id, .. } => {
                (id, Command::Define(self.catalog.get(&name)?.definition.clone()))
            }
            Change::Delete { id, .. } | Change::Forget(id) => {
                self.catalog.apply(&Change::Forget(id))?;
                self.tails.remove(&id);
                (id, Command::Delete)
            }
            Change::DeleteCursor { id, cursor, .. } => (id, Command::DeleteCursor(cursor)),
            Change::SetGroup(name, state) => (LogId::default(), Command::SetGroup(name, state)),
            Change::SetBucket(state) => (LogId::default(), Command::SetBucket(state)),
            Change::SetEviction(_, id, eviction) => (id, Command::SetEviction(eviction)),
            Change::DeleteRecords(_, id, before) => (id, Command::DeleteRecords(before)),
            Change::All(_) | Change::Group(..) => unreachable!("these have returned above"),
            Change::Transaction(..) | Change::ForgetAborts(..) => {
                unreachable!(
                    "transactions have a request of their own, and each node forgets by itself"
                )
            }
            Change::SetCursors(updates) => {
                let set = updates.into_iter().zip(cursors).map(|((_, id, _), cursor)| {
                    self.round.commands.push((id, Command::SetCursor(cursor.clone())));
                    CursorStatus::of(cursor, self.tail(id).extent.next)
                });
                return Ok(set.collect());
            }
        };
        self.round.commands.push(command);
        Ok(Vec::new())
    }

    fn change_group(&mut self, name: &str, change: &GroupChange) -> Result<(), LogError> {
        let may_mark = self.may_mark();
        if !may_mark && matches!(change, GroupChange::Reset { .. }) {
            return Err(LogError::UpgradeNeeded);
        }
        let edits = self.catalog.change_group(name, change, may_mark)?;
        edits.into_iter().try_for_each(|edit| self.push_edit(edit).map(drop))
    }

    /// Adds the command for an edit that the catalog has already got, and returns the id of its log.
    pub(super) fn push_edit(&mut self, edit: Edit) -> Result<LogId, LogError> {
        let (log, command) = Command::of_edit(edit);
        let id = self.catalog.get(&log)?.id;
        self.round.commands.push((id, command));
        Ok(id)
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
