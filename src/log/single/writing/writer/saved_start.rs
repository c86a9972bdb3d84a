//! Keeps the first stored offset of an open log in the file with its [`Bounds`]. Without that, another process, or this
//! one after a crash, would take an oldest segment that someone has deleted for the work of retention.

use crate::log::base::types::{LogError, Offset};
use crate::log::single::bounds::Bounds;
use crate::log::single::writing::writer::Writer;

impl Writer {
    /// Saves the start, and saves it again whenever it moves, and at each new segment.
    pub(in crate::log) fn begin_saving_start(&mut self) {
        self.saves_start = true;
        self.renew_start();
    }

    /// Saves the start even if the file has it. A clean-up of old files would otherwise take the file together with the
    /// oldest segments. A failure stops nothing, and the next segment tries again.
    pub(super) fn renew_start(&self) {
        self.save_start(self.view.segments_start());
    }

    /// Has to come before the segments below `first` are removed, and [`Bounds::sync`] has to follow. Fails only if the
    /// old start stays in the file, since a full disk needs that removal most.
    pub(in crate::log) fn raise_start(&mut self, first: Offset) -> Result<(), LogError> {
        self.withdraw_start()?;
        self.save_start(first);
        Ok(())
    }

    pub(in crate::log) fn withdraw_start(&mut self) -> Result<(), LogError> {
        if self.saves_start { Bounds::remove(&self.dir) } else { Ok(()) }
    }

    /// A log with a single segment can't lose just its start, so it is spared the file.
    fn save_start(&self, first: Offset) {
        if !self.saves_start || self.view.segments().iter().nth(1).is_none() {
            return;
        }
        if let Err(error) = Bounds::without_end(first).renew(&self.dir) {
            tracing::debug!(%error, "a loss of this log's first segment would go unnoticed");
        }
    }
}
