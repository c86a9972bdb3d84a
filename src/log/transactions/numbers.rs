//! The transaction numbers of one log, as the catalog has them.

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::log::types::Offset;

/// How many aborts may wait in the catalog before the log's file is saved.
const MAX_UNSAVED_ABORTS: usize = 64;

/// How a transaction has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionOutcome {
    Commit,
    Abort,
}

/// The result of a change, for the numbers of one log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NumberEdit {
    /// The log joins a transaction while it ends at `end`.
    Join {
        number: u64,
        end: Offset,
    },
    Close {
        number: u64,
        outcome: TransactionOutcome,
    },
    /// The catalog forgets these aborts, because the log's file has them.
    Forget(Vec<u64>),
}

/// The transaction numbers of one log. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Numbers {
    /// The highest number that was given out; 0 before the first.
    last: u64,
    /// For each open number, the end at which the log joined its transaction.
    open: RedBlackTreeMapSync<u64, Offset>,
    /// The aborted numbers that the log's file may lack.
    unsaved: RedBlackTreeSetSync<u64>,
    /// The number of all aborts so far. A file that is missing or outdated has a lower one.
    n_aborts: u64,
}

impl Numbers {
    pub(crate) fn new(
        next: u64,
        open: impl IntoIterator<Item = (u64, Offset)>,
        unsaved: impl IntoIterator<Item = u64>,
        n_aborts: u64,
    ) -> Numbers {
        Numbers {
            last: next.saturating_sub(1),
            open: open.into_iter().collect(),
            unsaved: unsaved.into_iter().collect(),
            n_aborts,
        }
    }

    /// The number that the log gives to the next transaction that it joins.
    pub(crate) const fn next(&self) -> u64 {
        self.last.saturating_add(1)
    }

    /// Whether the log has never joined a transaction.
    pub(crate) const fn is_unused(&self) -> bool {
        self.last == 0
    }

    /// The open numbers in ascending order, each with the end at which the log joined.
    pub(crate) fn open(&self) -> impl Iterator<Item = (u64, Offset)> + '_ {
        self.open.iter().map(|(number, end)| (*number, *end))
    }

    /// The end at which the log joined an open transaction; `None` if the number isn't open.
    pub(crate) fn joined_at(&self, number: u64) -> Option<Offset> {
        self.open.get(&number).copied()
    }

    /// The offset at which readers have to wait; `None` if no transaction is open.
    pub(crate) fn stable_limit(&self) -> Option<Offset> {
        // Concurrent joins may get their numbers in another order than their ends.
        self.open.values().copied().min()
    }

    pub(crate) fn unsaved_aborts(&self) -> impl Iterator<Item = u64> + '_ {
        self.unsaved.iter().copied()
    }

    pub(super) fn has_unsaved(&self, number: u64) -> bool {
        self.unsaved.contains(&number)
    }

    pub(crate) fn n_unsaved(&self) -> usize {
        self.unsaved.size()
    }

    /// Whether so many aborts wait that the log's file should be saved.
    pub(crate) fn needs_save(&self) -> bool {
        self.n_unsaved() >= MAX_UNSAVED_ABORTS
    }

    pub(crate) const fn n_aborts(&self) -> u64 {
        self.n_aborts
    }

    pub(crate) fn without_aborts(&self) -> Numbers {
        Numbers { unsaved: RedBlackTreeSetSync::new_sync(), ..self.clone() }
    }

    /// These numbers, together with the aborts that `other` knows.
    pub(super) fn with_aborts_of(&self, other: &Numbers) -> Numbers {
        let mut merged = Numbers { n_aborts: self.n_aborts.max(other.n_aborts), ..self.clone() };
        let missing = other.unsaved_aborts().filter(|number| !self.has_unsaved(*number));
        missing.for_each(|number| merged.unsaved.insert_mut(number));
        merged
    }

    pub(crate) fn apply(&mut self, edit: &NumberEdit) {
        match edit {
            NumberEdit::Join { number, end } => {
                self.open.insert_mut(*number, *end);
                self.last = self.last.max(*number);
            }
            NumberEdit::Close { number, outcome } => {
                if self.open.remove_mut(number) && *outcome == TransactionOutcome::Abort {
                    self.unsaved.insert_mut(*number);
                    self.n_aborts = self.n_aborts.saturating_add(1);
                }
            }
            NumberEdit::Forget(saved) => {
                for number in saved {
                    self.unsaved.remove_mut(number);
                }
            }
        }
    }
}
