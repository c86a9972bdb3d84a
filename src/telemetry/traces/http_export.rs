//! The HTTP client of the exporter. Each request gets a connection of its own. A connector makes the connections, so
//! this module needs to know nothing of TLS.

use std::error::Error;
use std::fmt::Debug;
use std::time::Duration;

use axum::http::header::{HOST, HeaderValue};
use axum::http::uri::{PathAndQuery, Uri};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use opentelemetry_http::{HttpClient, HttpError, Request, Response};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;
use tokio::time::timeout;
use tower::{Service, ServiceExt};

/// The longest response of a collector that is read.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Sends the exporter's requests over connections that `C` makes.
#[derive(Clone, Debug)]
pub(crate) struct HttpExport<C> {
    connector: C,
    timeout: Duration,
    /// The runtime that the connections run on. The exporter calls from a thread outside of any runtime.
    runtime: Handle,
}

impl<C> HttpExport<C> {
    /// Creates a client. `timeout` is for a whole request, connecting included. Must be called within a Tokio runtime.
    pub(crate) fn new(connector: C, timeout: Duration) -> HttpExport<C> {
        HttpExport { connector, timeout, runtime: Handle::current() }
    }
}

#[tonic::async_trait]
impl<C, S> HttpClient for HttpExport<C>
where
    C: Service<Uri, Response = TokioIo<S>, Error: Into<HttpError>, Future: Send>,
    C: Clone + Debug + Send + Sync + 'static,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let limit = self.timeout;
        let sending = send(self.connector.clone(), request);
        // The timeout is part of the task, since its timer needs the runtime, too.
        let sent = self.runtime.spawn(async move { timeout(limit, sending).await }).await?;
        sent.map_err(|_| format!("the collector took longer than {:?}", self.timeout))?
    }
}

async fn send<C, S>(connector: C, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError>
where
    C: Service<Uri, Response = TokioIo<S>, Error: Into<HttpError>>,
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let stream = connector.oneshot(request.uri().clone()).await.map_err(Into::into)?;
    let (mut sender, connection) = http1::handshake(stream).await?;
    let exchange = async move {
        let response = sender.send_request(to_origin(request)?).await?;
        let (parts, body) = response.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?;
        Ok(Response::from_parts(parts, body.to_bytes()))
    };
    // The connection ends when the sender is dropped, after the response.
    let (exchange, _) = tokio::join!(exchange, connection);
    exchange
}

/// Converts a request to origin form: the host in a header, and only the path in the first line.
fn to_origin(
    request: Request<Bytes>,
) -> Result<Request<Full<Bytes>>, Box<dyn Error + Send + Sync>> {
    let (mut parts, body) = request.into_parts();
    if let Some(authority) = parts.uri.authority() {
        parts.headers.insert(HOST, HeaderValue::try_from(authority.as_str())?);
    }
    let path = parts.uri.path_and_query().cloned();
    parts.uri = Uri::from(path.unwrap_or_else(|| PathAndQuery::from_static("/")));
    Ok(Request::from_parts(parts, Full::new(body)))
}
