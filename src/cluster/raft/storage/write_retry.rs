//! Retries a write until a full disk has free space. openraft would stop for good after an error.

use std::io;

use super::shared_log::{SharedLog, blocking};
use crate::cluster::runtime::machine::may_sleep;
use crate::log::LogError;
use crate::log::member::MemberLog;

impl SharedLog {
    /// Makes a call that writes. If the disk has no room for it, it is made again until there is some. So it has to be one
    /// that finds out how far it came.
    pub(crate) fn write<T>(
        &self,
        mut call: impl FnMut(&MemberLog) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let is_full = |written: &Result<T, LogError>| match written {
            Err(error) => error.is_full_disk() && self.member.lasting_refusal().is_none(),
            Ok(_) => false,
        };
        let mut written = call(&self.member);
        if is_full(&written) && may_sleep() {
            // Counted first, so that no other write takes the shortage for over.
            self.disk_full.begin_wait();
            self.disk_full.note(&written);
            self.waits.during(|| {
                while is_full(&written) && self.disk_full.wait() {
                    written = match self.member.resume() {
                        Err(error) if !error.is_full_disk() => Err(error),
                        // There may be room for this call, though not for all that was refused.
                        _ => call(&self.member),
                    };
                }
            });
            self.disk_full.end_wait();
        }
        // What needs little room may succeed while records are still refused. Without a shortage the log isn't asked: its answer
        // waits for the write that is under way.
        let is_over = || self.disk_full.error().is_some() && self.member.refusal().is_none();
        if written.is_ok() && is_over() {
            self.disk_full.note(&written);
        }
        written
    }

    /// Looks whether there is room again for what was refused, unless a write does that.
    ///
    /// # Errors
    /// Room doesn't help any more: the log has to be opened again.
    pub(crate) async fn probe_free_space(&self) -> io::Result<()> {
        if self.disk_full.is_awaited() || self.disk_full.error().is_none() {
            return Ok(());
        }
        let log = self.clone();
        let looked = blocking(&self.member, move |member| {
            log.disk_full.note(&member.resume());
            member.lasting_refusal().map_or(Ok(()), Err)
        });
        // While there is a shortage, appends are refused before openraft could find out that the log has failed.
        looked.await.inspect_err(|_| self.disk_full.clear())
    }

    /// Like [`SharedLog::write`], on a thread that may wait for a device.
    pub(crate) async fn write_blocking<T: Send + 'static>(
        &self,
        call: impl FnMut(&MemberLog) -> Result<T, LogError> + Send + 'static,
    ) -> io::Result<T> {
        let log = self.clone();
        blocking(&self.member, move |_| log.write(call)).await
    }
}
