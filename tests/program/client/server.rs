//! A server in this process that can be stopped and started again with its log.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use proglog::client::{Client, ClientConfig, RetryConfig};
use proglog::log::LogConfig;
use proglog::service::{Batch, NewRecord};
use proglog::testing::server::ServerConfig;
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::in_process::{self, ANY_PORT, listen_at, open_logs};

/// A server with a log in a directory of its own.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    dir: TempDir,
    config: LogConfig,
    running: Option<in_process::Server>,
}

impl Server {
    pub(crate) fn start() -> Server {
        Server::with(LogConfig::default())
    }

    pub(crate) fn with(config: LogConfig) -> Server {
        let listener = listen_at(ANY_PORT);
        let address = listener.local_addr().expect("an address");
        let dir = tempfile::tempdir().expect("a directory");
        let mut server = Server { address, dir, config, running: None };
        server.run(listener);
        server
    }

    fn run(&mut self, listener: TcpListener) {
        let logs = open_logs(self.dir.path(), self.config.clone());
        let mut config = ServerConfig::for_records_of(self.config.max_record_bytes);
        config.grace = Duration::from_secs(1);
        self.running = Some(in_process::Server::of_logs(logs, config, listener));
    }

    /// Stops the server as a signal would. Its port stays reserved, so that `restart` gets it.
    pub(crate) async fn stop(&mut self) {
        self.running.take().expect("it runs").stop().await;
    }

    pub(crate) fn restart(&mut self) {
        self.run(listen_at(self.address));
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) async fn client(&self) -> Client {
        Client::connect(&self.address.to_string(), patient()).await.expect("a server")
    }
}

/// Returns a configuration that retries for as long as a test may take.
pub(crate) fn patient() -> ClientConfig {
    let max_pause = Duration::from_millis(20);
    let total = Duration::from_secs(60);
    let retry = RetryConfig { total, max_pause, ..RetryConfig::default() };
    ClientConfig { retry, ..ClientConfig::default() }
}

pub(crate) fn batch(values: &[&'static str], expected_offset: Option<u64>) -> Batch {
    let records = values.iter().map(|value| NewRecord::new(*value)).collect();
    Batch { records, expected_offset: expected_offset.map(proglog::service::Offset) }
}
