//! A server in this process, and a client generated from the messages.

use std::future::Future;
use std::path::Path;
use std::sync::Arc;

use proglog::log::{DEFAULT_MAX_RECORD_BYTES, Log, LogConfig, LogName};
use proglog::server::{self, Listeners, ServerConfig, ShutdownTrigger};
use proglog::service::{CommitLog, LocalLogSet, LocalLogSetConfig};
use proglog::wire::v1;
use proglog::wire::v1::log_client::LogClient;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::waiting::SHORT_PATIENCE;

pub(crate) type Client = LogClient<Channel>;

/// A running server with a log in a directory of its own.
pub(crate) struct Server {
    pub(crate) dir: TempDir,
    pub(crate) address: String,
    pub(crate) logs: Arc<LocalLogSet>,
    trigger: ShutdownTrigger,
    running: JoinHandle<()>,
}

impl Server {
    pub(crate) async fn start() -> Server {
        Server::of_dir(tempfile::tempdir().expect("a directory"), LogConfig::default()).await
    }

    pub(crate) async fn of_dir(dir: TempDir, config: LogConfig) -> Server {
        let limits = ServerConfig::for_records_of(config.max_record_bytes);
        Server::with(dir, config, limits).await
    }

    pub(crate) async fn with_limits(limits: ServerConfig) -> Server {
        let dir = tempfile::tempdir().expect("a directory");
        Server::with(dir, LogConfig::default(), limits).await
    }

    async fn with(dir: TempDir, config: LogConfig, limits: ServerConfig) -> Server {
        let log = Log::open(&log_dir(&dir), config).expect("a log");
        let logs = LocalLogSet::start(log, LocalLogSetConfig::default(), None);
        let logs = Arc::new(logs.expect("storage threads"));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let (trigger, shutdown) = server::shutdown();
        let listeners = Listeners { grpc: Some(listener), ..Listeners::default() };
        let server = server::Server::for_logs(Arc::clone(&logs), limits);
        let running = tokio::spawn(server.run(listeners, shutdown));
        Server { dir, address, logs, trigger, running }
    }

    /// Returns the default log.
    pub(crate) async fn log(&self) -> impl CommitLog + use<> {
        self.logs.get(&LogName::default(), None).await.expect("the default log")
    }

    pub(crate) async fn channel(&self) -> Channel {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.address));
        endpoint.expect("an address").connect().await.expect("connected")
    }

    /// Returns a channel that connects with its first call.
    pub(crate) fn lazy_channel(&self) -> Channel {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.address));
        endpoint.expect("an address").connect_lazy()
    }

    pub(crate) async fn client(&self) -> Client {
        LogClient::new(self.channel().await).max_decoding_message_size(usize::MAX)
    }

    /// Returns the offset that the next append gets.
    pub(crate) async fn log_next(&self) -> u64 {
        let log = self.client().await.get_log(v1::GetLogRequest::default()).await;
        log.expect("a response").into_inner().next_offset
    }

    pub(crate) fn ask_to_stop(&self) {
        self.trigger.request();
    }

    /// Stops the server, closes the log, and returns the directory.
    pub(crate) async fn stop(self) -> TempDir {
        self.trigger.request();
        within_patience(self.running).await.expect("the server ends well");
        within_patience(self.logs.close()).await.expect("the logs close");
        self.dir
    }
}

/// Returns the path of the log in a test's directory.
pub(crate) fn log_dir(dir: &TempDir) -> std::path::PathBuf {
    dir.path().join("log")
}

pub(crate) async fn within_patience<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(SHORT_PATIENCE, work).await.expect("it is done in time")
}

pub(crate) fn record(value: &str) -> v1::Record {
    v1::Record { value: value.to_owned().into(), ..v1::Record::default() }
}

pub(crate) fn produce(value: &str) -> v1::ProduceRequest {
    v1::ProduceRequest { record: Some(record(value)), expected_offset: None }
}

/// Appends `n_records` records in one batch. Each has its number as its value.
pub(crate) async fn fill(client: &mut Client, n_records: usize) {
    let records = (0..n_records).map(|number| record(&number.to_string())).collect();
    let request = v1::ProduceBatchRequest { records, expected_offset: None };
    client.produce_batch(request).await.expect("appended");
}

/// Checks code and reason of a rejection, and returns its numbers.
pub(crate) fn rejected(
    status: &Status,
    code: Code,
    reason: &str,
) -> std::collections::HashMap<String, String> {
    assert_eq!(status.code(), code, "{status:?}");
    let info = status.get_details_error_info().expect("details");
    assert_eq!((info.reason.as_str(), info.domain.as_str()), (reason, "proglog"), "{status:?}");
    info.metadata
}

/// Flips one bit of a file.
pub(crate) fn flip_a_bit(path: &Path, position: usize) {
    let mut bytes = std::fs::read(path).expect("a file");
    bytes[position] ^= 1;
    std::fs::write(path, bytes).expect("written");
}

/// The longest record that a server takes by default.
pub(crate) const MAX_RECORD_BYTES: usize = DEFAULT_MAX_RECORD_BYTES as usize;
