//! A slot's part in transactions: its stable offset, whether its log is open or not, and the saving of its aborts.
//!
//! Invariant: a log follows the catalog only under the lock of the slot's state, and reads the catalog under that lock.
//! So an older catalog never replaces a newer one, and a log that is being opened misses no change.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{LogState, Slot};
use crate::log::{Log, LogError, Numbers, Offset};

/// Keeps the stable offset at the end that a log had when it began to join, until the catalog has that join. Otherwise
/// other appends could raise the stable offset meanwhile, and the join would lower it again.
pub(crate) struct Joining {
    slot: Arc<Slot>,
    pub(crate) end: Offset,
}

impl Drop for Joining {
    fn drop(&mut self) {
        self.slot.state.send_modify(|now| {
            let ends = &mut now.limits.joining_at;
            if let Some(own) = ends.iter().position(|end| *end == self.end) {
                ends.swap_remove(own);
            }
            now.follow(self.slot.numbers().as_ref());
        });
    }
}

impl LogState {
    /// Brings the log and the published stable offset up to date. Without `numbers`, the open transactions stay.
    pub(super) fn follow(&mut self, numbers: Option<&Numbers>) {
        let joining_at = self.limits.joining_at.iter().min().copied();
        self.limits.open_from = numbers.map_or(self.limits.open_from, Numbers::stable_limit);
        let Some(log) = self.files.log() else {
            self.limits.hold = None;
            let limits = self.limits.open_from.into_iter().chain(joining_at);
            self.stable_offset = limits.fold(self.append_offset, Offset::min);
            return;
        };
        if let Some(numbers) = numbers.filter(|numbers| !numbers.is_unused()) {
            log.follow_catalog(numbers);
        }
        self.limits.hold = joining_at.map(|end| log.hold_stable_offset_at(end));
        self.stable_offset = log.stable_offset();
    }
}

impl Slot {
    /// The log's part of the catalog in memory. `None` if the catalog can't be read, or doesn't have the log.
    pub(super) fn numbers(&self) -> Option<Numbers> {
        self.owner.numbers(self)
    }

    /// Lets the log follow the catalog in memory, and wakes its readers. Neither opens the log nor waits for the disk.
    /// Returns false if that catalog can't be read, or doesn't have the log.
    pub(crate) fn follow_catalog(&self) -> bool {
        self.state.send_if_modified(|now| {
            let numbers = self.numbers();
            now.follow(numbers.as_ref());
            numbers.is_some()
        })
    }

    /// Prepares a join. It syncs the log, so that no power cut leaves the log shorter than where it has joined. Blocks.
    pub(crate) fn begin_join(self: &Arc<Self>) -> Result<Joining, LogError> {
        self.with_log(|log| {
            // A damaged log must not join: each join raises the next number, so an old catalog would soon look current.
            log.outcomes_damage().map_or(Ok(()), Err)?;
            let hold = log.hold_stable_offset();
            self.state.send_modify(|now| {
                now.limits.joining_at.push(hold.end);
                now.follow(None);
            });
            let joining = Joining { slot: Arc::clone(self), end: hold.end };
            drop(hold);
            log.sync().inspect_err(|_| self.publish(log))?;
            debug_assert!(
                joining.end <= log.durable_offset(),
                "a power cut would leave the log shorter than where its transaction begins"
            );
            Ok(joining)
        })
    }

    /// Whether the log is known to have its file `outcomes`. Never blocks.
    pub(crate) fn has_saved_outcomes(&self) -> bool {
        self.state.borrow().files.log().is_some_and(Log::has_saved_outcomes)
    }

    /// Saves the file `outcomes`, unless the log has one. Blocks.
    pub(crate) fn create_outcomes(self: &Arc<Self>) {
        let save = |log: &Log| if log.has_saved_outcomes() { Ok(()) } else { self.save(log) };
        self.warn_if_unsaved(self.with_log(save));
    }

    /// Whether so many aborts wait in the catalog that they should be saved, and no save is running.
    pub(crate) fn is_save_due(&self) -> bool {
        !self.is_saving.load(Ordering::Relaxed)
            && self.numbers().is_some_and(|numbers| numbers.needs_save())
    }

    /// Moves the aborts that wait in the catalog to the file `outcomes`, if that is due. Blocks.
    pub(crate) fn save_aborts(self: &Arc<Self>) {
        if self.is_save_due() && !self.is_saving.swap(true, Ordering::Relaxed) {
            self.warn_if_unsaved(self.with_log(|log| self.save(log)));
            self.is_saving.store(false, Ordering::Relaxed);
        }
    }

    /// Saves the outcomes of a log that is about to be closed, so that its directory can be read without the catalog.
    pub(super) fn save_outcomes_before_close(&self, log: &Log) {
        // A deleted log has no numbers.
        if self.numbers().is_some_and(|it| !it.is_unused() || log.deleted_to() > Offset(0)) {
            self.warn_if_unsaved(self.save(log));
        }
    }

    /// Saves the file, and only then lets the catalog forget the aborts that are in it.
    pub(super) fn save(&self, log: &Log) -> Result<(), LogError> {
        // A file with an outcome that a power cut can still take from the catalog would make the log count as damaged.
        if !self.owner.is_catalog_durable() {
            return Ok(());
        }
        let saved = log.save_outcomes(self.aborts_kept_from())?;
        if !saved.is_empty() {
            self.owner.forget_aborts(self, saved);
        }
        Ok(())
    }

    /// A failed save loses nothing, and the next join, abort or close tries again. Only the first failure in a row is
    /// logged.
    fn warn_if_unsaved(&self, saved: Result<(), LogError>) {
        let had_failed = self.has_failed_to_save.swap(saved.is_err(), Ordering::Relaxed);
        match saved {
            Ok(()) | Err(LogError::Closed | LogError::Catalog(_)) => {}
            Err(_) if had_failed => {}
            Err(error) => tracing::warn!(
                log = self.label(),
                %error,
                "the outcomes of the log's transactions couldn't be saved, so the catalog keeps them"
            ),
        }
    }
}
