//! Limits the long-lived streams of one connection: tailing readers, append streams and health watches.
//!
//! HTTP/2 limits a client's concurrent streams. A further call waits in the client, where the server can't see it. If
//! long-lived streams could use up that limit, every other call of the connection would starve. So the HTTP/2 limit is
//! higher than this one, and a long-lived stream over this one is rejected.

use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Request, Status};

use super::status::with_code;
use crate::error::StableCode;

/// The number of calls that a connection may have in addition to long ones.
pub(in crate::server) const N_SHORT_CALLS: u32 = 128;

/// The long calls of one connection. An extension of its requests.
#[derive(Clone, Debug)]
pub(in crate::server) struct LongCalls {
    free: Arc<Semaphore>,
    max: u32,
}

/// A long-lived call. It counts until this is dropped.
#[derive(Debug)]
pub(super) struct LongCall {
    _permit: Option<OwnedSemaphorePermit>,
}

impl LongCalls {
    pub(in crate::server) fn new(max: u32) -> LongCalls {
        LongCalls { free: Arc::new(Semaphore::new(max as usize)), max }
    }
}

impl LongCall {
    /// Counts the call of `request` among the long ones of its connection.
    ///
    /// # Errors
    /// The connection has too many already.
    pub(super) fn of<T>(request: &Request<T>) -> Result<LongCall, Status> {
        let Some(LongCalls { free, max }) = request.extensions().get() else {
            return Ok(LongCall { _permit: None });
        };
        let Ok(permit) = Arc::clone(free).try_acquire_owned() else {
            let message =
                format!("this connection has {max} open streams already, which is the limit");
            let hint =
                "end one, open another channel, or start the server with a larger --max-streams";
            return Err(with_code(&StableCode::TooManyStreams, &message, hint));
        };
        Ok(LongCall { _permit: Some(permit) })
    }

    /// Wraps the call's response stream, so that the call counts until the stream is dropped.
    pub(super) fn track<S: Stream>(self, stream: S) -> impl Stream<Item = S::Item> {
        stream.map(move |item| {
            let _ = &self;
            item
        })
    }
}
