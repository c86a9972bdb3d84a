//! Decides the steps of a restore, which `log/copies/restore` explains.

use super::Decider;
use crate::log::copies::restore::{Chunk, CopiedLog, RestoreStep, RestoredLog};
use crate::log::node::replica::Command;
use crate::log::{Change, LogError, LogId, LogName};

impl Decider {
    pub(super) fn restore(&mut self, step: &RestoreStep) -> Result<(), LogError> {
        match step {
            RestoreStep::Begin(logs) => {
                let plan =
                    self.catalog.plan_staging(&RestoredLog::entries(logs), self.limits.max_logs)?;
                self.change(&Change::All(plan)).map(drop)
            }
            RestoreStep::Append(name, id, chunk) => self.append_chunk(name, *id, chunk),
            RestoreStep::Publish(logs) => {
                self.publish(&RestoredLog::change_to_publish(logs), logs, &[])
            }
            RestoreStep::Swap(swap) => self.publish(&swap.change(), &swap.restored(), &swap.live),
            RestoreStep::Cancel(topics) => {
                self.change(&Change::All(self.catalog.plan_cancellation(topics))).map(drop)
            }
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

    /// Decides a change that publishes `logs`, and deletes the `live` ones.
    fn publish(
        &mut self,
        change: &Change,
        logs: &[RestoredLog],
        live: &[CopiedLog],
    ) -> Result<(), LogError> {
        let edits = self.catalog.edits_of(change)?;
        if !self.catalog.has_published(&RestoredLog::entries(logs)) {
            // The tails have every append that was decided before this, and any later one finds its log replaced.
            for log in live {
                log.check_end(self.tail(log.entry.id).extent.append_offset)?;
            }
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
