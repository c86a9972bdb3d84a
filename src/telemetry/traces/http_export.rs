//! The HTTP client of the exporter. Each request gets a connection of its own. A connector makes the connections, so
//! this module needs to know nothing of TLS.

use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::Connect;
use hyper_util::rt::TokioExecutor;
use opentelemetry_http::{HttpClient, HttpError, Request, Response};
use tokio::runtime::Handle;
use tokio::time::timeout;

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
