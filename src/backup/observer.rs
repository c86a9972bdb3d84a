//! How a run tells its caller what it does, and how the caller stops it.

use std::sync::Arc;

use super::error::BackupError;
use crate::log::LogEntry;
use crate::log::copies::backup::as_of::AsOf;

/// Gets the notes and the progress of a run. Warnings go to `tracing`.
pub(crate) trait Observer: Sync {
    /// Gets a remark that is neither an error nor a warning.
    fn note(&self, text: &str);

    /// Gets a warning that suggests a command for the source.
    fn warn(&self, text: &str) {
        tracing::warn!("{text}");
    }

    /// Gets logs that make up whole topics of the source, so that the caller can point out a missing partition.
    fn note_topics(&self, logs: &[LogEntry]);

    /// Gets the copy's time after each pass, even if the copy has no place to store it.
    fn note_time(&self, _: &AsOf) {}

    /// Is called when the first pass begins to copy, with the number of offsets that the backup lacks.
    fn begin_progress(&self, n_offsets: u64);

    /// Is called in any pass, with the number of offsets that have just been copied.
    fn add_progress(&self, n_offsets: u64);

    /// Is called when a pass has ended its copying.
    fn end_progress(&self);
}

/// Tells a run whether it should stop. The run asks between two writes.
#[derive(Clone)]
pub(crate) struct Stop(Arc<dyn Fn() -> bool + Send + Sync>);

impl Stop {
    pub(crate) fn when(is_requested: impl Fn() -> bool + Send + Sync + 'static) -> Stop {
        Stop(Arc::new(is_requested))
    }

    pub(super) fn is_requested(&self) -> bool {
        (self.0)()
    }

    pub(super) fn check(&self) -> Result<(), BackupError> {
        if self.is_requested() { Err(BackupError::Stopped) } else { Ok(()) }
    }
}
