//! The requests of a restore.

use super::chunk::Chunk;
use super::restored_log::RestoredLog;
use super::swap::Swap;
use crate::log::base::types::{LogId, LogName};
use crate::log::catalog::StoredFeature;

/// One request of a restore.
#[derive(Debug)]
pub(crate) enum RestoreStep {
    Begin(Vec<RestoredLog>),
    Append(LogName, LogId, Chunk),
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

    /// The newest feature that the step stores.
    pub(crate) fn feature(&self) -> StoredFeature {
        match self {
            RestoreStep::Begin(logs) => RestoredLog::feature(logs),
            RestoreStep::Swap(_) => StoredFeature::Replacements,
            RestoreStep::Append(..) | RestoreStep::Publish(_) | RestoreStep::Cancel(_) => {
                StoredFeature::StagedLogs
            }
        }
    }
}
