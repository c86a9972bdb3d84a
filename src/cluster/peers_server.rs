//! The RPCs of the peer port: Raft, gossip, and requests that are forwarded to the leader.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use tonic::{Request, Response, Status, Streaming};

use super::member::divergence::committed_in;
use super::member::local_member::Member;
use super::member::node_state::NodeState;
use super::member::outcome::to_rejection;
use super::member::request::to_log;
use super::peers::keepalive;
use super::peers::peer::Peer;
use super::peers::protocol::{INCOMPATIBLE, is_compatible};
use super::raft::ChangeError;
use super::requests::peer_copy::record_lost;
use super::requests::{bucket, forwarded, truncation};
use super::runtime::machine::now_us;
use crate::error::StableCode;
use crate::log::node::replica::{Checkpoint, EntryKind, WalEntry};
use crate::log::{FrameForm, Log, LogError, LogId, LogName, Offset};
use crate::service::{Record, ServiceError};
use crate::wire::peers::peers_server::Peers;
use crate::wire::peers::{self, Done, Route, entry};
use crate::wire::v1;

type Reply<T> = Result<Response<T>, Status>;

pub(super) struct PeersService {
    pub(super) state: Arc<NodeState>,
}

impl PeersService {
    /// This node as a member, if it is one.
    fn own_member(&self) -> Result<&Member, Status> {
        let member = self.state.member();
        member.ok_or_else(|| Status::unavailable("it belongs to no cluster yet"))
    }

    /// This node as a member, if the request is addressed to it and passes the version and fencing checks.
    fn member(&self, route: Option<Route>) -> Result<&Member, Status> {
        let route = route.ok_or_else(|| Status::invalid_argument("the message has no route"))?;
        let member = self.own_member()?;
        if route.cluster != member.links.cluster || route.to != member.id() {
            return Err(Status::failed_precondition("the request is addressed to another node"));
        }
        if !is_compatible(route.lowest_protocol, route.highest_protocol) {
            return Err(Status::failed_precondition(INCOMPATIBLE));
        }
        if let Some(reason) = self.state.peer_table.block_reason_between(route.from, route.to) {
            return Err(Status::failed_precondition(reason));
        }
        if !self.state.peer_table.accept_incarnation(route.from, route.incarnation) {
            return Err(Status::failed_precondition("the caller's incarnation is stale"));
        }
        Ok(member)
    }

    /// Like `member`, and checks that the leader's entries fit this node's, and its disk.
    async fn receive(&self, request: &peers::AppendEntriesRequest) -> Result<&Member, Status> {
        let member = self.member(request.route)?;
        let route = request.route.unwrap_or_default();
        let term = request.vote.unwrap_or_default().term;
        self.state.peer_table.leader_causes.note(term, route.from, request.cause());
        member.check_committed(route.from, committed_in(request))?;
        // While the disk is stalled, the leader's retries would only fill the memory.
        if !request.entries.is_empty()
            && let Some(wait) = member.consensus.disk_stall()
        {
            return Err(Status::unavailable(format!("its disk has been stalled for {wait:?}")));
        }
        let reserved = reserve_entries(member, &request.entries).await;
        reserved.map_err(|rejection| Status::resource_exhausted(rejection.to_string()))?;
        self.state.peer_table.follow(route.from, route.highest_protocol);
        Ok(member)
    }

    /// Reads from a log of this node, for a peer that lacks its records or has them damaged.
    async fn read<T: Send + 'static>(
        &self,
        route: Option<Route>,
        id: u64,
        read: impl FnOnce(&Log) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, Status> {
        let member = self.member(route)?;
        let log = member.consensus.replica().log(LogId(id));
        let log = log.ok_or_else(|| Status::not_found("it has no such log"))?;
        let read = member.on_replica(move |replica| replica.with_log(&log, read)).await;
        read.unwrap_or(Err(LogError::Panicked)).map_err(|error| match error {
            LogError::Aborted { .. } => Status::aborted(error.to_string()),
            LogError::OutOfRange { .. } => Status::out_of_range(error.to_string()),
            LogError::Corrupt(_) => record_lost(&error),
            _ if error.is_disk_fault() => record_lost(&error),
            _ => Status::unavailable(error.to_string()),
        })
    }
}

/// Reserves the space for those entries that the WAL doesn't have yet.
async fn reserve_entries(member: &Member, entries: &[peers::Entry]) -> Result<(), ServiceError> {
    member.disk.release_entries(member.consensus.visible().borrow().next_index);
    let last = member.consensus.wal().last();
    for entry in entries {
        let id = entry.id.unwrap_or_default();
        let (kind, bytes) = match &entry.payload {
            _ if last.is_some_and(|last| id.index <= last.index && id.term <= last.term) => {
                continue;
            }
            Some(entry::Payload::Frames(frames)) => (EntryKind::Frames, frames),
            Some(entry::Payload::Round(round)) => (EntryKind::Round, round),
            _ => continue,
        };
        member.disk.reserve_entry(id.index, WalEntry { kind, bytes }.growth().into()).await?;
    }
    Ok(())
}

/// The response to a request for frames whose read has failed, perhaps in a segment that isn't confirmed yet.
async fn withheld_frames(
    member: &Member,
    request: &peers::FramesRequest,
    failure: Status,
) -> Result<peers::Frames, Status> {
    let log = LogId(request.log);
    let start = Offset(request.start);
    if request.wants_confirmation {
        let tag = member.on_replica(move |it| it.unconfirmed_tag(log, start)).await.ok().flatten();
        let frames = peers::Frames { unconfirmed_tag: tag, ..peers::Frames::default() };
        if tag.is_some() { Ok(frames) } else { Err(failure) }
    } else if member.consensus.replica().awaits_confirmation(log, start) {
        Err(Status::unavailable("it waits for a peer to confirm its segment"))
    } else {
        Err(failure)
    }
}

#[tonic::async_trait]
impl Peers for PeersService {
    type AppendStream = BoxStream<'static, Result<peers::ProposalResponse, Status>>;
    type ReplicateStream = BoxStream<'static, Result<peers::AppendEntriesResponse, Status>>;

    async fn meet(&self, request: Request<peers::NodeInfo>) -> Reply<peers::NodeInfo> {
        self.state.peer_table.note_gossip(request.into_inner());
        Ok(Response::new(self.state.describe()))
    }

    async fn promise(&self, request: Request<peers::PromiseRequest>) -> Reply<peers::NodeInfo> {
        // The caller may be gone before the directory is complete.
        let state = Arc::clone(&self.state);
        let promised = tokio::spawn(async move { state.promise(request.into_inner()).await });
        let promised = promised.await.map_err(|error| Status::internal(error.to_string()))?;
        promised.map(Response::new)
    }

    async fn join(&self, request: Request<peers::Member>) -> Reply<Done> {
        let new = request.into_inner();
        let member = self.state.member();
        let member = member.filter(|member| member.links.cluster == new.cluster);
        let member = member.ok_or_else(|| Status::failed_precondition("it is another cluster"))?;
        let peer = Peer { name: new.name, address: new.address };
        let added = member.add_node(new.id, peer).await;
        added.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(Done {}))
    }

    async fn append_entries(
        &self,
        request: Request<peers::AppendEntriesRequest>,
    ) -> Reply<peers::AppendEntriesResponse> {
        let request = request.into_inner();
        let member = self.receive(&request).await?;
        let response = member.consensus.append_entries(request).await?;
        let incarnation = Some(member.links.incarnation);
        Ok(Response::new(peers::AppendEntriesResponse { incarnation, ..response }))
    }

    async fn replicate(
        &self,
        request: Request<Streaming<peers::AppendEntriesRequest>>,
    ) -> Reply<Self::ReplicateStream> {
        let member = self.own_member()?;
        let state = Arc::clone(&self.state);
        let requests = request.into_inner().then(move |request| {
            let service = PeersService { state: Arc::clone(&state) };
            async move {
                let request = request?;
                service.receive(&request).await?;
                Ok(request)
            }
        });
        let incarnation = Some(member.links.incarnation);
        let mut responses = member.consensus.append_all(requests);
        let responses = stream::poll_fn(move |context| responses.poll_recv(context));
        let responses = responses.map(move |response| {
            response.map(|response| peers::AppendEntriesResponse { incarnation, ..response })
        });
        Ok(keepalive::respond(responses))
    }

    async fn vote(&self, request: Request<peers::VoteRequest>) -> Reply<peers::VoteResponse> {
        let request = request.into_inner();
        let member = self.member(request.route)?;
        let response = member.consensus.vote(request).await?;
        let incarnation = Some(member.links.incarnation);
        Ok(Response::new(peers::VoteResponse { incarnation, ..response }))
    }

    async fn install_snapshot(
        &self,
        request: Request<peers::InstallSnapshotRequest>,
    ) -> Reply<peers::RaftVote> {
        let peers::InstallSnapshotRequest { route, vote, checkpoint } = request.into_inner();
        let unreadable = || Status::invalid_argument("the snapshot can't be read");
        let checkpoint = Checkpoint::decode(&checkpoint).ok_or_else(unreadable)?;
        self.member(route)?.receive_snapshot(vote, checkpoint).await.map(Response::new)
    }

    async fn get_frames(&self, request: Request<peers::FramesRequest>) -> Reply<peers::Frames> {
        let request = request.into_inner();
        let member = self.member(request.route)?;
        if request.with_producers {
            return member.serve_producers(&request).await.map(Response::new);
        }
        if let Some(removed) = member.removed_frames(&request) {
            return Ok(Response::new(removed));
        }

        if request.snapshot_next_index.is_some()
            && request.start < request.end
            && let Some(log) = member.consensus.replica().log(LogId(request.log))
        {
            log.note_copy(Offset(request.start), now_us());
        }

        let read = move |log: &Log| {
            let range = Offset(request.start)..Offset(request.end);
            let form = FrameForm::accepted(request.accepts_batches, request.accepts_fast_codecs);
            log.read_frames_as(range, form).map(peers::Frames::from)
        };
        let frames = match self.read(request.route, request.log, read).await {
            Ok(frames) => frames,
            // The records may have been removed during the read.
            Err(status) => match member.removed_frames(&request) {
                Some(removed) => removed,
                None => return withheld_frames(member, &request, status).await.map(Response::new),
            },
        };

        if frames.compacted_to.max(request.start) < request.min_compacted_to
            && let Some(log) = member.consensus.replica().log(LogId(request.log))
        {
            log.request_compaction();
        }
        Ok(Response::new(frames))
    }

    async fn get_outcomes(
        &self,
        request: Request<peers::OutcomesRequest>,
    ) -> Reply<peers::Outcomes> {
        let peers::OutcomesRequest { route, log, snapshot_next_index } = request.into_inner();
        let consensus = &self.member(route)?.consensus;
        if consensus.visible().borrow().next_index < snapshot_next_index {
            return Err(Status::unavailable("it hasn't applied the snapshot's entry"));
        }
        let replica = Arc::clone(consensus.replica());
        let name = replica.log(LogId(log)).map(|log| log.name.clone()).unwrap_or_default();
        let outcomes =
            match self.read(route, log, move |open| replica.export_outcomes(&name, open)).await {
                Err(_) if consensus.replica().log(LogId(log)).is_none() => None,
                exported => Some(exported?.into()),
            };
        Ok(Response::new(peers::Outcomes { outcomes }))
    }

    async fn take_over(
        &self,
        request: Request<peers::LeadershipTransferRequest>,
    ) -> Reply<peers::LeadershipTransferResponse> {
        let request = request.into_inner();
        let member = self.member(request.route)?;
        member.consensus.handle_leadership_transfer(request).await.map(Response::new)
    }

    async fn get_entries(&self, request: Request<peers::EntriesRequest>) -> Reply<peers::Entries> {
        let peers::EntriesRequest { route, start, end, term } = request.into_inner();
        let copies = self.member(route)?.consensus.copies(start..end, term).await?;
        Ok(Response::new(copies))
    }

    async fn get_record(&self, request: Request<peers::RecordRequest>) -> Reply<v1::Record> {
        let peers::RecordRequest { route, offset, log } = request.into_inner();
        let record = self.read(route, log, move |log| log.committed().read(Offset(offset))).await?;
        Ok(Response::new(v1::Record::from(Record::from(record))))
    }

    async fn append(
        &self,
        request: Request<Streaming<peers::Proposal>>,
    ) -> Reply<Self::AppendStream> {
        let member = self.own_member()?;
        let responses = forwarded::responses(member.clone(), request.into_inner());
        Ok(keepalive::respond(responses.map(Ok)))
    }

    async fn get_read_index(&self, request: Request<Route>) -> Reply<peers::ReadIndex> {
        let member = self.member(Some(request.into_inner()))?;
        let index = member.consensus.read_index().await;
        let index = index.map_err(|_| Status::unavailable("it isn't the leader"))?;
        Ok(Response::new(peers::ReadIndex { index }))
    }

    async fn ask_bucket(
        &self,
        request: Request<peers::BucketRequest>,
    ) -> Reply<peers::BucketResponse> {
        let request = request.into_inner();
        self.member(request.route)?;
        Ok(Response::new(bucket::respond(&self.state, &request).await))
    }

    async fn list_producers(
        &self,
        request: Request<peers::ProducersRequest>,
    ) -> Reply<peers::ProducersResponse> {
        let peers::ProducersRequest { route, topics } = request.into_inner();
        let term = self.member(route)?.consensus.leading_term();
        let topics = Vec::from_iter(topics.iter().filter_map(|name| LogName::new(name).ok()));
        Ok(Response::new(self.state.health_state.producers.of(&topics, term)))
    }

    async fn truncate(
        &self,
        request: Request<peers::TruncateRequest>,
    ) -> Reply<peers::TruncateResponse> {
        let peers::TruncateRequest { route, offset, log } = request.into_inner();
        let log =
            to_log(log).ok_or_else(|| Status::invalid_argument("the log's name isn't valid"))?;
        let member = self.member(route)?;
        let truncated = truncation::truncate_as_leader(&self.state, member, log, Offset(offset));
        let (lowest, rejection) = match truncated.await {
            Ok(lowest) => (lowest, None),
            // These are about this node, so the follower's client has to try again at the next leader.
            Err(error) if matches!(error.code, StableCode::Closed | StableCode::TakesNoPart) => {
                return Err(Status::unavailable(error.to_string()));
            }
            Err(error) => (Offset(0), Some(to_rejection(&error))),
        };
        Ok(Response::new(peers::TruncateResponse { lowest_offset: lowest.0, rejection }))
    }

    async fn change(&self, request: Request<peers::ChangeRequest>) -> Reply<Done> {
        let peers::ChangeRequest { route, change } = request.into_inner();
        let change = change.ok_or_else(|| Status::invalid_argument("the message has no change"))?;
        let changed = self.member(route)?.change(change).await;
        changed.map_err(|error| match error {
            ChangeError::Rejected(reason) => Status::failed_precondition(reason),
            ChangeError::NotLeader => Status::aborted(error.to_string()),
        })?;
        Ok(Response::new(Done {}))
    }
}
