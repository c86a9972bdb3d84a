//! Restores topics whose names are free, and finds the records that deleting a live topic to free its name would lose.

use super::directory::{SourceDir, restored};
use super::doubles::Doubles;
use super::error::RestoreError;
use super::newer::Newer;
use super::options::Options;
use super::placement::is_of;
use super::plan::{LeftOut, RestorePlan};
use super::server::Server;
use super::transfer::{Destination, Sent, Transfer};
use crate::backup::observer::Observer;
use crate::log::copies::restore::RestoredLog;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{Cursor, LogEntry, LogName, LogSummary, Offset};

/// A restore that the server has checked.
pub(crate) struct Restore<'a> {
    pub(crate) plan: RestorePlan<'a>,
    backup: SourceDir<'a>,
    pub(crate) sources: Vec<SourceLog>,
    newer: Option<Newer<'a>>,
    pub(crate) left_out: Vec<LeftOut>,
}

/// The live records that no copy has.
#[derive(Default)]
pub(crate) struct Uncopied {
    pub(crate) logs: Vec<String>,
    pub(crate) n_offsets: u64,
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
        let mut transfer = Transfer::begin(&mut self.plan, logs)?;

        let widths = self.sources.iter().map(|log| log.end.since(log.offsets().start));
        observer.begin_progress(widths.sum());
        let delivered = self.deliver_all(&mut transfer, observer);
        observer.end_progress();

        if let Destination::Server(server) = transfer.destination {
            delivered.map_err(|cause| RestoreError::Unfinished { cause: Box::new(cause) })?;
            let logs = Vec::from_iter(transfer.logs.iter().map(|sent| sent.log.clone()));
            let published = server.publish_restore(&logs).map_err(RestoreError::Step);
            published.map_err(|cause| RestoreError::Unpublished { cause: Box::new(cause) })?;
        } else {
            delivered?;
        }
        Ok(transfer.logs)
    }

    fn deliver_all(
        &self,
        transfer: &mut Transfer<'_>,
        observer: &dyn Observer,
    ) -> Result<(), RestoreError> {
        let destination = transfer.destination;
        for (source, sent) in self.sources.iter().zip(&mut transfer.logs) {
            destination.deliver_log(self.backup, source, transfer.server_limit, sent, observer)?;
        }
        let Some(Newer { dir, topics }) = self.newer else { return Ok(()) };
        for topic in topics {
            let logs = self.sources.iter().zip(&mut transfer.logs);
            let logs = logs.filter(|(source, _)| is_of(&topic.placement.router.topic, source));
            let (old, logs): (Vec<_>, Vec<_>) =
                logs.map(|(source, sent)| (source.clone(), sent)).unzip();
            let mut doubles = Doubles::default();
            destination.append_newer(dir, topic, logs, &mut |partition, record| {
                doubles.admit(self.backup, &old, partition, record)?;
                topic.placement.place(partition, record.key)
            })?;
        }
        Ok(())
    }

    /// After a dry run: what deleting the topics that have these names would lose.
    pub(crate) fn uncopied(&self) -> Result<Uncopied, RestoreError> {
        let mut copies = Vec::from_iter(self.sources.iter().map(|log| (self.backup, log)));
        if let Some(Newer { dir, topics }) = self.newer {
            copies.extend(topics.iter().flat_map(|topic| &topic.logs).map(|log| (dir, log)));
        }

        let server = self.plan.server;
        let mut uncopied = Uncopied::default();
        for topic in self.plan.existing_topics() {
            for live in server.describe_topic(&LogName::new(topic)?)?.logs {
                let own = copies.iter().filter(|(_, copy)| copy.entry.name == live.name);
                let copied_to = own.map(|(dir, copy)| copied_to(server, &live, *dir, copy)).max();
                let start = live.lowest.max(copied_to.unwrap_or_default());
                let n_offsets = live.gaps.n_records(start..live.append_offset);
                if n_offsets > 0 {
                    uncopied.n_offsets += n_offsets;
                    uncopied.logs.push(live.name.to_string());
                }
            }
        }
        Ok(uncopied)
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

/// The offset up to which a restore of this copy has the live log's records; 0 if it is the copy of another log.
fn copied_to(
    server: &dyn Server,
    live: &LogSummary,
    dir: SourceDir<'_>,
    copy: &SourceLog,
) -> Offset {
    // A transaction that is open in the copy counts as aborted, although it may have committed since.
    let end = copy.entry.numbers.stable_limit().map_or(copy.end, |open| open.min(copy.end));
    if copy.entry.id == live.id {
        return end;
    }
    // A topic that was restored from this copy has another id, but the same records.
    let frames = [
        server.frames(&LogEntry::new(live.name.clone(), live.id, live.settings), end..end).ok(),
        dir.read(|dir| dir.read(&copy.entry)?.frames(end..end)).ok(),
    ];
    match frames.map(|frames| frames?.previous_tag) {
        [Some(of_live), Some(of_copy)] if of_live == of_copy => end,
        _ => Offset(0),
    }
}
