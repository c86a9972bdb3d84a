//! openraft's log reader. Only replication gets the data of entries from it.
//!
//! For all else, openraft collects entries by their number and not by their size: up to 1,024 before it applies them.
//! So it gets only their IDs and memberships, and the state machine reads the data in pieces of a bounded size.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use futures_util::{Stream, stream};
use openraft::storage::RaftLogReader;
use openraft::type_config::alias::{EntryOf, VoteOf};
use openraft::{Entry, EntryPayload};

use super::shared_log::{SharedLog, blocking, missing};
use crate::cluster::peers::local_damage::is_local_failure;
use crate::cluster::raft::network::links::Links;
use crate::cluster::raft::types::{Data, Types, log_id, raft_entry, raft_vote};
use crate::log::node::wal::{EntryId, MemberLog, StoredEntry, StoredPayload};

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
                    return Ok(vec![without_data(
                        &self.log.wal,
                        id.ok_or_else(|| missing(start))?,
                    )?]);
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
