//! The client-facing state that all logs of a node share: the queue to the leader, the read index, health, and the
//! background threads.

use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::log_table::NodeLogs;
use crate::cluster::health::monitor::{self, Health};
use crate::cluster::health::{broker_monitor, metrics, rejection};
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::member::outcome::no_leader;
use crate::cluster::requests::read_index::ReadIndex;
use crate::cluster::requests::router::{LEADER_WAIT, Router, Submission};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::error::StableCode;
use crate::log::LogError;
use crate::service::{
    Background, BrokerState, BrokerWatch, LocalLogConfig, Meter, Packing, Queue, Retention,
    ServiceError, TransactionCoordinator, disown_foreign_stores, export_logs, start_packer,
    start_retention,
};
use crate::telemetry::Metrics;
use crate::wire::peers;

pub(in crate::cluster) struct Frontend {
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

impl Frontend {
    pub(in crate::cluster) fn start(
        state: Arc<NodeState>,
        member: Member,
        metrics: Option<&Arc<Metrics>>,
    ) -> Frontend {
        let (queue, waiting) = Queue::new(&LocalLogConfig::default());
        let router =
            Mutex::new(Some(member.consensus.spawn(Router::new(member.clone()).run(waiting))));

        let health = watch::Sender::new(Health::unavailable(no_leader()));
        let broker_state = watch::Sender::new(broker_monitor::current(&state, &member));
        let tasks = [
            tokio::spawn(broker_monitor::run(
                Arc::clone(&state),
                member.clone(),
                broker_state.clone(),
            )),
            tokio::spawn(monitor::monitor(Arc::clone(&state), member.clone(), health.clone())),
            tokio::spawn(rejection::probe_free_space(member.consensus.clone())),
        ];

        let table = Arc::new(NodeLogs::new(
            member.clone(),
            health.subscribe(),
            Meter::new(metrics),
            state.bucket.get().cloned(),
        ));
        if let Some(scrub) = &state.vitals.scrub {
            disown_foreign_stores(&*table, scrub);
        }

        let coordinator = Arc::default();
        if let Some(metrics) = metrics {
            export_logs(&table, &coordinator, metrics);
            metrics::watch(metrics, &state, health.subscribe());
        }

        let read_index = ReadIndex::new(member.clone());
        let threads = Background::default();
        Frontend {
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
            threads,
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
        match spawn_blocking(work).await {
            Ok(done) => done.map_err(ServiceError::from),
            Err(error) => Err(ServiceError::internal(error)),
        }
    }

    /// Waits until this node has applied the leader's read index. Fails at once if it can't catch up any more.
    pub(in crate::cluster) async fn wait_for_read_index(&self) -> Result<(), ServiceError> {
        if self.state.is_removed() {
            return Err(LogError::Removed.into());
        }
        let _wait = self.state.vitals.waits.begin_request();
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

impl Drop for Frontend {
    /// Stops everything as a crash would, unless it was closed.
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
        if let Some(router) = self.router.get_mut() {
            router.abort();
            self.member.consensus.abort();
        }
    }
}
