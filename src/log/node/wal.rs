//! `MemberLog`: the Raft log of a cluster node, as a sequence of entries.
//!
//! A running node uses it as its WAL, in the folder `wal` of its directory. In format 2 it was the default log itself.
//!
//! An entry is a batch of records, which lies in the log's segments, or a control entry, which lies in the journal
//! `raft/control`. Users see the records of committed entries ([`MemberLog::records`]), here and in other processes.
//!
//! Invariants
//! - A control entry is written only once all earlier records are durable, and is durable before any later record is
//!   written. So a missing entry is damage, never a torn tail.
//! - A tail truncation or wipe is recorded in the journal first. After a crash, opening finishes it.
//! - Nothing is acknowledged, and no vote saved, until everything written before it is durable.
//! - The watermark in `raft/durable` is raised before an acknowledgement. A log that holds less than that doesn't open.
//! - Only records of committed entries are visible to users, and only whole batches.

mod append;
mod check;
mod entry;
mod entry_index;
mod for_tests;
mod force_new_cluster;
mod inspect;
mod lag;
mod open;
mod page_cache;
mod read;
#[cfg(feature = "program")]
mod scrub;
mod summary;
#[cfg(test)]
mod tests;
mod truncation;
mod watermark;

use std::path::Path;

use crate::locks::{Mutex, MutexGuard};
use crate::log::checking::losses::OLD_VOTE;
use crate::log::log::{CommittedLog, Log};
use crate::log::raft::{CommittedFile, DurableFile, Journal, RaftDir};
use crate::log::types::{LogError, Offset, Recovery};
use entry_index::EntryIndex;

pub use crate::log::raft::{Boundary, Control, Identity, Vote};
pub use crate::log::types::EntryId;
pub use entry::{Entry, Lag, Payload, Stored, StoredEntry, StoredPayload};
pub(crate) use page_cache::Evicted;
pub use summary::{Seat, Summary};

/// The Raft log of one cluster node. Threads share it by reference or in an `Arc`.
///
/// Calls that write wait for each other, but not for [`MemberLog::sync`], which runs while others append.
#[derive(Debug)]
pub struct MemberLog {
    log: Log,
    records: CommittedLog,
    /// Where the entries are. Held briefly, never across a system call. If both are locked, `files` is locked first.
    index: Mutex<EntryIndex>,
    /// Locked while entries are written or truncated.
    files: Mutex<RaftFiles>,
    /// The bytes of the stores that were purged since the log was opened. Locked while segments are purged or the
    /// snapshot moves: after `files`, and before `durable_file`.
    purged_bytes: Mutex<u64>,
    /// Locked after `files`, and before `index`.
    durable_file: Mutex<DurableFile>,
    committed_file: CommittedFile,
    identity: Identity,
    /// The newest segment in which the scrub or a read has found damage: its base offset, and what is wrong.
    pub(in crate::log::node) damage: Mutex<Option<(Offset, String)>>,
}

/// The files of `raft/` that are written together with records.
#[derive(Debug)]
struct RaftFiles {
    dir: RaftDir,
    journal: Journal,
    vote: Option<Vote>,
    /// Why this node may neither vote nor acknowledge anything.
    failure: Option<LogError>,
    /// The disk-full error that interrupted a journaled removal. Entries appended now would be removed at the next
    /// start.
    interruption: Option<LogError>,
}

impl MemberLog {
    fn files(&self) -> MutexGuard<'_, RaftFiles> {
        self.files.lock()
    }

    fn index(&self) -> MutexGuard<'_, EntryIndex> {
        self.index.lock()
    }

    pub(in crate::log) const fn log(&self) -> &Log {
        &self.log
    }

    pub(crate) fn path(&self) -> &Path {
        &self.log.dir().path
    }

    /// Starts a new segment, so that the active one can be purged.
    pub(in crate::log) fn seal(&self) -> Result<(), LogError> {
        let files = self.files();
        files.check(&self.log)?;
        self.log.seal()
    }

    /// This node's ID, cluster ID and incarnation.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Why the log rejects entries and votes: damage, or an I/O error. Entries can still be read. `None` if it accepts
    /// them.
    #[must_use]
    pub fn refusal(&self) -> Option<LogError> {
        self.files().rejection(&self.log)
    }

    /// Why the log rejects entries and votes until it is reopened. `None` if it accepts them, or if the only cause is a
    /// full disk: then [`MemberLog::resume`] helps once there is free space.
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

    /// The recovery report: the problems that opening the log found and repaired.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        self.log.recovery()
    }

    /// The committed records, as users see them.
    #[must_use]
    pub fn records(&self) -> &CommittedLog {
        &self.records
    }

    /// The snapshot after which the log begins.
    #[must_use]
    pub fn boundary(&self) -> Boundary {
        self.index().snapshot().clone()
    }

    /// The newest entry, durable or not. The snapshot's last entry if none follows it.
    #[must_use]
    pub fn last(&self) -> Option<EntryId> {
        self.index().last
    }

    /// The vote that was saved last.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.files().vote
    }

    /// Saves a vote durably, after syncing everything that was appended: a leader takes a vote as proof that those
    /// entries are durable.
    ///
    /// # Errors
    /// Why the log rejects votes, or an I/O error. After `DiskFull`, see [`MemberLog::resume`].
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

    /// Makes everything that was appended before the call durable, and returns the newest durable entry. Concurrent
    /// callers share a sync.
    ///
    /// # Errors
    /// An I/O error, now or earlier. The log rejects entries until it's opened again, or resumed.
    pub fn sync(&self) -> Result<Option<EntryId>, LogError> {
        self.log.sync()?;
        let durable = self.last_durable()?;
        self.raise_watermark();
        Ok(durable)
    }

    /// Advances the commit index to `index`, which makes the records of the entries up to it visible. Waits for no
    /// write or sync.
    ///
    /// # Errors
    /// A failed read. Only old entries need a read.
    pub fn commit(&self, index: u64) -> Result<(), LogError> {
        let Some(last) = self.last() else { return Ok(()) };
        let index = index.min(last.index);
        if self.committed().is_some_and(|committed| committed.index >= index) {
            return Ok(());
        }
        let Some(id) = self.id_at(index)? else { return Ok(()) };
        let next_offset = self.start_of(index + 1)?;
        let log_start = self.index().controls.log_start_at(index);
        // In this order, since the log start offset may be as high as the committed offset.
        self.log.commit(next_offset);
        self.log.raise_trimmed_to(log_start);
        // Last, since a caller that sees a committed entry reads its records next.
        let mut entries = self.index();
        let is_newer = entries.committed.is_none_or(|committed| committed.index < index);
        entries.committed = if is_newer { Some(id) } else { entries.committed };
        Ok(())
    }

    /// The newest entry that is known to be committed. After opening that may be an older one, since it is saved only
    /// periodically.
    #[must_use]
    pub fn committed(&self) -> Option<EntryId> {
        self.index().committed
    }

    /// Accepts entries and votes again after a full disk, as [`Log::resume`] does.
    ///
    /// # Errors
    /// Why the log still rejects them.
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
    /// The first I/O error.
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

    /// Like [`RaftFiles::check`], for changes that write no records: they may fit on a disk that is too full for
    /// records.
    fn check_controls(&self, log: &Log) -> Result<(), LogError> {
        let rejection = self.failure().or_else(|| self.interruption.clone());
        rejection.or_else(|| log.permanent_rejection()).map_or(Ok(()), Err)
    }

    fn check(&self, log: &Log) -> Result<(), LogError> {
        self.rejection(log).map_or(Ok(()), Err)
    }

    /// Rejects entries and votes until a removal is finished: by [`MemberLog::resume`] after a full disk, otherwise at
    /// the next start.
    fn interrupt(&mut self, failure: LogError, log: &Log) -> LogError {
        let has_failed = self.journal.rejection().is_some() || log.permanent_rejection().is_some();
        if has_failed || !failure.is_full_disk() {
            return self.latch(failure);
        }
        self.interruption.insert(failure).clone()
    }

    /// Rejects entries and votes from now on.
    fn latch(&mut self, failure: LogError) -> LogError {
        self.failure.get_or_insert(failure).clone()
    }
}
