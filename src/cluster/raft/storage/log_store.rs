//! openraft's log store.
//!
//! Invariants
//! - An entry is reported as flushed only once it and all before it are durable, and in append order.
//! - The commit index that openraft reads back is never ahead of the WAL.
//! - Nothing is purged beyond the checkpoint, whatever openraft asks.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use futures_util::{Stream, stream};
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{Entry, EntryPayload};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::sync::oneshot;

use super::shared_log::{SharedLog, blocking, missing};
use crate::cluster::peers::local_damage::is_local_failure;
use crate::cluster::raft::network::links::Links;
use crate::cluster::raft::types::{self, Data, Types, entry_id, log_id, raft_entry, raft_vote};
use crate::cluster::runtime::machine::start_worker;
use crate::log::node::wal::{EntryId, Evicted, MemberLog, StoredEntry, StoredPayload};

pub(crate) struct LogStore {
    log: SharedLog,
    /// The links over which entries that are damaged here are fetched from peers.
    links: Option<Links>,
    /// The writer thread and the fsync thread end when this is dropped.
    writes: UnboundedSender<Write>,
}

impl LogStore {
    /// Starts the writer thread and the fsync thread. The next entries are written during an fsync, and the Raft thread
    /// never blocks on either.
    pub(crate) fn new(log: SharedLog, links: Option<Links>) -> io::Result<LogStore> {
        let (appended, unsynced) = mpsc::unbounded_channel();
        let synced = log.clone();
        let mut evicted = Evicted::default();
        start_worker("proglog-sync", unsynced, move |appends| {
            sync(&synced, appends);
            synced.wal.evict_old_pages(&mut evicted);
        })?;

        let (writes, waiting) = mpsc::unbounded_channel();
        let target = log.clone();
        start_worker("proglog-write", waiting, move |writes| {
            for Write { entries, flushed, written } in writes {
                // The fsync begins before Raft has learned of the write.
                let done = write(&target, &entries).and_then(|()| {
                    let is_taken = appended.send(flushed).is_ok();
                    is_taken.then_some(()).ok_or_else(|| io::Error::other("nothing is synced"))
                });
                if done.is_ok() {
                    target.cache.add(entries);
                }
                let _ = written.send(done);
            }
        })?;
        Ok(LogStore { log, links, writes })
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_purged_log_id = self.log.wal.boundary().last.map(log_id);
        Ok(LogState { last_purged_log_id, last_log_id: self.log.wal.last().map(log_id) })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader::new(self.log.clone(), self.links.clone())
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let vote = types::log_vote(vote);
        self.log.write_blocking(move |member| member.save_vote(vote)).await
    }

    /// Notes that an entry is committed, for the next start. Does nothing if the WAL doesn't have it yet.
    async fn save_committed(&mut self, committed: Option<LogIdOf<Types>>) -> io::Result<()> {
        let Some(id) = committed.map(entry_id) else { return Ok(()) };
        let commit = move |wal: &MemberLog| match wal.id_at(id.index)? == Some(id) {
            true => wal.commit(id.index),
            false => Ok(()),
        };
        // Only old entries need disk I/O.
        match self.log.wal.remembers(id.index) {
            true => commit(&self.log.wal).map_err(io::Error::other),
            false => blocking(&self.log.wal, commit).await,
        }
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogIdOf<Types>>> {
        Ok(self.log.wal.committed().map(log_id))
    }

    /// Returns once the entries can be read.
    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
        I::IntoIter: Send,
    {
        let (written, done) = oneshot::channel();
        // If the thread has ended, the other end is dropped as well.
        let _ =
            self.writes.send(Write { entries: entries.into_iter().collect(), flushed, written });
        done.await.unwrap_or_else(|_| Err(io::Error::other("the thread that writes has ended")))
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let last = last.map(|last| last.index);
        self.log.cache.clear();
        self.log.write_blocking(move |wal| wal.undo_after(last)).await
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let Some(checkpointed) = self.log.replica.durable().last else { return Ok(()) };
        let last = if last.index < checkpointed.index { entry_id(last) } else { checkpointed };
        // Raft appends nothing until this returns, so `member/checkpoints.rs` removes the segments later.
        self.log.write_blocking(move |wal| wal.forget_up_to(last)).await
    }
}

/// Entries to be written.
struct Write {
    entries: Vec<EntryOf<Types>>,
    /// Notified when they are durable.
    flushed: IOFlushed<Types>,
    /// Notified when they are readable.
    written: oneshot::Sender<io::Result<()>>,
}

fn write(log: &SharedLog, entries: &[EntryOf<Types>]) -> io::Result<()> {
    let mut missing = entries;
    let write_missing = |member: &MemberLog| {
        let written = types::append(member, missing);
        if written.is_err() {
            // Some entries may have been written before the disk filled up.
            let next_index = member.last().map_or(0, |last| last.index + 1);
            let n_written = missing.partition_point(|entry| entry.log_id.index < next_index);
            missing = &missing[n_written..];
        }
        written
    };
    log.waits.during(|| log.write(write_missing)).map_err(io::Error::other)
}

/// Syncs, and reports the appends as durable. Those that arrive during an fsync share the next one.
fn sync(log: &SharedLog, appends: Vec<IOFlushed<Types>>) {
    let synced = log.waits.during(|| log.write(MemberLog::sync));
    log.syncs.send_replace(());
    for append in appends {
        append.io_completed(synced.as_ref().map(|_| ()).map_err(|e| io::Error::other(e.clone())));
    }
}

// openraft's log reader. Only replication gets the data of entries from it.
//
// For all else, openraft collects entries by their number and not by their size: up to 1,024 before it applies them.
// So it gets only their IDs and memberships, and the state machine reads the data in pieces of a bounded size.

/// openraft reads the next message before it learns that the first one has failed.
const N_KEPT_MESSAGES: usize = 2;

/// A leader has one reader for each peer, which ends with its term. So the entries that it has read never change.
#[derive(Clone)]
pub(crate) struct LogReader {
    log: SharedLog,
    links: Option<Links>,
    /// The last messages that weren't cached. For a peer that is down, openraft reads them again at each retry.
    kept: VecDeque<Vec<EntryOf<Types>>>,
}

impl LogReader {
    pub(crate) const fn new(log: SharedLog, links: Option<Links>) -> LogReader {
        LogReader { log, links, kept: VecDeque::new() }
    }

    /// Reads a message from the disk, or from a peer if it is damaged here.
    ///
    /// If no peer has it either, the message is its first entry without the data. openraft forbids an empty read, and
    /// stops the node after a failed one. The replication stream sends a heartbeat in that entry's place, and openraft
    /// then reads again.
    async fn read_message(&mut self, range: Range<u64>) -> io::Result<Vec<EntryOf<Types>>> {
        let start = range.start;
        let message = match (self.log.read(range.clone()).await, &self.links) {
            (Err(error), Some(links)) if is_local_failure(&error) => {
                self.log.wal.note_damage(&error);
                let id = blocking(&self.log.wal, move |member| member.id_at(start)).await;
                let id = id.ok().flatten();
                let Some(copies) = links.fetch_entries(range, id.map(|id| id.term)).await else {
                    let id = id.or_else(|| self.log.wal.inferred_id(start));
                    let id = id.ok_or_else(|| missing(start))?;
                    return Ok(vec![without_data(&self.log.wal, id)?]);
                };
                copies
            }
            (read, _) => read.map_err(io::Error::other)?,
        };
        self.kept.push_front(message.clone());
        self.kept.truncate(N_KEPT_MESSAGES);
        Ok(message)
    }
}

impl RaftLogReader<Types> for LogReader {
    /// Returns entries without their data. Damaged ones before the checkpoint don't keep the node from starting.
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = indexes(&range);
        let entries = blocking(&self.log.wal, move |member| {
            let ids = existing(member, range).filter_map(|index| member.id_at(index).transpose());
            ids.map(|id| Ok(without_data(member, id?))).collect()
        });
        entries.await?
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(blocking(&self.log.wal, |member| Ok(member.vote())).await?.and_then(raft_vote))
    }

    /// Reads entries for replication.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        if let Some(cached) = self.log.cached(&(start..end)) {
            self.kept.clear();
            return Ok(cached);
        }
        let index = |entry: &EntryOf<Types>| entry.log_id.index;
        if let Some(kept) = self.kept.iter().find(|kept| kept.first().map(index) == Some(start)) {
            return Ok(kept.iter().take_while(|entry| index(entry) < end).cloned().collect());
        }
        self.read_message(start..end).await
    }

    /// Returns the entries that are to be applied, without their data, and without a read from the disk.
    async fn entries_stream<R>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = io::Result<EntryOf<Types>>> + Send
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let wal = Arc::clone(&self.log.wal);
        let range = existing(&wal, indexes(&range));
        stream::iter(range.map(move |index| {
            without_data(&wal, wal.inferred_id(index).ok_or_else(|| missing(index))?)
        }))
    }
}

/// An entry with what the WAL has of it in memory, which is all of a membership or a blank entry.
fn without_data(wal: &MemberLog, id: EntryId) -> io::Result<EntryOf<Types>> {
    match wal.control_at(id.index) {
        Some(control) => raft_entry(StoredEntry { id, payload: StoredPayload::Control(control) }),
        None => Ok(Entry { log_id: log_id(id), payload: EntryPayload::Normal(Data::Unread) }),
    }
}

fn indexes(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last + 1,
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

/// The part of a range that the log has.
fn existing(member: &MemberLog, range: Range<u64>) -> Range<u64> {
    let after = |id: Option<EntryId>| id.map_or(0, |id| id.index + 1);
    let end = range.end.min(after(member.last()));
    range.start.max(after(member.boundary().last)).min(end)..end
}
