//! Limits the memory for all messages that clients send, and the time that a message may take to arrive.
//!
//! tonic limits the length of a single message. This limits the sum: a message reserves memory for its whole length as
//! soon as that is known. It keeps the memory until its call has a response, or in a stream until the next bytes are
//! read. If the budget is exhausted, the call fails with a retryable error.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Bytes, HttpBody};
use futures_util::future::FutureExt;
use hyper::Request;
use hyper::body::{Frame, SizeHint};
use tokio::time::{Sleep, sleep};
use tonic::Status;

use super::status::{of_denial, too_long, too_many_messages, too_slow};
use crate::locks::Mutex;
use crate::server::ServerConfig;
use crate::server::admission::RequiredAccess;
use crate::server::lease::Lease;
use crate::server::limits::byte_budget::{ByteBudget, Reservation};
use crate::service::ServiceError;

/// The length of the prefix of each message, which says whether it is compressed, and how long it is.
const PREFIX_BYTES: usize = 5;

/// The longest message of a method that needs no permission. Such messages reserve no memory.
pub(super) const MAX_UNRESERVED_BYTES: usize = 4 << 10;

/// The client-streaming methods. Their clients may send nothing for a long time.
const CLIENT_STREAMS: [&str; 4] = [
    "/log.v1.Log/ProduceStream",
    "/log.v1.Logs/ProduceStream",
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];

/// The limits, and the memory that all messages share.
#[derive(Debug)]
pub(super) struct MessageLimits {
    /// The longest message. tonic rejects a longer one as soon as it has read the prefix.
    max_bytes: usize,
    time: Duration,
    pub(super) budget: ByteBudget,
}

impl MessageLimits {
    pub(super) fn new(config: &ServerConfig, max_bytes: usize) -> MessageLimits {
        let budget = ByteBudget::new(config.max_bodies_bytes.max(2 * max_bytes as u64));
        MessageLimits { max_bytes, time: config.body_read_timeout, budget }
    }

    /// Applies the limits to the messages of a request. Their memory stays reserved until both values returned are
    /// dropped.
    ///
    /// `lease` ends a stream of requests when its caller loses the permission to send them.
    pub(super) fn apply<B>(
        self: &Arc<Self>,
        request: Request<B>,
        access: RequiredAccess,
        lease: Option<Lease>,
    ) -> (Request<LimitedBody<B>>, Arc<MessageMemory>) {
        let memory = Arc::new(MessageMemory::default());
        let is_stream = CLIENT_STREAMS.contains(&request.uri().path());
        let limited = |body| LimitedBody {
            body,
            limits: Arc::clone(self),
            memory: Arc::clone(&memory),
            needs_memory: matches!(access, RequiredAccess::Needs(_) | RequiredAccess::PerLog),
            lease: if is_stream { lease } else { None },
            state: FrameState::Prefix { bytes: [0; PREFIX_BYTES], n_bytes: 0 },
            message_bytes: 0,
            is_stream,
            deadline: None,
        };
        (request.map(limited), memory)
    }

    /// Waits until the log accepts a batch. If that takes a wait, for its queue or for a look at its newest record,
    /// `n_bytes` of memory are reserved meanwhile; from then on the batch counts in the log's own budget.
    ///
    /// # Errors
    /// The error of `submitting`; `busy` if there is no memory.
    pub(super) async fn submit<T, E: From<ServiceError>>(
        &self,
        n_bytes: u64,
        submitting: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let mut submitting = pin!(submitting);
        if let Some(submitted) = submitting.as_mut().now_or_never() {
            return submitted;
        }
        // On an error the batch is dropped, before the log has it.
        let _reservation = self.budget.try_reserve(self.budget.clamp(n_bytes))?;
        submitting.await
    }
}

/// The memory that the messages of one call have reserved.
pub(super) type MessageMemory = Mutex<Reservation>;

/// How much of the current message has arrived.
#[derive(Clone, Copy, Debug)]
enum FrameState {
    /// `n_bytes` of the prefix have arrived.
    Prefix { bytes: [u8; PREFIX_BYTES], n_bytes: usize },
    /// The prefix is complete, and `n_missing` bytes of the message are missing.
    Message { n_missing: usize },
    /// The only message of a call that isn't a stream has arrived.
    Complete,
}

/// The body of a request, with the limits applied.
#[derive(Debug)]
pub(super) struct LimitedBody<B> {
    body: B,
    limits: Arc<MessageLimits>,
    memory: Arc<MessageMemory>,
    state: FrameState,
    /// Whether messages reserve memory. Messages of methods that need no permission have to be short instead, so that
    /// callers without a permission can't use up the memory for the others.
    needs_memory: bool,
    lease: Option<Lease>,
    /// The memory reserved for the message that is arriving.
    message_bytes: usize,
    /// Whether the client may pause between messages. If not, the whole body has to arrive in time.
    is_stream: bool,
    /// Runs while bytes are due. Boxed, so that this type is `Unpin`.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl<B> LimitedBody<B> {
    /// Follows the messages in `data`, and reserves memory for each of them that has a part in it.
    fn reserve(&mut self, mut data: &[u8]) -> Result<(), Status> {
        let mut n_bytes = self.message_bytes;
        let mut has_compressed = false;
        while !data.is_empty() {
            match &mut self.state {
                // tonic would drop the further messages, and report a success.
                FrameState::Complete => return Err(too_many_messages()),
                FrameState::Prefix { bytes, n_bytes: n_arrived } => {
                    let n = data.len().min(PREFIX_BYTES - *n_arrived);
                    bytes[*n_arrived..*n_arrived + n].copy_from_slice(&data[..n]);
                    *n_arrived += n;
                    data = &data[n..];
                    if *n_arrived == PREFIX_BYTES {
                        let [is_compressed, length @ ..] = *bytes;
                        let n_missing = u32::from_be_bytes(length) as usize;
                        if !self.needs_memory && n_missing > MAX_UNRESERVED_BYTES {
                            return Err(too_long(n_missing, MAX_UNRESERVED_BYTES));
                        }
                        self.message_bytes = n_missing.min(self.limits.max_bytes);
                        n_bytes += self.message_bytes;
                        has_compressed |= is_compressed != 0;
                        self.enter(n_missing);
                    }
                }
                FrameState::Message { n_missing } => {
                    let n = data.len().min(*n_missing);
                    let n_missing = *n_missing - n;
                    data = &data[n..];
                    self.enter(n_missing);
                }
            }
        }

        if !self.needs_memory {
            return Ok(());
        }
        // The length of a compressed message doesn't tell its length after decompression, so this assumes the longest.
        // tonic decompresses one message at a time.
        let decompressed = if has_compressed { self.limits.max_bytes } else { 0 };
        Ok(self.limits.budget.resize(&mut self.memory.lock(), n_bytes + decompressed)?)
    }

    /// Continues with the rest of a message, or with what follows it if there is no rest.
    fn enter(&mut self, n_missing: usize) {
        if n_missing > 0 {
            self.state = FrameState::Message { n_missing };
            return;
        }
        self.message_bytes = 0;
        if self.is_stream {
            self.state = FrameState::Prefix { bytes: [0; PREFIX_BYTES], n_bytes: 0 };
            self.deadline = None;
        } else {
            self.state = FrameState::Complete;
        }
    }

    fn may_be_silent(&self) -> bool {
        matches!(self.state, FrameState::Prefix { n_bytes: 0, .. }) && self.is_stream
    }

    /// Called when no bytes have arrived. Returns an error if they are late, or the caller's session is revoked.
    fn wait(&mut self, context: &mut Context<'_>) -> Poll<Status> {
        if let Some(lease) = &mut self.lease
            && let Poll::Ready(rejection) = lease.poll_revoked(context)
        {
            return Poll::Ready(of_denial(&rejection));
        }
        if self.may_be_silent() {
            return Poll::Pending;
        }
        let time = self.limits.time;
        let deadline = self.deadline.get_or_insert_with(|| Box::pin(sleep(time)));
        ready!(deadline.as_mut().poll(context));
        Poll::Ready(too_slow(time))
    }
}

impl<B> HttpBody for LimitedBody<B>
where
    B: HttpBody<Data = Bytes, Error: Into<axum::BoxError>> + Unpin,
{
    type Data = Bytes;
    type Error = axum::BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::BoxError>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
            return self.wait(context).map(|late| Some(Err(late.into())));
        };
        let Some(frame) = frame.transpose().map_err(Into::into)? else {
            return Poll::Ready(None);
        };
        // An empty frame only marks the end of the body.
        if let Some(data) = frame.data_ref().filter(|data| !data.is_empty()) {
            self.reserve(data)?;
            if let Some(lease) = &mut self.lease {
                // Only a status keeps its code in the boxed error of a body.
                lease.renew().map_err(Status::from)?;
            }
        }
        Poll::Ready(Some(Ok(frame)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests;
