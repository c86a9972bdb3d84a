//! The replicated log, as a `CommitLog` for the clients of this node.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::health::monitor::{self, Health};
use super::health::{disk_monitor, metrics, rejection, status};
use super::member::append_result::no_leader;
use super::member::local_member::Member;
use super::member::node_state::NodeState;
use super::peers::channels::Lane;
use super::raft::Visible;
use super::requests::append_router::{AppendRouter, LEADER_WAIT};
use super::requests::read_index::ReadIndex;
use super::requests::retention::LeaderLog;
use super::requests::{change_router, peer_copy};
use super::runtime::machine::spawn_blocking;
use crate::log::member::MemberLog;
use crate::log::{CommittedLog, Durability, LogError, Offset};
use crate::service::{
    Background, Batch, Chunk, ClusterChange, ClusterInfo, CommitLog, DiskWatch, LocalLogConfig,
    LogDetails, LogInfo, Meter, PendingAppend, Queue, RETENTION_TICK, Record, Retention,
    RetentionEnforcer, ScanLimits, ServiceError, read_chunk,
};
use crate::telemetry::Metrics;
use crate::wire::peers::{self, TruncateRequest};

/// How often the commit index is saved for readers in other processes.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// The replicated log, as one node offers it. Appends are forwarded to the leader. Reads are linearizable: they return
/// only records that a quorum has committed, and see everything that was acknowledged before they began.
pub struct ClusterLog {
    state: Arc<NodeState>,
    member: Member,
    max_record_bytes: u64,
    queue: Queue,
    read_index: ReadIndex,
    meter: Meter,
    health: watch::Sender<Health>,
    /// Ends when the last batch has its result.
    router: Mutex<Option<JoinHandle<()>>>,
    tasks: [JoinHandle<()>; 3],
    /// The threads for retention and for the disk monitor.
    threads: Background,
}

impl ClusterLog {
    pub(super) fn new(
        state: Arc<NodeState>,
        member: Member,
        max_record_bytes: u64,
        metrics: Option<&Arc<Metrics>>,
    ) -> ClusterLog {
        let (queue, waiting) = Queue::new(&LocalLogConfig::default(), LEADER_WAIT);
        let meter = Meter::new(metrics);
        let router = AppendRouter::new(member.clone(), meter.clone()).run(waiting);
        let router = member.consensus.spawn(router);
        let health = watch::Sender::new(Health::unavailable(no_leader()));
        let tasks = [
            tokio::spawn(monitor::monitor(Arc::clone(&state), member.clone(), health.clone())),
            tokio::spawn(rejection::probe_free_space(member.consensus.clone())),
            tokio::spawn(save_committed(Arc::clone(member.consensus.member()))),
        ];
        if let Some(metrics) = metrics {
            metrics::watch_log(metrics, &member, health.subscribe());
            metrics::watch(metrics, &state, health.subscribe());
        }
        let read_index = ReadIndex::new(member.clone());
        let router = Mutex::new(Some(router));
        ClusterLog {
            state,
            member,
            max_record_bytes,
            queue,
            read_index,
            meter,
            health,
            router,
            tasks,
            threads: Background::default(),
        }
    }

    /// Whether this node is the leader, as far as it knows.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.member.consensus.leader() == Some(self.member.id())
    }

    /// Starts to monitor the disk. While it is nearly full, this node rejects records and transfers its leadership.
    ///
    /// # Errors
    /// The system can't start a thread.
    pub fn watch_disk(&self, watch: DiskWatch) -> io::Result<()> {
        let (member, runtime, pause) = (self.member.clone(), Handle::current(), watch.pause);
        let work = move || disk_monitor::check(&member, &watch, &runtime);
        self.threads.start("proglog-disk", pause, work)
    }

    /// Starts to remove old segments according to `retention` whenever this node is the leader; the removal is
    /// replicated. The cluster's status warns if nodes have different limits.
    ///
    /// # Errors
    /// The system can't start a thread.
    pub fn retain(&self, retention: Retention) -> io::Result<()> {
        let max_age_ms =
            retention.max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        let _ = self
            .state
            .retention
            .set(peers::Retention { max_age_ms, max_bytes: retention.max_bytes });
        if retention.keeps_all() {
            return Ok(());
        }
        let log = LeaderLog { member: self.member.clone(), runtime: Handle::current() };
        let mut enforcer = RetentionEnforcer::default();
        self.threads.start("proglog-retain", RETENTION_TICK, move || enforcer.tick(&log, retention))
    }

    /// This node's committed records.
    fn records(&self) -> &CommittedLog {
        self.member.consensus.member().records()
    }

    fn visible(&self) -> Visible {
        *self.member.consensus.visible().borrow()
    }

    /// Runs disk I/O on the runtime's blocking pool.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let records = self.records().clone();
        match spawn_blocking(move || work(&records)).await {
            Ok(done) => done.map_err(ServiceError::from),
            Err(error) => Err(ServiceError::Internal { message: error.to_string() }),
        }
    }

    /// Fetches the record at `offset` from a peer, if `error` means that the local copy is unreadable.
    async fn copy_of(&self, offset: Offset, error: &ServiceError) -> Option<Record> {
        match error {
            ServiceError::Corrupt(damage) => {
                self.member.links.damage.note(&LogError::Corrupt(damage.clone()));
            }
            ServiceError::Io(error) => self.member.links.damage.note(error),
            _ => return None,
        }
        peer_copy::read_from_peer(&self.member, offset).await
    }

    /// Waits until this node has applied the leader's read index. Fails at once if it can't catch up any more.
    async fn wait_for_read_index(&self) -> Result<(), ServiceError> {
        if self.state.is_removed() {
            return Err(ServiceError::Failed(LogError::Removed));
        }
        let rejection = self.health.borrow().rejection.clone();
        match rejection {
            Some(rejection) if rejection::is_final(&rejection) => Err(rejection),
            Some(rejection @ ServiceError::DiskFull(_))
                if self.member.consensus.waits_for_free_space() =>
            {
                Err(rejection)
            }
            _ => self.read_index.wait().await,
        }
    }

    /// Waits for a read index unless this node has the record: "out of range" names the end of the log, which must not
    /// be stale.
    async fn wait_unless_local(&self, offset: Offset) -> Result<(), ServiceError> {
        let local = self.records().lowest_offset()..self.visible().next_offset;
        if local.contains(&offset) { Ok(()) } else { self.wait_for_read_index().await }
    }

    /// Returns once this node has been leaderless for so long that a quorum may be committing without it. A tailing
    /// reader here would wait forever.
    async fn partitioned(&self) {
        let mut health = self.health.subscribe();
        let has_no_leader = |health: &Health| {
            matches!(health.unready, Some(ServiceError::Failed(LogError::NoLeader)))
        };
        loop {
            // This fails only if the sender is dropped, which `self` keeps.
            let _ = health.wait_for(has_no_leader).await;
            // A node that has just started may not have heard from the leader yet.
            if timeout(LEADER_WAIT, self.member.consensus.wait_for_leader()).await.is_err() {
                return;
            }
            let _ = health.changed().await;
        }
    }

    /// Completes the accepted appends, transfers leadership, and closes the log. A second call returns at once.
    ///
    /// # Errors
    /// The error of closing the log.
    pub async fn close(&self) -> Result<(), ServiceError> {
        let Some(router) = self.router.lock().await.take() else { return Ok(()) };
        self.queue.close();
        let threads = self.threads.take();
        // Dropping a thread waits for its work.
        let _ = spawn_blocking(move || drop(threads)).await;
        // It fails only if it panicked, which has been reported.
        let _ = router.await;
        self.tasks.iter().for_each(JoinHandle::abort);
        self.health.send_modify(|health| {
            (health.rejection, health.unready) =
                (Some(ServiceError::Closed), Some(ServiceError::Closed));
        });
        self.member.transfer_leadership().await;
        self.member.consensus.close().await.map_err(ServiceError::from)
    }
}

impl Drop for ClusterLog {
    /// Stops everything as a crash would, unless the log was closed.
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
        if let Some(router) = self.router.get_mut() {
            router.abort();
            self.member.consensus.abort();
        }
    }
}

impl CommitLog for ClusterLog {
    async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        match &self.health.borrow().rejection {
            // A leader may be elected before the batch's deadline.
            None | Some(ServiceError::Failed(LogError::NoLeader)) => {}
            Some(rejection) => return Err(rejection.clone()),
        }
        self.queue.push(batch, self.meter.start()).await
    }

    async fn read(&self, offset: Offset) -> Result<Record, ServiceError> {
        let started = self.meter.start();
        self.wait_unless_local(offset).await?;
        let mut read = self.blocking(move |log| log.read(offset)).await.map(Record::from);
        if let Err(error) = &read
            && let Some(copy) = self.copy_of(offset, error).await
        {
            read = Ok(copy);
        }
        self.meter.read(started, &read);
        read
    }

    async fn scan(&self, from: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError> {
        let started = self.meter.start();
        self.wait_unless_local(from).await?;
        // A chunk ends before a damaged record, and the next one begins with a copy of it.
        let strict = ScanLimits { skips_corrupt: false, ..limits };
        let mut chunk = self.blocking(move |log| read_chunk(log.scan(from)?, &strict)).await;
        if let Err(error) = &chunk {
            if let Some(copy) = self.copy_of(from, error).await {
                chunk = Ok(Chunk { next: from.next(), records: vec![copy], missing: Vec::new() });
            } else if limits.skips_corrupt {
                chunk = self.blocking(move |log| read_chunk(log.scan(from)?, &limits)).await;
            }
        }
        self.meter.scanned(started, &chunk);
        chunk
    }

    async fn wait_for(&self, offset: Offset) -> Result<(), ServiceError> {
        let mut visible = self.member.consensus.visible();
        let mut health = self.health.subscribe();
        let is_final = |health: &Health| health.rejection.as_ref().is_some_and(rejection::is_final);
        tokio::select! {
            reached = visible.wait_for(|visible| visible.next_offset > offset) => {
                reached.map(drop).map_err(|_| ServiceError::Closed)
            }
            rejected = health.wait_for(is_final) => {
                Err(rejected.ok().and_then(|health| health.rejection.clone()).unwrap_or(ServiceError::Closed))
            }
            () = self.partitioned() => Err(no_leader()),
        }
    }

    async fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, ServiceError> {
        self.wait_for_read_index().await?;
        self.blocking(move |log| log.offset_at_time(timestamp_us)).await
    }

    async fn truncate_before(&self, offset: Offset) -> Result<Offset, ServiceError> {
        self.wait_for_read_index().await?;
        let (lowest, next) = (self.records().lowest_offset(), self.records().next_offset());
        if offset > next {
            return Err(ServiceError::OutOfRange { offset, lowest, next });
        }
        let leader = self.member.consensus.leader().ok_or_else(no_leader)?;
        if leader == self.member.id() {
            return self.member.truncate_before(offset).await;
        }
        let mut client = self.member.client(leader, Lane::Clients).map_err(|_| no_leader())?;
        let (route, offset) = (Some(self.member.links.route(leader)), offset.0);
        let truncated = client.truncate(TruncateRequest { route, offset }).await;
        let lowest = truncated.map_err(|_| no_leader())?.into_inner().lowest_offset;
        // The client's next request to this node must see the truncation.
        self.wait_for_read_index().await?;
        Ok(Offset(lowest))
    }

    fn unready(&self) -> Option<ServiceError> {
        self.health.borrow().unready.clone()
    }

    async fn refused(&self) -> ServiceError {
        let mut health = self.health.subscribe();
        let health = health.wait_for(|health| health.unready.is_some()).await;
        health.ok().and_then(|health| health.unready.clone()).unwrap_or(ServiceError::Closed)
    }

    async fn ready(&self) {
        // This fails only if the sender is dropped, which `self` keeps.
        let _ = self.health.subscribe().wait_for(|health| health.unready.is_none()).await;
    }

    fn info(&self) -> LogInfo {
        let next = self.visible().next_offset;
        LogInfo {
            lowest: self.records().lowest_offset(),
            next,
            committed: next,
            durability: Durability::Fsync,
            max_record_bytes: self.max_record_bytes,
            refusal: self.health.borrow().rejection.clone(),
            disk: self.member.disk.usage(),
        }
    }

    async fn latest_info(&self) -> Result<LogInfo, ServiceError> {
        self.wait_for_read_index().await?;
        Ok(self.info())
    }

    fn cluster(&self) -> Option<ClusterInfo> {
        Some(status::describe(&self.state))
    }

    async fn change_cluster(&self, change: ClusterChange) -> Result<(), String> {
        if let Some(rejection) = self.info().refusal.filter(rejection::is_final) {
            return Err(rejection.to_string());
        }
        change_router::route(&self.state, &self.member, change.into()).await
    }

    async fn info_or_refusal(&self) -> Result<LogInfo, ServiceError> {
        let info = self.info();
        if info.refusal.is_some() { Ok(info) } else { self.latest_info().await }
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        let member = Arc::clone(self.member.consensus.member());
        self.blocking(move |log| {
            Ok(LogDetails::of(log.ends()?, &log.segments(), member.recovery()))
        })
        .await
    }
}

/// Periodically saves the commit index for readers in other processes.
async fn save_committed(member: Arc<MemberLog>) {
    let mut has_warned = false;
    loop {
        sleep(SAVE_INTERVAL).await;
        let member = Arc::clone(&member);
        match spawn_blocking(move || member.save_committed()).await {
            Ok(Err(error)) if !has_warned => {
                has_warned = true;
                tracing::warn!(%error, "readers in other processes are behind until the disk can be written again");
            }
            Ok(Ok(())) => has_warned = false,
            Ok(Err(_)) | Err(_) => {}
        }
    }
}
