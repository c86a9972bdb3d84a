//! Limits the calls of one connection that may last for ever: followers of the log, streams of appends, watches of the
//! health.
//!
//! HTTP/2 limits the calls that a client may have at a time. A further call waits in the client, where the server can't
//! see it. If calls that never end could use up that limit, every other call of the connection would wait for ever. So
//! HTTP/2 allows more calls than may last, and a long call too many is refused.

use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Code, Request, Status};

use super::status::with_code;

/// The number of calls that a connection may have in addition to long ones.
pub(in crate::server) const N_SHORT_CALLS: u32 = 128;

/// The long calls of one connection. An extension of its requests.
#[derive(Clone, Debug)]
pub(in crate::server) struct LongCalls {
    free: Arc<Semaphore>,
    max: u32,
}

/// A call that may last for ever. It counts until this is dropped.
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
            return Err(with_code(Code::ResourceExhausted, "too_many_streams", &message, hint));
        };
        Ok(LongCall { _permit: Some(permit) })
    }

    /// Wraps the answer to the call, which counts until the answer is dropped.
    pub(super) fn track<S: Stream>(self, stream: S) -> impl Stream<Item = S::Item> {
        stream.map(move |item| {
            let _ = &self;
            item
        })
    }
}
