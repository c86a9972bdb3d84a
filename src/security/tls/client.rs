//! The client's side of TLS: the CAs that it trusts, and its own certificate.

use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::Uri;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use tower::Service;

use super::load::{IdentityPem, VERSIONS, provider, setup_error};
use super::server::ServerTls;
use super::validity::Validity;
use super::{Alpn, ConnectError, IdentityFiles, TlsError, pem};
use crate::net::{self, DialError, Transport};
use crate::security::file::read_public;
use crate::security::reload::{FileSource, LiveValue, Reload, reload_every};

/// The servers that a client trusts, and its own certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientTlsOptions {
    /// A PEM file: the CAs that sign the certificates of servers.
    pub ca: PathBuf,
    /// The client's own certificate and key, for servers that require one.
    pub identity: Option<IdentityFiles>,
    /// The name that a server's certificate has to have, if it isn't the host that the client connects to.
    pub server_name: Option<String>,
}

/// The client's side of TLS. It is for HTTP/2, unless a connector chooses another protocol.
pub struct ClientTls {
    current: LiveValue<ClientTlsOptions>,
    server_name: Option<ServerName<'static>>,
}

impl ClientTls {
    /// Loads the files, and checks that the key belongs to the certificate.
    ///
    /// # Errors
    /// [`TlsError`], which names the bad file.
    pub fn load(options: ClientTlsOptions) -> Result<ClientTls, TlsError> {
        let server_name = options.server_name.as_deref().map(parse_server_name).transpose()?;
        Ok(ClientTls { current: LiveValue::load(options)?, server_name })
    }

    /// Reloads the files if they changed. If they can't be used, the old ones stay in use. Blocks on the disk.
    pub(crate) fn reload_if_changed(&self) -> Reload {
        self.current.reload_if_changed()
    }

    /// Why the last reload has rejected the files, if it has.
    pub(in crate::security) fn rejection(&self) -> Option<String> {
        self.current.rejection()
    }

    /// Reloads the files each `period` if they have changed, until the future is dropped. Must be polled within a Tokio
    /// runtime.
    pub async fn reload_every(self: Arc<Self>, period: Duration) {
        reload_every(period, move || self.reload_if_changed()).await;
    }

    /// Verifies a node's own certificate, as its peers would when they reach it at `host`.
    pub(crate) fn verify_own(
        &self,
        server: &ServerTls,
        host: &str,
    ) -> Result<(), Box<dyn std::error::Error>> {
        server.verify_as_peer(&self.server_name(host)?)
    }

    /// Creates a connector. Each address of a host has `within` to connect, handshake included. The DNS lookup has a
    /// deadline of its own.
    #[must_use]
    pub(crate) fn connector(self: &Arc<Self>, within: Duration) -> TlsConnector {
        TlsConnector { tls: Arc::clone(self), within, alpn: Alpn::Http2 }
    }

    /// Returns the current configuration, for a connection with this protocol.
    pub(super) fn config(&self, alpn: Alpn) -> Arc<ClientConfig> {
        let current = self.current.get();
        if alpn == Alpn::Http2 {
            return Arc::clone(&current);
        }
        let mut config = ClientConfig::clone(&current);
        config.alpn_protocols = vec![alpn.as_bytes().to_vec()];
        Arc::new(config)
    }

    /// Returns the current configuration, for a protocol that has no name in the handshake, such as Kafka's.
    pub(crate) fn without_alpn(&self) -> Arc<ClientConfig> {
        let current = self.current.get();
        let mut config = ClientConfig::clone(&current);
        config.alpn_protocols.clear();
        Arc::new(config)
    }

    /// Returns the name that the certificate of the server at `host` has to have.
    pub(super) fn server_name(&self, host: &str) -> Result<ServerName<'static>, TlsError> {
        self.server_name.clone().map_or_else(|| parse_server_name(host), Ok)
    }
}

fn parse_server_name(name: &str) -> Result<ServerName<'static>, TlsError> {
    let parsed = ServerName::try_from(name.to_owned());
    parsed.map_err(|_| TlsError::BadServerName { name: name.to_owned() })
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientTls").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}

#[derive(PartialEq)]
pub(in crate::security) struct ClientFileContents {
    ca: Vec<u8>,
    identity: Option<IdentityPem>,
}

impl FileSource for ClientTlsOptions {
    type Contents = ClientFileContents;
    type Value = Arc<ClientConfig>;
    type Error = TlsError;

    fn read(&self) -> Result<ClientFileContents, TlsError> {
        let identity = self.identity.as_ref().map(IdentityFiles::read).transpose()?;
        Ok(ClientFileContents { ca: read_public(&self.ca)?, identity })
    }

    fn build(&self, contents: &ClientFileContents) -> Result<Arc<ClientConfig>, TlsError> {
        let builder = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&VERSIONS)
            .map_err(setup_error)?
            .with_root_certificates(pem::ca_certificates(&self.ca, &contents.ca)?);
        let mut config = match self.identity.as_ref().zip(contents.identity.as_ref()) {
            Some((files, identity)) => {
                let (chain, key) = files.parse(identity)?;
                Validity::of_chain(&chain, &files.cert)?.warn_unless_now(&files.cert);
                let built = builder.with_client_auth_cert(chain, key);
                built.map_err(|error| files.map_error(&error))?
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![Alpn::Http2.as_bytes().to_vec()];
        Ok(Arc::new(config))
    }

    fn name(&self) -> &'static str {
        "the client's certificate"
    }
}

/// A connection after its handshake.
type ClientConnection = TokioIo<TlsStream<TcpStream>>;

/// Connects to the host and port of an address, as in
/// `endpoint.connect_with_connector(tls.connector(within))`, where the endpoint's address begins with
/// `https://`. It uses the first address of the host that completes both TCP and the TLS handshake. Cheap to clone.
#[derive(Clone, Debug)]
pub struct TlsConnector {
    tls: Arc<ClientTls>,
    within: Duration,
    alpn: Alpn,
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
