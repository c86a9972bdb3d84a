//! Restores topics whose names are free.

use super::directory::{SourceDir, restored};
use super::error::RestoreError;
use super::newer::Newer;
use super::options::Options;
use super::plan::{LeftOut, RestorePlan};
use super::server::Server;
use super::transfer::{Sent, Transfer};
use super::uncopied::Uncopied;
use crate::backup::observer::Observer;
use crate::log::copies::restore::RestoredLog;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{Cursor, Offset};

/// A restore that the server has checked.
pub(crate) struct Restore<'a> {
    pub(crate) plan: RestorePlan<'a>,
    backup: SourceDir<'a>,
    pub(crate) sources: Vec<SourceLog>,
    newer: Option<Newer<'a>>,
    pub(crate) left_out: Vec<LeftOut>,
}

impl<'a> Restore<'a> {
    /// Settles what is restored, and changes nothing.
    pub(crate) fn plan(
        server: &'a dyn Server,
        backup: SourceDir<'a>,
        mut sources: Vec<SourceLog>,
        newer: Option<Newer<'a>>,
        options: &'a Options,
    ) -> Result<Restore<'a>, RestoreError> {
        for topic in newer.iter().flat_map(|newer| newer.topics) {
            topic.add_counts(&mut sources);
            topic.add_cursors(&mut sources);
        }
        let plan = RestorePlan::check(server, &restored(&sources), options)?;
        let left_out = plan.leave_out_expired(backup, &mut sources)?;
        sources.iter_mut().for_each(|source| raise_to_start(&mut source.restored));
        Ok(Restore { plan, backup, sources, newer, left_out })
    }

    /// Stages, fills and publishes the logs.
    pub(crate) fn run(&mut self, observer: &dyn Observer) -> Result<Vec<Sent>, RestoreError> {
        let logs = restored(&self.sources);
        let n_bytes = self.sources.iter().map(|log| log.stored_bytes).sum::<u64>();
        self.plan.check_room(&logs, n_bytes + self.newer.map_or(0, Newer::stored_bytes))?;
        Transfer::begin(&mut self.plan, logs)?.finish(
            self.backup,
            &self.sources,
            self.newer,
            observer,
        )
    }

    /// After a dry run: what deleting the topics that have these names would lose.
    pub(crate) fn uncopied(&self) -> Result<Uncopied, RestoreError> {
        let mut copies = Vec::from_iter(self.sources.iter().map(|log| (self.backup, log)));
        if let Some(Newer { dir, topics }) = self.newer {
            copies.extend(topics.iter().flat_map(|topic| &topic.logs).map(|log| (dir, log)));
        }
        Uncopied::find(self.plan.server, self.plan.existing_topics(), &copies)
    }
}

/// Raises the groups' offsets that lie below the log's start. A default consumer would jump from there to the end.
fn raise_to_start(log: &mut RestoredLog) {
    let raised = |cursor: &Cursor| {
        let lowest = if cursor.is_group { log.offsets.start } else { Offset(0) };
        Cursor { offset: cursor.offset.max(lowest), ..cursor.clone() }
    };
    log.entry = log.entry.with_cursors(log.entry.cursors().map(raised));
}
