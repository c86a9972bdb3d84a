//! Converts between openraft's requests and responses and the messages of `peers.proto`.

use std::io;
use std::sync::Arc;

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::storage::{Snapshot, SnapshotMeta};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, VoteOf};
use openraft::{Entry, EntryPayload, StoredMembership};
use tonic::Status;

use super::membership_codec;
use super::types::{Data, Types, entry_id, log_id, log_vote, raft_vote};
use crate::cluster::peers::leader_causes::LeaderCauses;
use crate::log::Offset;
use crate::log::member::{Boundary, EntryId, Vote};
use crate::log::replica::{Checkpoint, EntryKind, WalEntry};
use crate::wire::peers::{self, Done, Route, append_entries_response, entry};

fn missing(part: &str) -> Status {
    Status::invalid_argument(format!("the message has no {part}"))
}

pub(crate) fn from_id(id: LogIdOf<Types>) -> peers::EntryId {
    let EntryId { index, term } = entry_id(id);
    peers::EntryId { index, term }
}

fn to_entry_id(id: peers::EntryId) -> EntryId {
    EntryId { index: id.index, term: id.term }
}

pub(crate) fn to_id(id: peers::EntryId) -> LogIdOf<Types> {
    log_id(to_entry_id(id))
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
    let payload = match entry.payload {
        None => EntryPayload::Blank,
        Some(entry::Payload::Membership(members)) => {
            let members = membership_codec::decode(&members);
            EntryPayload::Membership(
                members.map_err(|error| Status::invalid_argument(error.to_string()))?,
            )
        }
        Some(entry::Payload::Round(round)) => normal(EntryKind::Round, round),
        Some(entry::Payload::Frames(frames)) => normal(EntryKind::Frames, frames),
        Some(entry::Payload::LogStartOffset(lowest)) => {
            normal(EntryKind::LogStart, WalEntry::encode_offsets(&[Offset(lowest)]).into())
        }
        Some(entry::Payload::Void(peers::Void { expected, next })) => normal(
            EntryKind::Void,
            WalEntry::encode_offsets(&[Offset(expected), Offset(next)]).into(),
        ),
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

pub(crate) fn from_appended(
    response: AppendEntriesResponse<Types>,
) -> peers::AppendEntriesResponse {
    use append_entries_response::Outcome;
    let outcome = match response {
        AppendEntriesResponse::Success => Some(Outcome::Appended(Done {})),
        AppendEntriesResponse::PartialSuccess(last) => {
            last.map(|last| Outcome::AppendedTo(from_id(last)))
        }
        AppendEntriesResponse::Conflict => Some(Outcome::Conflict(Done {})),
        AppendEntriesResponse::HigherVote(vote) => Some(Outcome::HigherVote(from_vote(&vote))),
    };
    peers::AppendEntriesResponse { outcome, incarnation: None }
}

pub(crate) fn to_appended(
    response: peers::AppendEntriesResponse,
) -> Result<AppendEntriesResponse<Types>, Status> {
    use append_entries_response::Outcome;
    Ok(match response.outcome {
        Some(Outcome::Appended(Done {})) => AppendEntriesResponse::Success,
        Some(Outcome::AppendedTo(last)) => AppendEntriesResponse::PartialSuccess(Some(to_id(last))),
        None => AppendEntriesResponse::PartialSuccess(None),
        Some(Outcome::Conflict(Done {})) => AppendEntriesResponse::Conflict,
        Some(Outcome::HigherVote(vote)) => AppendEntriesResponse::HigherVote(to_vote(Some(vote))?),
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
        is_leadership_transfer: request.leadership_transfer,
        is_pre_vote,
    }
}

pub(crate) fn to_vote_request(request: peers::VoteRequest) -> Result<VoteRequest<Types>, Status> {
    let mut vote = VoteRequest::new(to_vote(request.vote)?, request.last.map(to_id));
    vote.leadership_transfer = request.is_leadership_transfer;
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

/// The checkpoint that a snapshot of protocol 1 stands for.
pub(crate) fn boundary_checkpoint(request: &peers::InstallBoundaryRequest) -> Checkpoint {
    let membership = request.membership_id.map(|id| (to_entry_id(id), request.membership.to_vec()));
    Checkpoint::of_boundary(Boundary {
        last: request.last.map(to_entry_id),
        next_offset: Offset(request.next_offset),
        membership,
        floor: Offset(request.log_start_offset),
    })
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
    Ok(TransferLeaderRequest::new(
        to_vote(request.vote)?,
        request.successor,
        request.last.map(to_id),
    ))
}
