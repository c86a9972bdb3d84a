//! Serves one connection: HTTP/1.1 for the HTTP interface, HTTP/2 for gRPC, or Kafka's protocol.
//!
//! hyper drives the connections directly, because the servers of axum and tonic set no timeouts. The HTTP interface
//! doesn't offer HTTP/2: without TLS, its clients never ask for it.

use std::convert::Infallible;
use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use hyper::body::{Body, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulConnection;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_io_timeout::TimeoutWriter;
use tokio_rustls::server::TlsStream;

use super::admission::Admission;
use super::admission::request_login::begin_login;
use super::connection::accept_loop::ConnectionContext;
use super::connection::head_deadline::{HeadDeadline, RequestTracker};
use super::connection::incomplete_response::{ResettingStream, ResponseProgress};
use super::connection::open_calls::with_guard;
use super::connection::peer::PeerStream;
use super::connection::quick_ack::{
    Acknowledge, HttpRequests, LengthFrames, QuickAck, http2_frames, kafka_requests, tls_records,
};
use super::connection::send_queue::TcpTransport;
use super::grpc::{self, Calls, LongCalls, N_SHORT_CALLS};
use super::http::{HttpClientInfo, Router};
use super::kafka::{self, Broker, Endpoint, SecurityProtocol};
use super::limits::response_budget::OverflowLimit;
use super::rejection_log::ClientAddress;
use super::{MIN_HEADER_BYTES, ServerConfig, Shutdown};
use crate::security::tls::{self, Alpn, CertificateSubject, TlsAcceptor};
use crate::wire::coalesce::{Coalescer, TAG_LIST_BYTES};
use crate::wire::read_deadline::{PrefaceDeadline, ReadDeadline};
use crate::wire::shared_write::SharedWrite;

/// The HTTP/2 flow-control windows for a gRPC client: per stream and per connection.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 2 << 20;

/// The longest HTTP/2 frame that a client may send. Each frame costs both sides a system call, so the protocol's
/// default of 16 KiB slows long messages down.
const MAX_FRAME_BYTES: u32 = 128 << 10;

/// With frames that long, `h2` allows a header list only five frames, and some clients fill each with just 16 KiB.
const MAX_HEADER_BYTES_WITH_LONG_FRAMES: u32 = 64 << 10;

/// The send buffer of one call.
const MAX_SEND_BUFFER_BYTES: usize = 64 << 10;

/// How long a gRPC client may take to close a connection that is being evicted. Then a different connection is evicted
/// instead.
const MAX_GRPC_END: Duration = Duration::from_secs(5);

/// Serves HTTP until the client closes the connection, a timeout expires, or the server stops. In the last case, the
/// request in flight is completed.
pub(super) async fn serve_http(stream: TcpStream, router: Arc<Router>, context: ConnectionContext) {
    let address = stream.peer_addr().ok().map(ClientAddress);
    let Some(tls) = &context.config.protection.tls else {
        let stream = PeerStream::new(stream);
        let peer = Some(stream.peer());
        let client = HttpClientInfo { address, certificate: None, peer };
        return http(stream, client, router, context).await;
    };
    let acceptor = tls.acceptor(Alpn::Http1);
    let Some((stream, certificate)) = handshake(stream, acceptor, &context.config).await else {
        return;
    };
    http(stream, HttpClientInfo { address, certificate, peer: None }, router, context).await;
}

async fn http<S: AsyncRead + AsyncWrite + Acknowledge + TcpTransport + Send + Unpin + 'static>(
    stream: S,
    client: HttpClientInfo,
    router: Arc<Router>,
    ConnectionContext { slots, config, shutdown }: ConnectionContext,
) {
    // A client may half-close after the request (`nc -N`), and still gets its response. Over TLS no client does that,
    // and hyper itself detects a disconnect.
    let half_closes = client.peer.is_some();
    let tracker = &RequestTracker::default();
    let progress = &ResponseProgress::default();
    let router = &*router;
    let client = &client;
    let slots = &*slots;
    let requests = HttpRequests::default();
    let body_length = &requests.body_length.clone();
    let stream = ResettingStream::new(QuickAck::new(stream, requests), progress.clone());
    let admission = &Admission::by(config.protection.guard.clone());

    let service = service_fn(move |request: Request<Incoming>| {
        let open = (tracker.begin(!request.is_end_stream()), slots.requests.begin());
        body_length.set(request.body().size_hint().exact());
        let version = request.version();
        let mut request = request.map(axum::body::Body::new);
        let responding = match begin_login(admission, &mut request) {
            None => router.respond(request, client).left_future(),
            Some(login) => {
                let respond = move |request| router.respond(request, client);
                login.complete(request).then(respond).boxed().right_future()
            }
        };
        responding.map(move |mut response| {
            slots.close_if_needed(version, &mut response);
            Ok::<_, Infallible>(response.map(|body| progress.track(with_guard(body, open))))
        })
    });

    let stream = with_write_timeout(stream, config.write_stall_timeout);
    let deadline = HeadDeadline::new(tracker.clone(), config.header_read_timeout);
    let stream = TokioIo::new(ReadDeadline::new(stream, deadline));
    let connection = http1::Builder::new()
        // hyper's idle timeout would set a timer for each request.
        .header_read_timeout(None)
        .max_buf_size(config.max_header_bytes.max(MIN_HEADER_BYTES))
        .max_header_size(config.max_header_bytes.max(MIN_HEADER_BYTES))
        .half_close(half_closes)
        .serve_connection(stream, service);

    let end = async {
        tokio::select! { () = slots.requests.idle_for(config.idle_timeout) => {} () = slots.http_end() => {} }
    };
    // A request ends when its response is buffered, so an idle connection may still be sending. The write timeout
    // bounds that.
    serve(connection, end, pending(), shutdown).await;
}

/// Fails a write that makes no progress within `limit`. hyper would wait forever for a client that doesn't read.
fn with_write_timeout<S: AsyncWrite>(stream: S, limit: Duration) -> Pin<Box<TimeoutWriter<S>>> {
    let mut stream = TimeoutWriter::new(stream);
    // Over a century, and yet no overflow when it is added to the time.
    stream.set_timeout(Some(limit.min(Duration::from_secs(u32::MAX.into()))));
    Box::pin(stream)
}

/// Does the TLS handshake, and reads the client's certificate if there is one. `None` if the connection has to be
/// closed.
async fn handshake(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    config: &ServerConfig,
) -> Option<(TlsStream<QuickAck<TcpStream, LengthFrames<5>>>, Option<CertificateSubject>)> {
    let client = stream.peer_addr().ok()?;
    let stream = QuickAck::new(stream, tls_records());
    let accepted = acceptor.accept(stream, config.tls_handshake_timeout).await;
    let stream = accepted
        .inspect_err(|error| tracing::debug!(%client, %error, "a TLS handshake failed"))
        .ok()?;
    let subject = tls::peer_subject(&stream);
    let subject = subject
        .inspect_err(|error| tracing::warn!(%client, %error, "a client certificate is rejected"))
        .ok()?;
    Some((stream, subject))
}

/// Serves gRPC until the client closes the connection, a timeout expires, or the server stops. In the last case, the
/// calls in flight are completed.
pub(super) async fn serve_grpc(stream: TcpStream, calls: Arc<Calls>, context: ConnectionContext) {
    let address = stream.peer_addr().ok().map(ClientAddress);
    let Some(tls) = &context.config.protection.tls else {
        return grpc(stream, address, None, calls, context).await;
    };
    let acceptor = tls.acceptor(Alpn::Http2);
    let Some((stream, certificate)) = handshake(stream, acceptor, &context.config).await else {
        return;
    };
    grpc(stream, address, certificate, calls, context).await;
}

async fn grpc<S: AsyncRead + AsyncWrite + Acknowledge + Send + Unpin + 'static>(
    stream: S,
    address: Option<ClientAddress>,
    certificate: Option<CertificateSubject>,
    calls: Arc<Calls>,
    ConnectionContext { slots, config, shutdown }: ConnectionContext,
) {
    let open_calls = &slots.requests;
    let call_counter = open_calls.clone();
    let long_calls = LongCalls::new(config.max_concurrent_streams);
    let client = grpc::GrpcClientInfo {
        address,
        certificate,
        long_calls,
        overflow_limit: OverflowLimit::default(),
    };
    let coalescer = Coalescer::default();
    let bodies = coalescer.clone();
    let admission = Admission::by(config.protection.guard.clone());
    // A connection has one password checked at a time, or its calls alone could fill the queue for hashing.
    let login_turn = Arc::new(tokio::sync::Mutex::new(()));

    let service = service_fn(move |request: Request<Incoming>| {
        let open = call_counter.begin();
        let mut request = bodies.request(request);
        let responding = match begin_login(&admission, &mut request) {
            None => calls.respond(request, &client).left_future(),
            Some(login) => {
                let calls = Arc::clone(&calls);
                let client = client.clone();
                let respond = move |request| calls.respond(request, &client);
                let turn = Arc::clone(&login_turn).lock_owned();
                let checked =
                    turn.then(move |turn| login.complete(request).inspect(|_| drop(turn)));
                checked.then(respond).boxed().right_future()
            }
        };
        responding.map(move |response: Response<_>| {
            Ok::<_, Infallible>(response.map(|body| with_guard(body, open)))
        })
    });

    let stream = QuickAck::new(stream, http2_frames());
    let stream = SharedWrite::new(with_write_timeout(stream, config.write_stall_timeout));
    let deadline = PrefaceDeadline::new(config.header_read_timeout);
    let stream = TokioIo::new(coalescer.server(ReadDeadline::new(stream, deadline)));
    let takes_long_frames = config.max_header_list_bytes <= MAX_HEADER_BYTES_WITH_LONG_FRAMES;
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        // gRPC has no use for a date, and each response would search the table of HPACK through all earlier ones.
        .auto_date_header(false)
        .max_concurrent_streams(config.max_concurrent_streams.saturating_add(N_SHORT_CALLS))
        // h2 rejects a list that reaches its limit, and counts the field that the coalescer adds.
        .max_header_list_size(config.max_header_list_bytes.saturating_add(1 + TAG_LIST_BYTES))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(takes_long_frames.then_some(MAX_FRAME_BYTES))
        .max_send_buf_size(MAX_SEND_BUFFER_BYTES)
        .max_pending_accept_reset_streams(config.max_pending_resets)
        .max_local_error_reset_streams(config.max_pending_resets)
        .keep_alive_interval(config.keep_alive_interval)
        .keep_alive_timeout(config.keep_alive_timeout)
        .serve_connection(stream, service);

    let idle = async {
        tokio::select! { () = open_calls.idle_for(config.idle_timeout) => {} () = slots.grpc_end() => {} }
    };
    let unresponsive = async {
        // A call may have begun before the client received GOAWAY, and may never end.
        sleep(MAX_GRPC_END).await;
        slots.keep_slots();
        // A client that still responds would have closed the connection by then.
        open_calls.idle_for(config.idle_timeout.saturating_add(config.keep_alive_timeout)).await;
    };
    serve(connection, idle, unresponsive, shutdown).await;
}

/// Serves Kafka's protocol until the client closes the connection, a timeout expires, or the server stops.
pub(super) async fn serve_kafka(
    stream: TcpStream,
    broker: Arc<Broker>,
    endpoint: Endpoint,
    ConnectionContext { slots, shutdown, .. }: ConnectionContext,
) {
    let (config, Ok(address)) = (&broker.config, stream.peer_addr()) else { return };
    let mut client = kafka::KafkaClientInfo { address, endpoint, certificate: None };
    let Some(acceptor) = kafka_acceptor(config, client.endpoint.security) else {
        let stream = QuickAck::new(stream, kafka_requests());
        let stream = with_write_timeout(stream, config.write_stall_timeout);
        return kafka::serve(stream, &broker, &client, &slots, shutdown).await;
    };
    let Some((stream, certificate)) = handshake(stream, acceptor, config).await else { return };
    client.certificate = certificate;
    let stream = QuickAck::new(stream, kafka_requests());
    let stream = with_write_timeout(stream, config.write_stall_timeout);
    kafka::serve(stream, &broker, &client, &slots, shutdown).await;
}

/// The TLS of a Kafka listener; `None` if it has none.
fn kafka_acceptor(
    config: &ServerConfig,
    security: Option<SecurityProtocol>,
) -> Option<TlsAcceptor> {
    // Kafka's clients offer no application protocol, so any will do.
    let acceptor = config.protection.tls.as_ref()?.acceptor(Alpn::Http1);
    match security {
        None | Some(SecurityProtocol::Ssl) => Some(acceptor),
        Some(SecurityProtocol::SaslSsl) => Some(acceptor.without_client_auth()),
        Some(SecurityProtocol::Plaintext | SecurityProtocol::SaslPlaintext) => None,
    }
}

/// Drives a connection until it ends. When `idle` completes or the server stops, asks the client to close it; when
/// `unresponsive` completes after that, drops it.
async fn serve<C>(
    connection: C,
    idle: impl Future<Output = ()>,
    unresponsive: impl Future<Output = ()>,
    mut shutdown: Shutdown,
) where
    C: GracefulConnection<Error = hyper::Error>,
{
    let mut connection = pin!(connection);
    // With a waker of its own, this isn't polled for each request, which would lock what all connections share.
    let mut end = FuturesUnordered::from_iter([async {
        tokio::select! { () = idle => {} () = shutdown.requested() => {} }
    }]);
    let served = tokio::select! {
        // Polls the connection first, so that a request that has already arrived is still served.
        biased;
        served = connection.as_mut() => served,
        _ = end.next() => {
            connection.as_mut().graceful_shutdown();
            tokio::select! {
                served = connection => served,
                () = unresponsive => return,
            }
        }
    };
    if let Err(error) = served {
        tracing::debug!(%error, "a connection ended early");
    }
}
