//! Decides the steps of a restore, which `log/copies/restore` explains.

use super::Decider;
use crate::log::copies::restore::{Chunk, RestoreStep, RestoredLog};
use crate::log::node::replica::Command;
use crate::log::{Change, LogError, LogId, LogName};

impl Decider {
    pub(super) fn restore(&mut self, step: &RestoreStep) -> Result<(), LogError> {
        match step {
            RestoreStep::Begin(_) if !self.may_stage() => Err(LogError::UpgradeNeeded),
            RestoreStep::Begin(logs) => {
                let plan =
                    self.catalog.plan_staging(&RestoredLog::entries(logs), self.limits.max_logs)?;
                self.change(&Change::All(plan)).map(drop)
            }
            RestoreStep::Append(name, id, chunk) => self.append_chunk(name, *id, chunk),
            RestoreStep::Publish(logs) => self.publish(logs),
        }
    }

    fn append_chunk(&mut self, name: &LogName, id: LogId, chunk: &Chunk) -> Result<(), LogError> {
        self.catalog.find_staged(name, id)?;
        let extent = chunk.follow(self.tail(id).extent, self.max_record_bytes)?;
        self.tail(id).extent = extent;
        let frames = chunk.frames().to_vec().into();
        let command = if chunk.is_plain() {
            Command::Append(frames)
        } else {
            Command::AppendPack(chunk.head(), frames)
        };
        self.round.commands.push((id, command));
        Ok(())
    }

    fn publish(&mut self, logs: &[RestoredLog]) -> Result<(), LogError> {
        let edits = self.catalog.edits_of(&RestoredLog::change_to_publish(logs))?;
        if !self.catalog.has_published(&RestoredLog::entries(logs)) {
            logs.iter()
                .try_for_each(|log| log.check_end(self.tail(log.entry.id).extent.append_offset))?;
            for RestoredLog { entry, offsets, .. } in logs {
                self.tail(entry.id).extent.first_local = offsets.start;
                self.round.commands.push((entry.id, Command::Trim(offsets.start)));
            }
        }
        // The applier executes adjacent edits in one step, so all logs appear at once.
        edits.into_iter().try_for_each(|edit| self.push_edit(edit).map(drop))
    }
}
