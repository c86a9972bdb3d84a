//! Reads the bodies of requests, with limits on the length, the time, and the memory for all bodies together.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::header::EXPECT;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::request_error::RequestError;
use crate::server::ServerConfig;
use crate::server::limits::byte_budget::{ByteBudget, Reservation};
use crate::server::limits::permits::n_permits;

/// The limits, and the memory that all bodies share.
#[derive(Clone, Debug)]
pub(super) struct BodyLimits {
    /// The longest body, compressed or not.
    pub(super) max_bytes: u64,
    time: Duration,
    budget: ByteBudget,
    /// One permit for each processor.
    pub(super) decompressors: Arc<Semaphore>,
}

/// The body of a request of which only the head has been read.
pub(super) struct UnreadBody {
    body: Body,
    expects_continue: bool,
}

impl From<Request> for UnreadBody {
    fn from(request: Request) -> UnreadBody {
        UnreadBody {
            expects_continue: request.headers().contains_key(EXPECT),
            body: request.into_body(),
        }
    }
}

/// A whole body and the memory that it has reserved.
#[derive(Debug, Default)]
pub(super) struct RequestBody {
    pub(super) bytes: Bytes,
    reservation: Reservation,
}

impl RequestBody {
    /// The bytes, which keep their memory reserved.
    pub(super) fn into_bytes(self) -> Bytes {
        self.reservation.attach_to(self.bytes)
    }
}

impl BodyLimits {
    pub(super) fn new(config: &ServerConfig) -> BodyLimits {
        BodyLimits {
            max_bytes: config.max_body_bytes,
            time: config.body_read_timeout,
            budget: ByteBudget::new(config.max_bodies_bytes),
            decompressors: Arc::new(Semaphore::new(n_permits(1))),
        }
    }

    /// Reads the whole body of a request.
    pub(super) async fn read(
        &self,
        body: impl Into<UnreadBody>,
    ) -> Result<RequestBody, RequestError> {
        let body = body.into();
        if body.body.size_hint().lower() > self.max_bytes {
            let is_in_time = self.drain(body).await;
            let too_large = RequestError::BodyTooLarge { max: self.max_bytes };
            return Err(if is_in_time { too_large } else { RequestError::BodyTooSlow });
        }
        // Most bodies have arrived with their head, and need no timer.
        let mut collected = pin!(self.collect(body.body));
        if let Some(collected) = collected.as_mut().now_or_never() {
            return collected;
        }
        Box::pin(timeout(self.time, collected)).await.unwrap_or(Err(RequestError::BodyTooSlow))
    }

    /// Drains the body of a rejected request, then returns `error`.
    pub(super) async fn reject<E>(&self, body: impl Into<UnreadBody>, error: E) -> E {
        self.drain(body.into()).await;
        error
    }

    /// Returns whether that ended in time. A client that sends `Expect: 100-continue` gets the response at once, and
    /// sends no body.
    async fn drain(&self, UnreadBody { body, expects_continue }: UnreadBody) -> bool {
        expects_continue
            || Box::pin(timeout(self.time, discard(body, self.max_bytes))).await.is_ok()
    }

    async fn collect(&self, mut body: Body) -> Result<RequestBody, RequestError> {
        let mut held = RequestBody::default();
        let mut pieces = Pieces::default();
        while let Some(data) = next_data(&mut body).await {
            let data = data?;
            if (pieces.len() + data.len()) as u64 > self.max_bytes {
                drop(held);
                discard(body, self.max_bytes).await;
                return Err(RequestError::BodyTooLarge { max: self.max_bytes });
            }
            self.reserve(&mut held, data.len())?;
            pieces.add(data, body.size_hint().lower());
        }
        held.bytes = pieces.join();
        Ok(held)
    }

    /// Reserves more memory for a body: for its next bytes, or for what is made of it. A request that needs more than
    /// there is takes all of it, since a retry would never succeed.
    pub(super) fn reserve(
        &self,
        held: &mut RequestBody,
        n_bytes: usize,
    ) -> Result<(), RequestError> {
        self.budget.grow(&mut held.reservation, n_bytes).map_err(|_| RequestError::Busy)
    }
}

/// The parts of a body. Most bodies arrive in one part, which is used as it is; only others are copied.
#[derive(Debug, Default)]
struct Pieces {
    first: Bytes,
    joined: BytesMut,
}

/// The most memory to allocate for bytes that are announced and haven't arrived.
const MAX_ANNOUNCED_BYTES: u64 = 256 << 10;

impl Pieces {
    fn len(&self) -> usize {
        self.first.len() + self.joined.len()
    }

    fn add(&mut self, data: Bytes, announced_bytes: u64) {
        if self.len() == 0 {
            self.first = data;
            return;
        }
        if self.joined.is_empty() {
            let announced = announced_bytes.min(MAX_ANNOUNCED_BYTES) as usize;
            self.joined.reserve(self.first.len() + data.len() + announced);
            self.joined.extend_from_slice(&std::mem::take(&mut self.first));
        }
        self.joined.extend_from_slice(&data);
    }

    fn join(self) -> Bytes {
        if self.joined.is_empty() { self.first } else { self.joined.freeze() }
    }
}

/// Reads the next part of a body. Skips trailers.
async fn next_data(body: &mut Body) -> Option<Result<Bytes, RequestError>> {
    loop {
        match body.frame().await? {
            Ok(frame) => {
                if let Ok(data) = frame.into_data() {
                    return Some(Ok(data));
                }
            }
            Err(error) => {
                tracing::debug!(%error, "a request's body ended early");
                return Some(Err(RequestError::BodyBroken));
            }
        }
    }
}

/// Drains the rest of a body, up to a limit. Closing the connection at once would reset it, and the client would see
/// the reset instead of the response.
async fn discard(mut body: Body, max_bytes: u64) {
    let mut discarded = 0;
    while discarded <= max_bytes {
        let Some(Ok(data)) = next_data(&mut body).await else { return };
        discarded += data.len() as u64;
    }
}
