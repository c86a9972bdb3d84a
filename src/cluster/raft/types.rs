//! openraft's type configuration, and conversions to the log's own types: only those reach a disk.

use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use openraft::impls::leader_id_std::LeaderId;
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::vote::leader_id_std::CommittedLeaderId;
use openraft::{Entry, EntryPayload};

use super::membership_codec;
use crate::cluster::peers::peer::Peer;
use crate::log::member::{
    self, Control, EntryId, MemberLog, Payload, Stored, StoredEntry, StoredPayload,
};
use crate::log::{LogError, NewRecord, Offset};
use crate::service::{self, Batch};

openraft::declare_raft_types!(
    /// A node has a numeric ID, a name and an address.
    pub(crate) Types:
        D = Data,
        R = Outcome,
        Node = Peer,
        LeaderId = LeaderId<u64, u64>,
);

/// The application data of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Data {
    /// Proposed batches, which the log stores as one. Only the leader's storage sees them, and assigns their offsets. A
    /// batch with an expected offset comes alone.
    Proposal(Vec<Arc<Batch>>),
    /// A batch as the leader's log stores it. This is what followers receive.
    Frames(Bytes),
    /// An entry without records that openraft knows nothing of.
    Control(Control),
    /// The result of storing an entry, which is all that applying it needs.
    Stored(Stored),
    /// An unreadable batch. At its start openraft reads some old entries, but only needs their IDs.
    Damaged,
}

/// The result of a proposal, once its entry is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The batch was appended, with this offset for its first record.
    Appended(Offset),
    /// The batch wasn't appended: its expected offset differs from this one.
    Mismatch(Offset),
    /// The entry holds no records.
    Noted,
}

impl From<&Stored> for Outcome {
    fn from(stored: &Stored) -> Outcome {
        match *stored {
            Stored::Records { first, .. } => Outcome::Appended(first),
            Stored::Void { next, .. } => Outcome::Mismatch(next),
            Stored::Control => Outcome::Noted,
        }
    }
}

impl fmt::Display for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Data::Proposal(batches) => write!(f, "{} proposed batches", batches.len()),
            Data::Frames(frames) => write!(f, "{} bytes of frames", frames.len()),
            Data::Control(control) => write!(f, "{control:?}"),
            Data::Stored(stored) => write!(f, "{stored:?}"),
            Data::Damaged => write!(f, "damaged records"),
        }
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

pub(crate) fn log_vote(vote: &VoteOf<Types>) -> member::Vote {
    let LeaderId { term, voted_for } = vote.leader_id;
    member::Vote { term, node: Some(voted_for), committed: vote.committed }
}

/// `None` for a vote that names no node, which openraft never casts.
pub(crate) fn raft_vote(vote: member::Vote) -> Option<VoteOf<Types>> {
    let leader_id = LeaderId { term: vote.term, voted_for: vote.node? };
    Some(VoteOf::<Types> { leader_id, committed: vote.committed })
}

/// An entry as it is read from the log.
pub(crate) fn raft_entry(entry: StoredEntry) -> io::Result<EntryOf<Types>> {
    let payload = match entry.payload {
        StoredPayload::Control(control) => raft_control(control)?,
        StoredPayload::Frames(frames) => EntryPayload::Normal(Data::Frames(frames.into())),
    };
    Ok(Entry { log_id: log_id(entry.id), payload })
}

pub(crate) fn raft_control(control: Control) -> io::Result<EntryPayload<Data, u64, Peer>> {
    Ok(match control {
        Control::Blank => EntryPayload::Blank,
        Control::Membership(members) => {
            EntryPayload::Membership(membership_codec::decode(&members)?)
        }
        control => EntryPayload::Normal(Data::Control(control)),
    })
}

/// Appends entries to the log of a member.
pub(crate) fn append(log: &MemberLog, entries: &[EntryOf<Types>]) -> Result<Vec<Stored>, LogError> {
    let records: Vec<Vec<NewRecord<'_>>> = entries.iter().map(records_of).collect();
    let entries = entries.iter().zip(&records).map(|(entry, records)| {
        let payload = match &entry.payload {
            EntryPayload::Blank => Payload::Control(Control::Blank),
            EntryPayload::Membership(members) => {
                Payload::Control(Control::Membership(membership_codec::encode(members)))
            }
            EntryPayload::Normal(Data::Proposal(batches)) => {
                let expected_offset = batches.iter().find_map(|batch| batch.expected_offset);
                Payload::Batch { records, expected_offset }
            }
            EntryPayload::Normal(Data::Frames(frames)) => Payload::Frames(frames),
            EntryPayload::Normal(Data::Control(control)) => Payload::Control(control.clone()),
            EntryPayload::Normal(Data::Stored(_) | Data::Damaged) => {
                unreachable!("only this member's openraft gets to see it")
            }
        };
        member::Entry { id: entry_id(entry.log_id), payload }
    });
    log.append(&entries.collect::<Vec<_>>())
}

/// The records of a proposal; none for any other entry.
fn records_of(entry: &EntryOf<Types>) -> Vec<NewRecord<'_>> {
    match &entry.payload {
        EntryPayload::Normal(Data::Proposal(batches)) => {
            let records = batches.iter().flat_map(|batch| &batch.records);
            records.map(service::NewRecord::borrowed).collect()
        }
        _ => Vec::new(),
    }
}

#[test]
fn a_storage_error_is_shown_as_the_log_has_put_it() {
    use openraft::StorageError;
    use openraft::errors::{ErrorSource, Fatal};
    let error = io::Error::other(LogError::Closed);
    let fatal = Fatal::from(StorageError::<Types>::read_logs(ErrorSource::from_error(&error)));
    assert_eq!(cause_of(&fatal), LogError::Closed.to_string());
}
