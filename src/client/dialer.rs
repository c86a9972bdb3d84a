//! Makes connections: to the first of several servers that responds. A process that hangs still accepts connections, so
//! a server has to respond to `GetServers`, which needs neither a leader nor the disk.

use std::net::SocketAddr;
use std::time::Duration;

use hyper::Uri;
use hyper_util::rt::TokioIo;
use tokio::time::{Instant, timeout};
use tonic::codec::CompressionEncoding;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Endpoint;
use tower::service_fn;

use super::attempt::AttemptFailure;
use super::token::CallHeaders;
use super::{ClientConfig, innermost};
use crate::net;
use crate::security::tls;
use crate::wire::channel::Channel;
use crate::wire::coalesce::Coalescer;
use crate::wire::shared_write::SharedWrite;
use crate::wire::v1::cluster_client::ClusterClient;
use crate::wire::v1::log_client::LogClient;
use crate::wire::v1::{GetServersRequest, GetServersResponse};

/// The longest time for connecting to a server that the user hasn't listed. The network may not lead to it at all, and
/// a listed one may be back meanwhile.
const DISCOVERED_TIMEOUT: Duration = Duration::from_secs(2);

/// The bytes that a server may send before the client has read them: in one stream, and on the connection.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;

type CallChannel = InterceptedService<Channel, CallHeaders>;

/// The methods of the log, over one connection.
pub(crate) type LogCalls = LogClient<CallChannel>;

/// A connection to one server, with its methods. Each call carries the token and the caller's trace.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    pub(super) calls: LogCalls,
    pub(super) cluster_calls: ClusterClient<CallChannel>,
    pub(super) server: Uri,
    pub(super) id: u64,
}

/// A new connection, and what its server has said about its cluster, unless it has rejected the call.
pub(super) type Connected = (Connection, Option<GetServersResponse>);

/// A server that may be connected to.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) uri: Uri,
    /// Whether the user has named it, and not only another server.
    pub(super) is_listed: bool,
    /// The cluster that it has to belong to; 0 if that isn't known.
    pub(super) cluster: u64,
}

/// Connects as the configuration of a client says.
#[derive(Clone, Debug)]
pub(super) struct Dialer(ClientConfig);

impl Dialer {
    pub(super) const fn new(config: ClientConfig) -> Dialer {
        Dialer(config)
    }

    pub(super) const fn config(&self) -> &ClientConfig {
        &self.0
    }

    /// Whether servers may be used that the user hasn't listed. Without TLS anybody could listen there for the token.
    pub(super) const fn may_discover(&self) -> bool {
        self.0.token.is_none() || self.0.tls.is_some()
    }

    /// Connects to one of the servers, preferably to an early one. The error says how each has failed.
    pub(super) async fn connect(
        &self,
        candidates: &[Candidate],
        id: u64,
    ) -> Result<Connected, String> {
        let is_sole = candidates.len() == 1;
        let attempts = candidates.iter().map(|server| self.connect_to(server, is_sole, id));
        net::first_success(attempts.collect()).await.map_err(|reasons| reasons.join("; "))
    }

    /// Connects to the first address of a server that responds.
    pub(super) async fn connect_to(
        &self,
        server: &Candidate,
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
        server: &Candidate,
        is_sole: bool,
        id: u64,
    ) -> Result<Connected, String> {
        let longest = if server.is_listed { Duration::MAX } else { DISCOVERED_TIMEOUT };
        let (within, start) = (self.0.connect_timeout.min(longest), Instant::now());
        let channel = net::within(within, self.channel(address, &server.uri)).await?;
        let mut connection = self.connection(channel, server.uri.clone(), id);
        let probe = connection.calls.get_servers(GetServersRequest {});
        let response = match timeout(within.saturating_sub(start.elapsed()), probe).await {
            Ok(Ok(response)) => Some(response.into_inner()),
            Ok(Err(status)) => match AttemptFailure::of(&status) {
                AttemptFailure::Unsent(reason) | AttemptFailure::ConnectionLost(reason) => {
                    return Err(reason);
                }
                // The next call will tell what is wrong.
                _ if server.is_listed => None,
                _ => return Err(status.message().to_owned()),
            },
            // With nothing to choose or to check, a slow server gets the time of a call.
            Err(_) if is_sole && server.cluster == 0 => None,
            Err(_) => return Err(net::no_response(within)),
        };
        response.as_ref().map_or(Ok(()), |response| server.check_cluster(response))?;
        Ok((connection, response))
    }

    /// Makes a channel that ends with its connection, instead of replacing that by itself: the next connection may have
    /// to lead to another server.
    async fn channel(&self, address: SocketAddr, server: &Uri) -> Result<Channel, String> {
        let ClientConfig { connect_timeout, keep_alive_interval, keep_alive_timeout, .. } = self.0;
        let tls = self.0.tls.as_ref().map(|tls| tls.connector(connect_timeout));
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
            .http2_keep_alive_interval(keep_alive_interval)
            .keep_alive_timeout(keep_alive_timeout);
        let calls = endpoint.connect_with_connector(once).await;
        Ok(Channel::new(calls.map_err(|error| innermost(&error))?, coalescer))
    }

    fn connection(&self, channel: Channel, server: Uri, id: u64) -> Connection {
        let headers = CallHeaders(self.0.token.clone());
        let cluster_calls = ClusterClient::with_interceptor(channel.clone(), headers.clone());
        let mut calls = LogClient::with_interceptor(channel, headers)
            .max_decoding_message_size(self.0.max_message_bytes)
            .max_encoding_message_size(self.0.max_message_bytes);
        if self.0.gzip {
            calls = calls
                .send_compressed(CompressionEncoding::Gzip)
                .accept_compressed(CompressionEncoding::Gzip);
        }
        Connection { calls, cluster_calls, server, id }
    }
}

impl Candidate {
    /// An address that a server has named may lead elsewhere from here, such as to another cluster on this machine. And a list
    /// may have a server of another cluster by mistake: records would go there as soon as the others are gone.
    fn check_cluster(&self, response: &GetServersResponse) -> Result<(), String> {
        match cluster_of(response) {
            _ if self.cluster == 0 => Ok(()),
            Some(cluster) if cluster == self.cluster => Ok(()),
            Some(_) => Err("it belongs to another cluster".to_owned()),
            None => Err("it is starting, or belongs to no cluster yet".to_owned()),
        }
    }
}

/// The cluster of a server: 0 if it stands alone, `None` if it doesn't know yet.
pub(super) fn cluster_of(response: &GetServersResponse) -> Option<u64> {
    (response.cluster_id != 0 || !response.servers.is_empty()).then_some(response.cluster_id)
}
