//! Packs the logs of a node. Each node does so by itself, and only where its checkpoint never cuts.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::catalog::LogSettings;
use crate::log::log::Log;
use crate::log::packing::control::PassControl;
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

    /// Whether logs without a setting of their own are compressed.
    pub(crate) fn compresses(&self) -> bool {
        self.compresses.load(Ordering::Relaxed)
    }

    /// The size at which a log with these settings starts a new segment.
    pub(crate) fn segment_bytes(&self, settings: &LogSettings) -> u64 {
        settings.segment_bytes.unwrap_or(self.config.log.segment_bytes)
    }

    /// Returns the offset up to which a pass may rewrite the log: the checkpoint and the saved producer table both have
    /// to cover that.
    ///
    /// If that falls short of `wanted`, or a truncation isn't durable yet, this takes a checkpoint, provided that
    /// `may_checkpoint` is set, and clears it. A checkpoint syncs all logs that were written, so passes share one.
    pub(crate) fn prepare_pass(
        &self,
        log: &Arc<AppliedLog>,
        wanted: Offset,
        may_checkpoint: &mut bool,
        now_us: u64,
    ) -> Result<Offset, LogError> {
        self.scan_producers(log)?;
        let covered = || {
            let saved_end = self.with_log(log, |open| Ok(log.producers.saved_end(open)))?;
            Ok::<_, LogError>(self.pass_limit(log).min(saved_end))
        };
        let is_behind = covered()? < wanted || self.trimmed_to(log) < log.extent().lowest;
        // A peer's copy may hold the pass up for long, and each attempt would take a checkpoint.
        if is_behind && !log.is_being_copied(now_us) && std::mem::take(may_checkpoint) {
            self.checkpoint()?;
        }
        covered()
    }

    /// The records below this offset stay truncated after a restart.
    fn trimmed_to(&self, log: &AppliedLog) -> Offset {
        self.durable().logs.get(&log.id).map_or(Offset(0), |stored| stored.extent.lowest)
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
        control: &mut dyn PassControl,
    ) -> Result<Packed, LogError> {
        self.check_working()?;
        let is_being_copied = || options.compact && log.is_being_copied(now_us);
        if is_being_copied() {
            return Ok(Packed { is_stopped: true, ..Packed::default() });
        }
        let must_stop = &|| is_being_copied() || self.failure.get().is_some();
        let before = options.before.min(self.pass_limit(log));
        let options = PackOptions { before, trimmed_to: self.trimmed_to(log), ..options.clone() };
        open.run_pass(&options, &mut Stoppable { control, must_stop })
    }
}

/// Adds a node's own reasons to stop a pass to those of its caller.
struct Stoppable<'a> {
    control: &'a mut dyn PassControl,
    must_stop: &'a dyn Fn() -> bool,
}

impl PassControl for Stoppable<'_> {
    fn check(&mut self, progress: PackProgress) -> ControlFlow<()> {
        if (self.must_stop)() { ControlFlow::Break(()) } else { self.control.check(progress) }
    }

    fn free_bytes(&mut self) -> u64 {
        self.control.free_bytes()
    }

    fn set_temporary_bytes(&mut self, n_bytes: u64) {
        self.control.set_temporary_bytes(n_bytes);
    }
}
