//! The client-facing state that all logs of a node share: the queue to the leader, the read index, health, and the
//! background threads.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::log_table::NodeLogs;
use crate::cluster::health::monitor::{self, Health};
use crate::cluster::health::{broker_monitor, metrics, rejection};
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::member::outcome::no_leader;
use crate::cluster::member::request::LeaderRequest;
use crate::cluster::peers::channels::ChannelKind;
use crate::cluster::requests::read_index::ReadIndex;
use crate::cluster::requests::router::{LEADER_WAIT, Router, Submission};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::error::StableCode;
use crate::log::copies::restore::RestoreStep;
use crate::log::{LogError, LogName};
use crate::service::{
    Background, BrokerState, BrokerWatch, LocalLogConfig, Meter, Packing, Queue, Retention,
    ServiceError, TransactionCoordinator, disown_foreign_stores, export_logs, start_packer,
    start_retention,
};
use crate::telemetry::Metrics;
use crate::wire::peers;
use crate::wire::v1::RestoreDisk;

pub(in crate::cluster) struct ClusterBackend {
    pub(in crate::cluster) state: Arc<NodeState>,
    pub(in crate::cluster) member: Member,
    pub(in crate::cluster) queue: Queue<Submission>,
    pub(in crate::cluster) health: watch::Sender<Health>,
    pub(super) broker_state: watch::Sender<BrokerState>,
    pub(super) table: Arc<NodeLogs>,
    pub(super) coordinator: Arc<TransactionCoordinator>,
    /// The restored bytes that this node has submitted, and that the nodes' reports of their disks may not show yet.
    pub(super) restored_bytes: AtomicU64,
    /// Set when the packer starts.
    pub(super) packing: OnceLock<Packing>,
    read_index: ReadIndex,
    /// Ends when the last request has its outcome.
    router: Mutex<Option<JoinHandle<()>>>,
    tasks: [JoinHandle<()>; 3],
    /// The thread for retention.
    threads: Background,
}

impl ClusterBackend {
    pub(in crate::cluster) fn start(
        state: Arc<NodeState>,
        member: Member,
        metrics: Option<&Arc<Metrics>>,
    ) -> ClusterBackend {
        let (queue, waiting) = Queue::new(&LocalLogConfig::default());
        let router =
            Mutex::new(Some(member.consensus.spawn(Router::new(member.clone()).run(waiting))));

        let unready = Some(no_leader());
        let health = Health { rejection: unready.clone(), unready, n_leader_changes: 0 };
        let health = watch::Sender::new(health);
        let broker_state = watch::Sender::new(broker_monitor::current(&state, &member));
        let broker = broker_monitor::run(Arc::clone(&state), member.clone(), broker_state.clone());
        let tasks = [
            tokio::spawn(broker),
            tokio::spawn(monitor::monitor(Arc::clone(&state), member.clone(), health.clone())),
            tokio::spawn(rejection::probe_free_space(member.consensus.clone())),
        ];

        let meter = Meter::new(metrics);
        let bucket = state.bucket.clone();
        let table = Arc::new(NodeLogs::new(member.clone(), health.subscribe(), meter, bucket));
        if let Some(scrub) = &state.health_state.scrub {
            disown_foreign_stores(&*table, scrub);
        }

        let coordinator = Arc::default();
        if let Some(metrics) = metrics {
            export_logs(&table, &coordinator, metrics);
            metrics::watch(metrics, &state, health.subscribe());
        }

        let read_index = ReadIndex::new(member.clone());
        ClusterBackend {
            state,
            member,
            queue,
            health,
            broker_state,
            table,
            coordinator,
            restored_bytes: AtomicU64::new(0),
            packing: OnceLock::new(),
            read_index,
            router,
            tasks,
            threads: Background::default(),
        }
    }

    pub(in crate::cluster) fn retain(&self, retention: Retention) -> io::Result<()> {
        let max_age_ms =
            retention.max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        let max_bytes = retention.max_bytes;
        let _ =
            self.state.retention.set(peers::Retention { max_age_ms, max_bytes, compress: None });
        if let Some(max_bytes) = max_bytes {
            self.member.consensus.replica().set_size_limit(max_bytes);
        }
        start_retention(Arc::clone(&self.table) as _, retention, &self.threads)
    }

    pub(in crate::cluster) fn pack(&self, packing: Packing) -> io::Result<()> {
        let _ = self.packing.set(packing);
        self.member.consensus.replica().set_compression(packing.compress);
        let hold_bytes = self.state.limits.hold_bytes;
        let temporary = self.member.disk.temporary.clone();
        start_packer(Arc::clone(&self.table) as _, packing, hold_bytes, temporary, &self.threads)
    }

    /// Runs disk I/O on the runtime's blocking pool.
    pub(in crate::cluster) async fn blocking<T: Send + 'static>(
        work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        Ok(spawn_blocking(work).await.map_err(ServiceError::internal)??)
    }

    /// Waits until this node has applied the leader's read index. Fails at once if it can't catch up any more.
    pub(in crate::cluster) async fn wait_for_read_index(&self) -> Result<(), ServiceError> {
        if self.state.is_removed() {
            return Err(LogError::Removed.into());
        }
        let _wait = self.state.health_state.waits.begin_request();
        let rejection = self.health.borrow().rejection.clone();
        match rejection {
            Some(rejection) if rejection::is_final(&rejection) => Err(rejection),
            Some(rejection @ ServiceError { code: StableCode::DiskFull, .. })
                if self.member.consensus.waits_for_free_space() =>
            {
                Err(rejection)
            }
            _ => tokio::select! {
                biased;
                waited = self.read_index.wait() => waited,
                reason = self.newly_cut_off() => Err(reason),
            },
        }
    }

    /// Returns when this node loses its quorum as the leader, or is removed. Its clients should then look elsewhere.
    async fn newly_cut_off(&self) -> ServiceError {
        BrokerWatch::new(&self.broker_state).newly_cut_off().await;
        if self.state.is_removed() { ServiceError::from(LogError::Removed) } else { no_leader() }
    }

    /// Returns once this node gets no more records, with the reason. A tailing reader here would wait forever.
    pub(in crate::cluster) async fn cut_off(&self) -> ServiceError {
        let mut health = self.health.subscribe();
        let is_final = |health: &Health| health.rejection.as_ref().is_some_and(rejection::is_final);
        tokio::select! {
            rejected = health.wait_for(is_final) => {
                rejected.ok().and_then(|health| health.rejection.clone()).unwrap_or_else(ServiceError::closed)
            }
            () = self.partitioned() => no_leader(),
            reason = self.newly_cut_off() => reason,
        }
    }

    /// Returns once this node has been leaderless for so long that a quorum may be committing without it.
    async fn partitioned(&self) {
        let mut health = self.health.subscribe();
        let has_no_leader = |health: &Health| {
            matches!(health.unready, Some(ServiceError { code: StableCode::NoLeader, .. }))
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

    pub(in crate::cluster) async fn close(&self) -> Result<(), ServiceError> {
        let Some(router) = self.router.lock().await.take() else { return Ok(()) };
        self.queue.close();
        let threads = self.threads.take();
        // Dropping a thread waits for its work.
        let _ = spawn_blocking(move || drop(threads)).await;
        // Joining fails only if the router panicked, which has been reported.
        let _ = router.await;
        self.tasks.iter().for_each(JoinHandle::abort);
        self.health.send_modify(|health| {
            health.rejection = Some(ServiceError::closed());
            health.unready = Some(ServiceError::closed());
        });
        self.member.transfer_leadership(peers::LeaderCause::Stopping).await;
        self.member.consensus.close().await.map_err(ServiceError::from)
    }
}

impl Drop for ClusterBackend {
    /// Stops everything as a crash would, unless it was closed.
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
        if let Some(router) = self.router.get_mut() {
            router.abort();
            self.member.consensus.abort();
        }
    }
}

/// The longest pause after a restored pack. It matters if the pack has waited for something else, such as an election.
const MAX_PAUSE_AFTER_PACK: Duration = Duration::from_millis(100);

/// The time in which a peer applies a chunk, measures its disk, and gossips the result.
const REPORT_TIME: Duration = Duration::from_secs(3);

/// A node's part in a restore: it keeps the records from filling any node's disk, and from delaying other clients.
impl ClusterBackend {
    /// Submits a step of a restore. The applier syncs a pack while all other changes wait. If there are any, the
    /// response is delayed by as long as the pack has taken, so that their clients catch up before the next one.
    pub(super) async fn submit_restore_step(&self, step: RestoreStep) -> Result<(), ServiceError> {
        if let RestoreStep::Append(.., chunk) = &step {
            self.claim_room(chunk.frames().len() as u64).await?;
        }
        let is_pack = matches!(&step, RestoreStep::Append(.., chunk) if !chunk.is_plain());
        let consensus = &self.member.consensus;
        let end_if_alone = consensus.committed_end() + 1;
        let begun = Instant::now();
        self.submit_change(LeaderRequest::Restore(step)).await?;
        if is_pack && (consensus.has_uncommitted() || consensus.committed_end() > end_if_alone) {
            sleep(begun.elapsed().min(MAX_PAUSE_AFTER_PACK)).await;
        }
        Ok(())
    }

    /// Fails unless every node has room for a chunk. The nodes' reports may not show the earlier chunks yet, so those
    /// count, too. Only if that sum doesn't fit, this waits for reports that show them.
    async fn claim_room(&self, n_bytes: u64) -> Result<(), LogError> {
        let check = |n_bytes| self.disks_of_nodes().iter().try_for_each(|disk| disk.check(n_bytes));
        if check(self.restored_bytes.load(Ordering::Relaxed) + n_bytes).is_err() {
            let reported_bytes = self.restored_bytes.load(Ordering::Relaxed);
            sleep(REPORT_TIME).await;
            // Another restore may have sent chunks meanwhile.
            let unreported =
                self.restored_bytes.load(Ordering::Relaxed).saturating_sub(reported_bytes);
            self.restored_bytes.store(unreported, Ordering::Relaxed);
            check(unreported + n_bytes)?;
        }
        self.restored_bytes.fetch_add(n_bytes, Ordering::Relaxed);
        Ok(())
    }

    /// See [`Backend::producers_at_leader`](crate::service::Backend::producers_at_leader).
    pub(super) async fn ask_for_producers(
        &self,
        topics: &[LogName],
    ) -> Result<Option<peers::ProducersResponse>, ServiceError> {
        let member = &self.member;
        let leader = member.consensus.leader().ok_or_else(no_leader)?;
        if leader == member.id() {
            return Ok(None);
        }
        let mut client = member.client(leader, ChannelKind::Clients).map_err(|_| no_leader())?;
        let topics = topics.iter().map(ToString::to_string).collect();
        let request = peers::ProducersRequest { route: Some(member.links.route(leader)), topics };
        match timeout(REPORT_TIME, client.list_producers(request)).await {
            Ok(Ok(response)) => Ok(Some(response.into_inner())),
            _ => Err(no_leader()),
        }
    }

    /// The disks of this node, and of the peers that have reported theirs lately.
    pub(super) fn disks_of_nodes(&self) -> Vec<RestoreDisk> {
        let peers = &self.state.peer_table;
        let disk_of = |node: peers::Member| {
            let disk = if node.id == self.member.id() {
                self.member.restore_disk()?
            } else if peers.has_recent_gossip(node.id) {
                peers.gossip(node.id)?.restore_disk?
            } else {
                return None;
            };
            Some(RestoreDisk { node: node.name, ..disk })
        };
        self.member.consensus.status().members.into_iter().filter_map(disk_of).collect()
    }
}
