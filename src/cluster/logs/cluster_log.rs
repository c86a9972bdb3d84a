//! A node's copy of one replicated log. Appends are forwarded to the leader, and reads wait for a read index.

use std::ops::Range;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::cluster_backend::ClusterBackend;
use crate::cluster::member::outcome::no_leader;
use crate::cluster::member::request::LeaderRequest;
use crate::cluster::requests::router::{self, Submission};
use crate::cluster::requests::{peer_copy, truncation};
use crate::error::StableCode;
use crate::log::node::replica::AppliedLog;
use crate::log::{Durability, Log, LogError, LogId, LogName, Offset, StoredFeature};
use crate::service::{
    Append, Chunk, Evicted, LogCopy, LogDetails, LogInfo, LogWork, Meter, PendingAppend, Reply,
    ScanLimits, ServiceError, allow_peer_copy, wait_for_barrier,
};

/// The problem that a node reports if a read takes too long.
const HANGING_READ: &str = "a read of its records hangs: check its disk";

pub(in crate::cluster) struct ClusterLog {
    backend: Arc<ClusterBackend>,
    log: Arc<AppliedLog>,
    meter: Meter,
}

impl ClusterLog {
    pub(in crate::cluster) fn new(
        backend: Arc<ClusterBackend>,
        name: &LogName,
        id: LogId,
    ) -> Result<ClusterLog, LogError> {
        let log = backend.table.applied(name, id)?;
        let meter = backend.table.meter(id);
        Ok(ClusterLog { backend, log, meter })
    }

    /// Reports damage if `error` means that the local copy is unreadable, and returns whether it does.
    fn note_damage(&self, error: &ServiceError) -> bool {
        let replica = self.backend.member.consensus.replica();
        let Some(
            damage @ (LogError::Corrupt(_) | LogError::Io { .. } | LogError::NodeDamaged { .. }),
        ) = error.cause()
        else {
            return false;
        };
        replica.note_damage(&self.log, damage);
        true
    }

    /// The log start offset, as far as this node knows.
    fn log_start(&self) -> Offset {
        self.backend.member.consensus.replica().log_start(&self.log)
    }

    async fn wait_for_read_index(&self) -> Result<(), ServiceError> {
        let backend = Arc::clone(&self.backend);
        wait_for_barrier(async move { backend.wait_for_read_index().await }).await?;
        Ok(self.log.check_exists()?)
    }

    /// Calls `work` with the open log, on a thread that may block.
    async fn query<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Log) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        self.backend.member.check_not_diverged()?;
        let replica = Arc::clone(self.backend.member.consensus.replica());
        let log = Arc::clone(&self.log);
        let wait = self.backend.state.health_state.waits.begin(HANGING_READ);
        let read = move || {
            // The wait goes on if the client gives up.
            let _wait = wait;
            replica.with_log(&log, work)
        };
        ClusterBackend::blocking(read).await
    }

    async fn chunk_of_peer(
        &self,
        from: Offset,
        limits: ScanLimits,
        error: &ServiceError,
    ) -> Option<Chunk> {
        self.note_damage(error).then_some(())?;
        allow_peer_copy().await;

        let member = &self.backend.member;
        // The outcomes are read after the stable offset, so they have decided all records below it.
        let rest = from..self.log.stable_offset();
        let own = self.query(|log| {
            let records = log.committed();
            Ok((records.pack_status(), records.outcomes()))
        });
        let own = own.await.ok();
        let is_compacted = member.consensus.replica().settings(&self.log.name).compact
            || own.as_ref().is_some_and(|(packs, _)| packs.compacted_to > Offset(0));

        if is_compacted {
            let (packs, outcomes) = own?;
            let own = (&packs, &*outcomes);
            return peer_copy::scan_from_peer(member, self.log.id, rest, own, limits).await;
        }

        // A damaged stored batch or a lost part of a file has thousands of records, which would take a call each.
        let catalog = member.consensus.replica().catalog();
        let is_part_lost =
            matches!(error.cause(), Some(LogError::Corrupt(found)) if found.reason.is_loss());
        if (catalog.uses(StoredFeature::CompressedBatches)
            || catalog.uses(StoredFeature::UncompressedBatches)
            || is_part_lost)
            && let Some((packs, outcomes)) = &own
            && let Some(chunk) =
                peer_copy::scan_from_peer(member, self.log.id, rest, (packs, outcomes), limits)
                    .await
        {
            return Some(chunk);
        }

        peer_copy::read_from_peer(member, self.log.id, from).await
    }
}

impl LogCopy for ClusterLog {
    fn info(&self) -> LogInfo {
        let lowest = self.log_start();
        let next = self.log.stable_offset();
        let member = &self.backend.member;
        let own_limit = member.consensus.replica().settings(&self.log.name).max_record_bytes;
        let limit = self.backend.state.config.log.max_record_bytes;
        LogInfo {
            lowest,
            next,
            committed: next,
            durability: Durability::Fsync,
            max_record_bytes: own_limit.unwrap_or(limit).min(limit),
            refusal: self.backend.health.borrow().rejection.clone(),
            disk: member.disk.usage(),
        }
    }

    fn readable(&self) -> Range<Offset> {
        self.log_start()..self.log.stable_offset()
    }

    fn append_offset(&self) -> Offset {
        self.log.extent().append_offset
    }

    fn meter(&self) -> &Meter {
        &self.meter
    }

    fn evicted(&self) -> Result<Option<Evicted>, LogError> {
        let first_local = self.log.extent().first_local;
        let catalog = self.backend.member.consensus.replica().catalog();
        let bucket = self.backend.state.bucket.as_ref();
        Ok(Evicted::of((&self.log.name, self.log.id), first_local, &catalog, bucket))
    }

    fn submit_append(&self, append: Append) -> Reply<'_, PendingAppend> {
        Box::pin(async move {
            match &self.backend.health.borrow().rejection {
                // A leader may be elected before the batch's deadline.
                None | Some(ServiceError { code: StableCode::NoLeader, .. }) => {}
                Some(rejection) => return Err(rejection.clone()),
            }
            // The leader checks this again. But a Kafka connection has to know before it submits its next batch.
            self.backend.member.sequencer.pauses.check(&self.log.name, self.log.id)?;
            let queue = &self.backend.queue;
            let deadline = Submission::deadline();
            let (ticket, pending) = queue.admit(append.size, self.meter.start()).await?;
            let log = (self.log.name.clone(), self.log.id);
            let request = Arc::new(LeaderRequest::Append { log, append });
            let reply = router::Reply::Append(ticket, self.meter.clone());
            let wait = self.backend.state.health_state.waits.begin_request();
            queue.send(Submission { request, deadline, reply, wait })?;
            Ok(pending)
        })
    }

    fn truncate_before(&self, offset: Offset) -> Reply<'_, Offset> {
        Box::pin(async move {
            self.wait_for_read_index().await?;
            let next = self.log.extent().append_offset;
            let member = &self.backend.member;
            if offset > next {
                return Err(LogError::OutOfRange { offset, lowest: self.log_start(), next }.into());
            }
            let leader = member.consensus.leader().ok_or_else(no_leader)?;
            let lowest =
                truncation::truncate_at(&self.backend.state, member, leader, &self.log, offset)
                    .await?;
            // The client's next request to this node must see the truncation.
            self.backend.wait_for_read_index().await?;
            Ok(lowest)
        })
    }

    fn wait_for(&self, offset: Offset) -> Reply<'_, ()> {
        Box::pin(async move {
            let mut changes = self.backend.member.consensus.log.watch(self.log.id);
            let reached = async {
                loop {
                    self.log.check_exists()?;
                    if self.log.stable_offset() > offset {
                        return Ok(());
                    }
                    changes.changed().await.map_err(|_| ServiceError::closed())?;
                }
            };
            tokio::select! {
                biased;
                reached = reached => reached,
                reason = self.backend.cut_off() => Err(reason),
            }
        })
    }

    fn with_log(&self, work: LogWork) -> Reply<'_, ()> {
        Box::pin(self.query(work))
    }

    fn blocking_with_log(
        &self,
        work: &mut dyn FnMut(&Log) -> Result<(), LogError>,
    ) -> Result<(), ServiceError> {
        self.backend.member.check_not_diverged()?;
        let _wait = self.backend.state.health_state.waits.begin(HANGING_READ);
        let replica = self.backend.member.consensus.replica();
        Ok(replica.with_log(&self.log, work)?)
    }

    fn details(&self) -> Reply<'_, LogDetails> {
        let replica = Arc::clone(self.backend.member.consensus.replica());
        Box::pin(self.query(move |log| {
            let records = log.committed();
            Ok(LogDetails::of(records.ends()?, &records.segments(), replica.recovery()))
        }))
    }

    fn outcomes(&self) -> Reply<'_, Vec<u8>> {
        let replica = Arc::clone(self.backend.member.consensus.replica());
        let name = self.log.name.clone();
        Box::pin(self.query(move |log| replica.export_outcomes(&name, log)))
    }

    /// "Out of range" names the end of the log, and an open transaction may have ended. So only a record below this
    /// node's stable offset needs no read index.
    fn read_barrier(&self, offset: Option<Offset>) -> Option<Reply<'_, ()>> {
        if offset.is_some_and(|offset| self.readable().contains(&offset)) {
            return None;
        }
        Some(Box::pin(self.wait_for_read_index()))
    }

    fn peer_copy<'a>(
        &'a self,
        from: Offset,
        limits: ScanLimits,
        error: &'a ServiceError,
    ) -> BoxFuture<'a, Option<Chunk>> {
        Box::pin(self.chunk_of_peer(from, limits, error))
    }
}
