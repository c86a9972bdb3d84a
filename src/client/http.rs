//! Requests to another system's HTTP server, such as a schema registry or an identity provider.
//!
//! Each request has a connection of its own, since there are few of them, at long intervals. Redirects aren't followed.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, LengthLimitError, Limited};
use hyper::Response;
use hyper::body::Incoming;
use hyper::client::conn::http1::handshake;
use hyper::header::HOST;
use hyper::http::request::Builder;
use hyper::http::uri::Authority;
use hyper_util::rt::TokioIo;
use tokio::time::timeout;

use super::error::innermost;
use super::wrong_port::{EXPECTS_TLS, expects_tls};
use crate::net::{self, DialError, Transport};
use crate::security::tls::{self, Alpn, ClientTls, ClientTlsOptions, ConnectError};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a request has got no complete response.
pub(super) struct HttpError {
    pub(super) cause: String,
    /// Whether another attempt may succeed.
    pub(super) is_transient: bool,
}

pub(super) struct HttpServer {
    pub(super) authority: Authority,
    /// `None` for plain HTTP.
    pub(super) tls: Option<Arc<ClientTls>>,
}

impl HttpServer {
    /// Sends a request without a body, and returns the head of its response. The caller enforces a timeout.
    pub(super) async fn send(&self, request: Builder) -> Result<Response<Incoming>, HttpError> {
        let broken = |error: hyper::Error| HttpError {
            cause: innermost(&error),
            is_transient: !error.is_parse(),
        };
        let stream = TokioIo::new(self.connect().await?);
        let (mut requests, connection) = handshake(stream).await.map_err(broken)?;
        // The task ends with the response, and its errors are those of the request.
        tokio::spawn(connection);
        let request = request.header(HOST, self.authority.as_str()).body(Empty::<Bytes>::new());
        let request =
            request.map_err(|error| HttpError { cause: error.to_string(), is_transient: false })?;
        let response = requests.send_request(request).await.map_err(broken);
        if response.is_err() && self.tls.is_none() && expects_tls(&self.authority).await {
            let cause = format!("it {EXPECTS_TLS}, since its URL doesn't begin with https://");
            return Err(HttpError { cause, is_transient: false });
        }
        response
    }

    async fn connect(&self) -> Result<Box<dyn Transport>, HttpError> {
        let host = self.authority.host();
        let port = self.authority.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let connector =
            self.tls.as_ref().map(|tls| tls.connector(CONNECT_TIMEOUT).speaking(Alpn::Http1));
        let connector = connector.as_ref();
        let attempt = |address| async move {
            let late =
                |_| ConnectError::Unreached(io::Error::other(net::no_response(CONNECT_TIMEOUT)));
            timeout(CONNECT_TIMEOUT, tls::open(address, host, connector)).await.map_err(late)?
        };
        net::connect(host, port, attempt).await.map_err(|error| {
            let is_rejected =
                matches!(&error, DialError::Addresses(all) if all.iter().any(|(_, it)| is_rejection(it)));
            HttpError { cause: error.describe(host, port), is_transient: !is_rejected }
        })
    }
}

pub(super) async fn read_body(body: Incoming, max_bytes: usize) -> Result<Bytes, HttpError> {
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
