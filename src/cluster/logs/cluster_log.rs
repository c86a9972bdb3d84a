//! One replicated log, as a `CommitLog` for the clients of this node.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::frontend::Frontend;
use crate::cluster::health::{rejection, status};
use crate::cluster::member::outcome::no_leader;
use crate::cluster::member::request::Request;
use crate::cluster::requests::router::{Reply, Submission};
use crate::cluster::requests::{change_router, peer_copy, truncation};
use crate::log::node::replica::AppliedLog;
use crate::log::{
    CommittedLog, Durability, FrameForm, Frames, Log, LogError, LogId, LogName, Offset,
    StoredFeature,
};
use crate::service::reads::{self, LocalCopy};
use crate::service::{
    Append, Batch, Chunk, ClusterChange, ClusterInfo, CommitLog, DiskWatch, Evicted, LogDetails,
    LogInfo, Meter, Packing, PendingAppend, Producer, Record, Records, Retention, ScanLimits,
    ServiceError, allow_peer_copy, wait_for_barrier,
};

/// The problem that a node reports if a read takes too long.
const HANGING_READ: &str = "a read of its records hangs: check its disk";

/// A replicated log, as one node offers it. Appends are forwarded to the leader. Reads are linearizable: they return
/// only records that a quorum has committed, and see everything that was acknowledged before they began.
pub struct ClusterLog {
    frontend: Arc<Frontend>,
    log: Arc<AppliedLog>,
    meter: Meter,
}

impl ClusterLog {
    pub(in crate::cluster) fn new(
        frontend: Arc<Frontend>,
        name: &LogName,
        id: LogId,
    ) -> Result<ClusterLog, LogError> {
        let log = frontend.table.applied(name, id)?;
        let meter = frontend.table.meter(id);
        Ok(ClusterLog { frontend, log, meter })
    }

    /// The log's id. Once that log is deleted, calls fail with `no_such_log`.
    #[must_use]
    pub fn id(&self) -> LogId {
        self.log.id
    }

    /// Whether this node is the leader, as far as it knows.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.frontend.member.consensus.leader() == Some(self.frontend.member.id())
    }

    /// Replaces the way in which the disk is monitored, from the next measurement on. While it is nearly full, this
    /// node rejects records and transfers its leadership.
    ///
    /// # Errors
    /// None.
    pub fn watch_disk(&self, watch: DiskWatch) -> io::Result<()> {
        self.frontend.member.disk.set_watch(watch);
        Ok(())
    }

    /// Starts to remove the old segments of all logs whenever this node is the leader; the removal is replicated.
    /// `retention` is for logs without settings of their own. The cluster's status warns if nodes have different
    /// limits.
    ///
    /// # Errors
    /// The system can't start a thread.
    pub fn retain(&self, retention: Retention) -> io::Result<()> {
        self.frontend.retain(retention)
    }

    /// Starts to compress and compact this node's copies of all logs, as their settings and `packing` demand.
    ///
    /// # Errors
    /// The system can't start a thread.
    pub fn pack(&self, packing: Packing) -> io::Result<()> {
        self.frontend.pack(packing)
    }

    /// Completes the accepted requests, transfers leadership, and closes all logs of the node. A second call returns at
    /// once.
    ///
    /// # Errors
    /// The error of closing a log.
    pub async fn close(&self) -> Result<(), ServiceError> {
        self.frontend.close().await
    }

    /// Reports damage if `error` means that the local copy is unreadable, and returns whether it does.
    fn note_damage(&self, error: &ServiceError) -> bool {
        let replica = self.frontend.member.consensus.replica();
        match error {
            ServiceError::Corrupt(corruption) => {
                replica.note_damage(&self.log, &LogError::Corrupt(corruption.clone()))
            }
            ServiceError::Io(error)
            | ServiceError::Failed(
                error @ (LogError::NodeDamaged { .. } | LogError::OutcomesDamaged { .. }),
            ) => replica.note_damage(&self.log, error),
            _ => return false,
        }
        true
    }

    /// The log start offset, as far as this node knows.
    fn log_start(&self) -> Offset {
        self.frontend.member.consensus.replica().log_start(&self.log)
    }

    async fn wait_for_read_index(&self) -> Result<(), ServiceError> {
        let frontend = Arc::clone(&self.frontend);
        wait_for_barrier(async move { frontend.wait_for_read_index().await }).await?;
        Ok(self.log.check_exists()?)
    }
}

// This is part of the released interface.
impl Drop for ClusterLog {
    /// The node's last log stops it as a crash would, unless it was closed.
    fn drop(&mut self) {}
}

impl LocalCopy for ClusterLog {
    const HAS_PEERS: bool = true;

    async fn submit_append(&self, append: Append) -> Result<PendingAppend, ServiceError> {
        match &self.frontend.health.borrow().rejection {
            // A leader may be elected before the batch's deadline.
            None | Some(ServiceError::Failed(LogError::NoLeader)) => {}
            Some(rejection) => return Err(rejection.clone()),
        }
        // The leader checks this again. But a Kafka connection has to know before it submits its next batch.
        self.frontend.member.sequencer.pauses.check(&self.log.name, self.log.id)?;
        let queue = &self.frontend.queue;
        let deadline = Submission::deadline();
        let (ticket, pending) = queue.admit(append.size, self.meter.start()).await?;
        let log = (self.log.name.clone(), self.log.id);
        let request = Arc::new(Request::Append { log, append });
        let reply = Reply::Append(ticket, self.meter.clone());
        let wait = self.frontend.state.vitals.waits.begin_request();
        queue.send(Submission { request, deadline, reply, wait })?;
        Ok(pending)
    }

    fn meter(&self) -> &Meter {
        &self.meter
    }

    fn readable(&self) -> Range<Offset> {
        self.log_start()..self.log.stable_offset()
    }

    fn evicted(&self) -> Result<Option<Evicted>, LogError> {
        let first_local = self.log.extent().first_local;
        let catalog = self.frontend.member.consensus.replica().catalog();
        Ok(Evicted::of(
            (&self.log.name, self.log.id),
            first_local,
            &catalog,
            self.frontend.state.bucket.get(),
        ))
    }

    async fn with_records<T: Send + 'static>(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        self.frontend.member.check_not_diverged()?;
        let replica = Arc::clone(self.frontend.member.consensus.replica());
        let log = Arc::clone(&self.log);
        let wait = self.frontend.state.vitals.waits.begin(HANGING_READ);
        let read = move || {
            // The wait goes on if the client gives up.
            let _wait = wait;
            replica.with_log(&log, |log| work(&log.committed()))
        };
        Frontend::blocking(read).await
    }

    async fn frames_as(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, ServiceError> {
        self.read_barrier(Some(range.start)).await?;
        let wanted = range.clone();
        let local = self.with_records(move |log| log.readable_frames(wanted, form)).await;
        reads::frames(self, range, local).await
    }

    fn blocking_with_records(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<(), LogError>,
    ) -> Result<(), ServiceError> {
        self.frontend.member.check_not_diverged()?;
        let _wait = self.frontend.state.vitals.waits.begin(HANGING_READ);
        let replica = self.frontend.member.consensus.replica();
        Ok(replica.with_log(&self.log, |log| work(&log.committed()))?)
    }

    /// "Out of range" names the end of the log, and an open transaction may have ended. So only a record below this
    /// node's stable offset needs no read index.
    async fn read_barrier(&self, offset: Option<Offset>) -> Result<(), ServiceError> {
        let stable = self.log_start()..self.log.stable_offset();
        if offset.is_some_and(|offset| stable.contains(&offset)) {
            return Ok(());
        }
        self.wait_for_read_index().await
    }

    async fn peer_copy(
        &self,
        from: Offset,
        limits: ScanLimits,
        error: &ServiceError,
    ) -> Option<Chunk> {
        self.note_damage(error).then_some(())?;
        allow_peer_copy().await;

        let member = &self.frontend.member;
        // The outcomes are read after the stable offset, so they have decided all records below it.
        let rest = from..self.log.stable_offset();
        let own = self.with_records(|log| Ok((log.pack_status(), log.outcomes()))).await.ok();
        let is_compacted = member.consensus.replica().settings(&self.log.name).compact
            || own.as_ref().is_some_and(|(packs, _)| packs.compacted_to > Offset(0));

        if is_compacted {
            let (packs, outcomes) = own?;
            let own = (&packs, &*outcomes);
            return peer_copy::scan_from_peer(member, self.log.id, rest, own, limits).await;
        }

        // A damaged stored batch or a lost part of a file has thousands of records, which would take a call each.
        let catalog = member.consensus.replica().catalog();
        let is_part_lost = matches!(error, ServiceError::Corrupt(found) if found.reason.is_loss());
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

    fn explain_gap(&self, offset: Offset) -> LogError {
        let catalog = self.frontend.member.consensus.replica().catalog();
        match catalog.get(&self.log.name) {
            Ok(log) if !log.settings.compact && log.numbers.n_aborts() > 0 => {
                LogError::Aborted { offset }
            }
            _ => LogError::Compacted { offset },
        }
    }
}

impl CommitLog for ClusterLog {
    async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        self.submit_append(Append::new(Records::Separate(batch), None)).await
    }

    async fn submit_as(
        &self,
        batch: Batch,
        producer: Producer,
    ) -> Result<PendingAppend, ServiceError> {
        self.submit_append(Append::new(Records::Separate(batch), Some(producer))).await
    }

    async fn read(&self, offset: Offset) -> Result<Record, ServiceError> {
        reads::read(self, offset).await
    }

    async fn scan(&self, from: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError> {
        reads::scan(self, from, limits).await
    }

    async fn frames(&self, range: Range<Offset>) -> Result<Frames, ServiceError> {
        self.frames_as(range, FrameForm::Expanded).await
    }

    async fn saved_producers(&self) -> Result<Vec<u8>, ServiceError> {
        let replica = Arc::clone(self.frontend.member.consensus.replica());
        let log = Arc::clone(&self.log);
        Frontend::blocking(move || replica.with_log(&log, Log::saved_producers)).await
    }

    async fn outcomes(&self) -> Result<Vec<u8>, ServiceError> {
        self.wait_for_read_index().await?;
        let replica = Arc::clone(self.frontend.member.consensus.replica());
        let log = Arc::clone(&self.log);
        Frontend::blocking(move || {
            replica.with_log(&log, |open| replica.export_outcomes(&log.name, open))
        })
        .await
    }

    fn append_offset(&self) -> Offset {
        self.log.extent().append_offset
    }

    async fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, ServiceError> {
        reads::offset_at_time(self, timestamp_us).await
    }

    async fn wait_for(&self, offset: Offset) -> Result<(), ServiceError> {
        let mut changes = self.frontend.member.consensus.watch_log(self.log.id);
        let reached = async {
            loop {
                self.log.check_exists()?;
                if self.log.stable_offset() > offset {
                    return Ok(());
                }
                changes.changed().await.map_err(|_| ServiceError::Closed)?;
            }
        };
        tokio::select! {
            biased;
            reached = reached => reached,
            reason = self.frontend.cut_off() => Err(reason),
        }
    }

    async fn truncate_before(&self, offset: Offset) -> Result<Offset, ServiceError> {
        self.wait_for_read_index().await?;
        let next = self.log.extent().append_offset;
        let member = &self.frontend.member;
        if offset > next {
            return Err(ServiceError::OutOfRange { offset, lowest: self.log_start(), next });
        }
        let leader = member.consensus.leader().ok_or_else(no_leader)?;
        let lowest =
            truncation::truncate_at(&self.frontend.state, member, leader, &self.log, offset)
                .await?;
        // The client's next request to this node must see the truncation.
        self.frontend.wait_for_read_index().await?;
        Ok(lowest)
    }

    fn unready(&self) -> Option<ServiceError> {
        self.frontend.health.borrow().unready.clone()
    }

    async fn refused(&self) -> ServiceError {
        let mut health = self.frontend.health.subscribe();
        let health = health.wait_for(|health| health.unready.is_some()).await;
        health.ok().and_then(|health| health.unready.clone()).unwrap_or(ServiceError::Closed)
    }

    async fn ready(&self) {
        // This fails only if the sender is dropped, which `self` keeps.
        let _ = self.frontend.health.subscribe().wait_for(|health| health.unready.is_none()).await;
    }

    fn info(&self) -> LogInfo {
        let lowest = self.log_start();
        let next = self.log.stable_offset();
        let member = &self.frontend.member;
        let own_limit = member.consensus.replica().settings(&self.log.name).max_record_bytes;
        let limit = self.frontend.state.config.log.max_record_bytes;
        LogInfo {
            lowest,
            next,
            committed: next,
            durability: Durability::Fsync,
            max_record_bytes: own_limit.unwrap_or(limit).min(limit),
            refusal: self.frontend.health.borrow().rejection.clone(),
            disk: member.disk.usage(),
        }
    }

    async fn latest_info(&self) -> Result<LogInfo, ServiceError> {
        self.wait_for_read_index().await?;
        Ok(self.info())
    }

    fn cluster(&self) -> Option<ClusterInfo> {
        Some(status::describe(&self.frontend.state))
    }

    fn is_replicated(&self) -> bool {
        true
    }

    async fn change_cluster(&self, change: ClusterChange) -> Result<(), String> {
        if let Some(rejection) = self.info().refusal.filter(rejection::is_final) {
            return Err(rejection.to_string());
        }
        change_router::route(&self.frontend.state, &self.frontend.member, change.into()).await
    }

    async fn info_or_refusal(&self) -> Result<LogInfo, ServiceError> {
        let info = self.info();
        if info.refusal.is_some() { Ok(info) } else { self.latest_info().await }
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        let replica = Arc::clone(self.frontend.member.consensus.replica());
        let local = self.with_records(move |log| {
            Ok(LogDetails::of(log.ends()?, &log.segments(), replica.recovery()))
        });
        Ok(reads::details(self, local.await?))
    }
}
