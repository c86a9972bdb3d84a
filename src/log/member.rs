//! `MemberLog`: the log of a cluster's member, as a consensus layer sees it: a sequence of entries.
//!
//! An entry is a batch of records, which lies in the log's segments, or a control entry, which lies in the journal
//! `raft/control`. Users see the records of committed entries ([`MemberLog::records`]), here and in other processes.
//!
//! Invariants
//! - A control entry is written when all records before it are on the device, and is there itself before a later record is
//!   written. So a missing entry is damage, never a torn tail.
//! - What is undone or wiped is announced in the journal first. After a crash, opening finishes it.
//! - Nothing is acknowledged, and no vote saved, before everything written until then is on the device.
//! - What is acknowledged is noted in `raft/durable` first. A log that holds less than that doesn't open.
//! - Only records of committed entries are visible to users, and only whole batches.

mod append;
mod check;
mod entry;
mod entry_index;
mod forget;
mod fresh_start;
mod inspect;
mod lag;
mod open;
mod read;
mod summary;
mod truncation;
mod watermark;

#[cfg(test)]
mod tests;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use entry::{Entry, Lag, Payload, Stored, StoredEntry, StoredPayload};
use entry_index::EntryIndex;
pub use summary::{Seat, Summary};

use crate::log::checking::losses::OLD_VOTE;
use crate::log::log::{CommittedLog, Log};
pub use crate::log::raft::{Boundary, Control, Identity, Vote};
use crate::log::raft::{CommittedFile, DurableFile, Journal, RaftDir};
pub use crate::log::types::EntryId;
use crate::log::types::{LogError, Recovery};

/// The log of one server of a cluster. Threads share it by reference or in an `Arc`.
///
/// Calls that write wait for each other, but not for [`MemberLog::sync`], which runs while others append.
#[derive(Debug)]
pub struct MemberLog {
    log: Log,
    records: CommittedLog,
    /// Where the entries are. Locked for a moment only, never during a call to the system. If both are locked, `files` is
    /// locked first.
    index: Mutex<EntryIndex>,
    /// Locked while entries are written or undone.
    files: Mutex<RaftFiles>,
    /// Locked after `files`, and before `index`.
    durable_file: Mutex<DurableFile>,
    committed_file: CommittedFile,
    identity: Identity,
}

/// The files of `raft/` that are written together with records.
#[derive(Debug)]
struct RaftFiles {
    dir: RaftDir,
    journal: Journal,
    vote: Option<Vote>,
    /// Why this server may neither vote nor acknowledge anything.
    failure: Option<LogError>,
    /// Why a removal isn't finished that the journal has announced: the disk was full. Entries that were appended now would be
    /// removed at the next start.
    interruption: Option<LogError>,
}

impl MemberLog {
    fn files(&self) -> MutexGuard<'_, RaftFiles> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn index(&self) -> MutexGuard<'_, EntryIndex> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Who this server is.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Why the log takes no entries and no votes: damage, or a failed call. Entries can still be read. `None` if it takes
    /// them.
    #[must_use]
    pub fn refusal(&self) -> Option<LogError> {
        self.files().rejection(&self.log)
    }

    /// Why the log takes no entries and no votes until it is opened again. `None` if it takes them, or if only a full disk is
    /// the reason: then [`MemberLog::resume`] helps, as soon as there is room.
    #[must_use]
    pub fn lasting_refusal(&self) -> Option<LogError> {
        self.files().failure().or_else(|| self.log.permanent_rejection())
    }

    /// This log, if a Raft node may vote with it: opening has found no damage, and its vote fits its entries.
    pub(crate) fn into_intact(self) -> Result<MemberLog, LogError> {
        let has_old_vote =
            self.vote().zip(self.last()).is_some_and(|(vote, last)| vote.is_older_than(last));
        let finding = match self.lasting_refusal() {
            None if has_old_vote => OLD_VOTE.to_owned(),
            None => return Ok(self),
            Some(LogError::Damaged { first, .. }) => first.to_string(),
            Some(missing @ LogError::EntryMissing { .. }) => missing.to_string(),
            Some(failure) => return Err(failure),
        };
        Err(LogError::NodeDamaged { dir: self.log.dir().path.clone(), finding })
    }

    /// What opening the log found and repaired.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        self.log.recovery()
    }

    /// The committed records, as users see them.
    #[must_use]
    pub fn records(&self) -> &CommittedLog {
        &self.records
    }

    /// The entry after which the log begins, and what is known of everything up to it.
    #[must_use]
    pub fn boundary(&self) -> Boundary {
        self.index().snapshot().clone()
    }

    /// The newest entry, on the device or not. That of the boundary if there is none after it.
    #[must_use]
    pub fn last(&self) -> Option<EntryId> {
        self.index().last
    }

    /// The vote that was saved last.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.files().vote
    }

    /// Saves a vote. Returns when it is on the device, and before it everything that was appended: a leader takes a vote as
    /// proof of that.
    ///
    /// # Errors
    /// Why the log takes no votes, or a failed call. After `DiskFull`, see [`MemberLog::resume`].
    pub fn save_vote(&self, vote: Vote) -> Result<(), LogError> {
        let mut files = self.files();
        files.check(&self.log)?;
        self.log.sync()?;
        let saved = Vote::save(Some(vote), &files.dir);
        saved.map_err(|failure| match failure.is_full_disk() {
            // The earlier vote is still there.
            true => failure,
            false => files.latch(failure),
        })?;
        files.vote = Some(vote);
        self.note_vote(vote.term);
        self.raise_watermark();
        Ok(())
    }

    /// Returns once everything that was appended before the call is on the device, and returns the newest entry that is.
    /// Callers that wait share a sync.
    ///
    /// # Errors
    /// The failed call, or an earlier one. The log takes no entries until it's opened again, or resumed.
    pub fn sync(&self) -> Result<Option<EntryId>, LogError> {
        self.log.sync()?;
        let durable = self.last_durable()?;
        self.raise_watermark();
        Ok(durable)
    }

    /// Shows users the records of all entries up to `index`, which the cluster has committed. Waits for no write or sync.
    ///
    /// # Errors
    /// A failed read, which only an entry needs that isn't among the newest.
    pub fn commit(&self, index: u64) -> Result<(), LogError> {
        let Some(last) = self.last() else { return Ok(()) };
        let index = index.min(last.index);
        if self.committed().is_some_and(|committed| committed.index >= index) {
            return Ok(());
        }
        let Some(id) = self.id_at(index)? else { return Ok(()) };
        let next_offset = self.start_of(index + 1)?;
        let log_start = self.index().controls.log_start_at(index);
        // In this order, since the floor may be as high as the end of the committed records.
        self.log.commit(next_offset);
        self.log.raise_log_start(log_start);
        // Last, since who learns of a committed entry goes on to read its records.
        let mut entries = self.index();
        let is_newer = entries.committed.is_none_or(|committed| committed.index < index);
        entries.committed = if is_newer { Some(id) } else { entries.committed };
        Ok(())
    }

    /// The newest entry that is known to be committed. After opening that may be an older one, since it is saved only now
    /// and then.
    #[must_use]
    pub fn committed(&self) -> Option<EntryId> {
        self.index().committed
    }

    /// Takes entries and votes again after a full disk, as [`Log::resume`] does.
    ///
    /// # Errors
    /// Why the log still takes none.
    pub fn resume(&self) -> Result<(), LogError> {
        let mut files = self.files();
        self.log.resume()?;
        if files.failure().is_none() && files.interruption.is_some() {
            self.finish_removal(&mut files)?;
        }
        files.check(&self.log)
    }

    /// Syncs everything, and closes the log as [`Log::close`] does.
    ///
    /// # Errors
    /// The first failed call.
    pub fn close(&self) -> Result<(), LogError> {
        let _files = self.files();
        let closed = self.log.close();
        self.raise_watermark();
        self.save_committed().and(closed)
    }
}

impl RaftFiles {
    fn failure(&self) -> Option<LogError> {
        self.failure.clone().or_else(|| self.journal.rejection())
    }

    fn rejection(&self, log: &Log) -> Option<LogError> {
        self.failure().or_else(|| self.interruption.clone()).or_else(|| log.refusal())
    }

    /// Like [`RaftFiles::check`], for what writes no records: a disk that is too full for them may have room for it.
    fn check_controls(&self, log: &Log) -> Result<(), LogError> {
        let rejection = self.failure().or_else(|| self.interruption.clone());
        rejection.or_else(|| log.permanent_rejection()).map_or(Ok(()), Err)
    }

    fn check(&self, log: &Log) -> Result<(), LogError> {
        self.rejection(log).map_or(Ok(()), Err)
    }

    /// Refuses entries and votes until a removal is finished: by [`MemberLog::resume`] if it only lacked room, otherwise at the
    /// next start.
    fn interrupt(&mut self, failure: LogError, log: &Log) -> LogError {
        let has_failed = self.journal.rejection().is_some() || log.permanent_rejection().is_some();
        if has_failed || !failure.is_full_disk() {
            return self.latch(failure);
        }
        self.interruption.insert(failure).clone()
    }

    /// Refuses entries and votes from now on.
    fn latch(&mut self, failure: LogError) -> LogError {
        self.failure.get_or_insert(failure).clone()
    }
}
