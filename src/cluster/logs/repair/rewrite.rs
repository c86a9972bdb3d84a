//! Repairs one segment: chooses a source for each part, fetches the parts, and waits for what the peers have applied.
//! `log/packing/repair.rs` has the rules that the parts must keep.
//!
//! The node first takes all that it can from its own file, so it fetches little more than the damaged records. If a peer
//! has compacted further, the node starts again, and takes the whole segment from that peer.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use tonic::{Code, Status};

use crate::cluster::logs::cluster_backend::ClusterBackend;
use crate::cluster::member::snapshot_copy::frames_request;
use crate::cluster::requests::peer_copy::{self, lacks_record};
use crate::cluster::runtime::machine::{now_us, spawn_blocking};
use crate::log::node::replica::{AppliedLog, Protection, RepairError, Replica, SegmentRepair};
use crate::log::{Frames, Log, LogEntry, LogError, LogId, Offset, PackProgress, PassControl};
use crate::service::{
    LogTable, ServiceError, TemporaryBytes, bytes_to_free_for_pack, free_bytes_for_pack,
    limit_of_compaction,
};
use crate::text::remedy;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RepairSource {
    Own,
    Peer(u64),
}

/// Repairs the segment that holds `offset`. Returns the size of the frames that peers have sent for it.
pub(in crate::cluster) async fn repair_segment(
    backend: &Arc<ClusterBackend>,
    log: LogId,
    offset: Offset,
) -> Result<u64, RepairError> {
    let mut rewriter = Rewriter {
        backend: Arc::clone(backend),
        log: backend.member.consensus.replica().log(log).ok_or(RepairError::Changed)?,
        temporary: backend.member.disk.temporary.for_another_file(),
        fetched_bytes: 0,
        unresponsive: Vec::new(),
    };
    let mut peers =
        Vec::from_iter(peer_copy::peers(&backend.member).into_iter().map(RepairSource::Peer));
    let own_first = [&[RepairSource::Own], &peers[..]].concat();
    let mut result = rewriter.rewrite_with_earlier(offset, &own_first).await;
    for _ in 0..peers.len() {
        let Err(RepairError::MixedCompaction | RepairError::NeedsEarlierSegments(_)) = result
        else {
            break;
        };
        let own_last = [&peers[..], &[RepairSource::Own]].concat();
        result = rewriter.rewrite_with_earlier(offset, &own_last).await;
        peers.rotate_left(1);
    }
    let Err(error) = result else { return Ok(rewriter.fetched_bytes) };
    rewriter.blocking(move |it| Err(explain(&it.backend, &it.log, offset, error))).await
}

/// Lets a peer change places with the first peer.
fn prefer(order: &mut [RepairSource], source: RepairSource) {
    let first = order.iter().position(|it| *it != RepairSource::Own);
    let chosen = order.iter().position(|it| *it != RepairSource::Own && *it == source);
    if let Some((first, chosen)) = first.zip(chosen) {
        order.swap(first, chosen);
    }
}

/// Rewrites segments of one log. Its clones go to the threads that may block.
#[derive(Clone)]
struct Rewriter {
    backend: Arc<ClusterBackend>,
    log: Arc<AppliedLog>,
    temporary: TemporaryBytes,
    fetched_bytes: u64,
    /// These peers are asked last, since each call may wait for its timeout.
    unresponsive: Vec<RepairSource>,
}

impl Rewriter {
    fn replica(&self) -> &Replica {
        self.backend.member.consensus.replica()
    }

    /// Rewrites a segment. If the peer has purged delete markers from it, this first replaces the earlier segments that
    /// may still have the deleted values. Each of those is a repair of its own, so a crash may come between any two.
    async fn rewrite_with_earlier(
        &mut self,
        offset: Offset,
        sources: &[RepairSource],
    ) -> Result<(), RepairError> {
        let earlier = match self.rewrite(offset, sources).await {
            Err(RepairError::NeedsEarlierSegments(earlier)) => earlier,
            result => return result.map(drop),
        };
        let mut own_last = sources.to_vec();
        own_last.sort_by_key(|source| *source == RepairSource::Own);
        for base in earlier {
            let mut next = Some(base);
            while let Some(start) = next {
                next = self.rewrite(start, &own_last).await?;
            }
            let log = self.log.name.as_str();
            tracing::info!(log, segment = base.0, "replaced a segment, to repair a later one");
        }
        self.rewrite(offset, &own_last).await.map(drop)
    }

    /// Returns where the rest of the segment begins, if its pack has ended early.
    async fn rewrite(
        &mut self,
        offset: Offset,
        sources: &[RepairSource],
    ) -> Result<Option<Offset>, RepairError> {
        let result = self.write_and_commit(offset, sources).await;
        // A measurement of the disk holds this lock while it waits for the disk.
        self.blocking(|it| {
            it.set_temporary_bytes(0);
            result
        })
        .await
    }

    async fn write_and_commit(
        &mut self,
        offset: Offset,
        sources: &[RepairSource],
    ) -> Result<Option<Offset>, RepairError> {
        // Without a quorum the last step would fail, so nothing is fetched.
        self.catch_up().await?;
        let begin = move |it: &mut Rewriter| it.replica().begin_repair(&it.log, offset, now_us());
        let mut repair = self.blocking(begin).await?;
        let mut sources = sources.to_vec();
        while !repair.missing().is_empty() {
            repair = self.add_part(repair, &mut sources).await?;
        }
        // A peer may have left out records for truncations and successors that this node hasn't applied yet.
        let caught_up = self.catch_up().await;
        self.blocking(move |it| {
            caught_up?;
            let repaired = repair.finish(&mut *it)?;
            let protection = |open: &Log, entry: &LogEntry, limit: Offset| {
                find_protection(&it.backend, open, entry, limit)
            };
            it.replica().commit_repair(&it.log, repaired, now_us(), &protection)
        })
        .await
    }

    async fn catch_up(&self) -> Result<(), RepairError> {
        self.backend.wait_for_read_index().await.map_err(of_read_index)
    }

    /// Adds the next part from the first source that has one which fits. If that is a peer, it becomes the first of the
    /// peers, because a damaged one would search its damage again for each part.
    async fn add_part(
        &mut self,
        mut repair: SegmentRepair,
        order: &mut [RepairSource],
    ) -> Result<SegmentRepair, RepairError> {
        let offset = repair.missing().start;
        let mut sources = order.to_vec();
        sources.sort_by_key(|source| self.unresponsive.contains(source));

        let mut causes = String::new();
        let mut misfit = None;
        let mut is_lost = !self.replica().awaits_confirmation(self.log.id, offset);
        for source in sources {
            let fetched = self.fetch(source, repair.missing(), repair.min_compacted_to()).await;
            let of_peer = match fetched {
                Ok(of_peer) => of_peer,
                Err(status) => {
                    let lacks_it = |peer| lacks_record(&self.backend.member, peer, &status);
                    is_lost &= matches!(source, RepairSource::Peer(peer) if lacks_it(peer));
                    causes += &format!(" ({}: {})", self.name_of(source), status.message());
                    continue;
                }
            };

            is_lost &= source == RepairSource::Own;
            let added;
            (repair, added) = self.blocking(move |it| it.try_part(repair, of_peer)).await?;
            match added {
                Ok(()) => {
                    prefer(order, source);
                    return Ok(repair);
                }
                Err(RepairError::Unreadable(_)) => {}
                Err(RepairError::OtherRecord(offset)) => {
                    misfit = Some(RepairError::Diverged { peer: self.name_of(source), offset });
                    break;
                }
                // Another order of the sources can overcome that failure, so it is the one to report.
                Err(_) if matches!(misfit, Some(RepairError::MixedCompaction)) => {}
                Err(error) => misfit = Some(error),
            }
        }

        let failure =
            if is_lost { self.loss(&repair) } else { RepairError::NoSource { offset, causes } };
        // Deleting the file may block.
        self.blocking(move |_| {
            drop(repair);
            Err(misfit.unwrap_or(failure))
        })
        .await
    }

    /// The failure if every member has answered that it lacks the next part.
    fn loss(&self, repair: &SegmentRepair) -> RepairError {
        let missing = repair.missing();
        let server = self.backend.state.config.grpc_address.as_deref().unwrap_or("ADDRESS");
        let restore = if self.log.name.is_default() {
            "if a backup or a bucket has it, restore the cluster from there".to_owned()
        } else {
            remedy::restore_topic(&self.log.name.topic_name(), server)
        };
        RepairError::Lost {
            offset: missing.start,
            restore,
            truncation: format!(
                "proglog --log {} truncate --before {} --server {server}",
                self.log.name.alone(),
                missing.end
            ),
            is_compacted: self.replica().settings(&self.log.name).compact,
        }
    }

    /// A peer's frames for the next part; `None` for this node's own.
    async fn fetch(
        &mut self,
        source: RepairSource,
        range: Range<Offset>,
        min_compacted_to: Offset,
    ) -> Result<Option<Frames>, Status> {
        let RepairSource::Peer(peer) = source else { return Ok(None) };
        // The request names no snapshot, because that would pause the compaction for which the repair may wait.
        let mut request = frames_request(self.log.id, range);
        request.min_compacted_to = min_compacted_to.0;
        let response = peer_copy::fetch_frames(&self.backend.member, peer, request).await;
        let fetched = response.map(Frames::from);
        match &fetched {
            Ok(frames) => self.fetched_bytes += frames.bytes.len() as u64,
            // The peer is damaged only at this offset.
            Err(status) if status.code() == Code::DataLoss => {}
            Err(_) => self.unresponsive.push(source),
        }
        fetched.map(Some)
    }

    /// Adds and writes a part. The inner error concerns only the part's source, and has left the repair as it was.
    fn try_part(
        &mut self,
        mut repair: SegmentRepair,
        of_peer: Option<Frames>,
    ) -> Result<(SegmentRepair, Result<(), RepairError>), RepairError> {
        if self.check(PackProgress::default()).is_break() {
            return Err(RepairError::ReceivingSnapshot);
        }
        let added = self.replica().extend_repair(&self.log, &mut repair, of_peer);
        match added {
            Ok(()) => repair.flush(self)?,
            Err(error) if !error.is_about_source() => return Err(error),
            Err(_) => {}
        }
        Ok((repair, added))
    }

    fn name_of(&self, source: RepairSource) -> String {
        let RepairSource::Peer(peer) = source else {
            return self.backend.state.config.name.clone();
        };
        self.backend.member.consensus.peer(peer).unwrap_or_default().name
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Rewriter) -> Result<T, RepairError> + Send + 'static,
    ) -> Result<T, RepairError> {
        let mut rewriter = self.clone();
        let done = spawn_blocking(move || work(&mut rewriter)).await;
        done.unwrap_or(Err(RepairError::Failed(LogError::Panicked)))
    }
}

impl PassControl for Rewriter {
    /// A snapshot needs the disk and the network more, and may replace the segment anyway.
    fn check(&mut self, _: PackProgress) -> ControlFlow<()> {
        if self.backend.member.receiving.is_copying() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn free_bytes(&mut self) -> u64 {
        let table = &*self.backend.table;
        free_bytes_for_pack(table, &self.backend.state.config.dir, table.lacks_space())
    }

    fn set_temporary_bytes(&mut self, n_bytes: u64) {
        self.temporary.set(n_bytes);
    }
}

// Finds out what is in the way of a repair, so that the status names the true reason and the step that removes it.

/// What keeps a pass from compacting the log up to `limit` now, if anything does.
pub(super) fn find_protection(
    backend: &ClusterBackend,
    open: &Log,
    entry: &LogEntry,
    limit: Offset,
) -> Result<Option<Protection>, LogError> {
    let state = &backend.state;
    if limit_of_compaction(open, entry, limit, state.limits.hold_bytes)? < limit {
        let is_young = entry.settings.first_within_lag(open, now_us())? < limit;
        let last = Offset(limit.0 - 1);
        return Ok(Some(if is_young { Protection::MinimumLag } else { Protection::Hold(last) }));
    }
    let is_paused = state.bucket.as_ref().is_some_and(|served| served.is_compaction_paused());
    Ok(is_paused.then_some(Protection::Upload))
}

/// Why the node couldn't catch up with its cluster.
pub(super) fn of_read_index(error: ServiceError) -> RepairError {
    match error.cause() {
        Some(LogError::NoLeader) => RepairError::NoQuorum,
        Some(full @ LogError::DiskFull { .. }) => RepairError::Failed(full.clone()),
        _ => RepairError::NotCurrent,
    }
}

/// Adds what the log's settings and the disk say about a failed repair of the segment that holds `offset`. Blocks.
pub(super) fn explain(
    backend: &ClusterBackend,
    log: &Arc<AppliedLog>,
    offset: Offset,
    error: RepairError,
) -> RepairError {
    let explained = match &error {
        RepairError::PeersBehind(limit) => why_peers_stay_behind(backend, log, *limit),
        RepairError::NoSpace(pack_bytes) => space_to_free(backend, *pack_bytes),
        RepairError::Failed(failure) if failure.is_full_disk() => {
            let segment = log.segments().into_iter().rfind(|it| it.base_offset <= offset);
            space_to_free(backend, segment.map_or(0, |it| it.store_bytes))
        }
        _ => None,
    };
    explained.unwrap_or(error)
}

/// `None` if the peers' next pass can compact up to `limit`. They have the same settings and holds as this node.
fn why_peers_stay_behind(
    backend: &ClusterBackend,
    log: &Arc<AppliedLog>,
    limit: Offset,
) -> Option<RepairError> {
    let replica = backend.member.consensus.replica();
    let catalog = replica.catalog();
    let entry = catalog.find(&log.name, Some(log.id)).ok()?;
    if !entry.settings.compact {
        return Some(RepairError::CompactionOff { topic: log.name.topic_name() });
    }
    let protection = replica.with_log(log, |open| find_protection(backend, open, entry, limit));
    protection.ok()?.map(RepairError::PeersHeldBack)
}

/// `None` if the disk seems to have the space, as when a quota is in the way.
fn space_to_free(backend: &ClusterBackend, pack_bytes: u64) -> Option<RepairError> {
    // The size is an estimate, and a pack adds a header to each block.
    let with_margin = pack_bytes.saturating_add(pack_bytes / 16);
    let n_bytes = bytes_to_free_for_pack(&*backend.table, &backend.state.config.dir, with_margin);
    (n_bytes > 0).then_some(RepairError::MustFree(n_bytes))
}
