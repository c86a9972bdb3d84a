//! Packs the logs of a node. Each node does so by itself, and only where its checkpoint never cuts.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::log::Log;
use crate::log::packing::options::{PackOptions, PackProgress, Packed};
use crate::log::types::{LogError, Offset};

/// How long a log isn't compacted after a peer's request for its frames. The peer's next request comes sooner.
const COPY_HOLD: Duration = Duration::from_secs(120);

impl AppliedLog {
    /// Suspends compaction, since a peer copies this log for a snapshot. A copy starts again if the source purges
    /// delete markers ahead of it, and needs a newer snapshot if it compacts beyond its end.
    pub(crate) fn note_copy(&self, start: Offset, now_us: u64) {
        let mut hold = self.copy_hold.lock();
        // A retry doesn't renew the hold. Otherwise a peer with a full disk would let this one fill up, too.
        if hold.start.replace(start) != Some(start) {
            hold.until_us = now_us.saturating_add(COPY_HOLD.as_micros() as u64);
        }
    }

    fn is_being_copied(&self, now_us: u64) -> bool {
        now_us < self.copy_hold.lock().until_us
    }
}

impl Replica {
    /// Sets whether the copies of a snapshot are compressed, if their log has no setting.
    pub(crate) fn set_compression(&self, compresses: bool) {
        self.compresses.store(compresses, Ordering::Relaxed);
    }

    /// Takes a checkpoint for a pass, unless a peer's copy may hold that up. Returns the limit of the pass.
    pub(crate) fn prepare_pass(&self, log: &AppliedLog, now_us: u64) -> Result<Offset, LogError> {
        if !log.is_being_copied(now_us) {
            self.checkpoint()?;
        }
        Ok(self.pass_limit(log))
    }

    /// The base of the checkpoint's last segment. A start cuts that one by position, and replays what follows.
    fn pass_limit(&self, log: &AppliedLog) -> Offset {
        self.durable().logs.get(&log.id).map_or(Offset(0), |stored| stored.segment)
    }

    /// One pass within [`Replica::with_log`], so that no snapshot is installed meanwhile. Compaction stops when a peer
    /// copies the log.
    pub(crate) fn pack(
        &self,
        (log, open): (&AppliedLog, &Log),
        options: &PackOptions,
        now_us: u64,
        progress: &mut dyn FnMut(PackProgress) -> ControlFlow<()>,
    ) -> Result<Packed, LogError> {
        self.check_working()?;
        let is_held = || options.compact && log.is_being_copied(now_us);
        if is_held() {
            return Ok(Packed { is_stopped: true, ..Packed::default() });
        }
        let mut progress = |done| match is_held() || self.failure.get().is_some() {
            true => ControlFlow::Break(()),
            false => progress(done),
        };
        let before = options.before.min(self.pass_limit(log));
        open.pack_with(&PackOptions { before, ..options.clone() }, &mut progress)
    }
}
