//! The sources of samples: a directory, or a server by one of its interfaces.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use tokio::runtime::Runtime;

use super::directory::{DirectoryLogs, DirectorySource};
use super::http::HttpSource;
use super::logs::{AppendCounts, LogState};
use super::sample::{Counters, Health, Look, Sample};
use crate::cli::parsing::server_args::AuthArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::suggestions::Scope;
use crate::cli::reporting::topic_notes::{SHOWS_ALL, several_partitions};
use crate::cli::system::blocking_client::runtime;
use crate::client::{Client, ClientConfig, LogStatus, RetryConfig};
use crate::log::{LogName, LogSummary};

/// The directory or the server that is watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum WatchTarget {
    Directory(PathBuf),
    Http(String),
    Grpc(String),
}

/// Takes samples of one log, of a topic, or of all logs.
pub(super) struct SampleSource {
    interface: Interface,
    scope: Scope,
    pub(super) counts: AppendCounts,
}

enum Interface {
    Directory(Box<DirectorySource>, Box<DirectoryLogs>),
    /// A topic in a directory.
    Partitions(Box<DirectoryLogs>, LogName),
    Http(Box<HttpSource>),
    Grpc(Box<GrpcSource>),
}

impl fmt::Display for WatchTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WatchTarget::Directory(dir) => write!(f, "directory {}", dir.display()),
            WatchTarget::Http(address) => write!(f, "server {address} (HTTP)"),
            WatchTarget::Grpc(address) => write!(f, "server {address} (gRPC)"),
        }
    }
}

impl SampleSource {
    pub(super) fn open(
        target: &WatchTarget,
        context: &Context,
        auth: &AuthArgs,
    ) -> Result<SampleSource, Failure> {
        let scope = context.scope.clone();
        let logs = || Box::new(DirectoryLogs::new(&context.root));
        let interface = match target {
            WatchTarget::Directory(dir) => match &scope {
                Scope::Topic(topic) => Interface::Partitions(logs(), topic.clone()),
                _ => Interface::Directory(Box::new(DirectorySource::open(dir)?), logs()),
            },
            WatchTarget::Http(address) => {
                Interface::Http(Box::new(HttpSource::new(address, &scope, &auth.config()?)?))
            }
            WatchTarget::Grpc(address) => {
                let source = GrpcSource::connect(address, &context.log, auth.config()?)?;
                Interface::Grpc(Box::new(source))
            }
        };
        Ok(SampleSource { interface, scope, counts: AppendCounts::default() })
    }

    /// Refuses the name of a server's topic with several partitions as that of a log. The samples report any failure.
    pub(super) fn check_one_partition(
        target: &WatchTarget,
        context: &Context,
        auth: &AuthArgs,
    ) -> Result<(), Failure> {
        let Some(topic) = context.bare_log() else { return Ok(()) };
        let of_topic = Context { scope: Scope::Topic(topic.clone()), ..context.clone() };
        match SampleSource::open(target, &of_topic, auth)?.interface.look(&of_topic.scope) {
            Ok((_, Some(logs))) if logs.len() > 1 => {
                Err(several_partitions(topic, Some(SHOWS_ALL)))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn sample(&mut self) -> Result<Sample, Failure> {
        let (mut sample, logs) = self.interface.look(&self.scope)?;
        let Some(logs) = logs else { return Ok(sample) };
        self.counts.add(&logs);

        // A server's own count also covers the logs that the caller may not see.
        if self.scope != Scope::Unnamed || sample.server.is_none() {
            let bytes = sample.appended.and_then(|counters| counters.bytes);
            sample.appended = Some(Counters { records: self.counts.total(), bytes });
        }
        if self.scope == Scope::Unnamed {
            sample.by_topic = Some(self.counts.by_topic.clone());
        }
        Ok(sample)
    }
}

impl Interface {
    fn look(&mut self, scope: &Scope) -> Result<Look, Failure> {
        match (self, scope) {
            (Interface::Http(source), _) => source.sample(),
            (Interface::Grpc(source), _) => source.look(scope),
            (Interface::Partitions(logs, topic), _) => logs.sample_topic(topic),
            (Interface::Directory(log, logs), Scope::Unnamed) => logs.sample_all(log),
            (Interface::Directory(log, _), _) => Ok((log.sample()?, None)),
        }
    }
}

// Samples of a server over gRPC, which reports what `proglog info --server` shows, but no metrics.

/// The time limit for one sample.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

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
    let health = Health::of_server(status.refusal.map(|(_, message)| message));
    Sample {
        offsets: Some((status.lowest.0, status.next.0)),
        committed: Some(status.committed.0),
        appended: Some(Counters { records: status.append_offset.0, bytes: None }),
        ..Sample::new(health, status.n_segments, status.size_bytes)
    }
}
