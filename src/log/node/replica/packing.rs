//! Packs the logs of a node. Each node packs independently of the others. It rewrites only the segments before the last
//! one in its checkpoint, because a restart cuts the log back into that last segment, and a pack can't be cut.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::catalog::{LogSettings, counted_for_hold};
use crate::log::log::Log;
use crate::log::packing::control::PassControl;
use crate::log::packing::options::{PackOptions, PackProgress, Packed};
use crate::log::reading::view::SegmentInfo;
use crate::log::types::{LogError, Offset};

/// How long compaction of a log pauses after a peer has requested its frames. A peer that is still copying sends its
/// next request within this time.
const COPY_HOLD: Duration = Duration::from_secs(120);

impl AppliedLog {
    /// Pauses compaction of this log, because a peer is copying it for a snapshot. If this node purged delete markers
    /// that the peer hasn't copied yet, the peer would have to start again. If it compacted beyond the snapshot's end,
    /// the peer would need a newer snapshot.
    pub(crate) fn note_copy(&self, start: Offset, now_us: u64) {
        let mut hold = self.copy_hold.lock();
        // A repeated request for the same offset doesn't extend the pause. Otherwise a peer that keeps retrying because
        // its disk is full would block compaction until this node's disk is full, too.
        if hold.start.replace(start) != Some(start) {
            hold.until_us = now_us.saturating_add(COPY_HOLD.as_micros() as u64);
        }
    }

    pub(super) fn is_being_copied(&self, now_us: u64) -> bool {
        now_us < self.copy_hold.lock().until_us
    }
}

impl Replica {
    /// Sets whether the records that are copied for a snapshot are compressed, for logs that have no setting of their
    /// own.
    pub(crate) fn set_compression(&self, compresses: bool) {
        self.compresses.store(compresses, Ordering::Relaxed);
    }

    /// Whether logs without a setting of their own are compressed.
    pub(crate) fn compresses(&self) -> bool {
        self.compresses.load(Ordering::Relaxed)
    }

    /// The segment size that is configured for a log with these settings. A size limit may make it roll earlier.
    pub(crate) fn segment_bytes(&self, settings: &LogSettings) -> u64 {
        settings.segment_bytes.unwrap_or(self.config.log.segment_bytes)
    }

    /// The segments of a log for a decision about their removal. If the log has a hold, packs have their counts.
    pub(crate) fn segments_for_removal(
        &self,
        log: &Arc<AppliedLog>,
    ) -> Result<Vec<SegmentInfo>, LogError> {
        if self.catalog().get(&log.name).is_ok_and(|entry| entry.hold().is_some()) {
            counted_for_hold(log.segments(), 0, || {
                self.with_log(log, |open| Ok(open.segment_sizes()))
            })
        } else {
            Ok(log.segments())
        }
    }

    /// Returns the offset up to which a pass may rewrite the log: the checkpoint and the saved producer table both have
    /// to cover that.
    ///
    /// If that offset is below `wanted`, or a truncation isn't durable yet, this takes a checkpoint first. It does so
    /// only if `may_checkpoint` is set, and then clears that flag. The caller uses the flag to make several passes
    /// share one checkpoint, which is costly because it syncs all logs that were written.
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
        let is_behind = covered()? < wanted || self.trimmed_to(log) < log.extent().first_local;
        // Take no checkpoint while a peer copies the log. The copy may block the pass for a long time, and each attempt
        // would take another checkpoint in vain.
        if is_behind && !log.is_being_copied(now_us) && std::mem::take(may_checkpoint) {
            self.checkpoint()?;
        }
        covered()
    }

    /// Returns `wanted`, or less if a compacting pass up to that offset would have to stop at a transaction that is
    /// open only in the checkpoint. May take a checkpoint first, as [`Replica::prepare_pass`] does.
    pub(crate) fn prepare_compaction(
        &self,
        log: &AppliedLog,
        wanted: Offset,
        may_checkpoint: &mut bool,
        now_us: u64,
    ) -> Result<Offset, LogError> {
        let needed = wanted.min(log.stable_offset());
        let short_limit = || self.compaction_limit(log).filter(|limit| *limit < needed);
        if short_limit().is_some() && !log.is_being_copied(now_us) && std::mem::take(may_checkpoint)
        {
            self.checkpoint()?;
        }
        Ok(short_limit().unwrap_or(wanted))
    }

    /// Where the log's oldest transaction begins that is open in the checkpoint. After a restart, and on a node that
    /// gets the checkpoint as a snapshot, readers wait there. So no later record may supersede an earlier one.
    pub(super) fn compaction_limit(&self, log: &AppliedLog) -> Option<Offset> {
        self.durable().catalog.find(&log.name, Some(log.id)).ok()?.numbers.stable_limit()
    }

    /// The records below this offset stay truncated after a restart.
    fn trimmed_to(&self, log: &AppliedLog) -> Offset {
        self.durable().logs.get(&log.id).map_or(Offset(0), |stored| stored.extent.first_local)
    }

    /// The base offset of the log's last segment in the checkpoint. A pass has to stay below it, because a restart
    /// truncates that segment at a byte position and replays the WAL from there.
    pub(crate) fn pass_limit(&self, log: &AppliedLog) -> Offset {
        self.durable().logs.get(&log.id).map_or(Offset(0), |stored| stored.segment)
    }

    /// Runs one pass. The caller has to be inside [`Replica::with_log`], so that no snapshot is installed meanwhile. A
    /// compacting pass stops as soon as a peer copies the log.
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
        let keep_from =
            options.keep_from.min(self.compaction_limit(log).unwrap_or(Offset(u64::MAX)));
        let trimmed_to = self.trimmed_to(log);
        let options = PackOptions { before, keep_from, trimmed_to, ..options.clone() };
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
