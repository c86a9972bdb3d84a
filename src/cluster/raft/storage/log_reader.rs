//! openraft's log reader, for replicating entries and for applying them.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};

use futures_util::{Stream, stream};
use openraft::storage::RaftLogReader;
use openraft::type_config::alias::{EntryOf, VoteOf};
use openraft::{Entry, EntryPayload};

use super::shared_log::{SharedLog, blocking, look_up};
use crate::cluster::peers::local_damage::is_local_failure;
use crate::cluster::raft::network::links::Links;
use crate::cluster::raft::types::{Data, Types, log_id, raft_entry, raft_vote};
use crate::log::LogError;
use crate::log::member::{EntryId, MemberLog, Stored, StoredEntry};

#[derive(Clone)]
pub(crate) struct LogReader {
    pub(crate) log: SharedLog,
    pub(crate) links: Option<Links>,
}

impl RaftLogReader<Types> for LogReader {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = indexes(&range);
        let entries = blocking(&self.log.member, move |member| {
            let range = existing(member, range);
            match read_all(member, range.clone()) {
                Err(error) if range.end - range.start == 1 && is_local_failure(&error) => {
                    let id = member.id_at(range.start)?.ok_or(error)?;
                    let payload = EntryPayload::Normal(Data::Damaged);
                    Ok(Ok(vec![Entry { log_id: log_id(id), payload }]))
                }
                entries => Ok(entries?.into_iter().map(raft_entry).collect()),
            }
        });
        entries.await?
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(blocking(&self.log.member, |member| Ok(member.vote())).await?.and_then(raft_vote))
    }

    /// Reads entries for replication.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        match (self.log.read(start..end).await, &self.links) {
            (Err(error), Some(links)) if is_local_failure(&error) => {
                links.damage.note(&error);
                Ok(links.fetch_entries(start..end).await)
            }
            (read, _) => read.map_err(io::Error::other),
        }
    }

    /// Reads entries to apply them, which needs no records.
    async fn entries_stream<R>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = io::Result<EntryOf<Types>>> + Send
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = indexes(&range);
        let outlined = look_up(&self.log.member, range.start, move |member| {
            let entries = existing(member, range).map(|index| outline(member, index));
            Ok(entries.collect::<Vec<_>>())
        });
        stream::iter(outlined.await.unwrap_or_else(|error| vec![Err(error)]))
    }
}

/// Reads entries without a limit.
fn read_all(member: &MemberLog, range: Range<u64>) -> Result<Vec<StoredEntry>, LogError> {
    let mut found = member.entries(range.clone(), u64::MAX)?;
    // The log returns what comes before damage first, and an error when it is asked again.
    while let Some(last) = found.last().filter(|last| last.id.index + 1 < range.end) {
        let rest = member.entries(last.id.index + 1..range.end, u64::MAX)?;
        if rest.is_empty() {
            break;
        }
        found.extend(rest);
    }
    Ok(found)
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

/// An entry without its records.
fn outline(member: &MemberLog, index: u64) -> io::Result<EntryOf<Types>> {
    let missing = || io::Error::other(format!("entry {index} isn't in the log"));
    let (id, stored) = member.stored(index).map_err(io::Error::other)?.ok_or_else(missing)?;
    if stored != Stored::Control {
        let payload = EntryPayload::Normal(Data::Stored(stored));
        return Ok(Entry { log_id: log_id(id), payload });
    }
    let control = member.entries(index..index + 1, 0).map_err(io::Error::other)?.pop();
    raft_entry(control.ok_or_else(missing)?)
}
