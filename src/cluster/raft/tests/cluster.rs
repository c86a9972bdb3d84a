//! Three members in one process, on real directories, each with a device of its own.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::cluster::Peer;
use crate::locks::Mutex;
use crate::log::node::replica::{EntryKind, Replica, ReplicaConfig};
use crate::log::node::wal::{Boundary, MemberLog};
use crate::log::{LogConfig, Offset};
use crate::service::{Batch, NewRecord};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{Config, Raft, RaftMetrics, ServerState, SnapshotPolicy};
use tempfile::TempDir;

use super::device::Device;
use super::network::{Network, Node};
use super::rounds::{Outcome, decide};
use crate::cluster::raft::storage::log_store::LogStore;
use crate::cluster::raft::storage::shared_log::SharedLog;
use crate::cluster::raft::storage::state_machine::StateMachine;
use crate::cluster::raft::types::{Data, Types};

pub(super) const MEMBERS: [u64; 3] = [1, 2, 3];

/// How long anything may take that has to happen.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

/// openraft's options, as a node has them, but with shorter times.
pub(super) fn config() -> Config {
    Config {
        heartbeat_interval: 100,
        election_timeout_min: 600,
        election_timeout_max: 1200,
        quorum_loss_probe_interval: Some(2400),
        enable_pre_vote: Some(true),
        // A leader that has lost its unsynced tail would give out offsets again.
        enable_leader_restore: Some(false),
        allow_log_reversion: Some(false),
        snapshot_policy: SnapshotPolicy::Never,
        // Only what is asked for is purged.
        max_in_snapshot_log_to_keep: u64::MAX,
        backoff: Some("20ms 50ms ...200ms".to_owned()),
        ..Config::default()
    }
}

/// The outcome of a proposal, as far as its sender can know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Response {
    /// The cluster has decided.
    Decided(Outcome),
    /// The proposal was rejected or skipped.
    Rejected,
    /// The proposal may be appended, now or later.
    Unknown,
}

pub(super) struct Cluster {
    dir: TempDir,
    config: Arc<Config>,
    pub(super) network: Network,
    devices: BTreeMap<u64, Device>,
    logs: Mutex<BTreeMap<u64, Weak<Replica>>>,
}

/// Waits until `condition` returns something.
pub(super) async fn until<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(found) = condition() {
            return found;
        }
        assert!(begun.elapsed() < TIMEOUT, "{what}: not within {TIMEOUT:?}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

impl Cluster {
    /// A new cluster that has a leader, and would elect another one without it.
    pub(super) async fn new(config: Config) -> Cluster {
        let cluster = Cluster {
            dir: tempfile::tempdir().expect("a directory"),
            config: Arc::new(config.validate().expect("valid options")),
            network: Network::default(),
            devices: MEMBERS.map(|member| (member, Device::default())).into(),
            logs: Mutex::default(),
        };
        for member in MEMBERS {
            let path = cluster.path(member);
            let fs = Arc::new(cluster.device(member).clone());
            let log = Replica::create(fs, &path, storage(), (member, 1), Boundary::default());
            log.and_then(|log| log.close()).expect("a new member");
            cluster.start(member).await;
        }
        let addresses = MEMBERS.map(|member| (member, Peer::default()));
        let bootstrapped = cluster.node(1).initialize(BTreeMap::from(addresses)).await;
        bootstrapped.expect("a new cluster");
        cluster.leader().await;
        // A node that doesn't know the members yet can't elect another leader.
        let knows = |member| {
            let metrics = cluster.metrics(member);
            metrics.is_some_and(|metrics| metrics.state != ServerState::Learner)
        };
        until("all know the members", || MEMBERS.into_iter().all(knows).then_some(())).await;
        cluster
    }

    pub(super) fn path(&self, member: u64) -> std::path::PathBuf {
        self.dir.path().join(member.to_string())
    }

    pub(super) fn device(&self, member: u64) -> &Device {
        &self.devices[&member]
    }

    pub(super) fn node(&self, member: u64) -> Node {
        self.network.node(member).expect("a member that runs")
    }

    /// The WAL of a member that runs.
    pub(super) fn log(&self, member: u64) -> Arc<MemberLog> {
        Arc::clone(self.replica(member).wal())
    }

    pub(super) fn replica(&self, member: u64) -> Arc<Replica> {
        self.logs()[&member].upgrade().expect("a member that runs")
    }

    fn logs(&self) -> crate::locks::MutexGuard<'_, BTreeMap<u64, Weak<Replica>>> {
        self.logs.lock()
    }

    pub(super) fn runs(&self, member: u64) -> bool {
        self.network.node(member).is_some()
    }

    pub(super) async fn start(&self, member: u64) {
        let fs = Arc::new(self.device(member).clone());
        let log = Replica::open(fs, &self.path(member), storage()).expect("the member's log");
        let log = Arc::new(log);
        self.logs().insert(member, Arc::downgrade(&log));
        let log = SharedLog::new(log);
        log.disk_full.allow_waits();
        let store = LogStore::new(log.clone(), None).expect("a thread");
        let config = Arc::clone(&self.config);
        let links = self.network.links_of(member);
        let node = Raft::new(member, config, links, store, StateMachine(log)).await;
        self.network.connect(member, node.expect("a member that starts"));
    }

    /// Stops a member, and returns once its log is closed.
    pub(super) async fn stop(&self, member: u64) {
        let log = self.logs()[&member].clone();
        let node = self.network.disconnect(member).expect("a member that runs");
        // After a power cut both have failed already, and openraft may have dropped the log.
        let _ = node.shutdown().await;
        let _ = log.upgrade().map(|log| log.close());
        drop(node);
        until("nobody uses the log", || (log.strong_count() == 0).then_some(())).await;
    }

    /// Cuts the power of a member. `draw` chooses how many of a file's unsynced bytes are left.
    pub(super) async fn cut_power(&self, member: u64, draw: impl FnMut(usize) -> usize) {
        self.device(member).cut_power();
        self.stop(member).await;
        self.device(member).turn_on(draw);
    }

    /// Cuts all links of a member.
    pub(super) fn isolate(&self, member: u64) {
        for other in MEMBERS {
            self.network.cut(member, other);
            self.network.cut(other, member);
        }
    }

    pub(super) fn metrics(&self, member: u64) -> Option<RaftMetrics<Types>> {
        let node = self.network.node(member)?;
        let metrics = node.metrics().borrow_watched().clone();
        metrics.running_state.is_ok().then_some(metrics)
    }

    /// The member that leads now and reaches another one, if there is one.
    pub(super) fn current_leader(&self) -> Option<u64> {
        let reaches = |from: u64, to: u64| {
            from != to
                && self.runs(to)
                && !self.network.is_cut(from, to)
                && !self.network.is_cut(to, from)
        };
        let leads = |member: &u64| {
            let metrics = self.metrics(*member)?;
            let leads = metrics.state == ServerState::Leader
                && MEMBERS.into_iter().any(|other| reaches(*member, other));
            leads.then_some((metrics.current_term, *member))
        };
        MEMBERS.iter().filter_map(leads).max().map(|(_, member)| member)
    }

    /// Waits for a leader.
    pub(super) async fn leader(&self) -> u64 {
        until("a leader", || self.current_leader()).await
    }

    /// Proposes a batch to a member.
    pub(super) async fn propose(&self, member: u64, proposal: Batch) -> Response {
        let Some(node) = self.network.node(member) else { return Response::Rejected };
        let (round, outcome) = decide(&self.replica(member), &proposal);
        let data = Data::Entry(EntryKind::Round, round);
        match tokio::time::timeout(Duration::from_secs(3), node.client_write(data)).await {
            Ok(Ok(written)) if written.data => Response::Decided(outcome),
            Ok(Ok(_) | Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => {
                Response::Rejected
            }
            Ok(Err(_)) | Err(_) => Response::Unknown,
        }
    }

    /// Appends a batch, whoever leads. Only for a batch that may be there twice.
    pub(super) async fn append(&self, values: &[&str]) -> Offset {
        let begun = Instant::now();
        loop {
            let records = values.iter().map(|value| NewRecord::new((*value).to_owned())).collect();
            let proposal = Batch { records, expected_offset: None };
            match self.propose(self.leader().await, proposal).await {
                Response::Decided(Outcome::Appended(first)) => return first,
                response => assert!(begun.elapsed() < TIMEOUT, "not appended: {response:?}"),
            }
        }
    }

    /// Heals all links, starts who is down, and waits until all have applied what was committed until then.
    pub(super) async fn recover(&self) {
        self.network.heal();
        for member in MEMBERS {
            self.device(member).resume();
            if !self.runs(member) {
                self.start(member).await;
            }
        }
        let offset = self.append(&["the end"]).await;
        for member in MEMBERS {
            until("all members have caught up", || {
                (self.replica(member).default_log().extent().append_offset > offset).then_some(())
            })
            .await;
        }
    }
}

fn storage() -> ReplicaConfig {
    let log = LogConfig { segment_bytes: 64 << 10, ..LogConfig::default() };
    ReplicaConfig { log, wal_bytes: 1 << 20, ..ReplicaConfig::default() }
}
