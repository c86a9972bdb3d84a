//! Converts between openraft's requests and responses and the messages of `peers.proto`.

use std::io;
use std::sync::Arc;

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use openraft::storage::{Snapshot, SnapshotMeta};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, VoteOf};
use openraft::{Entry, EntryPayload, StoredMembership};
use tonic::Status;

use super::membership_codec;
use super::types::{Data, Types, entry_id, log_id, log_vote, raft_vote};
use crate::cluster::peers::leader_causes::LeaderCauses;
use crate::log::Offset;
use crate::log::node::replica::{Checkpoint, EntryKind, WalEntry};
use crate::log::node::wal::{EntryId, Vote};
use crate::wire::peers::{self, Done, Route, append_entries_response, entry};

fn missing(part: &str) -> Status {
    Status::invalid_argument(format!("the message has no {part}"))
}

pub(crate) fn from_id(id: LogIdOf<Types>) -> peers::EntryId {
    let EntryId { index, term } = entry_id(id);
    peers::EntryId { index, term }
}

pub(crate) fn to_id(id: peers::EntryId) -> LogIdOf<Types> {
    log_id(EntryId { index: id.index, term: id.term })
}

pub(crate) fn from_vote(vote: &VoteOf<Types>) -> peers::RaftVote {
    let Vote { term, node, committed } = log_vote(vote);
    peers::RaftVote { term, id: node.unwrap_or_default(), committed }
}

pub(crate) fn to_vote(vote: Option<peers::RaftVote>) -> Result<VoteOf<Types>, Status> {
    let peers::RaftVote { term, id, committed } = vote.ok_or_else(|| missing("vote"))?;
    raft_vote(Vote { term, node: Some(id), committed }).ok_or_else(|| missing("vote"))
}

pub(crate) fn from_entry(entry: EntryOf<Types>) -> Result<peers::Entry, Status> {
    let payload = match entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Membership(members) => {
            Some(entry::Payload::Membership(membership_codec::encode(&members).into()))
        }
        EntryPayload::Normal(data) => {
            let unsent = || Status::internal(format!("an entry that is never sent: {data}"));
            Some(from_data(&data).ok_or_else(unsent)?)
        }
    };
    Ok(peers::Entry { id: Some(from_id(entry.log_id)), payload })
}

fn from_data(data: &Data) -> Option<entry::Payload> {
    let Data::Entry(kind, bytes) = data else { return None };
    let entry = WalEntry { kind: *kind, bytes };
    Some(match kind {
        EntryKind::Round => entry::Payload::Round(bytes.clone()),
        EntryKind::Frames => entry::Payload::Frames(bytes.clone()),
        EntryKind::LogStart => entry::Payload::LogStartOffset(entry.offsets::<1>()?[0].0),
        EntryKind::Void => {
            let [expected, next] = entry.offsets()?;
            entry::Payload::Void(peers::Void { expected: expected.0, next: next.0 })
        }
    })
}

pub(crate) fn to_entry(entry: peers::Entry) -> Result<EntryOf<Types>, Status> {
    let normal = |kind, bytes| EntryPayload::Normal(Data::Entry(kind, bytes));
    let of_offsets = |kind, at: &[Offset]| normal(kind, WalEntry::encode_offsets(at).into());
    let payload = match entry.payload {
        None => EntryPayload::Blank,
        Some(entry::Payload::Membership(members)) => {
            let invalid = |error: io::Error| Status::invalid_argument(error.to_string());
            EntryPayload::Membership(membership_codec::decode(&members).map_err(invalid)?)
        }
        Some(entry::Payload::Round(round)) => normal(EntryKind::Round, round),
        Some(entry::Payload::Frames(frames)) => normal(EntryKind::Frames, frames),
        Some(entry::Payload::LogStartOffset(lowest)) => {
            of_offsets(EntryKind::LogStart, &[Offset(lowest)])
        }
        Some(entry::Payload::Void(peers::Void { expected, next })) => {
            of_offsets(EntryKind::Void, &[Offset(expected), Offset(next)])
        }
    };
    Ok(Entry { log_id: to_id(entry.id.ok_or_else(|| missing("id"))?), payload })
}

pub(crate) fn from_append(
    request: AppendEntriesRequest<Types>,
    route: Route,
    causes: &LeaderCauses,
) -> Result<peers::AppendEntriesRequest, Status> {
    Ok(peers::AppendEntriesRequest {
        cause: causes.of(request.vote.leader_id.term, route.from).into(),
        route: Some(route),
        vote: Some(from_vote(&request.vote)),
        previous: request.prev_log_id.map(from_id),
        entries: request.entries.into_iter().map(from_entry).collect::<Result<_, _>>()?,
        committed: request.leader_commit.map(from_id),
    })
}

pub(crate) fn to_append(
    request: peers::AppendEntriesRequest,
) -> Result<AppendEntriesRequest<Types>, Status> {
    Ok(AppendEntriesRequest {
        vote: to_vote(request.vote)?,
        prev_log_id: request.previous.map(to_id),
        entries: request.entries.into_iter().map(to_entry).collect::<Result<_, _>>()?,
        leader_commit: request.committed.map(to_id),
    })
}

/// Leaves out the hint of a conflict, which the peer protocol doesn't carry. The leader searches without it.
pub(crate) fn from_appended(result: AppendResult<Types>) -> peers::AppendEntriesResponse {
    use append_entries_response::Outcome;
    let outcome = match result {
        Ok(_) => Outcome::Appended(Done {}),
        Err(AppendError::Conflict { log_id: _, hint: _ }) => Outcome::Conflict(Done {}),
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(from_vote(&vote)),
    };
    peers::AppendEntriesResponse { outcome: Some(outcome), incarnation: None }
}

/// Converts the response to a request whose entries follow `previous` and end with `last`.
pub(crate) fn to_appended(
    response: peers::AppendEntriesResponse,
    previous: Option<LogIdOf<Types>>,
    last: Option<LogIdOf<Types>>,
) -> Result<AppendResult<Types>, Status> {
    use append_entries_response::Outcome;
    Ok(match response.outcome {
        Some(Outcome::Appended(Done {})) => Ok(last),
        Some(Outcome::AppendedTo(matched)) => Ok(Some(to_id(matched))),
        None => Ok(None),
        Some(Outcome::Conflict(Done {})) => {
            let log_id = previous.ok_or_else(|| missing("entry that could conflict"))?;
            Err(AppendError::Conflict { log_id, hint: None })
        }
        Some(Outcome::HigherVote(vote)) => Err(AppendError::HigherVote(to_vote(Some(vote))?)),
    })
}

pub(crate) fn from_vote_request(
    request: VoteRequest<Types>,
    is_pre_vote: bool,
    route: Route,
) -> peers::VoteRequest {
    peers::VoteRequest {
        route: Some(route),
        vote: Some(from_vote(&request.vote)),
        last: request.last_log_id.map(from_id),
        is_leadership_transfer: request.leadership_transfer_from.is_some(),
        is_pre_vote,
    }
}

/// `own` is this node's vote. The message doesn't name the leader that has asked for a leadership transfer, but that is
/// always the leader of the term before the candidate's. A delayed request thus can't depose a later leader.
pub(crate) fn to_vote_request(
    request: peers::VoteRequest,
    own: VoteOf<Types>,
) -> Result<VoteRequest<Types>, Status> {
    let mut vote = VoteRequest::<Types>::new(to_vote(request.vote)?, request.last.map(to_id));
    let is_next_term = vote.vote.leader_id.term.checked_sub(1) == Some(own.leader_id.term);
    if request.is_leadership_transfer && own.committed && is_next_term {
        vote.leadership_transfer_from = Some(own);
    }
    Ok(vote)
}

pub(crate) fn from_vote_response(response: VoteResponse<Types>) -> peers::VoteResponse {
    peers::VoteResponse {
        vote: Some(from_vote(&response.vote)),
        granted: response.vote_granted,
        last: response.last_log_id.map(from_id),
        incarnation: None,
    }
}

pub(crate) fn to_vote_response(
    response: peers::VoteResponse,
) -> Result<VoteResponse<Types>, Status> {
    let last = response.last.map(to_id);
    Ok(VoteResponse::new(to_vote(response.vote)?, last, response.granted))
}

pub(crate) fn snapshot_meta(
    last: Option<EntryId>,
    membership: Option<&(EntryId, Vec<u8>)>,
) -> io::Result<SnapshotMetaOf<Types>> {
    let last_membership = match membership {
        Some((id, members)) => {
            StoredMembership::new(Some(log_id(*id)), membership_codec::decode(members)?)
        }
        None => StoredMembership::default(),
    };
    Ok(SnapshotMeta { last_log_id: last.map(log_id), last_membership })
}

pub(crate) fn snapshot(
    checkpoint: Arc<Checkpoint>,
) -> io::Result<SnapshotOf<Types, Arc<Checkpoint>>> {
    let meta = snapshot_meta(checkpoint.last, checkpoint.membership.as_ref())?;
    Ok(Snapshot { meta, snapshot: checkpoint })
}

pub(crate) fn from_transfer(
    request: &TransferLeaderRequest<Types>,
    route: Route,
    causes: &LeaderCauses,
) -> peers::LeadershipTransferRequest {
    let next_term = request.from_leader().leader_id.term + 1;
    peers::LeadershipTransferRequest {
        cause: causes.of(next_term, *request.to_node_id()).into(),
        route: Some(route),
        vote: Some(from_vote(request.from_leader())),
        last: request.last_log_id().copied().map(from_id),
        successor: *request.to_node_id(),
    }
}

pub(crate) fn to_transfer(
    request: peers::LeadershipTransferRequest,
) -> Result<TransferLeaderRequest<Types>, Status> {
    let last = request.last.map(to_id);
    Ok(TransferLeaderRequest::new(to_vote(request.vote)?, request.successor, last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_overrides_only_the_lease_of_the_leader_that_has_asked_for_it() {
        let is_authorized = |own, is_leadership_transfer| {
            let vote = Some(peers::RaftVote { term: 8, id: 2, committed: false });
            let request = peers::VoteRequest { vote, is_leadership_transfer, ..Default::default() };
            to_vote_request(request, own).expect("a request").leadership_transfer_from == Some(own)
        };
        let leader_of = |term| openraft::Vote::new_committed(term, 1);
        assert!(is_authorized(leader_of(7), true));
        assert!(!is_authorized(leader_of(7), false));
        assert!(!is_authorized(leader_of(8), true));
    }
}
