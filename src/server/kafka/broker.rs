//! The state that all Kafka connections share.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::groups::coordinator::Coordinator;
use super::producer_codecs::ProducerCodecs;
use super::security::SecurityProtocol;
use crate::log::Release;
use crate::server::ServerConfig;
use crate::server::admission::Admission;
use crate::server::limits::byte_budget::ByteBudget;
use crate::server::limits::permits::n_permits;
use crate::server::limits::response_budget::ResponseBudget;
use crate::server::rejection_log::RejectionLog;
use crate::service::LogRegistry;
use crate::service::health::RequestWait;
use crate::telemetry::{FetchMetrics, MethodMetrics, Metrics, Protocol};
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::error_code::NONE;

pub(crate) use crate::service::kafka_settings::topic_settings::TopicDefaults;

/// The protocol's name in metrics and messages.
pub(in crate::server) const PROTOCOL: &str = Protocol::Kafka.as_str();

/// The name of an API in metrics and messages. All APIs that aren't offered are called "unknown".
pub(super) fn method_name(api: Option<ApiKey>) -> &'static str {
    api.map_or("unknown", ApiKey::name)
}

/// The listeners for Kafka's clients, and the defaults for topics and groups.
#[derive(Debug)]
pub(crate) struct KafkaConfig {
    pub(crate) listeners: Vec<(TcpListener, Endpoint)>,
    pub(crate) topics: TopicDefaults,
    pub(crate) groups: GroupSettings,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct GroupSettings {
    /// How long the offsets of a group without members are kept; `None` for ever.
    pub(crate) retention: Option<Duration>,
    /// The session timeout of members with the consumer protocol; `None` for Kafka's default.
    pub(crate) session_timeout: Option<Duration>,
}

const DEFAULT_SESSION_TIMEOUT: Duration = Duration::from_secs(45);

/// How clients reach a listener.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    /// `HOST:PORT`.
    pub(crate) address: Arc<str>,
    /// Whether its clients are told the external addresses of the other nodes.
    pub(crate) is_external: bool,
    /// `None` if the listener is secured like the server's other ports.
    pub(crate) security: Option<SecurityProtocol>,
}

/// When a connection was opened, relative to other connections and to changes of the leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Opened {
    /// A newer connection has a higher number. A client waits for the response to ApiVersions on each connection, so
    /// this is also the order in which it has opened them.
    pub(super) number: u64,
    /// The term in which this server coordinated transactions then. It is also `None` while they weren't offered, so
    /// that the client has to connect again, and learns of their APIs.
    pub(super) term: Option<u64>,
    /// The term in which this server followed a leader then.
    pub(super) following_term: Option<u64>,
}

#[derive(Debug)]
pub(in crate::server) struct Broker {
    pub(in crate::server) config: Arc<ServerConfig>,
    pub(super) logs: Arc<LogRegistry>,
    pub(super) admission: Admission,
    pub(super) topics: TopicDefaults,
    pub(super) groups: Arc<Coordinator>,
    pub(super) group_session_timeout: Duration,
    pub(super) producer_codecs: Arc<ProducerCodecs>,
    /// This budget and the next two limit the memory for the bytes of requests, for the decoded elements of their
    /// arrays, and for decoding their record batches. A request keeps its share of one budget while it waits for the
    /// next, so a single budget for all three could deadlock.
    pub(super) request_budget: ByteBudget,
    pub(super) element_budget: ByteBudget,
    pub(super) decoding_budget: ByteBudget,
    /// Limits the memory for the decoded elements of fetches. A fetch holds that memory during its long poll, so
    /// fetches have a budget of their own and can't hold up other requests.
    pub(super) fetch_budget: ByteBudget,
    /// Limits the memory for the partitions that connections remember between their fetches. A connection never waits
    /// for this budget, but forgets its partitions if there is no room.
    pub(super) watch_budget: ByteBudget,
    /// Limits the memory for fetch sessions. A session may name partitions that don't exist or aren't permitted, so
    /// with a shared budget, any client could keep all others from remembering their partitions.
    pub(super) session_budget: ByteBudget,
    /// Limits how many batches are decompressed in advance. Each such batch holds one permit.
    pub(super) decompressions: Arc<Semaphore>,
    /// Limits how many partitions of fetches are compressed at a time.
    pub(super) compressions: Arc<Semaphore>,
    pub(super) response_budget: ResponseBudget,
    pub(super) fetched: FetchMetrics,
    pub(super) rejections: RejectionLog,
    pub(super) started: Instant,
    n_connections: AtomicU64,
    n_fetch_sessions: AtomicU64,
    /// The metrics of each API, in the order of [`ApiKey::ALL`]. One more entry counts all APIs that aren't offered.
    metrics: Vec<MethodMetrics>,
}

impl Broker {
    pub(in crate::server) fn new(
        logs: Arc<LogRegistry>,
        config: Arc<ServerConfig>,
        topics: TopicDefaults,
        groups: GroupSettings,
        metrics: &Metrics,
    ) -> Broker {
        let apis = ApiKey::ALL.iter().copied().map(Some).chain([None]);
        let of_api = |api| metrics.requests.of(Protocol::Kafka, method_name(api), NONE.name);
        Broker {
            groups: Coordinator::new(Arc::clone(&logs), groups.retention),
            group_session_timeout: groups.session_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT),
            producer_codecs: ProducerCodecs::new(Arc::clone(&logs)),
            admission: Admission::by(config.protection.guard.clone()),
            request_budget: ByteBudget::new(config.max_bodies_bytes),
            element_budget: ByteBudget::new(config.max_bodies_bytes),
            decoding_budget: ByteBudget::new(config.max_bodies_bytes),
            fetch_budget: ByteBudget::new(config.max_bodies_bytes),
            watch_budget: ByteBudget::new(config.max_bodies_bytes),
            session_budget: ByteBudget::new(config.max_bodies_bytes),
            decompressions: Arc::new(Semaphore::new(n_permits(2))),
            compressions: Arc::new(Semaphore::new(n_permits(1))),
            response_budget: ResponseBudget::new(&config),
            fetched: metrics.requests.fetched.clone(),
            rejections: RejectionLog::new(PROTOCOL),
            started: Instant::now(),
            n_connections: AtomicU64::new(0),
            n_fetch_sessions: AtomicU64::new(0),
            metrics: apis.map(of_api).collect(),
            config,
            logs,
            topics,
        }
    }

    pub(super) fn metrics(&self, api: Option<ApiKey>) -> &MethodMetrics {
        &self.metrics[api.map_or(ApiKey::ALL.len(), |api| api as usize)]
    }

    /// Whether the stored users will count only later: after the start, or once this node has a quorum. A standalone
    /// server with a damaged catalog waits for nothing, and must let the users of its file log in.
    pub(super) fn awaits_stored_access(&self) -> bool {
        self.admission.lacks_trust()
            && self.logs.set().ok().is_none_or(|set| set.backend.is_replicated())
    }

    /// Returns the cluster protocol of the oldest node, which decides the versions of Kafka's APIs that are offered. If
    /// a newer node offered more, a client that moves to an older node would fail the requests that it has already
    /// encoded. A server with `--compatible-with` counts as one of that release.
    pub(super) fn offered_protocol(&self) -> u32 {
        let Ok(set) = self.logs.set() else { return u32::MAX };
        let own = set.backend.table().compatible_with().map_or(u32::MAX, Release::protocol);
        own.min(set.backend.watch_state().current().older_protocol.unwrap_or(u32::MAX))
    }

    /// The term in which this server coordinates transactions, if it does.
    pub(super) fn coordinating_term(&self) -> Option<u64> {
        self.logs.set().ok()?.backend.leading_term()
    }

    /// Notes that a client has connected.
    pub(super) fn open_connection(&self) -> Opened {
        Opened {
            term: self.coordinating_term(),
            following_term: self.logs.set().ok().and_then(|set| set.backend.following_term()),
            number: self.n_connections.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// Returns a positive id. It differs from those of other connections, in case a client uses several in turn.
    pub(super) fn new_fetch_session_id(&self) -> i32 {
        let number = self.n_fetch_sessions.fetch_add(1, Ordering::Relaxed);
        (number % i32::MAX as u64) as i32 + 1
    }

    /// Returns once this server coordinates transactions in a term that began after a connection was opened.
    pub(super) async fn newer_term(&self, connection: Opened) {
        self.logs.opened().await;
        let mut node = self.logs.set().map(|set| set.backend.watch_state()).unwrap_or_default();
        while self.coordinating_term().is_none_or(|term| Some(term) == connection.term) {
            node.changed().await;
        }
    }

    /// How far ahead a timestamp may be in a topic without a limit of its own. As in Kafka 3.9, there is none by
    /// default.
    pub(super) fn max_timestamp_ahead(&self) -> Duration {
        self.topics.max_timestamp_ahead.unwrap_or(Duration::MAX)
    }

    /// Runs the group coordinator, and stores the codecs of producers. This future has to be polled for as long as the
    /// server runs.
    pub(in crate::server) async fn coordinate(&self) -> Infallible {
        tokio::join!(self.groups.run(), self.producer_codecs.run()).0
    }

    /// Counts a request as waiting until the result is dropped, so that the status shows it if it hangs.
    pub(super) fn begin_wait(&self) -> RequestWait {
        self.logs.health_state.waits.begin_request()
    }
}
