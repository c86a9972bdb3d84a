//! The export of spans to a collector by OTLP: in batches, from threads of its own.

use std::fmt::{self, Debug, Formatter};
use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::Connect;
use hyper_util::rt::TokioExecutor;
use opentelemetry::trace::TracerProvider;
use opentelemetry_http::{HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{RetryPolicy, SpanExporter};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::{EnvResourceDetector, TelemetryResourceDetector};
use opentelemetry_sdk::trace::SdkTracerProvider;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::timeout;
use tracing::level_filters::LevelFilter;
use tracing::{Metadata, Subscriber};
use tracing_subscriber::filter::{FilterExt, Targets, dynamic_filter_fn};
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::LookupSpan;

use super::span::SPANS;

/// How long the end of the process may be delayed to send the last spans.
const FLUSH_DEADLINE: Duration = Duration::from_secs(5);

/// Retries an export until its timeout, which is 10 s by default. The exporter's own policy gives up after a second,
/// which is less than a collector takes to restart. New spans wait in a bounded queue meanwhile.
pub(crate) fn retry_policy() -> RetryPolicy {
    RetryPolicy::recommended().with_max_retries(usize::MAX)
}

/// An exporter of spans, with threads of its own.
pub struct Traces {
    provider: SdkTracerProvider,
    runtime: Runtime,
}

impl Traces {
    /// Starts to export spans with the exporter that a closure creates. The closure is called within the runtime on
    /// which the exporter's connections run. Without `service_name`, the service is `proglog` unless
    /// `OTEL_RESOURCE_ATTRIBUTES` has a `service.name`.
    ///
    /// # Errors
    /// The closure failed, or the system can't start a thread.
    pub(crate) fn start_with<E: From<io::Error>>(
        service_name: Option<&str>,
        exporter: impl FnOnce() -> Result<SpanExporter, E>,
    ) -> Result<Traces, E> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let exporter = {
            let _within = runtime.enter();
            exporter()?
        };
        // Later attributes replace earlier ones.
        let mut resource = Resource::builder_empty()
            .with_service_name("proglog")
            .with_detector(Box::new(TelemetryResourceDetector))
            .with_detector(Box::new(EnvResourceDetector::new()));
        if let Some(name) = service_name {
            resource = resource.with_service_name(name.to_owned());
        }
        let provider = SdkTracerProvider::builder()
            .with_resource(resource.build())
            .with_batch_exporter(exporter)
            .build();
        Ok(Traces { provider, runtime })
    }

    /// Creates the subscriber layer that collects the spans. It takes only this crate's spans. Otherwise each export
    /// would cause spans of its own, which would be exported, and so on.
    pub fn layer<S>(&self) -> impl Layer<S> + use<S>
    where
        S: Subscriber + for<'span> LookupSpan<'span>,
    {
        tracing_opentelemetry::layer()
            .with_tracer(self.provider.tracer("proglog"))
            .with_location(false)
            .with_threads(false)
            .with_tracked_inactivity(false)
            .with_filter(
                Targets::new()
                    .with_target(SPANS, LevelFilter::TRACE)
                    .and(dynamic_filter_fn(|span, context| may_begin(span, context))),
            )
    }

    /// Sends the last spans, within a deadline. Blocks, so async code must not call it.
    pub fn finish(self) {
        if let Err(error) = self.provider.shutdown_with_timeout(FLUSH_DEADLINE) {
            tracing::warn!(%error, "the last traces could not be sent");
        }
        self.runtime.shutdown_background();
    }
}

/// Whether a span may begin here. Writes for a request have a parent span. Replicated writes have none, and each would
/// start a trace of its own.
fn may_begin<S>(span: &Metadata<'_>, context: &Context<'_, S>) -> bool
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    !matches!(span.name(), "write" | "fsync") || context.lookup_current().is_some()
}

impl Debug for Traces {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("Traces")
    }
}

// The HTTP client of the exporter. Each request gets a connection of its own. A connector makes the connections, so
// the client needs to know nothing of TLS.

/// The longest response of a collector that is read.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Sends the exporter's requests over connections that `C` makes.
#[derive(Clone, Debug)]
pub(crate) struct HttpExport<C> {
    client: Client<C, Full<Bytes>>,
    timeout: Duration,
    /// The runtime that the connections run on. The exporter calls from a thread outside of any runtime.
    runtime: Handle,
}

impl<C: Connect + Clone> HttpExport<C> {
    /// Creates a client. `timeout` is for a whole request, connecting included. Must be called within a Tokio runtime.
    pub(crate) fn new(connector: C, timeout: Duration) -> HttpExport<C> {
        let client =
            Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector);
        HttpExport { client, timeout, runtime: Handle::current() }
    }
}

#[tonic::async_trait]
impl<C: Connect + Clone + Debug + Send + Sync + 'static> HttpClient for HttpExport<C> {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let limit = self.timeout;
        let response = self.client.request(request.map(Full::new));
        let sending = async move {
            let (parts, body) = response.await?.into_parts();
            let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?;
            Ok::<_, HttpError>(Response::from_parts(parts, body.to_bytes()))
        };
        // The timeout is part of the task, since its timer needs the runtime, too.
        let sent = self.runtime.spawn(async move { timeout(limit, sending).await }).await?;
        sent.map_err(|_| format!("the collector took longer than {:?}", self.timeout))?
    }
}
