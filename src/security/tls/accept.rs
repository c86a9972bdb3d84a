//! Accepting clients: the TLS handshake, within a deadline.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::{Error, InvalidMessage};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;

use super::{AcceptError, ServerTls};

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

impl ServerTls {
    /// Creates an acceptor for connections with this protocol.
    #[must_use]
    pub fn acceptor(self: &Arc<Self>, alpn: Alpn) -> TlsAcceptor {
        TlsAcceptor { tls: Arc::clone(self), alpn, skips_client_auth: false }
    }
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
            self.tls.setup().without_client_auth.clone()
        } else {
            self.tls.setup().config.clone()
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
