//! A server for HTTP and gRPC within the test's process. It has to be started within a runtime, and ends when dropped.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use proglog::testing::FakeLog;
use proglog::testing::log::{DEFAULT_MAX_RECORD_BYTES, Log, LogConfig};
use proglog::testing::server::{self, Listeners, ServerConfig, ShutdownTrigger};
use proglog::testing::service::{LocalLogSetConfig, LogRegistry};
use proglog::testing::standalone::LocalLogSet;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::transport::Endpoint;

use crate::waiting::PATIENCE;

pub(crate) const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

pub(crate) struct Server {
    pub(crate) http: SocketAddr,
    pub(crate) grpc: SocketAddr,
    /// The logs, if the server has opened them itself.
    logs: Option<Arc<LocalLogSet>>,
    trigger: ShutdownTrigger,
    running: JoinHandle<()>,
    /// The directory beside a fake log.
    _dir: Option<TempDir>,
}

impl Server {
    /// Serves all logs in `dir`, as `serve` does.
    pub(crate) fn of_dir(dir: &Path, log: LogConfig, config: ServerConfig) -> Server {
        Server::of_logs(open_logs(dir, log), config, listen_at(ANY_PORT))
    }

    /// Serves these logs, with gRPC on this listener.
    pub(crate) fn of_logs(
        logs: LocalLogSet,
        config: ServerConfig,
        for_grpc: TcpListener,
    ) -> Server {
        let registry: Arc<LogRegistry> = Arc::default();
        logs.offer(&registry);
        let server = server::Server::new(registry, config);
        Server { logs: Some(Arc::new(logs)), ..Server::start(server, for_grpc) }
    }

    /// Serves an empty directory whose default log is a fake one.
    pub(crate) fn of_fake(fake: FakeLog, config: ServerConfig) -> Server {
        let dir = tempfile::tempdir().expect("a directory");
        let logs = open_logs(dir.path(), LogConfig::default());
        let server = Server::of_registry(LogRegistry::of(fake.replacing_default_of(&logs)), config);
        Server { logs: Some(Arc::new(logs)), _dir: Some(dir), ..server }
    }

    /// Serves a registry, which may get its logs later.
    pub(crate) fn of_registry(registry: Arc<LogRegistry>, config: ServerConfig) -> Server {
        Server::start(server::Server::new(registry, config), listen_at(ANY_PORT))
    }

    /// Serves gRPC on this listener, and HTTP on any port.
    pub(crate) fn start(server: server::Server, for_grpc: TcpListener) -> Server {
        let for_http = listen_at(ANY_PORT);
        let [http, grpc] = [&for_http, &for_grpc].map(|it| it.local_addr().expect("an address"));
        let listeners = Listeners { http: Some(for_http), grpc: Some(for_grpc) };
        let (trigger, shutdown) = server::shutdown();
        let running = tokio::spawn(server.run(listeners, shutdown));
        Server { http, grpc, logs: None, trigger, running, _dir: None }
    }

    pub(crate) fn logs(&self) -> &Arc<LocalLogSet> {
        self.logs.as_ref().expect("the server of a directory")
    }

    pub(crate) fn endpoint(&self) -> Endpoint {
        Endpoint::from_shared(format!("http://{}", self.grpc)).expect("an address")
    }

    pub(crate) fn ask_to_stop(&self) {
        self.trigger.request();
    }

    /// Stops the server as a signal would, and closes the logs that it has opened.
    pub(crate) async fn stop(self) {
        self.ask_to_stop();
        timeout(PATIENCE, self.running).await.expect("the server ends").expect("no panic");
        if let Some(logs) = self.logs {
            timeout(PATIENCE, logs.close()).await.expect("the logs close").expect("no error");
        }
    }
}

/// Listens at an address, which may be that of a server that has just stopped.
pub(crate) fn listen_at(address: SocketAddr) -> TcpListener {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("an option");
    socket.bind(address).expect("a port");
    socket.listen(1024).expect("a listener")
}

pub(crate) fn defaults() -> ServerConfig {
    ServerConfig::for_records_of(DEFAULT_MAX_RECORD_BYTES)
}

pub(crate) fn open_logs(dir: &Path, config: LogConfig) -> LocalLogSet {
    let log = Log::open(dir, config).expect("a log");
    LocalLogSet::start(log, LocalLogSetConfig::default(), None).expect("storage threads")
}
