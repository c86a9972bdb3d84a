//! Monitors a log's disk: rejects appends while it is nearly full, and resumes the log after a full disk.

use super::{DiskUse, DiskWatch};
use crate::log::LogError;
use crate::service::log_state::StatePublisher;

#[derive(Debug)]
pub(in crate::service) struct DiskMonitor {
    watch: DiskWatch,
    /// Whether appends are rejected since the disk is nearly full.
    is_over: bool,
    /// Whether there was a warning that the disk can't be measured. It is given once, not at each check.
    has_warned_of_gauge: bool,
    /// Whether it was reported that appends stay rejected until a restart.
    has_reported_failure: bool,
}

impl DiskMonitor {
    pub(in crate::service) fn new(watch: DiskWatch) -> DiskMonitor {
        DiskMonitor {
            watch,
            is_over: false,
            has_warned_of_gauge: false,
            has_reported_failure: false,
        }
    }

    pub(in crate::service) fn pause(&self) -> std::time::Duration {
        self.watch.pause
    }

    /// Measures the disk once, and acts on the result.
    pub(in crate::service) fn check(&mut self, log: &StatePublisher) {
        match (self.watch.gauge)() {
            Ok(disk) => {
                self.has_warned_of_gauge = false;
                self.compare(disk, log);
            }
            // Without a measurement nothing changes: neither rejecting nor accepting appends is known to be right.
            Err(error) if !self.has_warned_of_gauge => {
                self.has_warned_of_gauge = true;
                tracing::warn!(%error, "can't tell how full the disk is");
            }
            Err(_) => {}
        }
        if !self.is_over && log.is_disk_full() {
            self.resume(log);
        }
    }

    /// Compares the disk with the watermarks, and publishes whether appends are rejected for it.
    fn compare(&mut self, disk: DiskUse, log: &StatePublisher) {
        let Some(watermarks) = self.watch.watermarks else { return log.set_disk(disk, None) };
        let was_over = self.is_over;
        self.is_over = watermarks.is_over(was_over, disk);
        log.set_disk(disk, self.is_over.then(|| watermarks.refusal(disk)));
        let used_percent = disk.used_percent();
        match (was_over, self.is_over) {
            (false, true) => tracing::warn!(
                used_percent,
                "READ-ONLY: the disk is {used_percent} % full; appends are accepted again below {} %",
                watermarks.low
            ),
            (true, false) => tracing::info!(
                used_percent,
                "the disk is {used_percent} % full: appends are accepted again"
            ),
            _ => {}
        }
    }

    fn resume(&mut self, log: &StatePublisher) {
        match log.resume() {
            Ok(()) => {
                self.has_reported_failure = false;
                tracing::info!("there is free space on the disk: appends are accepted again");
            }
            Err(LogError::DiskFull { .. }) => {}
            Err(error) if !self.has_reported_failure => {
                self.has_reported_failure = true;
                tracing::error!(
                    %error,
                    "there is free space on the disk, but the log can't accept appends again by itself: restart the server"
                );
            }
            Err(_) => {}
        }
    }
}
