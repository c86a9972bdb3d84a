//! Receives a snapshot: copies the records that this node lacks from its peers, and only then installs it. Until then
//! the node serves and votes as before.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use tokio::time::sleep;
use tonic::{Response, Status};

use super::disk::{Claimant, Reservation, Space};
use super::local_member::Member;
use crate::cluster::peers::channels::{ChannelKind, with_timeout};
use crate::cluster::peers::peer_table::MAX_SILENCE;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::node::replica::{Checkpoint, Extent, LogCopy, Replica};
use crate::log::{
    Catalog, Frames, LogEntry, LogError, LogId, Offset, Outcomes, StoredFeature, TimeBounds,
};
use crate::wire::channel::Channel;
use crate::wire::peers::peers_client::PeersClient;
use crate::wire::peers::{self, FramesRequest, OutcomesRequest, Route};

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
        let source = SnapshotSource {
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
    async fn check_history(
        &self,
        snapshot: &Checkpoint,
        source: SnapshotSource,
    ) -> Result<(), Status> {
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
        mut source: SnapshotSource,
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
        mut source: SnapshotSource,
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
        mut source: SnapshotSource,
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
        source: &mut SnapshotSource,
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
            let request = FramesRequest { with_producers: true, ..source.request(id, end..end) };
            self.fetch_frames(source, request).await.map(|response| Vec::from(response.producers))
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
        source: &mut SnapshotSource,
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

/// How long a peer may take to send some megabytes.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a fetch checks that its peer is still available.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

const PEER_UNAVAILABLE: &str = "the peer is unavailable";

/// Where a snapshot comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct SnapshotSource {
    /// The peer that is asked first: the leader, until another one has to step in.
    pub(super) peer: u64,
    /// The index after the snapshot.
    pub(super) next_index: u64,
    /// Whether the snapshot's catalog has the mark for compressed batches, without which no log may get one.
    pub(super) accepts_batches: bool,
    /// Whether the log that is being copied takes batches of lz4 and snappy whole.
    pub(super) accepts_fast_codecs: bool,
}

impl SnapshotSource {
    fn request(self, id: LogId, range: Range<Offset>) -> FramesRequest {
        FramesRequest {
            snapshot_next_index: Some(self.next_index),
            accepts_batches: self.accepts_batches,
            accepts_fast_codecs: self.accepts_fast_codecs,
            ..frames_request(id, range)
        }
    }
}

/// A request for the first frames of a range, without a route or any option.
pub(crate) fn frames_request(log: LogId, Range { start, end }: Range<Offset>) -> FramesRequest {
    FramesRequest { log: log.0, start: start.0, end: end.0, ..FramesRequest::default() }
}

impl From<Frames> for peers::Frames {
    fn from(frames: Frames) -> peers::Frames {
        peers::Frames {
            frames: frames.bytes.into(),
            next_offset: frames.next.0,
            lowest_offset: None,
            previous_tag: frames.previous_tag,
            compacted_to: frames.compacted_to.0,
            purged_to: frames.purged_to.0,
            // A node rolls plain segments by its own size.
            starts_pack: frames.starts_segment && frames.compacted_to > Offset(0),
            lost_to: frames.lost_to.0,
            compressed: frames.is_compressed || frames.needs_compression,
            counted_bytes: frames.count,
            has_batches: frames.has_batches,
            ends_segment: frames.ends_segment,
            time_bounds: frames.time_bounds.map(|TimeBounds { oldest_us, max_delay_us }| {
                peers::TimeBounds { oldest_us, max_delay_us }
            }),
            producers: Default::default(),
            unconfirmed_tag: None,
        }
    }
}

impl From<peers::Frames> for Frames {
    fn from(frames: peers::Frames) -> Frames {
        Frames {
            bytes: frames.frames.into(),
            next: Offset(frames.next_offset),
            starts_segment: frames.starts_pack,
            previous_tag: frames.previous_tag,
            compacted_to: Offset(frames.compacted_to),
            purged_to: Offset(frames.purged_to),
            lost_to: Offset(frames.lost_to),
            is_compressed: frames.compressed,
            count: frames.counted_bytes,
            has_batches: frames.has_batches,
            ends_segment: frames.ends_segment,
            time_bounds: frames.time_bounds.map(|peers::TimeBounds { oldest_us, max_delay_us }| {
                TimeBounds { oldest_us, max_delay_us }
            }),
            ..Frames::default()
        }
    }
}

/// Fetches the records, the producer tables and the outcomes of a snapshot from the peers, and serves those requests.
impl Member {
    /// The response to a peer that asks for records which the cluster has removed since the peer's snapshot.
    pub(crate) fn removed_frames(&self, request: &FramesRequest) -> Option<peers::Frames> {
        // Otherwise this node may lack the log because it lags.
        if self.consensus.visible().borrow().next_index < request.snapshot_next_index? {
            return None;
        }
        let log = self.consensus.replica().log(LogId(request.log));
        let lowest = log.map_or(u64::MAX, |log| log.extent().first_local.0);
        (lowest > request.start)
            .then(|| peers::Frames { lowest_offset: Some(lowest), ..peers::Frames::default() })
    }

    /// The response to a request for a producer table. It doesn't depend on which records the log still has.
    pub(crate) async fn serve_producers(
        &self,
        request: &FramesRequest,
    ) -> Result<peers::Frames, Status> {
        if Some(self.consensus.visible().borrow().next_index) < request.snapshot_next_index {
            return Err(Status::unavailable("it hasn't applied the entries of the snapshot yet"));
        }
        let replica = Arc::clone(self.consensus.replica());
        let id = LogId(request.log);
        let table = blocking(move || replica.export_producers(id)).await?;
        Ok(peers::Frames { producers: table.into(), ..peers::Frames::default() })
    }

    /// The first frames of a range. A peer that steps in for the source stays the source: peers purge at different
    /// times, so a copy that alternates between them may never end.
    pub(super) async fn fetch(
        &self,
        source: &mut SnapshotSource,
        id: LogId,
        range: Range<Offset>,
    ) -> Result<peers::Frames, Status> {
        self.fetch_frames(source, source.request(id, range)).await
    }

    /// A log's outcomes, from a peer that has applied the snapshot. `None` if the cluster has deleted the log.
    async fn fetch_outcomes(
        &self,
        source: &mut SnapshotSource,
        id: LogId,
    ) -> Result<Option<Outcomes>, Status> {
        let snapshot_next_index = source.next_index;
        let call = move |mut client: PeersClient<Channel>, route| async move {
            client.get_outcomes(OutcomesRequest { route, log: id.0, snapshot_next_index }).await
        };
        let Some(bytes) = self.fetch_from_any(source, call).await?.outcomes else {
            return Ok(None);
        };
        let unreadable = || Status::data_loss("a peer's outcomes can't be read");
        Outcomes::decode(&bytes).ok_or_else(unreadable).map(Some)
    }

    async fn fetch_frames(
        &self,
        source: &mut SnapshotSource,
        request: FramesRequest,
    ) -> Result<peers::Frames, Status> {
        let call = move |mut client: PeersClient<Channel>, route| async move {
            client.get_frames(FramesRequest { route, ..request }).await
        };
        self.fetch_from_any(source, call).await
    }

    async fn fetch_from_any<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        source: &mut SnapshotSource,
        call: impl Fn(PeersClient<Channel>, Option<Route>) -> F + Copy,
    ) -> Result<T, Status> {
        let first = source.peer;
        let from_first = self.fetch_from(first, call).await;
        if from_first.is_err() {
            for peer in self.links.peer_table.ids().into_iter().filter(|id| *id != first) {
                if let Ok(fetched) = self.fetch_from(peer, call).await {
                    source.peer = peer;
                    return Ok(fetched);
                }
            }
        }
        from_first
    }

    /// Makes one call that may return some megabytes.
    pub(crate) async fn fetch_from<T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        peer: u64,
        call: impl FnOnce(PeersClient<Channel>, Option<Route>) -> F,
    ) -> Result<T, Status> {
        let response = call(self.client(peer, ChannelKind::Entries)?, Some(self.links.route(peer)));
        tokio::select! {
            biased;
            // Without that peer the quorum needs this node, so the copy must not wait for the timeout.
            () = self.wait_until_unavailable(peer) => Err(Status::unavailable(PEER_UNAVAILABLE)),
            response = with_timeout(FETCH_TIMEOUT, response) => response,
        }
    }

    async fn wait_until_unavailable(&self, peer: u64) {
        while self.links.peer_table.is_available(peer, MAX_SILENCE) {
            sleep(CHECK_INTERVAL).await;
        }
    }
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, Status> {
    let done = spawn_blocking(work).await.unwrap_or(Err(LogError::Panicked));
    done.map_err(|error| Status::unavailable(error.to_string()))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::super::local_member::tests::leaderless;
    use super::*;

    #[test]
    fn the_bounds_of_times_reach_the_peer() {
        let time_bounds = Some(TimeBounds { oldest_us: 7, max_delay_us: 3 });
        let sent = peers::Frames::from(Frames { time_bounds, ..Frames::default() });
        assert_eq!(Frames::from(sent).time_bounds, time_bounds);
    }

    #[tokio::test]
    async fn a_fetch_ends_when_its_peer_reports_a_stalled_disk() {
        let dir = tempfile::tempdir().expect("a directory");
        let member = leaderless(dir.path()).await;
        let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let peer = peers::NodeInfo {
            id: 9,
            peer_address: silent.local_addr().expect("an address").to_string(),
            highest_protocol: 12,
            ..peers::NodeInfo::default()
        };
        member.links.peer_table.note_gossip(peer.clone());
        let source = &mut SnapshotSource {
            peer: peer.id,
            next_index: 1,
            accepts_batches: false,
            accepts_fast_codecs: false,
        };
        let mut fetch = Box::pin(member.fetch(source, LogId::default(), Offset(0)..Offset(1)));
        assert!((&mut fetch).now_or_never().is_none(), "it waits for an available peer");
        let unavailable_reason = "its disk hasn't finished a write for 3 s".to_owned();
        member.links.peer_table.note_gossip(peers::NodeInfo { unavailable_reason, ..peer });
        assert_eq!(fetch.await.expect_err("no frames").message(), PEER_UNAVAILABLE);
    }
}
