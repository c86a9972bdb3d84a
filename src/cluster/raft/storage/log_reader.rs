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
use crate::log::member::{EntryId, MemberLog, Stored};

#[derive(Clone)]
pub(crate) struct LogReader {
    pub(crate) log: SharedLog,
    pub(crate) links: Option<Links>,
}

impl RaftLogReader<Types> for LogReader {
    /// Reads entries for their ids and memberships, at the start from the saved commit index on. Damaged records don't
    /// keep the node from starting: a peer may have them.
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let range = indexes(&range);
        let entries = blocking(&self.log.member, move |member| {
            existing(member, range)
                .filter_map(|index| read_one(member, index).transpose())
                .collect()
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
                let id = blocking(&self.log.member, move |member| member.id_at(start)).await;
                Ok(links.fetch_entries(start..end, id.ok().flatten().map(|id| id.term)).await)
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
