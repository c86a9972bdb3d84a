//! Samples of a server over gRPC, which reports what `proglog info --server` shows, but no metrics.

use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

use super::sample::{Counters, Health, Sample};
use crate::cli::reporting::failure::Failure;
use crate::cli::system::blocking_client::runtime;
use crate::client::{Client, ClientConfig, FullStatus, RetryConfig};
use crate::log::LogName;

/// The time limit for one sample.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// A server that is watched over gRPC.
pub(super) struct GrpcSource {
    runtime: Runtime,
    client: Client,
}

impl GrpcSource {
    pub(super) fn connect(
        address: &str,
        log: &LogName,
        config: ClientConfig,
    ) -> Result<GrpcSource, Failure> {
        // The next sample is the next attempt.
        let retry = RetryConfig { total: Duration::ZERO, ..RetryConfig::default() };
        let config = ClientConfig { retry, call_timeout: CALL_TIMEOUT, ..config };
        let runtime = runtime()?;
        let client = runtime.block_on(Client::connect(address, config));
        Ok(GrpcSource { runtime, client: client.map_err(|error| Failure::from(&error))?.log(log) })
    }

    pub(super) fn n_named(&self) -> Option<u64> {
        let logs = self.runtime.block_on(self.client.list_logs()).ok()?;
        Some(logs.iter().filter(|log| !log.name.is_default()).count() as u64)
    }

    pub(super) fn sample(&mut self) -> Result<Sample, Failure> {
        let GrpcSource { runtime, client } = self;
        // A node without a leader is worth watching, too.
        let status = runtime.block_on(client.unconfirmed_status());
        let sample = sample(status.map_err(|error| Failure::from(&error))?);
        Ok(Sample { address: runtime.block_on(client.server()), ..sample })
    }
}

fn sample(FullStatus { log: status, append_offset, .. }: FullStatus) -> Sample {
    Sample {
        at: Instant::now(),
        address: None,
        health: Health::of_server(status.refusal.map(|(_, message)| message)),
        lowest: status.lowest.0,
        next: status.next.0,
        committed: Some(status.committed.0),
        n_segments: status.n_segments,
        bytes: status.size_bytes,
        appended: Counters { records: append_offset.0, bytes: None },
        disk: None,
        server: None,
    }
}
