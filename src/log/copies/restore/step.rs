//! The requests of a restore.

use super::chunk::VerifiedChunk;
use super::restored_log::RestoredLog;
use super::swap::Swap;
use crate::log::types::{LogId, LogName};

/// One request of a restore.
#[derive(Debug)]
pub(crate) enum RestoreStep {
    Begin(Vec<RestoredLog>),
    Append(LogName, LogId, VerifiedChunk),
    Publish(Vec<RestoredLog>),
    Swap(Swap),
    /// Drops the staged logs of some topics, if there are any. An id has to be that of the topic's first staged log.
    Cancel(Vec<(LogName, Option<LogId>)>),
}

impl RestoreStep {
    /// Whether the step takes disk space. The others may be what frees some.
    pub(crate) const fn needs_space(&self) -> bool {
        matches!(self, RestoreStep::Begin(_) | RestoreStep::Append(..))
    }
}
