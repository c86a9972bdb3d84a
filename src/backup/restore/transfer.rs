//! Sends the records of a restore. A dry run verifies them as the server would instead.

use std::ops::Range;

use super::directory::SourceDir;
use super::error::RestoreError;
use super::newer::NewerTopic;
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
        let (destination, server_limit) = if plan.options.is_dry_run {
            let max_record_bytes = plan.checked.max_record_bytes;
            (Destination::DryRun { max_record_bytes }, plan.server_limit())
        } else {
            (Destination::Server(plan.server), plan.begin(&mut logs)?)
        };
        let unsent =
            |log| Sent { log, tally: Tally::default(), n_newer: 0, extent: Extent::default() };
        Ok(Transfer { destination, server_limit, logs: logs.into_iter().map(unsent).collect() })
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
    pub(super) fn append_newer(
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
