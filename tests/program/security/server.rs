//! A protected server within the test's process, and its callers.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use proglog::log::LogConfig;
use proglog::testing::security::tls::connector;
use proglog::testing::security::tls::{
    ClientTls, ClientTlsOptions, IdentityFiles, ServerTls, TlsFiles,
};
use proglog::testing::security::{
    AccessList, AccessListConfig, DEFAULT_LEEWAY, Guard, GuardConfig, Reload, TokenConfig, Users,
    Verifier,
};
use proglog::testing::server::{Protection, ServerConfig};
use proglog::testing::service::{Batch, LogHandle, NewRecord};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::body::Body;
use tonic::client::{Grpc, GrpcService};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tower::ServiceExt;

use crate::callers::{AUDIENCE, Callers, write};
use crate::in_process::{self, defaults};
use crate::raw::Raw;
use crate::waiting::{PATIENCE, SHORT_PATIENCE};

/// The ways in which callers can authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Mode {
    pub(crate) certificates: bool,
    pub(crate) tokens: bool,
    /// The server starts without any user; see [`Server::edit_users`].
    pub(crate) users: bool,
}

/// The value of the header `Authorization` for a password.
pub(crate) fn basic(name: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
}

pub(crate) struct Server {
    pub(crate) running: in_process::Server,
    pub(crate) protection: Protection,
    pub(crate) log: LogHandle,
    users_file: PathBuf,
    _dir: TempDir,
}

impl Server {
    pub(crate) async fn start(callers: &Callers, mode: Mode, policy: &str) -> Server {
        let identity = callers.server("server");
        let client_ca = mode.certificates.then(|| callers.ca());
        let tls = ServerTls::load(TlsFiles { identity, client_ca }).expect("TLS");
        let verifier = mode.tokens.then(|| {
            Verifier::new(TokenConfig {
                key_files: vec![callers.token_key.clone()],
                audience: Some(AUDIENCE.to_owned()),
                issuer: None,
                leeway: DEFAULT_LEEWAY,
            })
            .expect("a verifier")
        });
        let policy_file = callers.policy(policy);
        let list = AccessListConfig { policy_file, model_file: None };
        let mut guard = Guard::new(GuardConfig {
            verifier,
            access_list: Some(AccessList::open(list).expect("a policy")),
            log_name: "log".to_owned(),
            has_client_ca: mode.certificates,
        });
        let users_file = write(&callers.path("users"), "");
        if mode.users {
            guard = guard.with_users(Users::open(&users_file).expect("users"));
        }
        let protection = Protection { tls: Some(Arc::new(tls)), guard: Some(Arc::new(guard)) };
        let dir = tempfile::tempdir().expect("a directory");
        let config = ServerConfig { protection: protection.clone(), ..defaults() };
        let running = in_process::Server::of_dir(dir.path(), LogConfig::default(), config);
        let log = running.logs().log();
        log.append(Batch::of(NewRecord::new("first"))).await.expect("appended");
        Server { running, protection, log, users_file, _dir: dir }
    }

    /// Runs `proglog users` with these words and this input, and reloads the file.
    pub(crate) fn edit_users(&self, words: &str, password: &str) {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_proglog"));
        command.arg("users").args(words.split(' ')).env("PROGLOG_USERS_FILE", &self.users_file);
        command.write_stdin(password).assert().success();
        let guard = self.protection.guard.as_ref().expect("a guard");
        assert_eq!(guard.reload_users_if_changed(), Reload::Reloaded);
    }
}

/// A caller, with a client for HTTPS and for gRPC.
pub(crate) struct Caller<'a> {
    server: &'a Server,
    pub(crate) tls: Arc<ClientTls>,
    https: TlsConnector,
    token: Option<String>,
}

impl<'a> Caller<'a> {
    pub(crate) fn new(
        server: &'a Server,
        callers: &Callers,
        identity: Option<IdentityFiles>,
        authorization: Option<&str>,
    ) -> Caller<'a> {
        let https = TlsConnector::from(Arc::new(https(callers, identity.as_ref())));
        let server_name = Some("localhost".to_owned());
        let options = ClientTlsOptions { ca: callers.ca(), identity, server_name };
        let tls = Arc::new(ClientTls::load(options).expect("the caller's files"));
        Caller { server, tls, https, token: authorization.map(str::to_owned) }
    }

    /// Makes a request over HTTP, and returns status and body; `None` if the connection is rejected.
    pub(crate) async fn http(&self, method: &str, path: &str) -> Option<(u16, String)> {
        let response = timeout(SHORT_PATIENCE, self.http_in_time(method, path)).await;
        response.expect("a response, or the end of the connection")
    }

    /// Sends a request with these further lines of its header, on a new connection.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &str,
    ) -> Option<TlsStream<TcpStream>> {
        let stream = TcpStream::connect(self.server.running.http).await.expect("connected");
        stream.set_nodelay(true).expect("a socket");
        let name = ServerName::try_from("localhost").expect("a name");
        let mut stream = self.https.connect(name, stream).await.ok()?;
        let token = self.token.as_ref().map(|token| format!("Authorization: {token}\r\n"));
        let head = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\n{}{headers}Content-Length: 0\r\n\
             Connection: close\r\n\r\n",
            token.unwrap_or_default()
        );
        stream.write_all(head.as_bytes()).await.ok()?;
        Some(stream)
    }

    async fn http_in_time(&self, method: &str, path: &str) -> Option<(u16, String)> {
        let mut stream = self.send(method, path, "").await?;
        let mut response = Vec::new();
        let read = stream.read_to_end(&mut response).await;
        let response = String::from_utf8(response).expect("text");
        if response.is_empty() {
            assert!(read.is_err(), "an empty response");
            return None;
        }
        let (head, body) = response.split_once("\r\n\r\n").expect("a head");
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        Some((status.expect("a status"), body.to_owned()))
    }

    /// Connects for gRPC.
    pub(crate) async fn channel(&self) -> Result<Channel, String> {
        let endpoint =
            Endpoint::from_shared(format!("https://localhost:{}", self.server.running.grpc.port()));
        let endpoint = endpoint.expect("an address");
        let channel = endpoint.connect_with_connector(connector(&self.tls, PATIENCE)).await;
        channel.map_err(|error| format!("{error:?}"))
    }

    /// Calls a gRPC method with an empty message, and returns the code and message of its status; `Err` if the
    /// connection is rejected.
    pub(crate) async fn grpc(&self, path: &str) -> Result<(Code, String), String> {
        let mut client = for_one_call(self.channel().await?);
        let mut request = Request::new(Bytes::new());
        if let Some(token) = &self.token {
            request.metadata_mut().insert("authorization", token.parse().expect("a header"));
        }
        let method = path.parse().expect("a path");
        let call = async {
            let mut responses = client.server_streaming(request, method, Raw).await?.into_inner();
            responses.message().await
        };
        let response = timeout(SHORT_PATIENCE, call).await;
        match response.unwrap_or_else(|_| panic!("no response from {path}")) {
            Ok(_) => Ok((Code::Ok, String::new())),
            Err(status) if is_of_transport(&status) => Err(format!("{status:?}")),
            Err(status) => Ok((status.code(), status.message().to_owned())),
        }
    }
}

/// Creates a client for one call, which drops the channel as soon as that has the call. If the server closes the
/// connection at that moment, as it does with a rejected caller, hyper may not return the call's error until the
/// channel is dropped (<https://github.com/hyperium/hyper/issues/4122>).
fn for_one_call(channel: Channel) -> Grpc<impl GrpcService<Body, ResponseBody = Body>> {
    let mut channel = Some(channel);
    Grpc::new(tower::service_fn(move |request: hyper::Request<Body>| {
        channel.take().expect("no other call").oneshot(request)
    }))
}

/// Creates the configuration of a client for HTTPS, since `ClientTls` is for HTTP/2.
fn https(callers: &Callers, identity: Option<&IdentityFiles>) -> ClientConfig {
    let certificates = |path: &Path| -> Vec<CertificateDer<'static>> {
        let parsed = CertificateDer::pem_file_iter(path).expect("a file");
        parsed.map(|certificate| certificate.expect("a certificate")).collect()
    };
    let mut roots = RootCertStore::empty();
    for certificate in certificates(&callers.ca()) {
        roots.add(certificate).expect("a CA");
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().expect("versions");
    let builder = builder.with_root_certificates(roots);
    match identity {
        None => builder.with_no_client_auth(),
        Some(files) => {
            let key = PrivateKeyDer::from_pem_file(&files.key).expect("a key");
            builder.with_client_auth_cert(certificates(&files.cert), key).expect("an identity")
        }
    }
}

/// Whether a status comes from the transport. A rejected client certificate causes one when the connection is first
/// used.
fn is_of_transport(status: &Status) -> bool {
    std::error::Error::source(status).is_some()
}
