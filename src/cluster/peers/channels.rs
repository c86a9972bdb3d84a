//! The connections to peers.

use std::collections::hash_map::{Entry, HashMap};
use std::sync::Arc;
use std::time::Duration;

use hyper::Uri;
use hyper_util::rt::TokioIo;
use tokio::runtime::Handle;
use tokio::time::timeout;
use tonic::transport::Endpoint;
use tonic::{Response, Status};
use tower::service_fn;

use crate::cluster::runtime::machine::connect_lazily;
use crate::locks::Mutex;
use crate::net::{self, Transport};
use crate::security::tls::{self, ClientTls, TlsConnector};
use crate::wire::channel::Channel;
use crate::wire::coalesce::Coalescer;
use crate::wire::peers::peers_client::PeersClient;

/// How long connecting to one address may take, the handshake included.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The interval and the timeout of HTTP/2 pings on an idle connection.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The flow control window, for a connection and for each stream.
pub(crate) const WINDOW_BYTES: u32 = 8 << 20;

/// The longest HTTP/2 frame of a response. Each frame costs both sides a system call, so the protocol's default of
/// 16 KiB would slow the copy of a snapshot down.
const MAX_FRAME_BYTES: u32 = 128 << 10;

/// The longest message. The longest batch takes about half of it.
pub(crate) const MAX_MESSAGE_BYTES: usize = 72 << 20;

/// A connection's purpose. Each peer has one connection of each kind, so that heartbeats never queue behind records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ChannelKind {
    /// Heartbeats, votes and gossip.
    Heartbeat,
    /// Log replication.
    Entries,
    /// Client requests that are forwarded to the leader.
    Clients,
    /// Probes with large packets, which must not block anything else if they are lost.
    Probe,
}

/// Connections that are opened on demand, and reopened after a failure.
#[derive(Debug)]
pub(crate) struct Channels {
    tls: Option<Arc<ClientTls>>,
    /// Runs all connections, whichever task opens them.
    runtime: Handle,
    open: Mutex<HashMap<(String, ChannelKind), Channel>>,
}

impl Channels {
    pub(crate) fn new(tls: Option<Arc<ClientTls>>, runtime: Handle) -> Channels {
        Channels { tls, runtime, open: Mutex::default() }
    }

    /// An RPC client for the node at `address`.
    pub(crate) fn to(
        &self,
        address: &str,
        channel_kind: ChannelKind,
    ) -> Result<PeersClient<Channel>, Status> {
        let mut open = self.open.lock();
        let channel = match open.entry((address.to_owned(), channel_kind)) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => new.insert(self.connect(address)?).clone(),
        };
        Ok(PeersClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    fn connect(&self, address: &str) -> Result<Channel, Status> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let endpoint = Endpoint::from_shared(format!("{scheme}://{address}"))
            .map_err(|error| Status::invalid_argument(format!("{address}: {error}")))?
            .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .max_frame_size(MAX_FRAME_BYTES)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES);
        let tls = self.tls.as_ref().map(|tls| tls.connector(CONNECT_TIMEOUT));
        let coalescer = Coalescer::default();
        let connections = coalescer.clone();
        let connector = service_fn(move |peer: Uri| {
            let opened = open(peer, tls.clone());
            let coalescer = connections.clone();
            async move { Ok(TokioIo::new(coalescer.client(opened.await?))) }
        });
        let _entered = self.runtime.enter();
        Ok(Channel::new(connect_lazily(&endpoint, connector), coalescer))
    }
}

pub(crate) async fn with_timeout<T>(
    within: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    let responded = timeout(within, call).await;
    let late = || Status::deadline_exceeded(format!("no response within {within:?}"));
    responded.map_err(|_| late())?.map(Response::into_inner)
}

/// Connects to a peer. The error becomes the message of the call's status, and names the resolved addresses.
async fn open(peer: Uri, tls: Option<TlsConnector>) -> Result<Box<dyn Transport>, String> {
    let host = peer.host().unwrap_or_default();
    let port = peer.port_u16().unwrap_or_default();
    let tls = tls.as_ref();
    let attempt = |address| net::within(CONNECT_TIMEOUT, tls::open(address, host, tls));
    net::connect(host, port, attempt).await.map_err(|failed| failed.describe(host, port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::peers::NodeInfo;

    #[tokio::test]
    async fn an_error_names_the_address_that_was_resolved() {
        // Bound, so that nobody else gets the port, but not listening.
        let closed = tokio::net::TcpSocket::new_v4().expect("a socket");
        closed.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        let resolved = closed.local_addr().expect("an address");
        let name = format!("localhost:{}", resolved.port());
        let channels = Channels::new(None, Handle::current());
        let mut client = channels.to(&name, ChannelKind::Heartbeat).expect("an address");
        let status = client.meet(NodeInfo::default()).await.expect_err("nobody listens");
        assert_eq!(status.code(), tonic::Code::Unavailable);
        for part in [format!("{name} ("), resolved.to_string(), "Connection refused".to_owned()] {
            assert!(status.message().contains(&part), "{status}");
        }
    }
}
