//! Sends the records of a restore, and publishes its topics. A dry run verifies them as the server would instead.

use std::ops::Range;

use futures_util::future::join;
use indicatif::ProgressBar;

use super::directory::SourceDir;
use super::hints::{explain_server, explain_unfinished};
use super::newer::{Newer, NewerTopic, is_of};
use super::plan::Plan;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::progress;
use crate::cli::system::blocking_client::BlockingClient;
use crate::log::copies::restore::newer::{self, Place, Read, Tail};
use crate::log::copies::restore::source::{SourceLog, Tally};
use crate::log::copies::restore::{Chunk, ChunkHead, RestoredLog};
use crate::log::node::replica::Extent;
use crate::log::{LogError, Offset};
use crate::text::words::counted;
use crate::wire::v1::RestoreChunk;

/// A log of the restore, and what it has got.
pub(super) struct Sent {
    pub(super) log: RestoredLog,
    pub(super) tally: Tally,
    /// The number of its records that come from `--append-from`, or from the live topic.
    pub(super) n_newer: u64,
    /// In a dry run: how far the server's log would be.
    extent: Extent,
}

/// Where the chunks go.
#[derive(Clone, Copy)]
pub(super) enum Destination<'a> {
    Server(&'a BlockingClient),
    DryRun { max_record_bytes: u64 },
}

/// A run that has begun.
pub(super) struct Transfer<'a> {
    pub(super) destination: Destination<'a>,
    pub(super) server_limit: Option<u64>,
    pub(super) logs: Vec<Sent>,
}

impl<'a> Transfer<'a> {
    pub(super) fn begin(
        plan: &mut Plan<'a>,
        mut logs: Vec<RestoredLog>,
    ) -> Result<Transfer<'a>, Failure> {
        let (destination, server_limit) = match plan.of_dry_run() {
            Some(checked) => {
                let max_record_bytes = checked.max_record_bytes;
                (Destination::DryRun { max_record_bytes }, checked.retain_bytes)
            }
            None => (Destination::Server(plan.server), plan.begin(&mut logs)?),
        };
        let unsent =
            |log| Sent { log, tally: Tally::default(), n_newer: 0, extent: Extent::default() };
        Ok(Transfer { destination, server_limit, logs: logs.into_iter().map(unsent).collect() })
    }

    /// Delivers all records, and publishes the topics.
    pub(super) fn finish(
        mut self,
        backup: &SourceDir,
        sources: &[SourceLog],
        newer: Option<&Newer>,
        context: &Context,
    ) -> Result<Vec<Sent>, Failure> {
        let delivered = self.deliver_all(backup, sources, newer, context);
        if let Destination::Server(server) = self.destination {
            delivered.map_err(explain_unfinished)?;
            let logs = Vec::from_iter(self.logs.iter().map(|sent| sent.log.clone()));
            let unknown = "`proglog topics list` shows whether the topics are restored";
            let published =
                server.call(server.client.publish_restore(&logs)).map_err(explain_server);
            published.map_err(|failure| explain_unfinished(failure).warn_if_unknown(unknown))?;
        } else {
            delivered?;
        }
        Ok(self.logs)
    }

    fn deliver_all(
        &mut self,
        backup: &SourceDir,
        sources: &[SourceLog],
        newer: Option<&Newer>,
        context: &Context,
    ) -> Result<(), Failure> {
        let destination = self.destination;
        let n_offsets = sources.iter().map(|log| log.end.since(log.offsets().start)).sum();
        let bar = destination.progress(context, n_offsets);
        for (source, sent) in sources.iter().zip(&mut self.logs) {
            destination.deliver_log(backup, source, self.server_limit, sent, &bar)?;
        }
        if let Some(Newer { dir, topics }) = newer {
            for topic in topics {
                let logs = sources.iter().zip(&mut self.logs);
                let logs = logs.filter(|(source, _)| is_of(&topic.placement.router.topic, source));
                destination.append_newer(dir, topic, logs.map(|(_, sent)| sent).collect())?;
            }
        }
        bar.finish_and_clear();
        Ok(())
    }
}

impl Destination<'_> {
    pub(super) fn progress(self, context: &Context, n_offsets: u64) -> ProgressBar {
        let verb = match self {
            Destination::Server(_) => "restoring",
            Destination::DryRun { .. } => "checking",
        };
        progress::of_records(context, verb, n_offsets)
    }

    /// Delivers all chunks of a log. While one is in flight, the next one is read.
    pub(super) fn deliver_log(
        self,
        backup: &SourceDir,
        source: &SourceLog,
        server_limit: Option<u64>,
        sent: &mut Sent,
        bar: &ProgressBar,
    ) -> Result<(), Failure> {
        let mut reader = backup.read(|dir| source.open(dir, server_limit))?;
        let n_done = bar.position();
        let mut next = reader.chunk_at(Offset(0));
        while let Some((head, frames)) = next.map_err(|error| backup.explain(error.into()))? {
            let (end, ahead) = self.deliver(sent, head, frames, || reader.chunk_at(head.end))?;
            bar.set_position(n_done + end.min(source.end).since(source.offsets().start));
            next = if end == head.end { ahead } else { reader.chunk_at(end) };
        }
        sent.tally = reader.tally;
        Ok(())
    }

    /// Delivers one chunk, and calls `meanwhile` while it is in flight. Returns where the log ends afterwards.
    fn deliver<T>(
        self,
        sent: &mut Sent,
        head: ChunkHead,
        frames: Vec<u8>,
        meanwhile: impl FnOnce() -> T,
    ) -> Result<(Offset, T), Failure> {
        match self {
            Destination::Server(server) => {
                let chunk = RestoreChunk::of(&sent.log.entry.name, sent.log.entry.id, head, frames);
                let sending = server.client.append_to_restore(&chunk);
                let (end, result) = server.block_on(join(sending, async { meanwhile() }));
                Ok((end.map_err(|error| explain_server(Failure::from(&error)))?, result))
            }
            Destination::DryRun { max_record_bytes } => {
                let chunk = Chunk::new(head, frames).map_err(LogError::from)?;
                let followed = chunk.follow(sent.extent, max_record_bytes);
                sent.extent = followed.map_err(|error| explain_server(error.into()))?;
                Ok((head.end, meanwhile()))
            }
        }
    }

    /// Delivers a chunk whose predecessors can't be made again, and moves the log's end behind it.
    pub(super) fn deliver_next(
        self,
        sent: &mut Sent,
        head: ChunkHead,
        frames: Vec<u8>,
    ) -> Result<(), Failure> {
        let (end, ()) = self.deliver(sent, head, frames, || ())?;
        if end != head.end {
            // A standalone server has crashed, and lost the records that it hadn't synced.
            let lost = LogError::OffsetMismatch { expected: head.start, next: end };
            return Err(Failure { hint: None, ..Failure::from(lost) });
        }
        sent.log.offsets.end = end;
        Ok(())
    }

    /// Appends the records at these offsets of a newer topic's partitions to the `logs` of the restored one.
    pub(super) fn append_behind(
        self,
        logs: &mut [&mut Sent],
        offsets: &[Range<Offset>],
        read: &mut Read<'_, Failure>,
        place: &mut Place<'_, Failure>,
    ) -> Result<(), Failure> {
        let tails = logs.iter().map(|sent| Tail::new(sent.log.offsets.end, sent.tally.newest_us));
        let mut tails = Vec::from_iter(tails);
        newer::append(offsets, &mut tails, read, place, &mut |number, head, frames| {
            let sent = &mut *logs[number];
            sent.n_newer += head.end.since(head.start);
            sent.tally.n_records += head.end.since(head.start);
            self.deliver_next(sent, head, frames)
        })?;
        for (sent, tail) in logs.iter_mut().zip(tails) {
            sent.tally.newest_us = tail.newest_us();
        }
        Ok(())
    }

    /// Appends the records of `--append-from` to the `logs` of the restored topic.
    fn append_newer(
        self,
        dir: &SourceDir,
        topic: &NewerTopic,
        mut logs: Vec<&mut Sent>,
    ) -> Result<(), Failure> {
        let mut readers = dir.read(|dir| {
            topic.logs.iter().map(|log| log.open(dir, None)).collect::<Result<Vec<_>, _>>()
        })?;
        self.append_behind(
            &mut logs,
            &Vec::from_iter(topic.logs.iter().map(SourceLog::offsets)),
            &mut |number, range| readers[number].read(range).map_err(|it| dir.explain(it.into())),
            &mut |partition, record| topic.placement.place(partition, record.key),
        )?;
        logs[0].tally.n_undecided += readers.iter().map(|it| it.tally.n_undecided).sum::<u64>();
        let n_lost = readers.iter().map(|it| it.tally.n_lost).sum::<u64>();
        if n_lost > 0 {
            let lost = counted(n_lost, "offset");
            tracing::warn!("{}: --append-from marks {lost} as lost", topic.placement.router.topic);
        }
        Ok(())
    }
}
