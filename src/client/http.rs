//! Requests to an HTTP server, such as a schema registry, an identity provider, or the server that `top` watches.
//!
//! Redirects aren't followed.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::http::request::Builder;
use hyper::http::uri::Authority;
use hyper::{Response, Uri};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::time::timeout;
use tower::service_fn;
use tower::util::BoxCloneSyncService;

use super::error::innermost;
use super::wrong_port::{EXPECTS_TLS, expects_tls};
use crate::net::{self, DialError, Transport};
use crate::security::tls::{self, Alpn, ClientTls, ClientTlsOptions, ConnectError};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

type Stream = TokioIo<Box<dyn Transport>>;

/// Why a request has got no complete response.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{cause}")]
pub(crate) struct HttpError {
    pub(crate) cause: String,
    /// Whether another attempt may succeed.
    pub(crate) is_transient: bool,
}

pub(crate) struct HttpServer {
    pub(crate) authority: Authority,
    /// `None` for plain HTTP.
    pub(super) tls: Option<Arc<ClientTls>>,
    client: Client<BoxCloneSyncService<Uri, Stream, HttpError>, Empty<Bytes>>,
}

impl HttpServer {
    /// Gives each request a connection of its own, which suits few requests at long intervals.
    pub(super) fn new(authority: Authority, tls: Option<Arc<ClientTls>>) -> HttpServer {
        HttpServer::keeping(0, authority, tls)
    }

    /// Keeps up to `n_idle` connections open for later requests.
    pub(crate) fn keeping(
        n_idle: usize,
        authority: Authority,
        tls: Option<Arc<ClientTls>>,
    ) -> HttpServer {
        let connector = service_fn({
            let tls = tls.clone();
            move |server| connect(server, tls.clone())
        });
        let client = Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(n_idle)
            .build(BoxCloneSyncService::new(connector));
        HttpServer { authority, tls, client }
    }

    /// Begins a `GET` request for a path, which may have a query.
    pub(crate) fn request(&self, path: &str) -> Builder {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        Builder::new().uri(format!("{scheme}://{}{path}", self.authority))
    }

    /// Sends a request without a body, and returns the head of its response. The caller enforces a timeout.
    pub(crate) async fn send(&self, request: Builder) -> Result<Response<Incoming>, HttpError> {
        let request = request
            .body(Empty::new())
            .map_err(|error| HttpError { cause: error.to_string(), is_transient: false })?;
        let error = match self.client.request(request).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };

        if let Some(unreached) = error.source().and_then(|it| it.downcast_ref::<HttpError>()) {
            return Err(unreached.clone());
        }
        if self.tls.is_none() && expects_tls(&self.authority).await {
            let cause = format!("it {EXPECTS_TLS}, since its URL doesn't begin with https://");
            return Err(HttpError { cause, is_transient: false });
        }
        let is_malformed =
            error.source().and_then(|it| it.downcast_ref()).is_some_and(hyper::Error::is_parse);
        Err(HttpError { cause: innermost(&error), is_transient: !is_malformed })
    }
}

async fn connect(server: Uri, tls: Option<Arc<ClientTls>>) -> Result<Stream, HttpError> {
    let host = server.host().unwrap_or_default();
    let port = server.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 });
    let connector = tls.map(|tls| tls.connector(CONNECT_TIMEOUT).speaking(Alpn::Http1));
    let connector = connector.as_ref();
    let attempt = |address| async move {
        let late = |_| ConnectError::Unreached(io::Error::other(net::no_response(CONNECT_TIMEOUT)));
        timeout(CONNECT_TIMEOUT, tls::open(address, host, connector)).await.map_err(late)?
    };
    net::connect(host, port, attempt).await.map(TokioIo::new).map_err(|error| {
        let is_rejected =
            matches!(&error, DialError::Addresses(all) if all.iter().any(|(_, it)| is_rejection(it)));
        HttpError { cause: error.describe(host, port), is_transient: !is_rejected }
    })
}

pub(crate) async fn read_body(body: Incoming, max_bytes: usize) -> Result<Bytes, HttpError> {
    match Limited::new(body, max_bytes).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => {
            let cause = format!("its response has more than {max_bytes} bytes");
            Err(HttpError { cause, is_transient: false })
        }
        Err(error) => Err(HttpError { cause: innermost(&*error), is_transient: true }),
    }
}

/// Loads the CAs in the file `ca`, or else those of the system. `flag` is the one that names such a file.
pub(super) fn load_cas(ca: Option<PathBuf>, flag: &str) -> Result<Arc<ClientTls>, String> {
    let ca = ca.or_else(tls::system_ca_bundle);
    let ca = ca.ok_or_else(|| format!("the system has no CA bundle: name one with {flag}"))?;
    let loaded = ClientTls::load(ClientTlsOptions { ca, identity: None, server_name: None });
    loaded.map(Arc::new).map_err(|error| error.to_string())
}

/// Whether TLS has failed because of a certificate or the protocol, and not because the connection has broken.
fn is_rejection(error: &ConnectError) -> bool {
    match error {
        ConnectError::Failed(error) => error.kind() == io::ErrorKind::InvalidData,
        ConnectError::NoAddress(_) | ConnectError::BadServerName(_) => true,
        ConnectError::TimedOut(_) | ConnectError::Unreached(_) => false,
    }
}
