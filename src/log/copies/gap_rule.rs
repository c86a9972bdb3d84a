//! Decides which logs get a gap when a copy takes the place of what it was copied from, and may lack the newest
//! records. A promotion and the undo of a deleted topic share this rule.

use crate::log::types::LogName;

/// The topic of a schema registry.
const SCHEMAS: &str = "_schemas";

/// How Kafka Streams ends the names of the topics behind its local state.
const CHANGELOG_SUFFIX: &str = "-changelog";

/// Which logs get a gap, and how wide it is. The default value gives none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gaps {
    pub(crate) n_offsets: u64,
    /// The topics that get a gap although their names would spare them.
    pub(crate) added: Vec<LogName>,
    /// The topics that get none.
    pub(crate) spared: Vec<LogName>,
}

impl Gaps {
    /// A schema registry reads its topic from the start, and may wait for a record at the last offset. And Kafka
    /// Streams, which finds its checkpoint within the gap of a changelog, would trust a local state that has lost
    /// updates.
    pub(crate) fn n_offsets_after(&self, log: &LogName) -> u64 {
        let is_in = |topics: &[LogName]| topics.iter().any(|topic| topic.covers(log));
        let is_exception = log.topic() == SCHEMAS || log.topic().ends_with(CHANGELOG_SUFFIX);
        let has_none = is_in(&self.spared) || is_exception && !is_in(&self.added);
        if has_none { 0 } else { self.n_offsets }
    }
}
