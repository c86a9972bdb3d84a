//! Retries a write until a full disk has free space. openraft would stop for good after an error.

use std::io;
use std::mem;

use super::shared_log::{SharedLog, blocking};
use crate::cluster::runtime::machine::may_sleep;
use crate::log::LogError;
use crate::log::node::wal::MemberLog;

impl SharedLog {
    /// Runs a write, and retries it while the disk is full: first with less ballast, then each second. `call`
    /// must be able to resume after partial progress.
    pub(crate) fn write<T>(
        &self,
        mut call: impl FnMut(&MemberLog) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let is_full = |written: &Result<T, LogError>| match written {
            Err(error) => error.is_full_disk() && self.wal.lasting_refusal().is_none(),
            Ok(_) => false,
        };
        let mut is_first = true;
        let mut attempt = || {
            if !mem::take(&mut is_first) {
                // There may be space for this write, though not for all that failed.
                self.wal
                    .resume()
                    .or_else(|error| if error.is_full_disk() { Ok(()) } else { Err(error) })?;
            }
            call(&self.wal)
        };

        let mut written = self.replica.ballast().retry(&mut attempt);
        if is_full(&written) && may_sleep() {
            // Counted first, so that no other write clears the disk-full state.
            self.disk_full.begin_wait();
            self.disk_full.note(&written);
            self.waits.during(|| {
                while is_full(&written) && self.disk_full.wait() {
                    written = attempt();
                }
            });
            self.disk_full.end_wait();
        }

        // A small write may succeed while records are still rejected. The log is asked only while the disk is full,
        // since that call waits for the write in progress.
        let is_over = || self.disk_full.error().is_some() && self.wal.refusal().is_none();
        if written.is_ok() && is_over() {
            self.disk_full.note(&written);
        }
        written
    }

    /// Checks whether a full disk has free space again, unless a waiting write does that.
    ///
    /// # Errors
    /// Free space no longer helps: the log has to be reopened.
    pub(crate) async fn probe_free_space(&self) -> io::Result<()> {
        if self.disk_full.is_awaited() || self.disk_full.error().is_none() {
            return Ok(());
        }
        let log = self.clone();
        let looked = blocking(&self.wal, move |member| {
            log.disk_full.note(&member.resume());
            member.lasting_refusal().map_or(Ok(()), Err)
        });
        // While the disk counts as full, appends are rejected before openraft could notice that the log has failed.
        looked.await.inspect_err(|_| self.disk_full.clear())
    }

    /// Like [`SharedLog::write`], on the blocking pool. Raft waits for it and starts no other write meanwhile, so only
    /// this one can show a stall.
    pub(crate) async fn write_blocking<T: Send + 'static>(
        &self,
        call: impl FnMut(&MemberLog) -> Result<T, LogError> + Send + 'static,
    ) -> io::Result<T> {
        let log = self.clone();
        blocking(&self.wal, move |_| log.waits.during(|| log.write(call))).await
    }
}
