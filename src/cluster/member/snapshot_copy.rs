//! Receives a snapshot: copies the records that this node lacks from its peers, and only then installs it. Until then
//! the node serves and votes as before.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use tokio::time::sleep;
use tonic::Status;

use super::disk::{Claimant, Reservation, Space};
use super::local_member::Member;
use super::snapshot_fetch::{Source, blocking};
use crate::log::node::replica::{Checkpoint, Extent, LogCopy, Replica};
use crate::log::{Catalog, Frames, LogEntry, LogError, LogId, Offset, StoredFeature};
use crate::wire::peers;

/// How many logs are copied at a time. Each takes at least a round trip.
const MAX_CONCURRENT_LOGS: usize = 8;

const DIRECTORY_BYTES: u64 = 4096;

/// The pause after a failed copy, since the leader retries at once.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Runs all tasks to their end, some at a time.
async fn run_all<T>(tasks: Vec<impl Future<Output = Result<T, Status>>>) -> Result<Vec<T>, Status> {
    let results: Vec<_> = stream::iter(tasks).buffer_unordered(MAX_CONCURRENT_LOGS).collect().await;
    results.into_iter().collect()
}

fn n_records(range: Range<Offset>) -> u64 {
    range.end.since(range.start)
}

impl Member {
    /// Responds to a leader's snapshot. The work continues if the call is dropped, and a copy that wasn't installed is
    /// kept for the next snapshot.
    pub(crate) async fn receive_snapshot(
        &self,
        vote: Option<peers::RaftVote>,
        snapshot: Checkpoint,
    ) -> Result<peers::RaftVote, Status> {
        let leader = vote.map_or(0, |vote| vote.id);
        self.check_committed(leader, snapshot.last.into_iter())?;
        let busy = Arc::clone(&self.receiving.is_busy).try_lock_owned();
        let busy =
            busy.map_err(|_| Status::unavailable("it still receives an earlier snapshot"))?;
        let member = self.clone();
        let received = tokio::spawn(async move {
            let _busy = busy;
            let installed = match member.copy_all(snapshot, leader).await {
                Ok(copied) => member.consensus.install_snapshot(vote, Arc::new(copied)).await,
                Err(status) => Err(status),
            };
            let failure = installed.as_ref().err().map(Status::message);
            if member.receiving.end(failure.map(str::to_owned)) {
                let failure = failure.unwrap_or_default();
                tracing::warn!("copying a snapshot failed, and will be retried: {failure}");
            }
            if failure.is_some() {
                sleep(RETRY_PAUSE).await;
            }
            installed
        });
        received.await.map_err(|error| Status::internal(error.to_string()))?
    }

    /// Removes the copies of a snapshot that entries have made unnecessary, or whose space a write waits for. Blocks.
    pub(super) fn discard_stale_copies(&self) -> Result<(), LogError> {
        let next_index = self.consensus.visible().borrow().next_index;
        let lacks_space = self.consensus.waits_for_free_space();
        match self.receiving.is_busy.try_lock() {
            Ok(_busy) if self.receiving.forget_before(next_index) || lacks_space => {
                self.consensus.replica().discard_copies()
            }
            _ => Ok(()),
        }
    }

    /// Copies all logs. Returns the snapshot without the records that the cluster has removed meanwhile.
    async fn copy_all(&self, mut snapshot: Checkpoint, leader: u64) -> Result<Checkpoint, Status> {
        let accepts_batches = snapshot.catalog.uses(StoredFeature::CompressedBatches);
        let source = Source {
            peer: leader,
            next_index: snapshot.next_index(),
            accepts_batches,
            accepts_fast_codecs: false,
        };
        if source.next_index <= self.consensus.visible().borrow().next_index {
            return Ok(snapshot);
        }
        let replica = self.consensus.replica();
        let lacks = |id: LogId| replica.lacks(id, snapshot.logs[&id].extent);
        let needs_copy =
            |log: &&LogEntry| replica.needs_copy(log.id, snapshot.logs[&log.id].extent);
        let lacking = Vec::from_iter(snapshot.catalog.stored_logs().filter(needs_copy));
        self.receiving.begin(&snapshot, lacking.iter().map(|log| n_records(lacks(log.id))).sum());
        self.disk.release_entries(u64::MAX);

        self.check_history(&snapshot, source).await?;
        let trimmed = (Arc::clone(replica), snapshot.clone());
        blocking(move || trimmed.0.trim_to(&trimmed.1)).await?;
        let with_aborts = snapshot.catalog.logs().filter(|log| log.numbers.n_aborts() > 0);
        let copy =
            |log: &LogEntry| self.copy_outcomes(source, log.clone(), snapshot.logs[&log.id].extent);
        for (id, extent) in run_all(with_aborts.map(copy).collect()).await? {
            snapshot.logs.entry(id).and_modify(|log| log.extent = extent);
        }
        let copy = |log: &&LogEntry| {
            self.copy_log(source, &snapshot.catalog, (*log).clone(), snapshot.logs[&log.id].extent)
        };
        for (id, extent) in run_all(lacking.iter().map(copy).collect()).await? {
            snapshot.logs.entry(id).and_modify(|log| log.extent = extent);
        }
        // The installation can't wait for space. It creates a directory for each new log.
        let n_new = snapshot.logs.keys().filter(|id| replica.log(**id).is_none()).count() as u64;
        self.reserve_for_copy(Space { n_bytes: n_new * DIRECTORY_BYTES, n_inodes: n_new }).await?;
        Ok(snapshot)
    }

    /// Fences this node unless the snapshot continues its logs. The copy would otherwise follow records that only this
    /// node has, and no later comparison would show that.
    async fn check_history(&self, snapshot: &Checkpoint, source: Source) -> Result<(), Status> {
        let differs = |(id, log): (&LogId, _)| self.last_record_differs(source, *id, log);
        let extents = snapshot.logs.iter().map(|(id, log)| (id, log.extent));
        if self.consensus.replica().is_contradicted_by(snapshot)
            || run_all(extents.map(differs).collect()).await?.contains(&true)
        {
            self.fence_as_diverged();
        }
        self.check_not_diverged().map_err(|error| Status::failed_precondition(error.to_string()))
    }

    /// Whether a log that has grown to `later` has another record where this node's copy ends.
    async fn last_record_differs(
        &self,
        mut source: Source,
        id: LogId,
        later: Extent,
    ) -> Result<bool, Status> {
        let replica = Arc::clone(self.consensus.replica());
        let Some(log) = replica.log(id) else { return Ok(false) };
        let Extent { first_local, append_offset: end, .. } = log.extent();
        if end <= first_local.max(later.first_local) || end >= later.append_offset {
            return Ok(false);
        }
        let theirs = self.fetch(&mut source, id, end..end).await?.previous_tag;
        let own = blocking(move || replica.with_log(&log, |log| log.read_frames(end..end))).await?;
        Ok(own.previous_tag.zip(theirs).is_some_and(|(own, theirs)| own != theirs))
    }

    /// Copies the outcomes of one log, and returns the part of its extent for which they are complete.
    async fn copy_outcomes(
        &self,
        mut source: Source,
        entry: LogEntry,
        extent: Extent,
    ) -> Result<(LogId, Extent), Status> {
        let id = entry.id;
        let outcomes = self.fetch_outcomes(&mut source, id).await?;
        let replica = Arc::clone(self.consensus.replica());
        Ok((id, blocking(move || replica.stage_outcomes(&entry, extent, outcomes.as_ref())).await?))
    }

    /// Copies one log, and returns what is left of its extent.
    async fn copy_log(
        &self,
        mut source: Source,
        catalog: &Arc<Catalog>,
        entry: LogEntry,
        mut extent: Extent,
    ) -> Result<(LogId, Extent), Status> {
        let replica = self.consensus.replica();
        let entry = Arc::new(entry);
        let mut counted = replica.lacks(entry.id, extent).start;
        let _directory = self.reserve_for_copy(Space::LOG).await?;

        let mut is_stale = false;
        loop {
            let opened = (Arc::clone(replica), Arc::clone(catalog), Arc::clone(&entry));
            let open = if is_stale { Replica::copy_afresh } else { Replica::copy };
            let copy = blocking(move || open(&opened.0, &opened.1, &opened.2, extent)).await?;
            self.receiving.note_skipped(copy.missing().start.0.saturating_sub(counted.0));

            match self.fill(&mut source, entry.id, copy).await? {
                Filled::Whole => return Ok((entry.id, extent)),
                Filled::Stale if !is_stale => is_stale = true,
                Filled::Stale | Filled::Short => {
                    let name = &entry.name;
                    return Err(Status::unavailable(format!("log {name} was compacted meanwhile")));
                }
                Filled::Removed { copied, lowest } => {
                    is_stale = false;
                    counted = copied;
                    extent.first_local = lowest.min(extent.append_offset);
                }
            }
        }
    }

    /// Fetches what a copy lacks, and closes it.
    async fn fill(
        &self,
        source: &mut Source,
        id: LogId,
        mut copy: LogCopy,
    ) -> Result<Filled, Status> {
        source.accepts_fast_codecs = copy.keeps_fast_codecs();
        let end = copy.missing().end;
        let mut fetched = self.fetch_missing(source, id, copy.missing()).await;
        while let Ok(Some(response @ peers::Frames { lowest_offset: None, .. })) = fetched {
            let frames = Frames::from(response);
            if copy.is_stale_for(&frames) {
                return blocking(move || copy.close()).await.and(Ok(Filled::Stale));
            }

            let next_offset = frames.end();
            let start = copy.missing().start;
            let space = Space { n_bytes: frames.bytes.len() as u64, n_inodes: 0 };
            let reservation = match self.reserve_for_copy(space).await {
                Ok(reservation) => reservation,
                Err(status) => return blocking(move || copy.close()).await.and(Err(status)),
            };

            let written = blocking(move || {
                let _reservation = reservation;
                copy.append(&frames).map(|()| copy)
            });
            // The next frames arrive while these are written.
            let next = self.fetch_missing(source, id, next_offset..end);
            let (written, next) = tokio::join!(written, next);
            copy = written?;
            fetched = next;
            self.receiving.note_copied(n_records(start..copy.missing().start));
        }

        let copied = copy.missing().start;
        let filled = if copy.needs_later_snapshot() { Filled::Short } else { Filled::Whole };
        let producers = if copied == end && end > Offset(0) && !copy.needs_later_snapshot() {
            self.fetch_producers(source, id, end).await
        } else {
            Ok(Vec::new())
        };
        let table = producers.clone().unwrap_or_default();
        blocking(move || copy.save_producers(&table).and_then(|()| copy.close())).await?;
        producers?;

        let lowest = fetched?.and_then(|frames| frames.lowest_offset).map(Offset);
        Ok(lowest.map_or(filled, |lowest| Filled::Removed { copied, lowest }))
    }

    async fn fetch_missing(
        &self,
        source: &mut Source,
        id: LogId,
        missing: Range<Offset>,
    ) -> Result<Option<peers::Frames>, Status> {
        if missing.is_empty() { Ok(None) } else { self.fetch(source, id, missing).await.map(Some) }
    }

    async fn reserve_for_copy(&self, space: Space) -> Result<Reservation, Status> {
        self.disk.reserve(space, Claimant::Snapshot).await.map_err(|_| {
            Status::resource_exhausted(
                "the logs don't fit on its disk: free some space or inodes, or remove old records",
            )
        })
    }
}

/// How fetching a log has ended.
enum Filled {
    Whole,
    /// The copy lacks the newest value of some keys, which a later snapshot has.
    Short,
    /// The source has purged delete markers that this node lacks, so it needs all of the log again.
    Stale,
    /// The copy ends at `copied`, and the cluster has removed the records below `lowest`.
    Removed {
        copied: Offset,
        lowest: Offset,
    },
}
