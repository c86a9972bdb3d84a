//! Packs the logs of a node. Each node does so by itself, and only where its checkpoint never cuts.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::types::{LogError, Offset};
use crate::log::{PackOptions, PackProgress, Packed};

/// How long a log isn't compacted after a peer's request for its frames. The peer's next request comes sooner.
const COPY_HOLD: Duration = Duration::from_secs(120);

impl AppliedLog {
    /// Suspends compaction, since a peer copies this log for a snapshot. A copy starts again if the source purges
    /// delete markers ahead of it, and needs a newer snapshot if it compacts beyond its end.
    pub(crate) fn note_copy(&self, now_us: u64) {
        *self.copied_until_us.lock() = now_us.saturating_add(COPY_HOLD.as_micros() as u64);
    }

    fn is_being_copied(&self, now_us: u64) -> bool {
        now_us < *self.copied_until_us.lock()
    }
}

impl Replica {
    /// One pass over the segments before the last one of the durable checkpoint. It is stopped when a peer begins to
    /// copy a log that is being compacted, and when the applier or a snapshot waits for the log's files.
    pub(crate) fn pack(
        &self,
        log: &Arc<AppliedLog>,
        options: &PackOptions,
        now_us: u64,
        progress: &mut dyn FnMut(PackProgress) -> ControlFlow<()>,
    ) -> Result<Packed, LogError> {
        self.check_working()?;
        let is_held = || options.compact && log.is_being_copied(now_us);
        if is_held() {
            return Ok(Packed { is_stopped: true, ..Packed::default() });
        }
        let mut progress =
            |done| match is_held() || log.is_awaited() || self.failure.get().is_some() {
                true => ControlFlow::Break(()),
                false => progress(done),
            };
        self.with_log(log, |open| {
            // A start cuts that segment by position, and replays what follows. No snapshot is installed meanwhile.
            let limit = self.durable().logs.get(&log.id).map_or(Offset(0), |it| it.segment);
            let before = options.before.min(limit);
            let keep_from = options.keep_from.min(limit);
            open.pack_with(&PackOptions { before, keep_from, ..options.clone() }, &mut progress)
        })
    }
}
