//! A call to the leader that carries batches of this server's clients, and brings back the verdicts in their order.

use std::future::Future;
use std::time::Duration;

use futures_util::stream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tonic::Streaming;

use crate::cluster::member::append_result::{AppendResult, from_response};
use crate::cluster::member::local_member::Member;
use crate::cluster::peers::channels::Lane;
use crate::cluster::peers::keepalive::{self, is_keepalive};
use crate::log::Offset;
use crate::service::Batch;
use crate::telemetry::TraceContext;
use crate::wire::peers::{self, Route};
use crate::wire::v1;

/// How long the leader may take to accept the call, or to take a batch.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// How many batches may wait to be sent.
const MAX_UNSENT: usize = 64;

/// The call, as long as it is open. Dropping it sends no more batches; verdicts that are due still come.
pub(crate) struct Forward {
    pub(crate) leader: u64,
    /// For the first message.
    route: Option<Route>,
    batches: mpsc::Sender<peers::Batch>,
    /// Those who wait for a verdict, with the offset that their batch expects.
    waiting: mpsc::UnboundedSender<(Option<Offset>, oneshot::Sender<AppendResult>)>,
}

impl Forward {
    /// Calls the leader. `None` if it doesn't answer.
    pub(crate) async fn open(member: &Member, leader: u64) -> Option<Forward> {
        let mut client = member.client(leader, Lane::Clients).ok()?;
        let (batches, mut unsent) = mpsc::channel(MAX_UNSENT);
        let messages = stream::poll_fn(move |context| unsent.poll_recv(context));
        // The leader answers before the first batch. So whatever fails until then, none was sent.
        let responded =
            timeout(LEADER_TIMEOUT, client.append(keepalive::request(messages))).await.ok()?;
        let responded =
            responded.inspect_err(|error| tracing::debug!(%error, "no way to the leader"));
        let (waiting, senders) = mpsc::unbounded_channel();
        tokio::spawn(deliver_results(responded.ok()?.into_inner(), senders));
        Some(Forward { leader, route: Some(member.links.route(leader)), batches, waiting })
    }

    /// Sends a batch, with the trace that it belongs to, and returns the future of its verdict. `None` if the call has ended
    /// or is stuck, and nothing was sent.
    pub(crate) async fn send(
        &mut self,
        batch: &Batch,
        trace: TraceContext,
    ) -> Option<impl Future<Output = AppendResult> + Send + use<>> {
        let message = peers::Batch {
            route: self.route.take(),
            records: batch.records.iter().cloned().map(v1::Record::from).collect(),
            expected_offset: batch.expected_offset.map(|offset| offset.0),
            traceparent: trace.traceparent,
            tracestate: trace.tracestate,
        };
        let (sender, result) = oneshot::channel();
        // The leader's machine may be gone, with as much under way as the connection holds.
        let slot = timeout(LEADER_TIMEOUT, self.batches.reserve()).await.ok()?.ok()?;
        self.waiting.send((batch.expected_offset, sender)).ok()?;
        slot.send(message);
        Some(async move { result.await.unwrap_or(AppendResult::Unknown) })
    }
}

/// Gives each verdict to who waits for it, until the call ends. Those who still wait then learn that nobody knows.
async fn deliver_results(
    mut responses: Streaming<peers::AppendResponse>,
    mut waiting: mpsc::UnboundedReceiver<(Option<Offset>, oneshot::Sender<AppendResult>)>,
) {
    while let Ok(Some(appended)) = responses.message().await {
        if is_keepalive(&appended) {
            continue;
        }
        let Ok((expected, sender)) = waiting.try_recv() else { return };
        let _ = sender.send(from_response(appended, expected));
    }
}
