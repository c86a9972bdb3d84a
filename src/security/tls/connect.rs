//! Connecting to a server: TCP and the TLS handshake, at the first of its addresses that completes both. Tonic accepts
//! a [`TlsConnector`] for its channels.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::Uri;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use tower::Service;

use super::{Alpn, ClientTls, ConnectError};
use crate::net::{self, DialError, Transport};

/// A connection after its handshake.
type ClientConnection = TokioIo<TlsStream<TcpStream>>;

/// Connects to the host and port of an address, as in
/// `endpoint.connect_with_connector(tls.connector(within))`, where the endpoint's address begins with
/// `https://`. Cheap to clone.
#[derive(Clone, Debug)]
pub struct TlsConnector {
    tls: Arc<ClientTls>,
    within: Duration,
    alpn: Alpn,
}

impl ClientTls {
    /// Creates a connector. Each address of a host has `within` to connect, handshake included. The DNS lookup has a
    /// deadline of its own.
    #[must_use]
    pub(crate) fn connector(self: &Arc<Self>, within: Duration) -> TlsConnector {
        TlsConnector { tls: Arc::clone(self), within, alpn: Alpn::Http2 }
    }
}

impl TlsConnector {
    /// Chooses the protocol of the connections.
    #[must_use]
    pub fn speaking(self, alpn: Alpn) -> TlsConnector {
        TlsConnector { alpn, ..self }
    }

    /// Makes a connection.
    ///
    /// # Errors
    /// [`ConnectError`]. A server that rejects the client's certificate may do that after the handshake: then the first
    /// read from the connection fails.
    pub async fn connect(&self, uri: &Uri) -> Result<ClientConnection, ConnectError> {
        let (host, port) = address(uri)?;
        let attempt = |address| async move {
            let connected = timeout(self.within, self.connect_at(address, host)).await;
            connected.map_err(|_| ConnectError::TimedOut(self.within))?
        };
        match net::connect(host, port, attempt).await {
            Ok(stream) => Ok(TokioIo::new(stream)),
            Err(DialError::Lookup(error)) => Err(ConnectError::Unreached(error)),
            Err(DialError::Addresses(failures)) => {
                // A failed handshake tells more than an address at which nothing listens.
                let errors = failures.into_iter().map(|(_, error)| error);
                let error = errors.min_by_key(|error| matches!(error, ConnectError::Unreached(_)));
                Err(error.unwrap_or_else(|| ConnectError::NoAddress(uri.to_string())))
            }
        }
    }

    async fn connect_at(
        &self,
        address: SocketAddr,
        host: &str,
    ) -> Result<TlsStream<TcpStream>, ConnectError> {
        let server_name = self.tls.server_name(net::strip_brackets(host))?;
        let stream = net::tcp(address).await.map_err(ConnectError::Unreached)?;
        let connector = tokio_rustls::TlsConnector::from(self.tls.config(self.alpn));
        connector.connect(server_name, stream).await.map_err(ConnectError::Failed)
    }
}

/// Connects to one address of `host`, with TLS if there is a connector. The caller enforces the timeout.
pub(crate) async fn open(
    address: SocketAddr,
    host: &str,
    tls: Option<&TlsConnector>,
) -> Result<Box<dyn Transport>, ConnectError> {
    Ok(match tls {
        Some(tls) => Box::new(tls.connect_at(address, host).await?),
        None => Box::new(net::tcp(address).await.map_err(ConnectError::Unreached)?),
    })
}

/// Returns host and port of an address, without the brackets of IPv6.
fn address(uri: &Uri) -> Result<(&str, u16), ConnectError> {
    let no_address = || ConnectError::NoAddress(uri.to_string());
    let host = uri.host().filter(|host| !host.is_empty()).ok_or_else(no_address)?;
    let port = uri.port_u16().ok_or_else(no_address)?;
    Ok((net::strip_brackets(host), port))
}

impl Service<Uri> for TlsConnector {
    type Response = ClientConnection;
    type Error = ConnectError;
    type Future = Pin<Box<dyn Future<Output = Result<ClientConnection, ConnectError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move { connector.connect(&uri).await })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for (uri, expected) in [
            ("https://localhost:8400", ("localhost", 8400)),
            ("https://127.0.0.1:1/x", ("127.0.0.1", 1)),
            ("https://[::1]:8400", ("::1", 8400)),
        ] {
            let uri: Uri = uri.parse().expect(uri);
            assert_eq!(address(&uri).expect("an address"), expected);
        }
        for uri in ["https://localhost", "/path"] {
            let uri: Uri = uri.parse().expect(uri);
            assert!(matches!(address(&uri), Err(ConnectError::NoAddress(_))), "{uri}");
        }
    }
}
