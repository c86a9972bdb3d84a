//! The state of what is watched at one moment, from any source.

use std::collections::BTreeMap;
use std::time::Instant;

use serde::Serialize;

use super::latency::Buckets;
use super::logs::LogState;
use crate::service::DiskUse;

/// The state of a log or a topic. `None` stands for what the source doesn't report. If all logs are watched, the counters
/// cover them all, and the offsets and sizes are the default log's.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) at: Instant,
    /// The server that responded: one of several, if several are watched.
    pub(super) address: Option<String>,
    pub(super) health: Health,
    /// The lowest and the next offset. A topic has none.
    pub(super) offsets: Option<(u64, u64)>,
    pub(super) committed: Option<u64>,
    pub(super) n_segments: u64,
    /// The size of all segments.
    pub(super) bytes: u64,
    pub(super) appended: Option<Counters>,
    /// The records that each topic has got, if all logs are watched.
    pub(super) by_topic: Option<BTreeMap<String, u64>>,
    pub(super) disk: Option<Disk>,
    pub(super) server: Option<ServerMetrics>,
}

/// A sample, and each of its logs if it covers several.
pub(super) type Look = (Sample, Option<Vec<LogState>>);

/// Whether the log works as it should.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Health {
    /// The name of the state, for programs.
    pub(super) word: &'static str,
    /// The reason for the state, or a detail, for people.
    pub(super) detail: Option<String>,
    pub(super) is_good: bool,
}

/// Counters whose start is unknown, so only differences have a meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counters {
    pub(super) records: u64,
    pub(super) bytes: Option<u64>,
}

/// The file system that holds the log.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Disk {
    /// Between 0 and 1, as `df` has it.
    pub(super) used_ratio: f64,
    pub(super) free_bytes: u64,
    /// The share from which on appends are rejected.
    pub(super) high_ratio: Option<f64>,
}

/// Values that only a server's metrics have.
#[derive(Clone, Debug)]
pub(super) struct ServerMetrics {
    pub(super) read: Option<Counters>,
    pub(super) append_latency: Buckets,
    pub(super) fsync_latency: Buckets,
    pub(super) read_latency: Buckets,
    pub(super) http_connections: u64,
    pub(super) grpc_connections: u64,
    /// `None` without a schema registry.
    pub(super) registry: Option<RegistrySize>,
    /// When the server process started, in Unix seconds. A new process starts its counters again.
    pub(super) started_s: Option<f64>,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct RegistrySize {
    pub(super) subjects: u64,
    pub(super) versions: u64,
}

impl Sample {
    /// A sample of this moment, with the values that every source reports.
    pub(super) fn new(health: Health, n_segments: u64, bytes: u64) -> Sample {
        Sample {
            at: Instant::now(),
            address: None,
            health,
            offsets: None,
            committed: None,
            n_segments,
            bytes,
            appended: None,
            by_topic: None,
            disk: None,
            server: None,
        }
    }

    /// The sample of a topic, without counters. Its state is `word`, or `bad_word` if a partition has a problem.
    pub(super) fn of_topic(
        logs: &[LogState],
        word: &'static str,
        bad_word: &'static str,
    ) -> Sample {
        let problem = |log: &LogState| Some(format!("{}: {}", log.name, log.problem.as_ref()?));
        let health = match logs.iter().find_map(problem) {
            None => Health::good(word),
            detail => Health { word: bad_word, detail, is_good: false },
        };
        let n_segments = logs.iter().map(|log| log.segments).sum();
        Sample::new(health, n_segments, logs.iter().map(|log| log.bytes).sum())
    }
}

impl Health {
    pub(super) fn good(word: &'static str) -> Health {
        Health { word, detail: None, is_good: true }
    }

    /// The state of a server. `rejection` is the reason if it rejects appends.
    pub(super) fn of_server(rejection: Option<String>) -> Health {
        match rejection {
            None => Health::good("ready"),
            detail => Health { word: "read_only", detail, is_good: false },
        }
    }
}

impl From<DiskUse> for Disk {
    fn from(disk: DiskUse) -> Disk {
        let used = disk.used_bytes as f64;
        let free = disk.available_bytes as f64;
        let used_ratio = used / (used + free).max(1.0);
        Disk { used_ratio, free_bytes: disk.available_bytes, high_ratio: None }
    }
}
