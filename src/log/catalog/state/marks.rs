//! The index of marked cursors, by which a group's topics are found without looking at any cursor.

use std::ops::Bound;

use rpds::RedBlackTreeMapSync;

use crate::log::catalog::cursor::Cursor;
use crate::log::types::LogName;

/// For each group, the number of its marked cursors in each topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Marks(RedBlackTreeMapSync<Box<str>, RedBlackTreeMapSync<Box<str>, u64>>);

impl Marks {
    pub(super) fn has(&self, group: &str, topic: &str) -> bool {
        self.0.get(group).is_some_and(|topics| topics.contains_key(topic))
    }

    pub(super) fn topics(&self, group: &str) -> impl Iterator<Item = &str> {
        self.0.get(group).into_iter().flat_map(|topics| topics.keys()).map(|topic| &**topic)
    }

    /// The first group whose name is greater than `name`.
    pub(super) fn group_after(&self, name: &str) -> Option<&str> {
        let mut later = self.0.range::<str, _>((Bound::Excluded(name), Bound::Unbounded));
        later.next().map(|(name, _)| &**name)
    }

    /// Counts a cursor, if it is marked.
    pub(super) fn add(&mut self, log: &LogName, cursor: &Cursor) {
        if cursor.is_group {
            self.count(&cursor.name, log.topic(), 1);
        }
    }

    pub(super) fn remove(&mut self, log: &LogName, cursor: &Cursor) {
        if cursor.is_group {
            self.count(&cursor.name, log.topic(), -1);
        }
    }

    fn count(&mut self, group: &str, topic: &str, change: i64) {
        let mut topics = self.0.get(group).cloned().unwrap_or_default();
        match topics.get(topic).copied().unwrap_or(0).saturating_add_signed(change) {
            0 => drop(topics.remove_mut(topic)),
            n_cursors => topics.insert_mut(topic.into(), n_cursors),
        }
        if topics.is_empty() {
            self.0.remove_mut(group);
        } else {
            self.0.insert_mut(group.into(), topics);
        }
    }
}
