//! Connects to the first of several servers that responds. A hung process still accepts connections, so each server is
//! probed with `GetServers`, which needs neither a leader nor the disk.

use std::net::SocketAddr;
use std::time::Duration;

use hyper::Uri;
use hyper_util::rt::TokioIo;
use tokio::time::{Instant, timeout};
use tonic::codec::CompressionEncoding;
use tonic::transport::Endpoint;
use tower::service_fn;

use super::ClientConfig;
use super::attempt::AttemptFailure;
use super::connection::Connection;
use super::error::innermost;
use super::token::CallHeaders;
use super::wrong_port::{EXPECTS_TLS, expects_tls};
use crate::net;
use crate::security::tls;
use crate::wire::channel::Channel;
use crate::wire::coalesce::Coalescer;
use crate::wire::shared_write::SharedWrite;
use crate::wire::v1::cluster_client::ClusterClient;
use crate::wire::v1::log_client::LogClient;
use crate::wire::v1::logs_client::LogsClient;

use crate::wire::v1::{GetServersRequest, GetServersResponse};

/// The connect timeout for a discovered node. It may be unroutable from here, and a listed one may be back meanwhile.
const DISCOVERED_TIMEOUT: Duration = Duration::from_secs(2);

/// The HTTP/2 flow-control windows: per stream, and per connection.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;

/// The longest HTTP/2 frame that a server may send. Each frame costs both sides a system call.
const MAX_FRAME_BYTES: u32 = 128 << 10;

/// A new connection, and its `GetServers` response, if there was one.
pub(super) type Connected = (Connection, Option<GetServersResponse>);

/// A server that may be connected to.
#[derive(Clone, Debug)]
pub(super) struct DialCandidate {
    pub(super) uri: Uri,
    /// Whether the user listed it; otherwise it was discovered.
    pub(super) is_listed: bool,
    /// The cluster that it has to belong to; 0 if that isn't known.
    pub(super) cluster: u64,
}

/// Opens connections with a client's configuration.
#[derive(Clone, Debug)]
pub(super) struct Dialer {
    pub(super) config: ClientConfig,
}

impl Dialer {
    /// Whether discovered nodes may be used. Without TLS, anyone listening at such an address could steal the token.
    pub(super) const fn may_discover(&self) -> bool {
        self.config.token.is_none() || self.config.tls.is_some()
    }

    /// Connects to one of the servers, preferring earlier ones. The error says how each has failed.
    pub(super) async fn connect(
        &self,
        candidates: &[DialCandidate],
        id: u64,
    ) -> Result<Connected, String> {
        let is_sole = candidates.len() == 1;
        let attempts = candidates.iter().map(|server| self.connect_to(server, is_sole, id));
        net::first_success(attempts.collect()).await.map_err(|reasons| reasons.join("; "))
    }

    /// Connects to the first address of a server that responds.
    pub(super) async fn connect_to(
        &self,
        server: &DialCandidate,
        is_sole: bool,
        id: u64,
    ) -> Result<Connected, String> {
        let host = server.uri.host().unwrap_or_default();
        let port = server.uri.port_u16().unwrap_or_default();
        let attempt = |address| self.connect_at(address, server, is_sole, id);
        net::connect(host, port, attempt).await.map_err(|failed| failed.describe(host, port))
    }

    async fn connect_at(
        &self,
        address: SocketAddr,
        server: &DialCandidate,
        is_sole: bool,
        id: u64,
    ) -> Result<Connected, String> {
        let longest = if server.is_listed { Duration::MAX } else { DISCOVERED_TIMEOUT };
        let within = self.config.connect_timeout.min(longest);
        let start = Instant::now();
        let channel = net::within(within, self.channel(address, &server.uri)).await?;
        let mut connection = self.connection(channel, server.uri.clone(), id);

        let probe = connection.calls.get_servers(GetServersRequest {});
        let response = match timeout(within.saturating_sub(start.elapsed()), probe).await {
            Ok(Ok(response)) => Some(response.into_inner()),
            Ok(Err(status)) => match AttemptFailure::of(&status) {
                AttemptFailure::Unsent(reason) | AttemptFailure::ConnectionLost(reason) => {
                    return Err(self.explain_break(address, reason).await);
                }
                // The next call will tell what is wrong.
                _ if server.is_listed => None,
                _ => return Err(status.message().to_owned()),
            },
            // With nothing to choose or to check, a slow server gets the full call timeout.
            Err(_) if is_sole && server.cluster == 0 => None,
            Err(_) => return Err(net::no_response(within)),
        };

        response.as_ref().map_or(Ok(()), |response| server.check_cluster(response))?;
        Ok((connection, response))
    }

    /// Creates a channel that doesn't reconnect by itself, since the client may have to fail over to another node.
    async fn channel(&self, address: SocketAddr, server: &Uri) -> Result<Channel, String> {
        let ClientConfig { connect_timeout, keep_alive_interval, keep_alive_timeout, .. } =
            self.config;
        let tls = self.config.tls.as_ref().map(|tls| tls.connector(connect_timeout));
        let stream = tls::open(address, server.host().unwrap_or_default(), tls.as_ref()).await;
        let stream = SharedWrite::new(stream.map_err(|error| error.to_string())?);
        let coalescer = Coalescer::default();
        let mut stream = Some(TokioIo::new(coalescer.client(stream)));
        let once = service_fn(move |_: Uri| {
            std::future::ready(stream.take().ok_or("the connection has ended"))
        });
        let endpoint = Endpoint::from(server.clone())
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(MAX_FRAME_BYTES)
            .http2_keep_alive_interval(keep_alive_interval)
            .keep_alive_timeout(keep_alive_timeout);
        let calls = endpoint.connect_with_connector(once).await;
        match calls.map_err(|error| innermost(&error)) {
            Ok(calls) => Ok(Channel::new(calls, coalescer)),
            Err(reason) => Err(self.explain_break(address, reason).await),
        }
    }

    /// Says why a new connection has broken. A port with TLS just closes a plain one, so the reason doesn't show that.
    async fn explain_break(&self, address: SocketAddr, reason: String) -> String {
        if self.config.tls.is_none()
            && let Ok(authority) = address.to_string().parse()
            && expects_tls(&authority).await
        {
            return format!("it {EXPECTS_TLS}");
        }
        reason
    }

    fn connection(&self, channel: Channel, server: Uri, id: u64) -> Connection {
        let headers = CallHeaders(self.config.token.clone());
        let cluster_calls = ClusterClient::with_interceptor(channel.clone(), headers.clone());
        let mut logs = LogsClient::with_interceptor(channel.clone(), headers.clone())
            .max_decoding_message_size(self.config.max_message_bytes)
            .max_encoding_message_size(self.config.max_message_bytes);
        let mut calls = LogClient::with_interceptor(channel, headers)
            .max_decoding_message_size(self.config.max_message_bytes)
            .max_encoding_message_size(self.config.max_message_bytes);
        if self.config.gzip {
            logs = logs
                .send_compressed(CompressionEncoding::Gzip)
                .accept_compressed(CompressionEncoding::Gzip);
            calls = calls
                .send_compressed(CompressionEncoding::Gzip)
                .accept_compressed(CompressionEncoding::Gzip);
        }
        Connection { calls, logs, named: None, cluster_calls, server, id }
    }
}

impl DialCandidate {
    /// An advertised address may lead elsewhere from here, such as to another cluster on this machine. The user may
    /// also have listed a node of another cluster by mistake, which would get the records after a failover.
    fn check_cluster(&self, response: &GetServersResponse) -> Result<(), String> {
        match cluster_of(response) {
            _ if self.cluster == 0 => Ok(()),
            Some(cluster) if cluster == self.cluster => Ok(()),
            Some(_) => Err("it belongs to another cluster".to_owned()),
            None => Err("it is starting, or belongs to no cluster yet".to_owned()),
        }
    }
}

/// The cluster of a server: 0 if it is standalone, `None` if it doesn't know yet.
pub(super) fn cluster_of(response: &GetServersResponse) -> Option<u64> {
    (response.cluster_id != 0 || !response.servers.is_empty()).then_some(response.cluster_id)
}
