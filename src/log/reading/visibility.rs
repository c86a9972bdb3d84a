//! What transactions let the readers of a log see: the outcomes, and the offset at which reading has to stop.
//!
//! Invariant: a reader loads the log's end first, then the limit, and then the outcomes. They are stored in the
//! opposite order, so the outcomes are never older than the records that they are asked about. A reader without a lock
//! can't rely on that, and stops at an undecided record.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arc_swap::ArcSwap;

use super::outcome_sources::OutcomeSources;
use crate::locks::Mutex;
use crate::log::transactions::{Outcomes, RecordOutcome};
use crate::log::types::Offset;

/// The state that isolation needs. Readers never lock it, unless they meet an undecided record.
#[derive(Debug)]
pub(in crate::log) struct Visibility {
    /// Locked only to compute the other fields, never while the disk is used.
    inputs: Mutex<Inputs>,
    outcomes: ArcSwap<Outcomes>,
    /// Nothing is read from this offset on.
    limit: AtomicU64,
    /// The outcomes may lack aborts of the records below this offset.
    complete_from: AtomicU64,
    /// The records below this offset are deleted.
    deleted_to: AtomicU64,
    is_damaged: AtomicBool,
}

#[derive(Debug, Default)]
struct Inputs {
    sources: OutcomeSources,
    /// The ends at which the log is about to join transactions.
    holds: Vec<Offset>,
    /// The offset and the number of the first undecided record that a reader has met.
    undecided: Option<(Offset, u64)>,
    /// In a reader without a lock: the end that the log had before `sources` was read.
    known_end: Option<Offset>,
}

/// Where and why reading stops before the end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadStop {
    /// A transaction is open from this offset on.
    Open { offset: Offset },
    /// The log is a backup's, and a transaction was open from this offset on when it was copied.
    OpenInBackup { offset: Offset },
    /// The catalog is older than the transaction that this offset belongs to, as on a node or in a backup.
    OlderCatalog { offset: Offset },
    /// No catalog says what has become of the transactions from this offset on.
    NoCatalog { offset: Offset },
}

impl ReadStop {
    /// The first offset that can't be read.
    pub(crate) const fn offset(self) -> Offset {
        let (ReadStop::Open { offset }
        | ReadStop::OpenInBackup { offset }
        | ReadStop::OlderCatalog { offset }
        | ReadStop::NoCatalog { offset }) = self;
        offset
    }
}

impl fmt::Display for ReadStop {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = match self {
            ReadStop::Open { .. } => "a transaction is open from there on",
            ReadStop::OpenInBackup { .. } => {
                "a transaction was open when this backup was made; a restore aborts it"
            }
            ReadStop::OlderCatalog { .. } => {
                "the directory's catalog is older than the transaction there"
            }
            ReadStop::NoCatalog { .. } => "no catalog says how the transaction there has ended",
        };
        write!(out, "reading stops at offset {}, since {reason}", self.offset())
    }
}

impl Visibility {
    /// The state of a log that has never been in a transaction.
    pub(super) fn new() -> Visibility {
        Visibility {
            inputs: Mutex::default(),
            outcomes: ArcSwap::default(),
            limit: AtomicU64::new(u64::MAX),
            complete_from: AtomicU64::new(0),
            deleted_to: AtomicU64::new(0),
            is_damaged: AtomicBool::new(false),
        }
    }

    pub(super) fn limit(&self) -> Offset {
        Offset(self.limit.load(Ordering::Acquire))
    }

    pub(super) fn complete_from(&self) -> Offset {
        Offset(self.complete_from.load(Ordering::Acquire))
    }

    pub(in crate::log) fn deleted_to(&self) -> Offset {
        Offset(self.deleted_to.load(Ordering::Acquire))
    }

    pub(in crate::log) fn outcomes(&self) -> Arc<Outcomes> {
        self.outcomes.load_full()
    }

    pub(in crate::log) fn sources(&self) -> OutcomeSources {
        self.inputs.lock().sources.clone()
    }

    /// Why the outcomes aren't known, as a clause. Costs one atomic load if they are.
    pub(super) fn damage(&self) -> Option<&'static str> {
        self.is_damaged.load(Ordering::Acquire).then(|| self.inputs.lock().sources.damage())?
    }

    /// Changes what is known about the log's transactions.
    pub(in crate::log) fn update(&self, change: impl FnOnce(&mut OutcomeSources)) {
        let mut inputs = self.inputs.lock();
        change(&mut inputs.sources);
        self.publish(&mut inputs);
    }

    /// For a reader without a lock: takes sources that were read after the log was found to have these offsets.
    pub(in crate::log) fn catch_up(&self, sources: Option<OutcomeSources>, offsets: Range<Offset>) {
        let mut inputs = self.inputs.lock();
        inputs.known_end = Some(offsets.end);
        inputs.undecided.take_if(|(offset, _)| !offsets.contains(offset));
        match sources {
            Some(sources) => {
                inputs.sources = sources;
                self.publish(&mut inputs);
            }
            None => self.publish_limit(&inputs),
        }
    }

    /// Keeps readers below `end` until [`Visibility::release`].
    pub(in crate::log) fn hold(&self, end: Offset) {
        let mut inputs = self.inputs.lock();
        inputs.holds.push(end);
        self.publish_limit(&inputs);
    }

    pub(in crate::log) fn release(&self, end: Offset) {
        let mut inputs = self.inputs.lock();
        if let Some(index) = inputs.holds.iter().position(|held| *held == end) {
            inputs.holds.swap_remove(index);
        }
        self.publish_limit(&inputs);
    }

    /// Lowers the limit to a record that is undecided, so that nobody tries in a loop to read up to a higher one. Does
    /// nothing if the record has been decided meanwhile.
    pub(super) fn stop_at(&self, offset: Offset, number: u64) {
        let mut inputs = self.inputs.lock();
        if self.waits_for(number) && inputs.undecided.is_none_or(|(first, _)| offset < first) {
            inputs.undecided = Some((offset, number));
            self.publish_limit(&inputs);
        }
    }

    /// Whether a reader has met a record that is still undecided.
    pub(in crate::log) fn has_met_undecided(&self) -> bool {
        self.inputs.lock().undecided.is_some()
    }

    /// Why the stable offset is `offset`, and not the log's end.
    pub(in crate::log) fn explain(&self, offset: Offset) -> Option<ReadStop> {
        let inputs = self.inputs.lock();
        let is_open = inputs.sources.stable_limit().is_some_and(|limit| limit <= offset);
        (is_open || inputs.undecided.is_some()).then_some(match inputs.sources.catalog {
            None => ReadStop::NoCatalog { offset },
            Some(_) if is_open && self.outcomes.load().is_backup() => {
                ReadStop::OpenInBackup { offset }
            }
            Some(_) if is_open => ReadStop::Open { offset },
            Some(_) => ReadStop::OlderCatalog { offset },
        })
    }

    /// Whether readers have to wait at records with this number. After damage they get an error instead.
    fn waits_for(&self, number: u64) -> bool {
        !self.is_damaged.load(Ordering::Acquire)
            && matches!(self.outcomes.load().record_outcome(number), RecordOutcome::Undecided)
    }

    fn publish(&self, inputs: &mut Inputs) {
        let deleted_to = inputs.sources.deleted_to.max(inputs.sources.saved_deleted_to());
        self.deleted_to.store(deleted_to.0, Ordering::Release);
        let outcomes = inputs.sources.outcomes();
        self.complete_from.store(outcomes.complete_from().0, Ordering::Release);
        self.is_damaged.store(inputs.sources.damage().is_some(), Ordering::Release);
        self.outcomes.store(Arc::new(outcomes));
        inputs.undecided.take_if(|(_, number)| !self.waits_for(*number));
        self.publish_limit(inputs);
    }

    fn publish_limit(&self, inputs: &Inputs) {
        let undecided = inputs.undecided.map(|(offset, _)| offset);
        let limits = [inputs.sources.stable_limit(), undecided, inputs.known_end];
        let limit = limits.iter().flatten().chain(&inputs.holds).min();
        self.limit.store(limit.map_or(u64::MAX, |limit| limit.0), Ordering::Release);
    }
}
