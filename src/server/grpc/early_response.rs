//! Rejects calls before their messages are decoded.

use std::time::Duration;

use axum::body::{Bytes, HttpBody};
use http_body_util::BodyExt;
use hyper::Request;
use tokio::time::timeout;

/// How much of a request is read before the response, and for how long. That is enough for one message.
const MAX_DISCARDED_BYTES: usize = 64 << 10;
const MAX_WAIT: Duration = Duration::from_millis(100);

/// Drains the request's message, then returns `response`. If the response comes before the request is complete, HTTP/2
/// resets the stream, and some clients, such as curl 7.88, then show no response at all.
pub(super) async fn respond_early<B, R>(request: Request<B>, response: R) -> R
where
    B: HttpBody<Data = Bytes> + Unpin,
{
    let mut body = request.into_body();
    let discard = async {
        let mut n_discarded = 0;
        while n_discarded < MAX_DISCARDED_BYTES
            && let Some(Ok(frame)) = body.frame().await
        {
            n_discarded += frame.data_ref().map_or(0, Bytes::len);
        }
    };
    // A client that sends for longer gets the response while it sends.
    let _ = timeout(MAX_WAIT, discard).await;
    response
}
