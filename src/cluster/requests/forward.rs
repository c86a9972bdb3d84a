//! Forwards requests to the leader over one stream, and receives their results in order.

use std::time::Duration;

use futures_util::stream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tonic::Streaming;

use crate::cluster::member::local_member::Member;
use crate::cluster::member::outcome::{Outcome, from_response};
use crate::cluster::member::request::LeaderRequest;
use crate::cluster::peers::channels::ChannelKind;
use crate::cluster::peers::keepalive::{self, is_keepalive};
use crate::log::Offset;
use crate::telemetry::TraceContext;
use crate::wire::peers::{self, Route};

/// How long the leader may take to accept the stream, or a request.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// How many requests may wait to be sent.
const MAX_UNSENT: usize = 64;

/// An open stream. After it is dropped, the results of requests in flight still arrive.
pub(crate) struct Forward {
    pub(crate) leader: u64,
    /// The route, which is sent with the first message.
    route: Option<Route>,
    requests: mpsc::Sender<peers::Proposal>,
    /// The callers that await a result, each with its batch's expected offset.
    waiting: mpsc::UnboundedSender<(Option<Offset>, oneshot::Sender<Outcome>)>,
}

impl Forward {
    /// Opens a stream to the leader. `None` if it doesn't respond.
    pub(crate) async fn open(member: &Member, leader: u64) -> Option<Forward> {
        let mut client = member.client(leader, ChannelKind::Clients).ok()?;
        let (requests, mut unsent) = mpsc::channel(MAX_UNSENT);
        let messages = stream::poll_fn(move |context| unsent.poll_recv(context));
        // The leader responds before the first request, so a failure up to here has sent nothing.
        let responded =
            timeout(LEADER_TIMEOUT, client.append(keepalive::request(messages))).await.ok()?;
        let responded =
            responded.inspect_err(|error| tracing::debug!(%error, "can't reach the leader"));
        let (waiting, senders) = mpsc::unbounded_channel();
        tokio::spawn(deliver_results(responded.ok()?.into_inner(), senders));
        Some(Forward { leader, route: Some(member.links.route(leader)), requests, waiting })
    }

    /// Sends a request with its trace context, and returns the future of its result. `None` if the stream has ended or is
    /// stuck; then nothing was sent.
    pub(crate) async fn send(
        &mut self,
        request: &LeaderRequest,
        trace: TraceContext,
    ) -> Option<impl Future<Output = Outcome> + Send + use<>> {
        let TraceContext { traceparent, tracestate } = trace;
        let message = peers::Proposal {
            route: self.route.take(),
            traceparent,
            tracestate,
            ..request.to_message()
        };
        let (sender, result) = oneshot::channel();
        // The leader's machine may be gone, with the flow control window full.
        let slot = timeout(LEADER_TIMEOUT, self.requests.reserve()).await.ok()?.ok()?;
        self.waiting.send((request.expected_offset(), sender)).ok()?;
        slot.send(message);
        Some(async move { result.await.unwrap_or(Outcome::Unknown) })
    }
}

/// Delivers results to the callers in order. If the stream ends, pending appends get `Unknown`: they may still commit.
async fn deliver_results(
    mut responses: Streaming<peers::ProposalResponse>,
    mut waiting: mpsc::UnboundedReceiver<(Option<Offset>, oneshot::Sender<Outcome>)>,
) {
    while let Ok(Some(appended)) = responses.message().await {
        if is_keepalive(&appended) {
            continue;
        }
        let Ok((expected, sender)) = waiting.try_recv() else { return };
        let _ = sender.send(from_response(appended, expected));
    }
}
