//! Sends the records of a restore, and publishes its topics. A dry run verifies them as the server would instead.

use std::ops::Range;

use super::directory::SourceDir;
use super::doubles::Doubles;
use super::error::RestoreError;
use super::newer::{Newer, NewerTopic};
use super::placement::is_of;
use super::plan::RestorePlan;
use super::server::Server;
use crate::backup::observer::Observer;
use crate::log::Offset;
use crate::log::copies::restore::newer::{self, PartitionEnd, Place, Read};
use crate::log::copies::restore::source::{SourceLog, Tally};
use crate::log::copies::restore::{ChunkHead, RestoredLog, VerifiedChunk};
use crate::log::node::replica::Extent;
use crate::text::words::counted;
use crate::wire::v1::RestoreChunk;

/// A log of the restore, and what it has got.
pub(crate) struct Sent {
    pub(crate) log: RestoredLog,
    pub(crate) tally: Tally,
    /// The number of its records that come from `--append-from`, or from the live topic.
    pub(crate) n_newer: u64,
    /// In a dry run: how far the server's log would be.
    extent: Extent,
}

/// Where the chunks go.
#[derive(Clone, Copy)]
pub(super) enum Destination<'a> {
    Server(&'a dyn Server),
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
        plan: &mut RestorePlan<'a>,
        mut logs: Vec<RestoredLog>,
    ) -> Result<Transfer<'a>, RestoreError> {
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
        backup: SourceDir<'_>,
        sources: &[SourceLog],
        newer: Option<Newer<'_>>,
        observer: &dyn Observer,
    ) -> Result<Vec<Sent>, RestoreError> {
        observer.begin_progress(sources.iter().map(|log| log.end.since(log.offsets().start)).sum());
        let delivered = self.deliver_all(backup, sources, newer, observer);
        observer.end_progress();
        if let Destination::Server(server) = self.destination {
            delivered.map_err(|cause| RestoreError::Unfinished { cause: Box::new(cause) })?;
            let logs = Vec::from_iter(self.logs.iter().map(|sent| sent.log.clone()));
            let published = server.publish_restore(&logs).map_err(RestoreError::Step);
            published.map_err(|cause| RestoreError::Unpublished { cause: Box::new(cause) })?;
        } else {
            delivered?;
        }
        Ok(self.logs)
    }

    fn deliver_all(
        &mut self,
        backup: SourceDir<'_>,
        sources: &[SourceLog],
        newer: Option<Newer<'_>>,
        observer: &dyn Observer,
    ) -> Result<(), RestoreError> {
        let destination = self.destination;
        for (source, sent) in sources.iter().zip(&mut self.logs) {
            destination.deliver_log(backup, source, self.server_limit, sent, observer)?;
        }
        if let Some(Newer { dir, topics }) = newer {
            for topic in topics {
                let logs = sources.iter().zip(&mut self.logs);
                let logs = logs.filter(|(source, _)| is_of(&topic.placement.router.topic, source));
                let (old, logs): (Vec<_>, Vec<_>) =
                    logs.map(|(source, sent)| (source.clone(), sent)).unzip();
                let mut doubles = Doubles::default();
                destination.append_newer(dir, topic, logs, &mut |partition, record| {
                    doubles.admit(backup, &old, partition, record)?;
                    topic.placement.place(partition, record.key)
                })?;
            }
        }
        Ok(())
    }
}

impl Destination<'_> {
    /// Delivers all chunks of a log. While one is in flight, the next one is read.
    pub(super) fn deliver_log(
        self,
        backup: SourceDir<'_>,
        source: &SourceLog,
        server_limit: Option<u64>,
        sent: &mut Sent,
        observer: &dyn Observer,
    ) -> Result<(), RestoreError> {
        let mut reader = backup.read(|dir| source.open(dir, server_limit))?;
        let mut shown_to = source.offsets().start;
        let mut next = reader.chunk_at(Offset(0));
        while let Some((head, frames)) = next.map_err(|error| backup.failed(error))? {
            let mut ahead = Ok(None);
            let end =
                self.deliver(sent, head, frames, &mut || ahead = reader.chunk_at(head.end))?;
            observer.add_progress(end.min(source.end).since(shown_to));
            shown_to = shown_to.max(end);
            next = if end == head.end { ahead } else { reader.chunk_at(end) };
        }
        sent.tally = reader.tally;
        Ok(())
    }

    /// Delivers one chunk, and calls `meanwhile` while it is in flight. Returns where the log ends afterwards.
    fn deliver(
        self,
        sent: &mut Sent,
        head: ChunkHead,
        frames: Vec<u8>,
        meanwhile: &mut dyn FnMut(),
    ) -> Result<Offset, RestoreError> {
        match self {
            Destination::Server(server) => {
                let chunk = RestoreChunk::of(&sent.log.entry.name, sent.log.entry.id, head, frames);
                server.append_to_restore(&chunk, meanwhile).map_err(RestoreError::Step)
            }
            Destination::DryRun { max_record_bytes } => {
                let chunk = VerifiedChunk::new(head, frames)?;
                let followed = chunk.follow(sent.extent, max_record_bytes);
                sent.extent =
                    followed.map_err(|error| RestoreError::WouldReject(Box::new(error)))?;
                meanwhile();
                Ok(head.end)
            }
        }
    }

    /// Delivers a chunk whose predecessors can't be made again, and moves the log's end behind it.
    pub(super) fn deliver_next(
        self,
        sent: &mut Sent,
        head: ChunkHead,
        frames: Vec<u8>,
    ) -> Result<(), RestoreError> {
        debug_assert_eq!(
            head.start, sent.log.offsets.end,
            "records would be missing, or be there twice"
        );
        let end = self.deliver(sent, head, frames, &mut || ())?;
        if end != head.end {
            return Err(RestoreError::LostChunks { expected: head.start, next: end });
        }
        sent.log.offsets.end = end;
        Ok(())
    }

    /// Appends the records at these offsets of a newer topic's partitions to the `logs` of the restored one.
    pub(super) fn append_behind(
        self,
        logs: &mut [&mut Sent],
        offsets: &[Range<Offset>],
        read: &mut Read<'_, RestoreError>,
        place: &mut Place<'_, RestoreError>,
    ) -> Result<(), RestoreError> {
        let tails =
            logs.iter().map(|sent| PartitionEnd::new(sent.log.offsets.end, sent.tally.newest_us));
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
        dir: SourceDir<'_>,
        topic: &NewerTopic,
        mut logs: Vec<&mut Sent>,
        place: &mut Place<'_, RestoreError>,
    ) -> Result<(), RestoreError> {
        let mut readers = dir.read(|dir| {
            topic.logs.iter().map(|log| log.open(dir, None)).collect::<Result<Vec<_>, _>>()
        })?;
        self.append_behind(
            &mut logs,
            &Vec::from_iter(topic.logs.iter().map(SourceLog::offsets)),
            &mut |number, range| readers[number].read(range).map_err(|it| dir.failed(it)),
            place,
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
