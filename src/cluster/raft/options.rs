//! Raft's timeouts, and the configuration of openraft.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// Raft's heartbeat interval and election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The heartbeat interval, and the longest round trip between nodes that works. Default 375 ms.
    pub heartbeat: Duration,
    /// The election timeout: followers elect a new leader after a silence of between this time and twice as long. At
    /// least three times `heartbeat`. Default 1.5 s, since cloud disks may stall for more than a second.
    pub election: Duration,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing { heartbeat: Duration::from_millis(375), election: Duration::from_millis(1500) }
    }
}

/// openraft's options. Several of them keep acknowledged records safe.
pub(crate) fn options(timing: Timing) -> Config {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).max(1);
    let election = ms(timing.election);
    Config {
        heartbeat_interval: ms(timing.heartbeat),
        // openraft waits for the longer time, and then for a random one between the two: together 1.4 to 1.8 times
        // `election`, counted from the last heartbeat. What is left of twice that time is for the votes.
        election_timeout_min: election / 2,
        election_timeout_max: election.saturating_mul(9) / 10,
        // This option stops heartbeats as soon as the lease ends, so a short pause would cause an election. See
        // `check_quorum`.
        quorum_loss_probe_interval: None,
        enable_pre_vote: Some(true),
        // A restored leader that has lost its unsynced tail would assign offsets twice.
        enable_leader_restore: Some(false),
        allow_log_reversion: Some(false),
        // Checkpoints are taken, and the WAL is purged, only on request.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        // The reader bounds a message in bytes.
        max_payload_entries: 65_536,
        backoff: Some("20ms 50ms 100ms ...200ms".to_owned()),
        ..Config::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_is_replaced_between_the_election_timeout_and_twice_that() {
        for election in [300, 1500, 60_000] {
            let heartbeat = Duration::from_millis(election / 3);
            let timing = Timing { heartbeat, election: Duration::from_millis(election) };
            let options = options(timing).validate().expect("options that openraft takes");
            let shortest = options.election_timeout_min;
            let longest = options.election_timeout_max;
            // The last heartbeat before a pause may be a whole interval old.
            assert!(longest + shortest > election + options.heartbeat_interval);
            assert!(longest < election);
        }
    }
}
