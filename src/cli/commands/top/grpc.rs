//! Samples of a server over gRPC, which reports what `proglog info --server` shows, but no metrics.

use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

use super::logs::LogState;
use super::sample::{Counters, Health, Look, Sample};
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::suggestions::Scope;
use crate::cli::system::blocking_client::runtime;
use crate::client::{Client, ClientConfig, LogStatus, RetryConfig};
use crate::log::{LogName, LogSummary};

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

    pub(super) fn look(&self, scope: &Scope) -> Result<Look, Failure> {
        let GrpcSource { runtime, client } = self;
        let states = |logs: &[LogSummary]| Vec::from_iter(logs.iter().map(LogState::of));
        if let Scope::Topic(topic) = scope {
            let topic = runtime.block_on(client.describe_topic(topic));
            let logs = states(&topic.map_err(|error| Failure::from(&error))?.logs);
            let address = runtime.block_on(client.server());
            let sample = Sample { address, ..Sample::of_topic(&logs, "ready", "read_only") };
            return Ok((sample, Some(logs)));
        }

        // The list comes first, so that the offsets include each record that the rates count.
        let listed = (*scope == Scope::Unnamed).then(|| runtime.block_on(client.list_logs()));
        // A node without a leader is worth watching, too.
        let status = runtime.block_on(client.unconfirmed_info());
        let sample = sample(status.map_err(|error| Failure::from(&error))?);
        let sample = Sample { address: runtime.block_on(client.server()), ..sample };
        Ok(match listed {
            Some(Ok(logs)) => (sample, Some(states(&logs))),
            Some(Err(_)) => (Sample { appended: None, ..sample }, None),
            None => (sample, None),
        })
    }
}

fn sample(status: LogStatus) -> Sample {
    Sample {
        at: Instant::now(),
        address: None,
        health: Health::of_server(status.refusal.map(|(_, message)| message)),
        offsets: Some((status.lowest.0, status.next.0)),
        committed: Some(status.committed.0),
        n_segments: status.n_segments,
        bytes: status.size_bytes,
        appended: Some(Counters { records: status.append_offset.0, bytes: None }),
        by_topic: None,
        disk: None,
        server: None,
    }
}
