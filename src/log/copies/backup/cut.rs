//! The rule for a consistent copy, which a backup in a directory and a backup in a bucket both follow.
//!
//! A copy is consistent if it is a *cut*: it has each transaction whole or not at all, and no cursor beyond its log.
//! The source keeps changing while it is copied, so a backup takes these steps:
//!
//! 1. Read the [`StableOffsets`] of the logs.
//! 2. Read the catalog. This version of it defines the cut. It has decided all records below those stable offsets.
//! 3. Read the end of each log, and then its outcomes. The logs have all records of the cut's transactions below these
//!    ends, and may have records of later transactions, which a restore aborts.
//! 4. Copy the records. If compaction has [overtaken](Decided::is_overtaken) a log meanwhile, begin again.
//! 5. Store the catalog of step 2, in one write. Until then, the copy restores as the previous cut.

use std::collections::BTreeMap;

use crate::log::catalog::LogEntry;
use crate::log::types::{LogId, Offset};

/// The stable offsets that logs had before the catalog of a cut was read.
#[derive(Debug, Default)]
pub(crate) struct StableOffsets(BTreeMap<LogId, Offset>);

/// How far the catalog of a cut has decided the records of one log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Decided {
    /// Each record below this offset is committed, aborted, or in no transaction.
    before: Offset,
}

impl StableOffsets {
    /// Asks for the stable offset of each log. `stable_offset` returns `None` if it can't tell.
    pub(crate) fn read<'a>(
        logs: impl Iterator<Item = &'a LogEntry>,
        stable_offset: impl Fn(&LogEntry) -> Option<Offset>,
    ) -> StableOffsets {
        StableOffsets(logs.filter_map(|log| Some((log.id, stable_offset(log)?))).collect())
    }

    /// The stable offset of a log. It is 0 if it wasn't read, so that none of the log's records counts as decided.
    pub(crate) fn of(&self, log: &LogEntry) -> Offset {
        self.0.get(&log.id).copied().unwrap_or_default()
    }
}

impl Decided {
    /// `log` is an entry of the cut's catalog, and `stable` is the log's offset from [`StableOffsets`].
    pub(crate) fn new(log: &LogEntry, stable: Offset) -> Decided {
        Decided { before: log.numbers.stable_limit().unwrap_or(stable) }
    }

    /// Whether frames that the source has compacted up to `compacted_to` may lack a record in favor of one that the cut
    /// hasn't decided. A restore would abort the newer record, and leave its key without the last committed value.
    pub(crate) fn is_overtaken(self, compacted_to: Offset) -> bool {
        compacted_to > self.before
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::transactions::NumberEdit;

    #[test]
    fn compaction_may_reach_the_first_open_transaction_or_else_the_earlier_stable_offset() {
        let idle = LogEntry::default();
        let mut open = LogEntry::default();
        open.numbers.apply(&NumberEdit::Join { number: 1, end: Offset(9) });
        for (log, stable, limit) in [(&idle, Some(7), 7), (&idle, None, 0), (&open, Some(7), 9)] {
            let offsets = StableOffsets::read([log].into_iter(), |_| stable.map(Offset));
            let decided = Decided::new(log, offsets.of(log));
            assert!(!decided.is_overtaken(Offset(limit)), "{limit}");
            assert!(decided.is_overtaken(Offset(limit + 1)), "{limit}");
        }
    }
}
