//! Runs a server: one accept loop for each interface that has a listener, and one for probes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, join4};
use tokio::net::TcpListener;

use super::addresses::{Addresses, GrpcEndpoint, public_address};
use super::connection::accept_loop::AcceptLoop;
use super::connection::extra_listeners::ExtraListeners;
use super::kafka::{Broker, KafkaConfig};
use super::limits::warnings::LimitWarnings;
use super::serve_connection::{serve_grpc, serve_http, serve_kafka};
use super::{Protection, ServerConfig, Shutdown, grpc, http};
use crate::service::LogRegistry;
use crate::telemetry::{Metrics, Protocol};

/// Concurrent connections for probes, in total and per address. A kubelet, a load balancer and Prometheus need one
/// each.
const MAX_PROBE_CONNECTIONS: usize = 64;
const MAX_PROBE_CONNECTIONS_PER_ADDRESS: usize = 32;

/// The grace period for probes in flight when their listener is closed.
const PROBE_GRACE: Duration = Duration::from_secs(1);

/// The listeners of a server. An interface without one is not served.
#[derive(Debug, Default)]
pub struct Listeners {
    /// The listener for HTTP.
    pub http: Option<TcpListener>,
    /// The listener for gRPC.
    pub grpc: Option<TcpListener>,
}

/// Logs with everything that is needed to serve them.
#[derive(Debug)]
pub struct Server {
    logs: Arc<LogRegistry>,
    config: Arc<ServerConfig>,
    metrics: Arc<Metrics>,
    advertised: Addresses,
    /// For external clients: the listener, and its advertised address.
    external_grpc: Option<(TcpListener, String)>,
    kafka: Option<KafkaConfig>,
    extra: ExtraListeners,
    has_console: bool,
}

impl Server {
    /// Creates a server with metrics of its own. It advertises the addresses that it listens on.
    #[must_use]
    pub fn new(logs: Arc<LogRegistry>, config: ServerConfig) -> Server {
        Server {
            logs,
            config: Arc::new(config),
            metrics: Arc::default(),
            advertised: Addresses::default(),
            external_grpc: None,
            kafka: None,
            extra: ExtraListeners::default(),
            has_console: true,
        }
    }

    /// Counts in `metrics`, which others may add to. `GET /metrics` shows them all.
    #[must_use]
    pub fn with_metrics(self, metrics: Arc<Metrics>) -> Server {
        Server { metrics, ..self }
    }

    /// Advertises this HTTP address, as `HOST:PORT`, instead of the one that the server listens on.
    #[must_use]
    pub fn advertise_http(mut self, address: impl Into<String>) -> Server {
        self.advertised.http = Some(address.into());
        self
    }

    /// Advertises this gRPC address, as `HOST:PORT`, instead of the one that the server listens on.
    #[must_use]
    pub fn advertise_grpc(mut self, address: impl Into<String>) -> Server {
        self.advertised.grpc = Some(address.into());
        self
    }

    /// Serves gRPC on this listener as well, for clients outside of the cluster's network. They are given the external
    /// addresses of the nodes, and `address` as `HOST:PORT` for this one.
    #[must_use]
    pub fn with_external_grpc(
        mut self,
        listener: TcpListener,
        address: impl Into<String>,
    ) -> Server {
        self.external_grpc = Some((listener, address.into()));
        self
    }

    /// Whether HTTP has the console at `/console`, as by default.
    #[must_use]
    pub fn with_console(mut self, has_console: bool) -> Server {
        self.has_console = has_console;
        self
    }

    pub(crate) fn with_extra_listeners(mut self, extra: ExtraListeners) -> Server {
        self.extra = extra;
        self
    }

    /// Serves Kafka's protocol as well.
    pub(crate) fn with_kafka(mut self, kafka: Option<KafkaConfig>) -> Server {
        self.kafka = kafka;
        self
    }

    /// Serves until a shutdown is requested and all requests have ended or the grace period is over. The logs stay
    /// open: the caller closes them afterwards.
    pub async fn run(self, listeners: Listeners, shutdown: Shutdown) {
        let Server { logs, config, metrics, advertised, external_grpc, kafka, extra, has_console } =
            self;
        let addresses = Addresses {
            http: public_address(advertised.http.as_ref(), listeners.http.as_ref()),
            grpc: public_address(advertised.grpc.as_ref(), listeners.grpc.as_ref()),
        };
        let accept_loop = |protocol: Protocol| AcceptLoop {
            protocol: protocol.as_str(),
            config: Arc::clone(&config),
            metrics: metrics.requests.connections_of(protocol),
            waits: Arc::clone(&logs.health_state.waits),
            shutdown: shutdown.clone(),
        };

        let http = async {
            let Some(listener) = listeners.http else { return };
            let address = listener.local_addr().ok();
            let parts = http::RouteParts {
                logs: Arc::clone(&logs),
                config: &config,
                address,
                metrics: &metrics,
                shutdown: shutdown.clone(),
            };
            let router = Arc::new(http::router(parts, addresses.clone(), has_console));
            let serve = move |stream, context| serve_http(stream, Arc::clone(&router), context);
            accept_loop(Protocol::Http)
                .run(extra.take_with(listener), LimitWarnings::default(), serve)
                .await;
        };

        let grpc = async |endpoint: Option<(TcpListener, GrpcEndpoint)>| {
            let Some((listener, endpoint)) = endpoint else { return };
            let calls =
                grpc::calls(Arc::clone(&logs), &config, endpoint, &metrics, shutdown.clone());
            let calls = Arc::new(calls);
            let serve = move |stream, context| serve_grpc(stream, Arc::clone(&calls), context);
            accept_loop(Protocol::Grpc)
                .run(extra.take_with(listener), LimitWarnings::default(), serve)
                .await;
        };

        let address = addresses.grpc.clone().unwrap_or_default();
        let internal = listeners.grpc.map(|listener| (listener, GrpcEndpoint::Internal(address)));
        let external =
            external_grpc.map(|(listener, address)| (listener, GrpcEndpoint::External(address)));
        let kafka = run_kafka(kafka, &extra, &logs, &metrics, accept_loop);
        tokio::select! {
            biased;
            _ = join4(http, grpc(internal), grpc(external), kafka) => logs.summary.flush(),
            never = logs.summary.run() => match never {},
        }
    }

    /// Serves only health checks and metrics, without TLS and authentication, whatever the configuration says. For a
    /// kubelet, load balancers and Prometheus, which have no certificate.
    ///
    /// `/readyz` fails once `shutdown` is requested. The listener stays until `end` is, so that probes are served while
    /// the server stops. Neither the connections nor the requests are counted, and they have a limit of their own.
    pub async fn run_probes(self, listener: TcpListener, shutdown: Shutdown, end: Shutdown) {
        let config = Arc::new(ServerConfig {
            protection: Protection::default(),
            max_connections: MAX_PROBE_CONNECTIONS,
            max_connections_per_address: MAX_PROBE_CONNECTIONS_PER_ADDRESS,
            grace: PROBE_GRACE,
            ..(*self.config).clone()
        });
        let parts = http::RouteParts {
            logs: self.logs,
            config: &config,
            address: listener.local_addr().ok(),
            metrics: &self.metrics,
            shutdown,
        };
        let router = Arc::new(http::probe_router(parts));

        let accept_loop = AcceptLoop {
            protocol: Protocol::Http.as_str(),
            config: Arc::clone(&config),
            // This registry is never scraped.
            metrics: Metrics::default().requests.connections_of(Protocol::Http),
            waits: Arc::default(),
            shutdown: end,
        };
        let serve = move |stream, context| serve_http(stream, Arc::clone(&router), context);
        accept_loop.run(vec![listener], LimitWarnings::for_probes(), serve).await;
    }
}

/// Serves Kafka's protocol on its listeners, if there are any.
async fn run_kafka(
    kafka: Option<KafkaConfig>,
    extra: &ExtraListeners,
    logs: &Arc<LogRegistry>,
    metrics: &Metrics,
    accept_loop: impl FnOnce(Protocol) -> AcceptLoop,
) {
    let Some(KafkaConfig { listeners, topics, groups }) = kafka else { return };
    let accept_loop = accept_loop(Protocol::Kafka);
    let config = Arc::clone(&accept_loop.config);
    let broker = Arc::new(Broker::new(Arc::clone(logs), config, topics, groups, metrics));

    let accept_loops = listeners.into_iter().map(|(listener, endpoint)| {
        let broker = Arc::clone(&broker);
        let serve = move |stream, context| {
            serve_kafka(stream, Arc::clone(&broker), endpoint.clone(), context)
        };
        accept_loop.clone().run(extra.take_with(listener), LimitWarnings::default(), serve)
    });

    tokio::select! {
        _ = join_all(accept_loops) => {}
        never = broker.coordinate() => match never {},
    }
}
