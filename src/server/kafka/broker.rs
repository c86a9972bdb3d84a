//! The state that all Kafka connections share.

use std::convert::Infallible;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::groups::coordinator::Coordinator;
use super::protocol::api_key::ApiKey;
use super::protocol::error_code::NONE;
use crate::log::LogSettings;
use crate::server::ServerConfig;
use crate::server::admission::Admission;
use crate::server::limits::byte_budget::ByteBudget;
use crate::server::limits::response_budget::ResponseBudget;
use crate::server::rejection_log::RejectionLog;
use crate::service::LogRegistry;
use crate::telemetry::{MethodMetrics, Metrics};

/// The protocol's name in metrics and messages.
pub(in crate::server) const PROTOCOL: &str = "kafka";

/// The name of an API in metrics and messages. Those that aren't offered share one.
pub(super) fn method_name(api: Option<ApiKey>) -> &'static str {
    api.map_or("unknown", ApiKey::name)
}

/// The listeners for Kafka's clients, and their topics.
#[derive(Debug)]
pub(crate) struct KafkaConfig {
    pub(crate) listeners: Vec<(TcpListener, Endpoint)>,
    pub(crate) topics: TopicDefaults,
    /// How long the offsets of a group without members are kept; `None` for ever.
    pub(crate) group_retention: Option<Duration>,
}

/// How clients reach a listener.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    /// `HOST:PORT`.
    pub(crate) address: Arc<str>,
    /// Whether its clients are told the external addresses of the other nodes.
    pub(crate) is_external: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct TopicDefaults {
    pub(crate) n_partitions: i32,
    /// Whether a topic is created when a client that may produce asks for it.
    pub(crate) auto_create: bool,
    /// The settings from the server's flags.
    pub(crate) settings: LogSettings,
    /// Whether each append is synced before it is acknowledged.
    pub(crate) syncs_appends: bool,
}

#[derive(Debug)]
pub(in crate::server) struct Broker {
    pub(in crate::server) config: Arc<ServerConfig>,
    pub(super) logs: Arc<LogRegistry>,
    pub(super) admission: Admission,
    pub(super) topics: TopicDefaults,
    pub(super) groups: Arc<Coordinator>,
    /// The memory for requests, for the elements of their arrays, and for decoding their batches. A request holds its
    /// share of each while it waits for the next, so one budget for all could deadlock.
    pub(super) request_budget: ByteBudget,
    pub(super) element_budget: ByteBudget,
    pub(super) decoding_budget: ByteBudget,
    /// The memory for the elements of fetches. They hold it while they wait, so no other request depends on it.
    pub(super) fetch_budget: ByteBudget,
    /// The memory for the partitions that connections watch between their fetches. Nobody waits for it.
    pub(super) watch_budget: ByteBudget,
    /// One permit for each batch that is decompressed ahead of its turn.
    pub(super) decompressions: Arc<Semaphore>,
    pub(super) response_budget: ResponseBudget,
    pub(super) rejections: RejectionLog,
    pub(super) started: Instant,
    /// The metrics of each API, in the order of [`ApiKey::ALL`], and then of all that aren't offered.
    metrics: Vec<MethodMetrics>,
}

impl Broker {
    pub(in crate::server) fn new(
        logs: Arc<LogRegistry>,
        config: Arc<ServerConfig>,
        topics: TopicDefaults,
        group_retention: Option<Duration>,
        metrics: &Metrics,
    ) -> Broker {
        let apis = ApiKey::ALL.iter().copied().map(Some).chain([None]);
        let of_api = |api| metrics.requests.of_named(PROTOCOL, method_name(api), NONE.name);
        Broker {
            groups: Coordinator::new(Arc::clone(&logs), group_retention),
            admission: Admission::by(config.protection.guard.clone()),
            request_budget: ByteBudget::new(config.max_bodies_bytes),
            element_budget: ByteBudget::new(config.max_bodies_bytes),
            decoding_budget: ByteBudget::new(config.max_bodies_bytes),
            fetch_budget: ByteBudget::new(config.max_bodies_bytes),
            watch_budget: ByteBudget::new(config.max_bodies_bytes),
            decompressions: Arc::new(Semaphore::new(
                2 * available_parallelism().map_or(2, usize::from),
            )),
            response_budget: ResponseBudget::new(
                config.max_record_bytes,
                config.write_stall_timeout,
            ),
            rejections: RejectionLog::new(PROTOCOL),
            started: Instant::now(),
            metrics: apis.map(of_api).collect(),
            config,
            logs,
            topics,
        }
    }

    pub(super) fn metrics(&self, api: Option<ApiKey>) -> &MethodMetrics {
        &self.metrics[api.map_or(ApiKey::ALL.len(), |api| api as usize)]
    }

    /// The protocol of the cluster whose versions of Kafka's APIs are offered. A client that moves from a newer node to
    /// an older one would otherwise fail the requests that it has already encoded.
    pub(super) fn offered_protocol(&self) -> u32 {
        let state = self.logs.set().map(|set| set.backend.watch_state().current());
        state.unwrap_or_default().older_protocol.unwrap_or(u32::MAX)
    }

    /// Has to run as long as the server does.
    pub(in crate::server) async fn coordinate(&self) -> Infallible {
        self.groups.run().await
    }
}
