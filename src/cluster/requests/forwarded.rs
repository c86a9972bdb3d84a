//! The leader's end of a stream of requests that a peer forwards.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::{self, FuturesOrdered};
use futures_util::{Stream, StreamExt};
use tonic::Streaming;
use tracing::Instrument;

use crate::cluster::member::local_member::Member;
use crate::cluster::member::outcome::Outcome;
use crate::cluster::member::request::LeaderRequest;
use crate::service::ServiceError;
use crate::telemetry::{Protocol, TraceContext, request_span};
use crate::wire::peers::{self, Route};

/// The RPC by which peers forward requests.
const APPEND: &str = "proglog.cluster.v1.Peers/Append";

struct Forwarded {
    member: Member,
    messages: Streaming<peers::Proposal>,
    /// The route of the stream's first message.
    route: Option<Route>,
    pending: FuturesOrdered<BoxFuture<'static, Outcome>>,
}

/// The outcomes, in the order of the requests.
pub(crate) fn responses(
    member: Member,
    messages: Streaming<peers::Proposal>,
) -> impl Stream<Item = peers::ProposalResponse> {
    let forwarded = Forwarded { member, messages, route: None, pending: FuturesOrdered::new() };
    stream::unfold(forwarded, async |mut forwarded| {
        Some((forwarded.next().await?.into(), forwarded))
    })
}

impl Forwarded {
    /// The next outcome. Meanwhile, further requests are submitted.
    async fn next(&mut self) -> Option<Outcome> {
        loop {
            tokio::select! {
                Some(outcome) = self.pending.next(), if !self.pending.is_empty() => return Some(outcome),
                message = self.messages.message() => match message {
                    Ok(Some(proposal)) => {
                        let outcome = self.submit(proposal);
                        self.pending.push_back(outcome);
                    }
                    // Requests in flight still get their outcomes.
                    Ok(None) | Err(_) => return self.pending.next().await,
                },
            }
        }
    }

    /// Returns the future of a request's outcome. A span in the client's trace covers the wait.
    fn submit(&mut self, mut proposal: peers::Proposal) -> BoxFuture<'static, Outcome> {
        let route = *self.route.get_or_insert(proposal.route.unwrap_or_default());
        if route.cluster != self.member.links.cluster || route.to != self.member.id() {
            return Box::pin(async { Outcome::NotLeader });
        }
        let span = request_span(Protocol::Grpc, APPEND);
        let traceparent = std::mem::take(&mut proposal.traceparent);
        TraceContext { traceparent, tracestate: std::mem::take(&mut proposal.tracestate) }
            .continue_in(&span);
        let Some(request) = LeaderRequest::of_message(proposal) else {
            let message = "a forwarded request is malformed".to_owned();
            return Box::pin(async { Outcome::Rejected(ServiceError::internal(message)) });
        };
        Box::pin(self.member.sequencer.submit(Arc::new(request)).instrument(span))
    }
}
