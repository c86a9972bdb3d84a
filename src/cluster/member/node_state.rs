//! The state of a node, which exists before it belongs to a cluster, and the gossip that describes it.

use std::error::Error;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use tokio::sync::{Mutex, OnceCell, watch};
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::config::{NodeConfig, NodeLimits, ServerParts};
use super::disk::Disk;
use super::divergence;
use super::local_member::Member;
use super::sequencer::Sequencer;
use crate::cluster::peers::channels::{ChannelKind, Channels, with_timeout};
use crate::cluster::peers::inbound::Inbound;
use crate::cluster::peers::local_damage::Damage;
use crate::cluster::peers::peer::to_members;
use crate::cluster::peers::peer_table::PeerTable;
use crate::cluster::peers::protocol::PROTOCOLS;
use crate::cluster::raft::{Consensus, Links, RaftStatus, read_list};
use crate::cluster::runtime::machine::{files, now_us, random_id, resolve, spawn_blocking};
use crate::cluster::runtime::thread::TaskThread;
use crate::locks;
use crate::log::LogError;
use crate::log::node::replica::{DEFAULT_WAL_BYTES, Replica, ReplicaConfig};
use crate::log::node::wal::Boundary;
use crate::service::health::HealthState;
use crate::service::{Backend, DiskUse, KafkaAddresses, ServedBucket, fencing_problem};
use crate::wire::peers::{self, NodeInfo};
use crate::wire::v1::ServerHealth;

pub(crate) const GOSSIP_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) const GOSSIP_TIMEOUT: Duration = Duration::from_secs(2);

/// The state that a node's tasks and RPC handlers share.
pub(crate) struct NodeState {
    pub(crate) config: NodeConfig,
    pub(crate) limits: NodeLimits,
    pub(crate) bucket: Option<Arc<ServedBucket>>,
    /// The size limit of the node's server.
    size_limit: Option<u64>,
    /// Set once the node serves its logs.
    pub(crate) backend: OnceLock<Weak<dyn Backend>>,
    pub(crate) peer_table: Arc<PeerTable>,
    pub(crate) channels: Arc<Channels>,
    /// Runs Raft and the peer connections.
    pub(crate) thread: TaskThread,
    member: OnceCell<Member>,
    /// Held while this node adopts a cluster ID.
    deciding: Mutex<()>,
    removed: AtomicBool,
    /// Whether the server is shutting down, so that this node shouldn't lead.
    pub(crate) is_stopping: watch::Sender<bool>,
    /// The retention that this node applies as the leader, once known.
    pub(crate) retention: OnceLock<peers::Retention>,
    /// Where Kafka's clients reach this node.
    pub(crate) kafka: KafkaAddresses,
    /// When this node last knew a leader, or was started.
    pub(crate) led_at: locks::Mutex<Instant>,
    pub(crate) inbound: Inbound,
    pub(crate) health_state: Arc<HealthState>,
    damage: Arc<Damage>,
}

impl NodeState {
    pub(crate) fn new(
        config: NodeConfig,
        limits: NodeLimits,
        ServerParts { kafka, bucket, health_state, size_limit }: ServerParts,
        thread: TaskThread,
    ) -> NodeState {
        let tls = config.tls.as_ref().map(|tls| Arc::clone(&tls.client));
        let channels = Arc::new(Channels::new(tls, thread.runtime().clone()));
        NodeState {
            damage: Arc::new(Damage::new(&config.dir, health_state.scrub.clone())),
            config,
            limits,
            peer_table: Arc::new(PeerTable::new(limits.compatible_with)),
            channels,
            thread,
            member: OnceCell::new(),
            deciding: Mutex::default(),
            removed: AtomicBool::new(false),
            is_stopping: watch::Sender::new(false),
            retention: OnceLock::new(),
            bucket,
            size_limit,
            backend: OnceLock::new(),
            kafka,
            led_at: locks::Mutex::new(Instant::now()),
            inbound: Inbound::default(),
            health_state,
        }
    }

    /// This node as a member of its cluster, if it has one.
    pub(crate) fn member(&self) -> Option<&Member> {
        self.member.get()
    }

    fn replica_config(&self) -> ReplicaConfig {
        let disk_share = || {
            let mut dirs = self.config.dir.ancestors().chain([".".as_ref()]);
            let disk = dirs.find_map(|dir| DiskUse::measure(dir).ok());
            disk.map(|disk| disk.size_bytes / 20).filter(|share| *share > 0)
        };
        let default = || disk_share().unwrap_or(u64::MAX).min(DEFAULT_WAL_BYTES);
        let wal_bytes = self.limits.wal_bytes.unwrap_or_else(default);
        ReplicaConfig {
            log: self.config.log.clone(),
            wal_bytes,
            max_open_logs: self.limits.max_open_logs,
            dedup_bytes: self.limits.dedup_bytes,
            damage_observer: Some(Arc::<Damage>::clone(&self.damage)),
            lists_peers: |members| read_list(members).is_ok_and(|members| members.len() > 1),
            ..ReplicaConfig::default()
        }
    }

    /// Opens the directory, if it belongs to a cluster.
    pub(crate) async fn open_replica(&self) -> Result<Option<Replica>, LogError> {
        let dir = self.config.dir.clone();
        let config = self.replica_config();
        let opened = spawn_blocking(move || Replica::open(files(), &dir, config)).await;
        match opened.map_err(|_| LogError::Panicked)? {
            Err(LogError::NotAMember { .. } | LogError::NoSuchLog { .. }) => Ok(None),
            opened => opened.map(Some),
        }
    }

    /// Initializes the directory for a new member of `cluster`, durably. Idempotent for the same cluster.
    pub(crate) async fn create_member(&self, cluster: u64) -> Result<&Member, LogError> {
        let _deciding = self.deciding.lock().await;
        let dir = self.config.dir.clone();
        if let Some(member) = self.member() {
            let is_same = member.links.cluster == cluster;
            return if is_same { Ok(member) } else { Err(LogError::ClusterMember { dir }) };
        }
        let config = self.replica_config();
        let id = random_id(&dir)?;
        let files = files();
        let boundary = Boundary::default();
        let create = move || Replica::create(files, &dir, config, (id, cluster), boundary);
        self.start_raft(spawn_blocking(create).await.map_err(|_| LogError::Panicked)??).await
    }

    pub(crate) async fn start_raft(&self, replica: Replica) -> Result<&Member, LogError> {
        let identity = replica.wal().identity();
        let id = random_id(&self.config.dir)?;
        let links = Links {
            incarnation: peers::Incarnation { number: identity.n_starts, id },
            cluster: identity.cluster,
            from: identity.node,
            channels: Arc::clone(&self.channels),
            peer_table: Arc::clone(&self.peer_table),
            damage: Arc::clone(&self.damage),
            quorum: Default::default(),
        };

        if let Some(max_bytes) = self.size_limit {
            replica.set_size_limit(max_bytes);
        }
        let replica = Arc::new(replica);
        let thread = self.thread.clone();
        let started = Consensus::start(replica, links.clone(), self.config.timing, thread).await;
        let consensus =
            started.map_err(|error| LogError::io("start Raft in", &self.config.dir, error))?;

        let dir = self.config.dir.clone();
        let disk = Arc::new(Disk::new(dir, self.config.watermarks, consensus.replica()));
        // The leader's first entries may come before the monitor's first measurement.
        let measured = Arc::clone(&disk);
        spawn_blocking(move || measured.measure()).await.map_err(|_| LogError::Panicked)?;

        let max_record_bytes = self.config.log.max_record_bytes;
        let waits = Arc::clone(&self.health_state.waits);
        let sequencer =
            Sequencer::start(&consensus, self.limits, max_record_bytes, Arc::clone(&disk), waits);
        let receiving = Arc::default();
        let lags = Arc::default();
        let member = Member { consensus, links, sequencer, receiving, disk, lags };
        Ok(self.member.get_or_init(|| async { member }).await)
    }

    /// The file with the peers' fencing states and releases.
    pub(crate) fn peer_table_file(&self) -> PathBuf {
        self.config.dir.join("raft").join("neighbours.json")
    }

    /// Whether the leader's membership no longer includes this node.
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Relaxed)
    }

    pub(crate) fn set_removed(&self, is_removed: bool) {
        self.removed.store(is_removed, Ordering::Relaxed);
    }

    /// For how long this node has known no leader, to within a second.
    pub(crate) fn leaderless_for(&self) -> Duration {
        self.led_at.lock().elapsed()
    }

    /// The description of this node that it gossips to its peers.
    pub(crate) fn describe(&self) -> NodeInfo {
        let config = &self.config;
        let kafka = self.kafka.clone();
        let info = NodeInfo {
            kafka_address: kafka.internal.unwrap_or_default(),
            external_kafka_address: kafka.external.unwrap_or_default(),
            name: config.name.clone(),
            peer_address: config.peer_address.clone(),
            http_address: config.http_address.clone().unwrap_or_default(),
            grpc_address: config.grpc_address.clone().unwrap_or_default(),
            external_grpc_address: config.external_grpc_address.clone().unwrap_or_default(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            initial_voters: to_members(&config.seeds.initial_voters()),
            time_us: now_us(),
            lowest_protocol: *PROTOCOLS.start(),
            highest_protocol: self.peer_table.own_protocol(),
            is_stopping: *self.is_stopping.borrow(),
            ..NodeInfo::default()
        };

        let Some(member) = self.member() else { return info };
        let status = member.consensus.status();
        let unavailable_reason = status.problem().unwrap_or_default();
        let RaftStatus { role, term, leader, mut members, .. } = status;
        let reports = members.iter().filter_map(|other| self.peer_table.report(other)).collect();
        // After a move, a node learns the new addresses of all others from any one of them.
        for other in &mut members {
            if let Some(address) = self.peer_table.address(other.id) {
                other.address = address;
            }
        }

        let identity = member.consensus.wal().identity();
        let visible = *member.consensus.visible().borrow();
        let nearly_full = member.disk.rejection();
        let percent = |name| nearly_full.as_ref().and_then(|error| error.number(name)).unwrap_or(0);
        let disk_percent = percent("used_percent") as u32;
        let disk_low_percent = percent("low_percent") as u32;

        NodeInfo {
            cluster: identity.cluster,
            id: identity.node,
            incarnation: Some(member.links.incarnation),
            members,
            role: role.into(),
            term,
            leader: leader.unwrap_or_default(),
            next_offset: visible.next_offset.0,
            next_index: Some(visible.next_index),
            n_appended: Some(member.consensus.replica().n_appended()),
            fingerprint: member.consensus.replica().fingerprint().map(divergence::to_message),
            unavailable_reason,
            disk_percent,
            disk_low_percent,
            disk_used_percent: member.disk.used_percent().map(u32::from),
            restore_disk: member.restore_disk(),
            is_receiving: self.inbound.is_receiving(),
            is_copying_snapshot: member.receiving.is_copying(),
            snapshot_status: member.receiving.status(visible.next_index).unwrap_or_default(),
            is_out_of_space: member.disk.is_out_of_space(),
            reports,
            problems: self.problems(member),
            health: self.health(identity.node),
            is_stalled: member.consensus.is_stalled(),
            has_stored_access: self.limits.has_stored_access,
            retention: self.retention.get().map(|limits| peers::Retention {
                compress: Some(member.consensus.replica().compresses()),
                ..*limits
            }),
            ..member.links.damage.add_to(info)
        }
    }

    /// What the status shows of this node besides its problems.
    pub(crate) fn health(&self, node_id: u64) -> Option<ServerHealth> {
        let report = self.health_state.report(node_id)?;
        Some(ServerHealth { wants_vote: Some(self.config.wants_vote), ..report })
    }

    /// The problems that only this node can see. A read may have found damage in the WAL before the scrub has.
    fn problems(&self, member: &Member) -> Vec<String> {
        let mut problems = self.health_state.problems();
        let of_wal = member.consensus.replica().wal_fault().map(|fault| fault.message);
        problems.extend(of_wal.filter(|message| !problems.contains(message)));
        let catalog = member.consensus.replica().catalog();
        if !self.limits.has_stored_access && !catalog.access().is_empty() {
            problems.push(
                "it ignores the cluster's stored ACL rules and users: start it with --stored-access"
                    .to_owned(),
            );
        }
        let backend = self.backend.get().and_then(Weak::upgrade);
        problems.extend(backend.and_then(|backend| fencing_problem(&*backend)));
        problems
    }

    /// Exchanges gossip with the node at `address`.
    pub(crate) async fn gossip_with(&self, address: &str) -> Result<NodeInfo, Status> {
        let mut client = self.channels.to(address, ChannelKind::Heartbeat)?;
        let info = with_timeout(GOSSIP_TIMEOUT, client.meet(self.describe())).await?;
        // A list of addresses may have this node's own.
        if self.member().is_none_or(|member| member.id() != info.id) {
            self.peer_table.note_gossip(info.clone());
        }
        Ok(info)
    }

    /// Describes a failed call for the operator. It names what a host name resolves to, since DNS may be stale.
    pub(crate) async fn explain(&self, address: &str, status: &Status) -> String {
        let mut cause: &dyn Error = status;
        while let Some(source) = cause.source() {
            cause = source;
        }
        let cause =
            if status.source().is_some() { cause.to_string() } else { status.message().to_owned() };
        // A failure to connect begins with the address.
        let reason = cause.strip_prefix(address).and_then(|rest| rest.split_once(": "));
        let cause = reason.map_or(cause.as_str(), |(_, reason)| reason);
        let resolved = timeout(GOSSIP_TIMEOUT, resolve(address)).await.unwrap_or_default();
        // A port with TLS just closes a plain connection. That is a likely mistake only before a node has joined.
        let has_broken = status.source().is_some() && reason.is_none();
        let advice = if has_broken && self.config.tls.is_none() && self.member().is_none() {
            " (this node speaks plain text, so check whether that one expects TLS)"
        } else {
            ""
        };
        match resolved.is_empty() || resolved == [address] {
            true => format!("{address}: {cause}{advice}"),
            false => format!("{address}, resolved to {}: {cause}{advice}", resolved.join(" and ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{Seeds, Timing};

    #[tokio::test]
    async fn a_node_says_which_protocols_it_understands_before_it_has_a_cluster() {
        let config = NodeConfig {
            name: "a".to_owned(),
            dir: PathBuf::new(),
            log: crate::log::LogConfig::default(),
            seeds: Seeds::Join(Vec::new()),
            wants_vote: false,
            peer_address: String::new(),
            http_address: None,
            grpc_address: None,
            external_grpc_address: None,
            timing: Timing::default(),
            tls: None,
            progress: crate::service::ProgressNote::default(),
            watermarks: None,
        };
        let thread = TaskThread::start("test").expect("a thread");
        let info = NodeState::new(config, NodeLimits::default(), ServerParts::default(), thread)
            .describe();
        assert_eq!((info.lowest_protocol, info.highest_protocol), (12, 14));
    }
}
