//! The metrics of connections and requests.

use std::borrow::Cow;
use std::sync::OnceLock;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::collectors::histogram;
use super::log::registered;

/// The protocol of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// HTTP/1.1.
    Http,
    /// gRPC.
    Grpc,
    /// Kafka's protocol.
    Kafka,
}

impl Protocol {
    /// Returns the protocol's name in metrics and traces.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Protocol::Http => "http",
            Protocol::Grpc => "grpc",
            Protocol::Kafka => "kafka",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ProtocolLabels {
    protocol: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MethodLabels {
    protocol: &'static str,
    method: Cow<'static, str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    protocol: &'static str,
    method: Cow<'static, str>,
    code: Cow<'static, str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct SourceLabels {
    source: &'static str,
}

/// The numbers of records that Kafka's consumers have got in stored batches, and in batches that the server has built.
#[derive(Clone, Debug)]
pub(crate) struct FetchMetrics {
    pub(crate) in_stored_batches: Counter,
    pub(crate) in_built_batches: Counter,
}

impl FetchMetrics {
    fn register(registry: &mut Registry) -> FetchMetrics {
        let help = "Records sent to Kafka's consumers. `source` is `cache` for those in stored batches that were sent \
            as they are, and `log` for all others";
        let records = Family::<SourceLabels, Counter>::default();
        let records = registered(registry, "proglog_kafka_fetched_records", help, records);
        let of = |source| records.get_or_create_owned(&SourceLabels { source });
        // No cache is involved, but the label keeps its value because dashboards may rely on it.
        FetchMetrics { in_stored_batches: of("cache"), in_built_batches: of("log") }
    }
}

/// The counters and histograms of one server's requests.
#[derive(Debug)]
pub struct RequestMetrics {
    connections: Family<ProtocolLabels, Gauge>,
    /// The connections that had to wait.
    delayed: Family<ProtocolLabels, Counter>,
    /// The connections that were rejected.
    rejected: Family<ProtocolLabels, Counter>,
    requests: Family<RequestLabels, Counter>,
    durations: Family<MethodLabels, Histogram>,
    pub(crate) fetched: FetchMetrics,
}

/// An open connection. Dropping it counts it as closed.
#[derive(Debug)]
pub struct CountedConnection(Gauge);

/// The metrics of one protocol's connections.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionMetrics {
    open: Gauge,
    pub(crate) delayed: Counter,
    pub(crate) rejected: Counter,
}

impl ConnectionMetrics {
    pub(crate) fn connected(&self) -> CountedConnection {
        self.open.inc();
        CountedConnection(self.open.clone())
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl RequestMetrics {
    pub(super) fn register(registry: &mut Registry) -> RequestMetrics {
        let fetched = FetchMetrics::register(registry);
        let help = "Connections that are open. `protocol` is `http`, `grpc` or `kafka`";
        let connections = registered(registry, "proglog_connections", help, Family::default());
        let help = "Connections that had to wait because of `--max-connections` or `--max-connections-per-address`";
        let delayed = registered(registry, "proglog_connections_delayed", help, Family::default());
        let help = "Connections rejected, since too many from their address were waiting";
        let rejected = registered(registry, "proglog_connections_refused", help, Family::default());
        let help = "Requests completed. `method` is the HTTP verb and route, the full name of the gRPC method, the \
            name of the Kafka API, or `unknown`. `code` is the HTTP status, the gRPC status, or Kafka's error code";
        let requests = registered(registry, "proglog_requests", help, Family::default());
        let help = "Time from a request's header to the start of its response, since a stream may never end";
        let durations: Family<MethodLabels, Histogram> = Family::new_with_constructor(histogram);
        let durations = registered(registry, "proglog_request_duration_seconds", help, durations);

        let metrics =
            RequestMetrics { connections, delayed, rejected, requests, durations, fetched };
        for protocol in [Protocol::Http, Protocol::Grpc] {
            // These series are shown from the start, with the value 0.
            drop(metrics.connections_of(protocol));
        }
        metrics
    }

    /// The metrics of connections, by their protocol.
    pub(crate) fn connections_of(&self, protocol: Protocol) -> ConnectionMetrics {
        let labels = ProtocolLabels { protocol: protocol.as_str() };
        ConnectionMetrics {
            open: self.connections.get_or_create_owned(&labels),
            delayed: self.delayed.get_or_create_owned(&labels),
            rejected: self.rejected.get_or_create_owned(&labels),
        }
    }

    /// Creates the counters of one method, which are faster than looking up its labels for each request. `usual` is the
    /// code of most responses.
    #[must_use]
    pub fn of(
        &self,
        protocol: Protocol,
        method: &'static str,
        usual: &'static str,
    ) -> MethodMetrics {
        MethodMetrics {
            protocol: protocol.as_str(),
            verb: "",
            method,
            usual,
            requests: self.requests.clone(),
            durations: self.durations.clone(),
            own_durations: OnceLock::new(),
            usual_responses: OnceLock::new(),
        }
    }

    /// Like [`RequestMetrics::of`], for a verb and a route of HTTP.
    pub(crate) fn of_route(
        &self,
        (verb, route): (&'static str, &'static str),
        usual: &'static str,
    ) -> MethodMetrics {
        MethodMetrics { verb, ..self.of(Protocol::Http, route, usual) }
    }
}

/// Counts the requests of one method without looking up its labels at each of them.
#[derive(Debug)]
pub struct MethodMetrics {
    protocol: &'static str,
    /// Empty unless the method is a route of HTTP.
    verb: &'static str,
    method: &'static str,
    usual: &'static str,
    requests: Family<RequestLabels, Counter>,
    durations: Family<MethodLabels, Histogram>,
    /// The method's histogram. Created at the first request, so that methods that nobody has called aren't shown.
    own_durations: OnceLock<Histogram>,
    /// The counter of responses with the usual code, created at the first of them.
    usual_responses: OnceLock<Counter>,
}

impl MethodMetrics {
    /// Returns the method's name.
    #[must_use]
    pub const fn method(&self) -> &'static str {
        self.method
    }

    /// Counts a request and its outcome.
    pub fn answered(&self, code: &str) {
        if code == self.usual {
            self.usual_responses.get_or_init(|| self.counter(code)).inc();
        } else {
            self.counter(code).inc();
        }
    }

    /// The value of the label `method`.
    pub(crate) fn label(&self) -> Cow<'static, str> {
        if self.verb.is_empty() {
            self.method.into()
        } else {
            format!("{} {}", self.verb, self.method).into()
        }
    }

    /// Records the time until a response began.
    pub fn took(&self, duration: Duration) {
        let labels = || MethodLabels { protocol: self.protocol, method: self.label() };
        self.own_durations
            .get_or_init(|| self.durations.get_or_create_owned(&labels()))
            .observe(duration.as_secs_f64());
    }

    fn counter(&self, code: &str) -> Counter {
        let labels = RequestLabels {
            protocol: self.protocol,
            method: self.label(),
            code: code.to_owned().into(),
        };
        self.requests.get_or_create_owned(&labels)
    }
}
