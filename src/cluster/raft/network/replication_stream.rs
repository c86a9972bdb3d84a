//! Pipelined replication to one peer: a stream of AppendEntries requests that don't wait for earlier responses.

use std::sync::Arc;
use std::task::Poll;

use futures_util::{Stream, StreamExt, stream};
use openraft::EntryPayload;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::sync::mpsc;
use tokio::time::{Duration, Interval, MissedTickBehavior, interval};
use tonic::{Status, Streaming};

use super::in_flight::{InFlightRequests, SentRange};
use super::links::{ENTRIES_TIMEOUT, Link, unreachable, with_timeout};
use crate::cluster::peers::channels::Lane;
use crate::cluster::peers::keepalive::{self, is_keepalive};
use crate::cluster::raft::messages;
use crate::cluster::raft::types::{Data, Types};
use crate::wire::peers;

/// How long a peer may take to accept the stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// How often to check for overdue responses.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// An open stream. Dropping it discards the unsent requests.
pub(crate) struct ReplicationStream<'a, S> {
    link: &'a Link,
    requests: S,
    /// Whether there will be no more requests.
    is_complete: bool,
    messages: mpsc::UnboundedSender<peers::AppendEntriesRequest>,
    in_flight: InFlightRequests,
    responses: Streaming<peers::AppendEntriesResponse>,
    checks: Interval,
    /// The request body holds a weak reference to this, to notice that the stream was dropped.
    _open: Arc<()>,
}

impl<'a, S> ReplicationStream<'a, S>
where
    S: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    /// Opens the stream once there is a first request; `None` if there is none.
    pub(crate) async fn open(
        link: &'a Link,
        mut requests: S,
    ) -> Result<Option<Self>, RPCError<Types>> {
        let Some(first) = requests.next().await else { return Ok(None) };

        let (messages, mut unsent) = mpsc::unbounded_channel();
        let open = Arc::new(());
        let is_open = Arc::downgrade(&open);
        let mut client = link.client(Lane::Entries)?;
        // hyper would keep sending the channel's contents after the stream was dropped.
        let unsent = stream::poll_fn(move |context| match is_open.strong_count() {
            0 => Poll::Ready(None),
            _ => unsent.poll_recv(context),
        });
        let call = client.replicate(keepalive::request(unsent));
        let responses = with_timeout(OPEN_TIMEOUT, call).await.map_err(unreachable)?;

        let is_complete = false;
        let in_flight = InFlightRequests::new();
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut call = ReplicationStream {
            link,
            requests,
            is_complete,
            messages,
            in_flight,
            responses,
            checks,
            _open: open,
        };

        call.send(first).map_err(unreachable)?;
        Ok(Some(call))
    }

    /// The next response. Meanwhile further requests are sent. `None` once all have a response and no more will come.
    pub(crate) async fn next(&mut self) -> Option<Result<AppendResult<Types>, RPCError<Types>>> {
        while !self.is_complete || !self.in_flight.is_empty() {
            let sends_more = !self.is_complete && self.in_flight.has_capacity();
            tokio::select! {
                biased;
                response = self.responses.message() => match response {
                    Ok(Some(response)) if is_keepalive(&response) => self.in_flight.note_keepalive(),
                    response => return Some(self.take(response)),
                },
                request = self.requests.next(), if sends_more => match request {
                    Some(request) => if let Err(status) = self.send(request) {
                        return Some(Err(unreachable(status).into()));
                    },
                    None => self.is_complete = true,
                },
                _ = self.checks.tick() => {
                    if self.in_flight.silence() >= ENTRIES_TIMEOUT {
                        let late = format!("no response within {ENTRIES_TIMEOUT:?}");
                        return Some(Err(unreachable(Status::deadline_exceeded(late)).into()));
                    }
                }
            }
        }
        None
    }

    fn send(&mut self, mut request: AppendEntriesRequest<Types>) -> Result<(), Status> {
        if self.link.links.quorum.is_stepping_down() {
            return Err(Status::unavailable("this leader steps down"));
        }
        // No node has an intact copy of the entry, so the peer gets only a heartbeat. To openraft, the response is a
        // partial success. As after any such response, this stream ends, and the next one begins with the same entry.
        if request.entries.iter().any(|it| matches!(it.payload, EntryPayload::Normal(Data::Unread)))
        {
            request.entries.clear();
            self.is_complete = true;
        }
        self.in_flight.add(SentRange::of(&request));
        let causes = &self.link.links.peer_table.leader_causes;
        let message = messages::from_append(request, self.link.route(), causes)?;
        // If the stream has ended, its responses say why.
        let _ = self.messages.send(message);
        Ok(())
    }

    fn take(
        &mut self,
        response: Result<Option<peers::AppendEntriesResponse>, Status>,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let ended = || Status::unavailable("the call for entries has ended");
        let response =
            response.and_then(|response| response.ok_or_else(ended)).map_err(unreachable)?;
        let sent = self.in_flight.take().ok_or_else(|| unreachable(ended()))?;
        Ok(self.link.appended(response, &sent)?)
    }
}
