//! openraft's type configuration, and conversions to the log's own types: only those reach a disk.

use std::fmt;
use std::io;

use bytes::Bytes;
use openraft::impls::leader_id_std::LeaderId;
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::vote::leader_id_std::CommittedLeaderId;
use openraft::{Entry, EntryPayload};

use super::membership_codec;
use crate::cluster::peers::peer::Peer;
use crate::log::node::replica::{EntryKind, WalEntry};
use crate::log::node::wal::{
    self, Control, EntryId, MemberLog, Payload, StoredEntry, StoredPayload,
};
use crate::log::{LogError, NewRecord};

openraft::declare_raft_types!(
    /// A node has a numeric ID, a name and an address. Applying an entry says whether it was executed or skipped.
    pub(crate) Types:
        D = Data,
        R = bool,
        Node = Peer,
        LeaderId = LeaderId<u64, u64>,
);

/// The application data of an entry.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Data {
    Entry(EntryKind, Bytes),
    /// Stands for data that is left in the WAL, because openraft needs only the entry's ID, or because it is damaged.
    /// This placeholder is never stored, sent or applied.
    Unread,
}

impl fmt::Display for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Data::Entry(kind, bytes) => write!(f, "{kind:?} of {} bytes", bytes.len()),
            Data::Unread => write!(f, "an unread entry"),
        }
    }
}

/// Leaves the bytes out, because openraft may log an entry, and those may hold a user's credential.
impl fmt::Debug for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The payload of an entry for the applier; `None` for a blank or membership entry.
pub(crate) fn wal_entry(entry: &EntryOf<Types>) -> Result<Option<WalEntry<'_>>, LogError> {
    match &entry.payload {
        EntryPayload::Normal(Data::Entry(kind, bytes)) => Ok(Some(WalEntry { kind: *kind, bytes })),
        EntryPayload::Normal(Data::Unread) => {
            let reason = "it wasn't read from the WAL. This is a bug in proglog".to_owned();
            Err(LogError::EntryRefused { index: entry.log_id.index, reason })
        }
        EntryPayload::Blank | EntryPayload::Membership(_) => Ok(None),
    }
}

/// The message of an error of openraft, without the operation and the type that it puts before a storage error.
pub(crate) fn cause_of(error: &impl fmt::Display) -> String {
    let text = error.to_string();
    let Some((_, cause)) = text.split_once("std::io::error::Error: ") else { return text };
    cause.split("; source: ").next().unwrap_or(cause).to_owned()
}

pub(crate) fn log_id(id: EntryId) -> LogIdOf<Types> {
    LogIdOf::<Types> { leader_id: CommittedLeaderId::new(id.term), index: id.index }
}

pub(crate) fn entry_id(id: LogIdOf<Types>) -> EntryId {
    EntryId { index: id.index, term: id.leader_id.term }
}

pub(crate) fn log_vote(vote: &VoteOf<Types>) -> wal::Vote {
    let LeaderId { term, voted_for } = vote.leader_id;
    wal::Vote { term, node: Some(voted_for), committed: vote.committed }
}

/// `None` for a vote that names no node, which openraft never casts.
pub(crate) fn raft_vote(vote: wal::Vote) -> Option<VoteOf<Types>> {
    let leader_id = LeaderId { term: vote.term, voted_for: vote.node? };
    Some(VoteOf::<Types> { leader_id, committed: vote.committed })
}

/// An entry as it is read from the WAL.
pub(crate) fn raft_entry(entry: StoredEntry) -> io::Result<EntryOf<Types>> {
    let unknown =
        || io::Error::other(format!("entry {} needs a newer version of proglog", entry.id));
    let payload = match entry.payload {
        StoredPayload::Control(Control::Blank) => EntryPayload::Blank,
        StoredPayload::Control(Control::Membership(members)) => {
            EntryPayload::Membership(membership_codec::decode(&members)?)
        }
        StoredPayload::Control(_) => return Err(unknown()),
        StoredPayload::Frames(frame) => {
            let frame = Bytes::from(frame);
            let WalEntry { kind, bytes } = WalEntry::of_frame(&frame).ok_or_else(unknown)?;
            EntryPayload::Normal(Data::Entry(kind, frame.slice_ref(bytes)))
        }
    };
    Ok(Entry { log_id: log_id(entry.id), payload })
}

pub(crate) fn append(wal: &MemberLog, entries: &[EntryOf<Types>]) -> Result<(), LogError> {
    let record = |entry| Ok(wal_entry(entry)?.map(WalEntry::to_record));
    let records: Vec<Option<NewRecord<'_>>> =
        entries.iter().map(record).collect::<Result<_, LogError>>()?;
    let entries = entries.iter().zip(&records).map(|(entry, record)| {
        let payload = match &entry.payload {
            EntryPayload::Blank => Payload::Control(Control::Blank),
            EntryPayload::Membership(members) => {
                Payload::Control(Control::Membership(membership_codec::encode(members)))
            }
            EntryPayload::Normal(_) => Payload::Batch(record.as_slice()),
        };
        wal::NewEntry { id: entry_id(entry.log_id), payload }
    });
    wal.append(&entries.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_storage_error_is_shown_as_the_log_has_put_it() {
        use openraft::StorageError;
        use openraft::errors::{ErrorSource, Fatal};
        let error = io::Error::other(LogError::Closed);
        let fatal = Fatal::from(StorageError::<Types>::read_logs(ErrorSource::from_error(&error)));
        assert_eq!(cause_of(&fatal), LogError::Closed.to_string());
    }
}
