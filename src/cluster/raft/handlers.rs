//! Handles incoming Raft RPCs: AppendEntries, votes, snapshot installation and leadership transfer.

use std::fmt::Display;
use std::future::ready;
use std::ops::Range;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use futures_util::{Stream, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::mpsc;
use tonic::Status;

use super::types::cause_of;
use super::types::entry_id;
use super::{Consensus, messages};
use crate::log::node::replica::Checkpoint;
use crate::wire::peers;

/// How many responses may wait to be sent.
const MAX_RESPONSES: usize = 16;

impl Consensus {
    pub(crate) async fn append_entries(
        &self,
        request: peers::AppendEntriesRequest,
    ) -> Result<peers::AppendEntriesResponse, Status> {
        let appended = self.raft.append_entries(messages::to_append(request)?).await;
        appended.map(messages::from_appended).map_err(stopped)
    }

    /// Pipelined `append_entries`. The first rejected request ends the responses, with its error.
    pub(crate) fn append_all(
        &self,
        requests: impl Stream<Item = Result<peers::AppendEntriesRequest, Status>> + Send + 'static,
    ) -> mpsc::Receiver<Result<peers::AppendEntriesResponse, Status>> {
        let rejection = Arc::new(OnceLock::new());
        let rejected = Arc::clone(&rejection);
        let requests = requests.scan(rejected, |rejected, request| {
            let request = request.and_then(messages::to_append);
            ready(request.map_err(|status| rejected.set(status)).ok())
        });
        let (sender, responses) = mpsc::channel(MAX_RESPONSES);
        let raft = self.raft.clone();
        self.spawn(async move {
            let mut appended = pin!(raft.stream_append(requests));
            while let Some(response) = appended.next().await {
                let response = response.map(messages::from_appended);
                if sender.send(response.map_err(stopped)).await.is_err() {
                    return;
                }
            }
            if let Some(status) = rejection.get() {
                let _ = sender.send(Err(status.clone())).await;
            }
        });
        responses
    }

    pub(crate) async fn vote(
        &self,
        request: peers::VoteRequest,
    ) -> Result<peers::VoteResponse, Status> {
        let is_pre_vote = request.is_pre_vote;
        let own = self.raft.metrics().borrow_watched().vote;
        let request = messages::to_vote_request(request, own)?;
        let voted = if is_pre_vote {
            self.raft.pre_vote(request).await
        } else {
            self.raft.vote(request).await
        };
        voted.map(messages::from_vote_response).map_err(stopped)
    }

    /// Installs a snapshot whose records have been copied.
    pub(crate) async fn install_snapshot(
        &self,
        vote: Option<peers::RaftVote>,
        checkpoint: Arc<Checkpoint>,
    ) -> Result<peers::RaftVote, Status> {
        let vote = messages::to_vote(vote)?;
        let snapshot = messages::snapshot(checkpoint).map_err(|error| {
            Status::invalid_argument(format!("the snapshot can't be installed: {error}"))
        })?;
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        installed.map(|response| messages::from_vote(&response.vote)).map_err(stopped)
    }

    /// Entries for a peer whose own copy is damaged: committed ones, or else the first one if it has `term`.
    pub(crate) async fn copies(
        &self,
        range: Range<u64>,
        term: Option<u64>,
    ) -> Result<peers::Entries, Status> {
        let committed_end = self.wal().committed().map_or(0, |committed| committed.index + 1);
        let end = self.wal().last().map_or(0, |last| last.index + 1);
        let range =
            range.start..range.end.min(end).min(committed_end.max(range.start.saturating_add(1)));
        let missing = || Status::not_found("these entries aren't there yet");
        if range.is_empty() {
            return Err(missing());
        }
        let entries =
            self.log.read(range).await.map_err(|error| Status::data_loss(error.to_string()))?;
        let mut ids = entries.iter().map(|entry| entry_id(entry.log_id));
        if ids.any(|id| id.index >= committed_end && Some(id.term) != term) {
            return Err(missing());
        }
        let entries = entries.into_iter().map(messages::from_entry).collect::<Result<_, _>>()?;
        Ok(peers::Entries { entries })
    }

    pub(crate) async fn handle_leadership_transfer(
        &self,
        request: peers::LeadershipTransferRequest,
    ) -> Result<peers::LeadershipTransferResponse, Status> {
        let term = request.vote.unwrap_or_default().term;
        self.peer_table.leader_causes.note_transfer(term, request.successor, request.cause());
        let request = messages::to_transfer(request)?;
        let accepted = self.raft.handle_transfer_leader(request).await.map_err(stopped)?.is_ok();
        Ok(peers::LeadershipTransferResponse { accepted })
    }
}

fn stopped(error: impl Display) -> Status {
    Status::unavailable(cause_of(&error))
}
