//! The topics that producers have created again, and that `--append-from` has saved.

use super::directory::SourceDir;
use super::placement::{Placement, is_of};
use crate::log::Successor;
use crate::log::copies::restore::source::SourceLog;

/// The directory with the newer records.
#[derive(Clone, Copy)]
pub(crate) struct Newer<'a> {
    pub(crate) dir: SourceDir<'a>,
    pub(crate) topics: &'a [NewerTopic],
}

pub(crate) struct NewerTopic {
    pub(crate) logs: Vec<SourceLog>,
    pub(crate) placement: Placement,
}

impl Newer<'_> {
    pub(super) fn stored_bytes(self) -> u64 {
        self.topics.iter().flat_map(|topic| &topic.logs).map(|log| log.stored_bytes).sum()
    }
}

impl NewerTopic {
    pub(super) fn add_counts(&self, restored: &mut [SourceLog]) {
        let counts = Vec::from_iter(self.logs.iter().map(|log| log.restored.count));
        self.placement.add_counts(&counts, restored);
    }

    /// Adds the newer topic's cursors. A group that only it has could otherwise start behind the newer records.
    pub(super) fn add_cursors(&self, restored: &mut [SourceLog]) {
        let topic = &self.placement.router.topic;
        let mut logs = Vec::from_iter(restored.iter_mut().filter(|log| is_of(topic, log)));
        let successors = Vec::from_iter(logs.iter().map(|log| Successor {
            entry: log.restored.entry.clone(),
            offsets: log.restored.offsets.clone(),
            first_live: log.restored.offsets.end,
            keeps_offsets: false,
            holes_end: None,
        }));
        let newer = Vec::from_iter(self.logs.iter().map(|log| &log.entry));
        for (log, entry) in logs.iter_mut().zip(Successor::merge_cursors(&successors, &newer, &[]))
        {
            log.restored.entry = entry;
        }
    }
}
