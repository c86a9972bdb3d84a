//! A server for HTTP and gRPC within the test's process. It has to be started within a runtime, and ends when dropped.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use proglog::log::{DEFAULT_MAX_RECORD_BYTES, Log, LogConfig};
use proglog::server::{self, Listeners, ServerConfig, ShutdownTrigger};
use proglog::service::{CommitLog, LocalLog, LocalLogConfig, LocalLogSet, LocalLogSetConfig};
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
}

impl Server {
    /// Serves all logs in `dir`, as `serve` does.
    pub(crate) fn of_dir(dir: &Path, log: LogConfig, config: ServerConfig) -> Server {
        let log = Log::open(dir, log).expect("a log");
        let logs = LocalLogSet::start(log, LocalLogSetConfig::default(), None);
        let logs = Arc::new(logs.expect("storage threads"));
        let server = server::Server::for_logs(Arc::clone(&logs), config);
        Server { logs: Some(logs), ..Server::start(server, listen_at(ANY_PORT)) }
    }

    /// Serves a single log, such as a fake one. `serve` doesn't take this path.
    pub(crate) fn of_log(log: Arc<impl CommitLog>, config: ServerConfig) -> Server {
        Server::start(server::Server::new(log, config), listen_at(ANY_PORT))
    }

    /// Serves gRPC on this listener, and HTTP on any port.
    pub(crate) fn start(server: server::Server<impl CommitLog>, for_grpc: TcpListener) -> Server {
        let for_http = listen_at(ANY_PORT);
        let [http, grpc] = [&for_http, &for_grpc].map(|it| it.local_addr().expect("an address"));
        let listeners = Listeners { http: Some(for_http), grpc: Some(for_grpc) };
        let (trigger, shutdown) = server::shutdown();
        let running = tokio::spawn(server.run(listeners, shutdown));
        Server { http, grpc, logs: None, trigger, running }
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

pub(crate) fn local_log(dir: &Path, config: LogConfig) -> LocalLog {
    let log = Log::open(dir, config).expect("a log");
    LocalLog::start(log, &LocalLogConfig::default()).expect("a storage thread")
}
