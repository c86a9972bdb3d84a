//! Keepalive responses on the streams between nodes.
//!
//! On a slow link an HTTP/2 ping queues behind a large request and times out, which would cancel a transfer that makes
//! progress. So the receiver sends an empty response whenever it has had none to send for a while. A caller that
//! receives them sends no pings, and knows that its peer is alive.

use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt, stream};
use tokio::time::timeout;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status};

const METADATA_KEY: &str = "proglog-keepalive";

/// Well below the interval of pings.
const INTERVAL: Duration = Duration::from_secs(2);

/// A request that asks for keepalive responses. A node of version 0.1.9 sends none otherwise.
pub(crate) fn request<T>(messages: T) -> Request<T> {
    let mut request = Request::new(messages);
    request.metadata_mut().insert(METADATA_KEY, MetadataValue::from_static("true"));
    request
}

/// Responds with a stream, and fills its pauses with keepalive responses.
pub(crate) fn respond<T: Default + Send + 'static>(
    responses: impl Stream<Item = Result<T, Status>> + Send + 'static,
) -> Response<BoxStream<'static, Result<T, Status>>> {
    let filled = stream::unfold(responses.boxed(), |mut responses| async move {
        let next = timeout(INTERVAL, responses.next()).await;
        Some((next.unwrap_or_else(|_| Some(Ok(T::default())))?, responses))
    });
    Response::new(filled.boxed())
}

/// No other response is empty.
pub(crate) fn is_keepalive<T: Default + PartialEq>(response: &T) -> bool {
    *response == T::default()
}
