//! A collector in this process that keeps the traces it receives, over gRPC or HTTP, with TLS or without.

use std::io::Read;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use flate2::read::GzDecoder;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::trace::v1::Span;
use proglog::testing::security::tls::{Alpn, IdentityFiles, ServerTls, TlsAcceptor, TlsFiles};
use prost::Message;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::server::TlsStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

#[derive(Clone, Default)]
pub(crate) struct Collector {
    received: Arc<Mutex<Vec<ExportTraceServiceRequest>>>,
    /// The header `x-key` of each HTTP request.
    keys: Arc<Mutex<Vec<String>>>,
    /// How many of the first requests get the response that the collector is unavailable.
    n_failures: usize,
    n_requests: Arc<AtomicUsize>,
}

impl Collector {
    pub(crate) async fn start() -> (Collector, SocketAddr) {
        Collector::start_failing(0).await
    }

    pub(crate) async fn start_failing(n_failures: usize) -> (Collector, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let collector = Collector { n_failures, ..Collector::default() };
        let serving = axum::serve(listener, collector.router());
        tokio::spawn(async move { serving.await.expect("it serves") });
        (collector, address)
    }

    /// Starts a collector with the certificate in `certs`.
    pub(crate) async fn start_with_tls(certs: &Path, alpn: Alpn) -> (Collector, SocketAddr) {
        let identity =
            IdentityFiles { cert: certs.join("server.pem"), key: certs.join("server-key.pem") };
        let tls = Arc::new(ServerTls::load(TlsFiles { identity, client_ca: None }).expect("files"));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let collector = Collector::default();
        let listener = TlsListener { listener, acceptor: tls.acceptor(alpn) };
        let serving = axum::serve(listener, collector.router());
        tokio::spawn(async move { serving.await.expect("it serves") });
        (collector, address)
    }

    fn router(&self) -> axum::Router {
        let routes = Routes::new(TraceServiceServer::new(self.clone()));
        let collector = self.clone();
        let take = async move |headers: HeaderMap, body: Bytes| collector.take(&headers, &body);
        routes.prepare().into_axum_router().route("/v1/traces", post(take))
    }

    /// Counts a request, and returns whether it is to fail.
    fn fails(&self) -> bool {
        self.n_requests.fetch_add(1, Ordering::Relaxed) < self.n_failures
    }

    fn take(&self, headers: &HeaderMap, body: &[u8]) -> (StatusCode, Vec<u8>) {
        if self.fails() {
            return (StatusCode::TOO_MANY_REQUESTS, Vec::new());
        }
        let mut unpacked = Vec::new();
        let body = if headers.get("content-encoding").is_some_and(|encoding| encoding == "gzip") {
            GzDecoder::new(body).read_to_end(&mut unpacked).expect("gzip");
            &unpacked
        } else {
            body
        };
        let Ok(request) = ExportTraceServiceRequest::decode(body) else {
            return (StatusCode::BAD_REQUEST, Vec::new());
        };
        let key = headers.get("x-key").map(|key| key.to_str().expect("text").to_owned());
        self.keys.lock().expect("what was received").extend(key);
        self.received.lock().expect("what was received").push(request);
        (StatusCode::OK, ExportTraceServiceResponse::default().encode_to_vec())
    }

    pub(crate) fn keys(&self) -> Vec<String> {
        self.keys.lock().expect("what was received").clone()
    }

    pub(crate) fn spans(&self) -> Vec<Span> {
        let received = self.received.lock().expect("what was received");
        let resources = received.iter().flat_map(|request| &request.resource_spans);
        let scopes = resources.flat_map(|resource| &resource.scope_spans);
        scopes.flat_map(|scope| scope.spans.clone()).collect()
    }

    /// Returns the names of the services that sent traces.
    pub(crate) fn services(&self) -> Vec<String> {
        let received = self.received.lock().expect("what was received");
        let resources = received.iter().flat_map(|request| &request.resource_spans);
        let attributes =
            resources.flat_map(|resource| &resource.resource.as_ref().expect("one").attributes);
        let named = attributes.filter(|attribute| attribute.key == "service.name");
        named.map(|attribute| format!("{:?}", attribute.value)).collect()
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        if self.fails() {
            return Err(Status::unavailable("starting"));
        }
        self.received.lock().expect("what was received").push(request.into_inner());
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

/// Accepts connections, and returns them after the TLS handshake.
struct TlsListener {
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl axum::serve::Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (stream, address) = self.listener.accept().await.expect("a connection");
            if let Ok(stream) = self.acceptor.accept(stream, Duration::from_secs(10)).await {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}
