//! openraft's log reader, for replicating entries and for applying them.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};

use futures_util::{Stream, TryStreamExt, stream};
use openraft::storage::RaftLogReader;
use openraft::type_config::alias::{EntryOf, VoteOf};
use openraft::{Entry, EntryPayload};

use super::shared_log::{SharedLog, blocking};
use crate::cluster::peers::local_damage::is_local_failure;
use crate::cluster::raft::network::links::Links;
use crate::cluster::raft::types::{Data, Types, log_id, raft_entry, raft_vote};
use crate::log::LogError;
use crate::log::node::wal::{EntryId, MemberLog};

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
    async fn read_message(&self, range: Range<u64>) -> io::Result<Vec<EntryOf<Types>>> {
        let start = range.start;
        match (self.log.read(range.clone()).await, &self.links) {
            (Err(error), Some(links)) if is_local_failure(&error) => {
                self.log.wal.note_damage(&error);
                let id = blocking(&self.log.wal, move |member| member.id_at(start)).await;
                Ok(links.fetch_entries(range, id.ok().flatten().map(|id| id.term)).await)
            }
            (read, _) => read.map_err(io::Error::other),
        }
    }
}

impl RaftLogReader<Types> for LogReader {
    /// Reads entries for their ids and memberships. Damaged ones before the checkpoint don't keep the node from
    /// starting.
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = indexes(&range);
        let entries = blocking(&self.log.wal, move |member| {
            existing(member, range)
                .filter_map(|index| read_one(member, index).transpose())
                .collect()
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
        let message = self.read_message(start..end).await?;
        self.kept.push_front(message.clone());
        self.kept.truncate(N_KEPT_MESSAGES);
        Ok(message)
    }

    /// Reads entries to apply them, some at a time. A damaged one stops the node.
    async fn entries_stream<R>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = io::Result<EntryOf<Types>>> + Send
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = existing(&self.log.wal, indexes(&range));
        let chunks = stream::try_unfold((self.log.clone(), range), async |(log, range)| {
            if range.is_empty() {
                return io::Result::Ok(None);
            }
            let entries = log.read(range.clone()).await.map_err(io::Error::other)?;
            let missing = || io::Error::other(format!("entry {} isn't in the WAL", range.start));
            let rest = entries.last().ok_or_else(missing)?.log_id.index + 1..range.end;
            Ok(Some((stream::iter(entries.into_iter().map(Ok)), (log, rest))))
        });
        chunks.try_flatten()
    }
}

/// Reads an entry, or only its id if it is damaged. `None` if it has been truncated meanwhile.
fn read_one(
    member: &MemberLog,
    index: u64,
) -> Result<Option<io::Result<EntryOf<Types>>>, LogError> {
    match member.entries(index..index + 1, u64::MAX) {
        Err(error) if is_local_failure(&error) => {
            let id = member.id_at(index)?.ok_or(error)?;
            Ok(Some(Ok(Entry { log_id: log_id(id), payload: EntryPayload::Normal(Data::Damaged) })))
        }
        entries => Ok(entries?.pop().map(raft_entry)),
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
