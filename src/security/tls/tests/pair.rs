//! Connections between a client and a server in the same test.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::{ClientConfig, HandshakeKind};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio_rustls::{client, server};

use super::ca::HOST;
use crate::security::tls::{AcceptError, Alpn, ClientTls, ServerTls};

pub(super) const MAX_WAIT: Duration = Duration::from_secs(60);

/// Both ends of a connection.
#[derive(Debug)]
pub(super) struct Pair {
    pub(super) server: server::TlsStream<DuplexStream>,
    pub(super) client: client::TlsStream<DuplexStream>,
}

/// The errors of both ends of a failed handshake. A client may have none, since it finishes first.
#[derive(Debug)]
pub(super) struct HandshakeErrors {
    pub(super) server: Option<AcceptError>,
    pub(super) client: Option<io::Error>,
}

pub(super) async fn connect(
    server: &Arc<ServerTls>,
    client: &ClientTls,
) -> Result<Pair, HandshakeErrors> {
    connect_by(server, client.config(Alpn::Http2)).await
}

pub(super) async fn connect_by(
    server: &Arc<ServerTls>,
    client: Arc<ClientConfig>,
) -> Result<Pair, HandshakeErrors> {
    let (near, far) = duplex(64 << 10);
    let acceptor = server.acceptor(Alpn::Http2);
    let connector = tokio_rustls::TlsConnector::from(client);
    let host = HOST.try_into().expect("a name");
    let ends = tokio::join!(acceptor.accept(near, MAX_WAIT), connector.connect(host, far));
    match ends {
        (Ok(server), Ok(client)) => Ok(Pair { server, client }),
        (server, client) => Err(HandshakeErrors { server: server.err(), client: client.err() }),
    }
}

impl Pair {
    /// Sends some bytes in both directions.
    pub(super) async fn talk(&mut self) {
        let mut question = [0; 5];
        let mut response = [0; 4];
        self.client.write_all(b"hello").await.expect("a client that writes");
        self.client.flush().await.expect("a client that flushes");
        self.server.read_exact(&mut question).await.expect("a server that reads");
        self.server.write_all(b"well").await.expect("a server that writes");
        self.server.flush().await.expect("a server that flushes");
        self.client.read_exact(&mut response).await.expect("a client that reads");
        assert_eq!((&question, &response), (b"hello", b"well"));
    }

    /// Returns the server's certificate, as the client got it.
    pub(super) fn server_certificate(&self) -> Vec<u8> {
        let (_, connection) = self.client.get_ref();
        connection.peer_certificates().expect("certificates")[0].to_vec()
    }

    pub(super) fn kind(&self) -> HandshakeKind {
        let (_, connection) = self.server.get_ref();
        connection.handshake_kind().expect("a handshake that is done")
    }
}
