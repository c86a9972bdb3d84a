//! The call that carries entries to another member, in their order, and brings back its answers. Entries don't wait for the
//! answers to earlier ones.

use std::sync::Arc;
use std::task::Poll;

use futures_util::{Stream, StreamExt, stream};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use tokio::sync::mpsc;
use tokio::time::{Duration, Interval, MissedTickBehavior, interval};
use tonic::{Status, Streaming};

use super::in_flight::{SentRange, Unanswered};
use super::links::{ENTRIES_TIMEOUT, Link, in_time, unreachable};
use crate::cluster::peers::channels::Lane;
use crate::cluster::peers::keepalive::{self, is_keepalive};
use crate::cluster::raft::messages;
use crate::cluster::raft::types::Types;
use crate::wire::peers;

/// How long another server may take to accept the call.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// How often to look for answers that are late.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A call, as long as it is open. Dropping it drops what was to be sent.
pub(crate) struct EntriesCall<'a, S> {
    link: &'a Link,
    requests: S,
    /// Whether there will be no more requests.
    is_complete: bool,
    messages: mpsc::UnboundedSender<peers::AppendEntriesRequest>,
    unanswered: Unanswered,
    answers: Streaming<peers::AppendEntriesResponse>,
    checks: Interval,
    /// Gone when the call is dropped.
    _open: Arc<()>,
}

impl<'a, S> EntriesCall<'a, S>
where
    S: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    /// Calls the other member once there is a first request. `None` if there is none. openraft waits between attempts by
    /// holding the request back.
    pub(crate) async fn open(
        link: &'a Link,
        mut requests: S,
    ) -> Result<Option<Self>, RPCError<Types>> {
        let Some(first) = requests.next().await else { return Ok(None) };
        let (messages, mut unsent) = mpsc::unbounded_channel();
        let open = Arc::new(());
        let is_open = Arc::downgrade(&open);
        let mut calls = link.calls(Lane::Entries)?;
        // hyper would go on to send what is in the channel after the call was dropped.
        let unsent = stream::poll_fn(move |context| match is_open.strong_count() {
            0 => Poll::Ready(None),
            _ => unsent.poll_recv(context),
        });
        let call = calls.replicate(keepalive::request(unsent));
        let answers = in_time(OPEN_TIMEOUT, call).await.map_err(unreachable)?;
        let (is_complete, unanswered) = (false, Unanswered::new());
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut call = EntriesCall {
            link,
            requests,
            is_complete,
            messages,
            unanswered,
            answers,
            checks,
            _open: open,
        };
        call.send(first).map_err(unreachable)?;
        Ok(Some(call))
    }

    /// The next answer. Meanwhile further entries are sent. `None` once all are answered and there will be no more.
    pub(crate) async fn next(
        &mut self,
    ) -> Option<Result<StreamAppendResult<Types>, RPCError<Types>>> {
        while !self.is_complete || !self.unanswered.is_empty() {
            let sends_more = !self.is_complete && self.unanswered.has_room();
            tokio::select! {
                biased;
                answer = self.answers.message() => match answer {
                    Ok(Some(answer)) if is_keepalive(&answer) => self.unanswered.note_keepalive(),
                    answer => match self.take(answer) {
                        Ok(Ok(last))
                            if self.unanswered.ends_with(last) && self.link.is_read_pending() => {}
                        taken => return Some(taken),
                    },
                },
                request = self.requests.next(), if sends_more => match request {
                    Some(request) => if let Err(status) = self.send(request) {
                        return Some(Err(unreachable(status).into()));
                    },
                    None => self.is_complete = true,
                },
                _ = self.checks.tick() => {
                    if self.unanswered.silence() >= ENTRIES_TIMEOUT {
                        let late = format!("no answer within {ENTRIES_TIMEOUT:?}");
                        return Some(Err(unreachable(Status::deadline_exceeded(late)).into()));
                    }
                }
            }
        }
        None
    }

    fn send(&mut self, request: AppendEntriesRequest<Types>) -> Result<(), Status> {
        self.unanswered.add(SentRange::of(&request));
        let message = messages::from_append(request, self.link.route())?;
        // If the call has ended, the answers say why.
        let _ = self.messages.send(message);
        Ok(())
    }

    fn take(
        &mut self,
        answer: Result<Option<peers::AppendEntriesResponse>, Status>,
    ) -> Result<StreamAppendResult<Types>, RPCError<Types>> {
        let ended = || Status::unavailable("the call for entries has ended");
        let answer = answer.and_then(|answer| answer.ok_or_else(ended)).map_err(unreachable)?;
        let sent = self.unanswered.take().ok_or_else(|| unreachable(ended()))?;
        let response = self.link.appended(answer, &sent)?;
        Ok(response.into_stream_result(sent.previous, sent.last))
    }
}
