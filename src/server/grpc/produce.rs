//! Serves `ProduceStream`.
//!
//! A stream has one batch in flight, and its next batch gathers meanwhile. With two in flight the log could reject the
//! first and accept the second, as it does across a failover. So the log always holds a prefix of the stream.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, StreamExt, stream};
use tokio::sync::mpsc;
use tonic::Status;

use super::batch_stream::{BatchStream, NextBatch};
use super::messages::MessageLimits;
use super::status::status;
use crate::log::LogName;
use crate::server::Shutdown;
use crate::service::{
    Append, Appended, Batch, LogHandle, LogRegistry, Records, ServiceError, SubmitError,
};
use crate::wire::v1;

/// The most appended batches whose acknowledgements the client hasn't read. Beyond that, backpressure stops the stream.
const MAX_UNREAD: usize = 64;

/// The responses of a `ProduceStream`.
pub(super) type Acknowledgements =
    Pin<Box<dyn Stream<Item = Result<v1::ProduceResponse, Status>> + Send>>;

/// The log that batches go to, and the limits on memory for those that wait.
#[derive(Debug)]
pub(super) struct AppendTarget {
    pub(super) log: LogHandle,
    pub(super) name: LogName,
    pub(super) logs: Arc<LogRegistry>,
    pub(super) limits: Arc<MessageLimits>,
}

/// Appends the batches of a stream, and acknowledges their records in order.
pub(super) fn stream(
    target: AppendTarget,
    batches: BatchStream,
    shutdown: Shutdown,
) -> Acknowledgements {
    let (results, mut unread) = mpsc::channel(MAX_UNREAD);
    tokio::spawn(append_all(target, batches, results, shutdown));
    let acknowledged = stream::poll_fn(move |context| unread.poll_recv(context));
    Box::pin(acknowledged.flat_map(|batch| match batch {
        Ok(appended) => {
            let offsets = appended.first_offset.0..=appended.last_offset.0;
            stream::iter(offsets).map(|offset| Ok(v1::ProduceResponse { offset })).left_stream()
        }
        Err(status) => stream::iter([Err(status)]).right_stream(),
    }))
}

/// Appends batches until the client is done or gone, a batch fails, or the server stops.
async fn append_all(
    target: AppendTarget,
    mut batches: BatchStream,
    results: mpsc::Sender<Result<Appended, Status>>,
    mut shutdown: Shutdown,
) {
    loop {
        let next = tokio::select! {
            biased;
            () = shutdown.requested() => NextBatch::End(Some(status(&ServiceError::closed()))),
            () = results.closed() => return,
            next = batches.next() => next,
        };
        let result = match next {
            NextBatch::Batch(batch) => {
                append(&target, batch, &mut batches).await.map_err(|error| status(&error))
            }
            NextBatch::End(None) => return,
            NextBatch::End(Some(status)) => Err(status),
        };
        if let Err(status) = result {
            let _ = results.send(Err(status)).await;
            return;
        }
        if results.send(result).await.is_err() {
            return;
        }
    }
}

/// Appends a batch, and gathers the next one meanwhile.
async fn append(
    target: &AppendTarget,
    batch: Batch,
    batches: &mut BatchStream,
) -> Result<Appended, ServiceError> {
    let append = Append::new(Records::Separate(batch), None);
    let n_bytes = append.size.memory_bytes + batches.held_back_bytes();
    let submitting = target.logs.submit(&target.name, &target.log, append, Ok::<_, Infallible>(()));
    let submitted = target.limits.submit(n_bytes, submitting).await;
    let mut pending = submitted.map_err(|SubmitError::Service(error)| error)?.pending;
    tokio::select! {
        biased;
        result = &mut pending => result,
        () = batches.gather(&target.limits.budget) => pending.await,
    }
}
