//! The peer port: accepts connections, with TLS if there is any, and serves gRPC on them.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tower::ServiceExt;

use super::member::node_state::NodeState;
use super::peers::channels::{
    KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, MAX_MESSAGE_BYTES, WINDOW_BYTES,
};
use super::peers::inbound::Inbound;
use super::peers_server::PeersService;
use super::runtime::machine::Listener;
use crate::locks::Mutex;
use crate::security::tls::Alpn;
use crate::wire::coalesce::Coalescer;
use crate::wire::peers::peers_server::PeersServer;
use crate::wire::preface_deadline::PrefaceDeadline;
use crate::wire::read_deadline::ReadDeadline;

/// The timeout of the TLS handshake, and then of the HTTP/2 preface.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The backoff after `accept` has run out of files or memory.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(500);

/// The connection limit. Each peer opens four.
const MAX_CONNECTIONS: usize = 256;

/// Serves until the task is aborted, which also ends all connections.
pub(super) async fn serve(listener: impl Listener, state: Arc<NodeState>) {
    let tls = state.config.tls.as_ref().map(|tls| tls.server.acceptor(Alpn::Http2));
    let inbound = state.inbound.clone();
    let methods = PeersServer::new(PeersService { state })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);

    let mut connections = JoinSet::new();
    let warnings = Arc::new(HandshakeWarnings::default());
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let stream = match accepted {
            Ok(stream) => stream,
            Err(error) => {
                tracing::warn!(%error, "can't accept a connection on the peer port");
                sleep(EXHAUSTED_PAUSE).await;
                continue;
            }
        };

        let tls = tls.clone();
        let methods = methods.clone();
        let warnings = Arc::clone(&warnings);
        let inbound = inbound.clone();
        connections.spawn(async move {
            match tls {
                None => serve_connection(stream, methods, inbound).await,
                Some(tls) => match tls.accept(stream, HANDSHAKE_TIMEOUT).await {
                    Ok(stream) => serve_connection(stream, methods, inbound).await,
                    Err(error) => warnings.warn(&error),
                },
            }
        });
    }
}

/// When a failed handshake was last logged. A peer with wrong flags connects several times a second.
#[derive(Default)]
struct HandshakeWarnings(Mutex<Option<Instant>>);

impl HandshakeWarnings {
    const INTERVAL: Duration = Duration::from_secs(60);

    fn warn(&self, error: &impl Display) {
        let mut last = self.0.lock();
        if last.is_none_or(|at| at.elapsed() >= Self::INTERVAL) {
            *last = Some(Instant::now());
            tracing::warn!(
                %error,
                "a TLS handshake on the peer port failed: all nodes need the --peer-tls flags and the same CA \
                 (logged once a minute)"
            );
        }
    }
}

async fn serve_connection<S>(stream: S, methods: PeersServer<PeersService>, inbound: Inbound)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    // hyper sends no keepalive pings before the preface has arrived.
    let stream = ReadDeadline::new(stream, PrefaceDeadline::new(HANDSHAKE_TIMEOUT));
    let coalescer = Coalescer::default();
    let stream = coalescer.server(stream);
    let methods = methods.map_request(move |call: hyper::Request<Incoming>| {
        let inbound = inbound.clone();
        let note = move |frame: Frame<Bytes>| {
            inbound.note(frame.data_ref().map_or(0, Bytes::len));
            frame
        };
        coalescer.request(call).map(|body| body.map_frame(note))
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(methods));
    if let Err(error) = connection.await {
        tracing::debug!(%error, "a peer's connection ended early");
    }
}
