//! Exports traces as the variables `OTEL_*` ask for: over gRPC or HTTP, with or without TLS.

mod variables;

use std::sync::Arc;
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use opentelemetry_otlp::{SpanExporter, WithExportConfig, WithHttpConfig, WithTonicConfig};
use tonic::transport::Endpoint;
use tower::ServiceExt;

use self::variables::{Destination, Protocol, Variables};
use crate::net::Transport;
use crate::security::tls::{Alpn, ClientTls, ClientTlsOptions, system_ca_bundle};
use crate::telemetry::{HttpExport, retry_policy};

pub(crate) use crate::telemetry::{SPANS, Traces};

/// Starts to export traces if the environment says where to. Also returns a warning for each variable that is wrong or
/// has no effect.
pub(crate) fn start() -> (Option<Traces>, Vec<String>) {
    let variables = Variables::of_process();
    let destination = match variables.destination() {
        Ok(Some(destination)) => destination,
        Ok(None) => return (None, Vec::new()),
        Err(reason) => return (None, vec![without_traces(&reason)]),
    };
    let mut warnings = variables.not_followed();
    let started = Traces::start_with(variables.service_name(), || exporter(&destination));
    let traces = started.inspect_err(|reason| warnings.push(without_traces(&reason.to_string())));
    (traces.ok(), warnings)
}

fn without_traces(reason: &str) -> String {
    format!("no traces are sent: {reason}")
}

/// Has to be called within the runtime that will run the exporter's connections.
fn exporter(destination: &Destination) -> Result<SpanExporter, Box<dyn std::error::Error>> {
    let Destination { protocol, endpoint, timeout } = destination;
    let tls = destination.is_encrypted().then(load_tls).transpose()?;
    let over_grpc = || SpanExporter::builder().with_tonic().with_retry_policy(retry_policy());
    Ok(match (protocol, tls) {
        (Protocol::Grpc, None) => over_grpc().with_endpoint(endpoint).build()?,
        (Protocol::Grpc, Some(tls)) => {
            let channel = Endpoint::from_shared(endpoint.clone())?.timeout(*timeout);
            let channel = channel.connect_with_connector_lazy(tls.connector(*timeout));
            over_grpc().with_channel(channel).build()?
        }
        (Protocol::Http, None) => over_http(destination, HttpExport::new(tcp(*timeout), *timeout))?,
        (Protocol::Http, Some(tls)) => {
            let connector = tls.connector(*timeout).speaking(Alpn::Http1);
            let connector = connector.map_response(|stream| {
                TokioIo::new(Box::new(stream.into_inner()) as Box<dyn Transport>)
            });
            over_http(destination, HttpExport::new(connector, *timeout))?
        }
    })
}

fn over_http(
    destination: &Destination,
    client: impl opentelemetry_http::HttpClient + 'static,
) -> Result<SpanExporter, opentelemetry_otlp::ExporterBuildError> {
    SpanExporter::builder()
        .with_http()
        .with_http_client(client)
        .with_retry_policy(retry_policy())
        .with_protocol(opentelemetry_otlp::Protocol::HttpBinary)
        .with_endpoint(&destination.endpoint)
        .build()
}

fn tcp(timeout: Duration) -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.set_connect_timeout(Some(timeout));
    tcp
}

fn load_tls() -> Result<Arc<ClientTls>, String> {
    let variables = Variables::of_process();
    let ca = variables.ca_file().or_else(system_ca_bundle);
    let ca = ca.ok_or("the system has no CA bundle; name one in OTEL_EXPORTER_OTLP_CERTIFICATE")?;
    let options = ClientTlsOptions { ca, identity: variables.identity()?, server_name: None };
    ClientTls::load(options).map(Arc::new).map_err(|error| error.to_string())
}
