//! Monitors the disk of a server's logs: rejects appends while it is nearly full, and resumes logs after a full disk.

use std::sync::Arc;

use tokio::sync::watch;

use super::slot::Slot;
use crate::error::StableCode;
use crate::log::{Log, LogError};
use crate::service::ServiceError;
use crate::service::disk::{DiskCheck, DiskLevel};

#[derive(Debug)]
pub(super) struct DiskMonitor {
    disk: DiskCheck,
    level: watch::Sender<DiskLevel>,
    /// Whether it was reported that appends stay rejected until a restart.
    has_reported_failure: bool,
}

impl DiskMonitor {
    pub(super) const fn new(disk: DiskCheck, level: watch::Sender<DiskLevel>) -> DiskMonitor {
        DiskMonitor { disk, level, has_reported_failure: false }
    }

    /// Measures the disk once, and acts on the result.
    pub(super) fn check(&mut self, slot: &Arc<Slot>) {
        let open_logs = || [Arc::clone(slot)].into_iter().chain(slot.owner.open_logs().all());
        let release = || {
            for slot in open_logs() {
                slot.if_open(Log::release_preallocation);
            }
        };
        if let Some((usage, inodes)) = self.disk.measure_needed(release) {
            let watermarks = self.disk.watch.watermarks;
            self.level.send_if_modified(|level| level.note(usage, inodes, watermarks));
        }
        if self.level.borrow().rejection.is_none() {
            open_logs().for_each(|slot| self.resume(&slot));
        }
    }

    /// Lets a log accept appends again after a full disk, if there is free space now.
    fn resume(&mut self, slot: &Slot) {
        if !matches!(slot.info().refusal, Some(ServiceError { code: StableCode::DiskFull, .. })) {
            return;
        }
        let resumed = slot.if_open(|log| {
            let resumed = log.resume();
            slot.publish(log);
            resumed
        });
        let log = slot.label();
        match resumed {
            Some(Ok(())) => {
                self.has_reported_failure = false;
                tracing::info!(log, "there is free space on the disk: appends are accepted again");
            }
            None | Some(Err(LogError::DiskFull { .. })) => {}
            Some(Err(error)) if !self.has_reported_failure => {
                self.has_reported_failure = true;
                tracing::error!(
                    log,
                    %error,
                    "there is free space on the disk, but the log can't accept appends again by itself: restart the server"
                );
            }
            Some(Err(_)) => {}
        }
    }
}
