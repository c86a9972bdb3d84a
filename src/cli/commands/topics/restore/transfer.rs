//! Sends the records of a restore, and publishes its topics. A dry run verifies them as the server would instead.

use futures_util::future::join;

use super::directory::{SourceDir, restored};
use super::hints::{explain_server, explain_unfinished, stays_hidden};
use super::newer::{Newer, NewerTopic, is_of};
use super::plan::Plan;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::progress;
use crate::cli::system::blocking_client::BlockingClient;
use crate::log::copies::restore::newer::{self, Tail};
use crate::log::copies::restore::source::{ChunkReader, SourceLog, Tally};
use crate::log::copies::restore::{Chunk, ChunkHead, RestoredLog};
use crate::log::node::replica::Extent;
use crate::log::{LogError, Offset};
use crate::text::words::counted;
use crate::wire::v1::RestoreChunk;

/// A log of the restore, and what it has got.
pub(super) struct Sent {
    pub(super) log: RestoredLog,
    pub(super) tally: Tally,
    /// The number of its records that come from `--append-from`.
    pub(super) n_newer: u64,
    /// In a dry run: how far the server's log would be.
    extent: Extent,
}

/// Where the chunks go.
#[derive(Clone, Copy)]
enum Destination<'a> {
    Server(&'a BlockingClient),
    DryRun { max_record_bytes: u64 },
}

/// A run that has begun.
pub(super) struct Transfer<'a> {
    destination: Destination<'a>,
    server_limit: Option<u64>,
    logs: Vec<Sent>,
}

/// Why the newer records weren't appended.
enum AppendError {
    Read(LogError),
    Delivery(Failure),
}

impl From<LogError> for AppendError {
    fn from(error: LogError) -> AppendError {
        AppendError::Read(error)
    }
}

impl<'a> Transfer<'a> {
    pub(super) fn begin(
        plan: &mut Plan<'a>,
        sources: &[SourceLog],
    ) -> Result<Transfer<'a>, Failure> {
        let mut logs = restored(sources);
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
        let destination = self.destination;
        let n_before =
            |log: &SourceLog, offset: Offset| offset.min(log.end).since(log.restored.offsets.start);
        let verb = match destination {
            Destination::Server(_) => "restoring",
            Destination::DryRun { .. } => "checking",
        };
        let n_offsets = sources.iter().map(|log| n_before(log, log.end)).sum();
        let bar = progress::of_records(context, verb, n_offsets);
        for (source, sent) in sources.iter().zip(&mut self.logs) {
            let n_done = bar.position();
            let show = |offset| bar.set_position(n_done + n_before(source, offset));
            let reader = backup.read(|dir| source.open(dir, self.server_limit));
            let mut reader = reader.map_err(|failure| destination.explain_read(failure))?;
            destination.deliver_all(backup, &mut reader, sent, &show)?;
            sent.tally = reader.tally;
        }
        if let Some(Newer { dir, topics }) = newer {
            for topic in topics {
                let logs = sources.iter().zip(&mut self.logs);
                let logs = logs.filter(|(source, _)| is_of(&topic.router.topic, source));
                destination.append_newer(dir, topic, logs.map(|(_, sent)| sent).collect())?;
            }
        }
        bar.finish_and_clear();
        if let Destination::Server(server) = destination {
            let logs = Vec::from_iter(self.logs.iter().map(|sent| sent.log.clone()));
            let unknown = "`proglog topics list` shows whether the topics are restored";
            let published = server.call(server.client.publish_restore(&logs));
            published.map_err(|failure| explain_unfinished(failure).warn_if_unknown(unknown))?;
        }
        Ok(self.logs)
    }
}

impl Destination<'_> {
    /// Delivers all chunks of a log. While one is in flight, the next one is read.
    fn deliver_all(
        self,
        backup: &SourceDir,
        reader: &mut ChunkReader<'_>,
        sent: &mut Sent,
        show: &dyn Fn(Offset),
    ) -> Result<(), Failure> {
        let failed = |error: LogError| self.explain_read(backup.explain(error.into()));
        let mut next = reader.chunk_at(Offset(0));
        while let Some((head, frames)) = next.map_err(failed)? {
            let (end, ahead) = self.deliver(sent, head, frames, || reader.chunk_at(head.end))?;
            show(end);
            next = if end == head.end { ahead } else { reader.chunk_at(end) };
        }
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
                Ok((end.map_err(|error| explain_unfinished(Failure::from(&error)))?, result))
            }
            Destination::DryRun { max_record_bytes } => {
                let chunk = Chunk::new(head, frames).map_err(LogError::from)?;
                let followed = chunk.follow(sent.extent, max_record_bytes);
                sent.extent = followed.map_err(|error| explain_server(error.into()))?;
                Ok((head.end, meanwhile()))
            }
        }
    }

    /// Appends the records of a newer topic to the `logs` of the restored one.
    fn append_newer(
        self,
        dir: &SourceDir,
        topic: &NewerTopic,
        mut logs: Vec<&mut Sent>,
    ) -> Result<(), Failure> {
        let readers = dir.read(|dir| {
            topic.logs.iter().map(|log| log.open(dir, None)).collect::<Result<Vec<_>, _>>()
        });
        let mut readers = readers.map_err(|failure| self.explain_read(failure))?;
        let tails = logs.iter().map(|sent| Tail::new(sent.log.offsets.end, sent.tally.newest_us));
        let mut tails = Vec::from_iter(tails);
        let mut deliver = |number: usize,
                           head: ChunkHead,
                           frames: Vec<u8>|
         -> Result<(), AppendError> {
            let delivered = self.deliver(&mut *logs[number], head, frames, || ());
            let (end, ()) = delivered.map_err(AppendError::Delivery)?;
            if end == head.end {
                return Ok(());
            }
            // A standalone server has crashed, and lost the records that it hadn't synced.
            let lost = LogError::OffsetMismatch { expected: head.start, next: end };
            Err(AppendError::Delivery(stays_hidden(Failure { hint: None, ..Failure::from(lost) })))
        };
        let appended = newer::append(
            &mut readers,
            &mut tails,
            &|partition, key| topic.place(partition, key),
            &mut deliver,
        );
        appended.map_err(|error| match error {
            AppendError::Read(error) => self.explain_read(dir.explain(error.into())),
            AppendError::Delivery(failure) => failure,
        })?;
        for (sent, tail) in logs.iter_mut().zip(tails) {
            sent.n_newer = tail.end().since(sent.log.offsets.end);
            sent.tally.n_records += sent.n_newer;
            sent.log.offsets.end = tail.end();
        }
        logs[0].tally.n_undecided += readers.iter().map(|it| it.tally.n_undecided).sum::<u64>();
        let n_lost = readers.iter().map(|it| it.tally.n_lost).sum::<u64>();
        if n_lost > 0 {
            let lost = counted(n_lost, "offset");
            tracing::warn!("{}: --append-from marks {lost} as lost", topic.router.topic);
        }
        Ok(())
    }

    fn explain_read(self, failure: Failure) -> Failure {
        match self {
            Destination::Server(_) => stays_hidden(failure),
            Destination::DryRun { .. } => failure,
        }
    }
}
