//! The client's side of TLS: the CAs that it trusts, and its own certificate.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;

use super::load::{Identity, VERSIONS, provider, setup_error};
use super::server::ServerTls;
use super::validity::Validity;
use super::{Alpn, IdentityFiles, Reloaded, TlsError, pem};
use crate::security::file::read_public;
use crate::security::reload::{FileSource, LiveValue, reload_every};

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
    pub(crate) fn reload_if_changed(&self) -> Reloaded {
        self.current.reload_if_changed().into()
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
    identity: Option<Identity>,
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
