//! The server's side of TLS: its certificate, and the CAs of its clients.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{Error, InvalidMessage, RootCertStore, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;

use super::load::{IdentityPem, VERSIONS, provider, setup_error};
use super::validity::Validity;
use super::{AcceptError, IdentityFiles, TlsError, pem};
use crate::security::file::read_public;
use crate::security::reload::{FileSource, LiveValue, Reload};

/// The files of a server: its certificate, and the CAs that sign the certificates of its clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The server's own certificate and key.
    pub identity: IdentityFiles,
    /// A PEM file: the CAs that sign client certificates. Enables mutual TLS.
    pub client_ca: Option<PathBuf>,
}

/// The server's side of TLS. The files are checked when they are loaded, and whenever they change.
pub struct ServerTls {
    current: LiveValue<TlsFiles>,
}

/// The configuration of new connections.
pub(in crate::security) struct ServerSetup {
    pub(super) config: ServerConfig,
    /// For a listener that asks for no client certificate, even if the server has CAs for them.
    pub(super) without_client_auth: ServerConfig,
    not_after: i64,
    chain: Vec<CertificateDer<'static>>,
    client_roots: Option<Arc<RootCertStore>>,
}

impl ServerTls {
    /// Loads the files, and checks that the key belongs to the certificate. For a certificate that isn't valid now,
    /// there is only a warning.
    ///
    /// # Errors
    /// [`TlsError`], which names the bad file.
    pub fn load(files: TlsFiles) -> Result<ServerTls, TlsError> {
        Ok(ServerTls { current: LiveValue::load(files)? })
    }

    /// Reloads the files if they changed. If they can't be used, the old certificate stays. Blocks on the disk.
    pub fn reload_if_changed(&self) -> Reload {
        self.current.reload_if_changed()
    }

    /// Why the last reload has rejected the files, if it has.
    pub(crate) fn rejection(&self) -> Option<String> {
        self.current.rejection()
    }

    /// Returns the last second in which the server's certificate and its intermediates are all valid, in Unix time.
    #[must_use]
    pub fn not_after(&self) -> i64 {
        self.current.get().not_after
    }

    /// Verifies the certificate as a peer with the same CAs would now: as that of a client, and of the server `name`.
    pub(super) fn verify_as_peer(
        &self,
        name: &ServerName<'_>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let setup = self.current.get();
        let Some(roots) = &setup.client_roots else { return Ok(()) };
        let Some((leaf, intermediates)) = setup.chain.split_first() else { return Ok(()) };
        let now = UnixTime::now();
        let of_clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), provider()).build()?;
        of_clients.verify_client_cert(leaf, intermediates, now)?;
        let of_servers =
            WebPkiServerVerifier::builder_with_provider(Arc::clone(roots), provider()).build()?;
        of_servers.verify_server_cert(leaf, intermediates, name, &[], now)?;
        Ok(())
    }

    /// Creates an acceptor for connections with this protocol.
    #[must_use]
    pub fn acceptor(self: &Arc<Self>, alpn: Alpn) -> TlsAcceptor {
        TlsAcceptor { tls: Arc::clone(self), alpn, skips_client_auth: false }
    }
}

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerTls").field("not_after", &self.not_after()).finish_non_exhaustive()
    }
}

#[derive(PartialEq)]
pub(in crate::security) struct ServerFileContents {
    identity: IdentityPem,
    client_ca: Option<Vec<u8>>,
}

impl FileSource for TlsFiles {
    type Contents = ServerFileContents;
    type Value = ServerSetup;
    type Error = TlsError;

    fn read(&self) -> Result<ServerFileContents, TlsError> {
        let identity = self.identity.read()?;
        let client_ca = self.client_ca.as_deref().map(read_public).transpose()?;
        Ok(ServerFileContents { identity, client_ca })
    }

    fn build(&self, contents: &ServerFileContents) -> Result<ServerSetup, TlsError> {
        let (chain, key) = self.identity.parse(&contents.identity)?;
        let validity = Validity::of_chain(&chain, &self.identity.cert)?;

        let provider = provider();
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&VERSIONS)
            .map_err(setup_error)?;
        let without_client_auth = builder
            .clone()
            .with_no_client_auth()
            .with_single_cert(chain.clone(), key)
            .map_err(|error| self.identity.map_error(&error))?;

        let client_ca = self.client_ca.as_deref().zip(contents.client_ca.as_deref());
        let client_roots =
            client_ca.map(|(path, bytes)| pem::ca_certificates(path, bytes)).transpose()?;
        let builder = match client_roots.clone() {
            Some(roots) => {
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider);
                builder.with_client_cert_verifier(verifier.build().map_err(setup_error)?)
            }
            None => builder.with_no_client_auth(),
        };
        let mut config = builder.with_cert_resolver(Arc::clone(&without_client_auth.cert_resolver));
        if client_ca.is_some() {
            disable_resumption(&mut config);
        }

        validity.warn_unless_now(&self.identity.cert);
        Ok(ServerSetup {
            config,
            without_client_auth,
            not_after: validity.not_after,
            chain,
            client_roots,
        })
    }

    fn name(&self) -> &'static str {
        "the server's certificate"
    }
}

/// Disables session resumption. A resumed session would keep the identity that was verified when it began, although the
/// CAs may have changed since, or the certificate expired. The cost is a full handshake for each connection, which is
/// small, since clients keep connections open.
fn disable_resumption(config: &mut ServerConfig) {
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
}

/// The application protocol (ALPN). A client that offers only others is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alpn {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2, which gRPC needs.
    Http2,
}

impl Alpn {
    /// Returns the protocol's name in the handshake.
    #[must_use]
    pub const fn as_bytes(self) -> &'static [u8] {
        match self {
            Alpn::Http1 => b"http/1.1",
            Alpn::Http2 => b"h2",
        }
    }
}

/// Performs server handshakes, each with the certificates that are current when it begins. Cheap to clone.
#[derive(Clone, Debug)]
pub struct TlsAcceptor {
    tls: Arc<ServerTls>,
    alpn: Alpn,
    skips_client_auth: bool,
}

impl TlsAcceptor {
    /// Asks clients for no certificate, even if the server has CAs for them.
    pub(crate) fn without_client_auth(self) -> TlsAcceptor {
        TlsAcceptor { skips_client_auth: true, ..self }
    }

    /// Performs the handshake on a new connection, and verifies the client's certificate if one is required.
    ///
    /// # Errors
    /// [`AcceptError`]. The client causes it, so it deserves no warning.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
        within: Duration,
    ) -> Result<TlsStream<S>, AcceptError> {
        // The copy is cheap, since nearly all of the configuration is shared.
        let mut config = if self.skips_client_auth {
            self.tls.current.get().without_client_auth.clone()
        } else {
            self.tls.current.get().config.clone()
        };
        config.alpn_protocols = vec![self.alpn.as_bytes().to_vec()];
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        let accepted = timeout(within, acceptor.accept(stream)).await;
        accepted.map_err(|_| AcceptError::TimedOut(within))?.map_err(handshake_error)
    }
}

fn handshake_error(error: io::Error) -> AcceptError {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
    match cause {
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => AcceptError::NotTls,
        _ => AcceptError::Failed(error),
    }
}
