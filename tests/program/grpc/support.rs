//! A server in this process, and a client generated from the messages.

use std::future::Future;
use std::ops::Deref;

use proglog::testing::log::{DEFAULT_MAX_RECORD_BYTES, LogConfig, LogName};
use proglog::testing::server::ServerConfig;
use proglog::testing::service::LogHandle;
use proglog::testing::wire::v1;
use proglog::testing::wire::v1::log_client::LogClient;
use tempfile::TempDir;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::in_process;
use crate::waiting::SHORT_PATIENCE;

pub(crate) type Client = LogClient<Channel>;

/// A running server with a log in a directory of its own.
pub(crate) struct Server {
    running: in_process::Server,
    dir: TempDir,
}

impl Deref for Server {
    type Target = in_process::Server;

    fn deref(&self) -> &in_process::Server {
        &self.running
    }
}

impl Server {
    pub(crate) fn start() -> Server {
        Server::of_dir(tempfile::tempdir().expect("a directory"), LogConfig::default())
    }

    pub(crate) fn of_dir(dir: TempDir, config: LogConfig) -> Server {
        let limits = ServerConfig::for_records_of(config.max_record_bytes);
        Server::with(dir, config, limits)
    }

    pub(crate) fn with_limits(limits: ServerConfig) -> Server {
        let dir = tempfile::tempdir().expect("a directory");
        Server::with(dir, LogConfig::default(), limits)
    }

    fn with(dir: TempDir, config: LogConfig, limits: ServerConfig) -> Server {
        Server { running: in_process::Server::of_dir(&log_dir(&dir), config, limits), dir }
    }

    /// Returns the default log.
    pub(crate) async fn log(&self) -> LogHandle {
        self.logs().get(&LogName::default(), None).await.expect("the default log")
    }

    pub(crate) async fn channel(&self) -> Channel {
        self.endpoint().connect().await.expect("connected")
    }

    pub(crate) async fn client(&self) -> Client {
        LogClient::new(self.channel().await).max_decoding_message_size(usize::MAX)
    }

    /// Returns the offset that the next append gets.
    pub(crate) async fn log_next(&self) -> u64 {
        let log = self.client().await.get_log(v1::GetLogRequest::default()).await;
        log.expect("a response").into_inner().next_offset
    }

    /// Stops the server, closes the log, and returns the directory.
    pub(crate) async fn stop(self) -> TempDir {
        within_patience(self.running.stop()).await;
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
    let request = v1::ProduceBatchRequest { records, expected_offset: None, ..Default::default() };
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

/// The longest record that a server takes by default.
pub(crate) const MAX_RECORD_BYTES: usize = DEFAULT_MAX_RECORD_BYTES as usize;
