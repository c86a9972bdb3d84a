//! Monitors the disk of a server's logs: rejects appends while it is nearly full, and resumes logs after a full disk.

use std::sync::Arc;

use tokio::sync::watch;

use super::open_log::OpenLog;
use crate::error::StableCode;
use crate::log::{Log, LogError};
use crate::service::disk::DiskLevel;
use crate::service::{DiskCheck, ServiceError};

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
    pub(super) fn check(&mut self, open_log: &Arc<OpenLog>) {
        let open_logs = || [Arc::clone(open_log)].into_iter().chain(open_log.open_logs.all());
        let release = || {
            for open_log in open_logs() {
                open_log.if_open(Log::release_preallocation);
            }
        };
        if let Some((usage, inodes)) = self.disk.measure_needed(release) {
            let watermarks = self.disk.watch.watermarks;
            self.level.send_if_modified(|level| level.note(usage, inodes, watermarks));
        }
        if self.level.borrow().rejection.is_none() {
            open_logs().for_each(|open_log| self.resume(&open_log));
        }
    }

    /// Lets a log accept appends again after a full disk, if there is free space now.
    fn resume(&mut self, open_log: &OpenLog) {
        if !matches!(open_log.info().refusal, Some(ServiceError { code: StableCode::DiskFull, .. }))
        {
            return;
        }
        let resumed = open_log.if_open(|log| {
            let resumed = log.resume();
            open_log.publish(log);
            resumed
        });
        let log = open_log.label();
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
