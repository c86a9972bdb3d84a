//! The HTTP client below the crate `object_store`. It ends a transfer only if that makes no progress, and has the crate
//! repeat every request whose connection is lost.
//!
//! All our requests are safe to repeat. A conditional write may then fail because its first attempt has succeeded, which
//! `client.rs` finds out by reading the object.

use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService, ReqwestConnector,
};
use object_store::{ClientOptions, PutPayload};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// How long a server may be silent.
const MAX_SILENCE: Duration = Duration::from_secs(30);

/// The end of an upload leaves the sockets' buffers unobserved. It gets the time that buffers of this size need at this
/// number of bytes a second.
const MAX_BUFFERED_BYTES: u64 = 8 << 20;
const MIN_DRAIN_RATE: u64 = 16 << 10;

/// An upload is handed over in parts of this size, so that the HTTP library takes it only as fast as the socket does.
const PART_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Connector;

#[derive(Debug)]
struct Transport(HttpClient);

/// The body of a request. The HTTP library drops it once the socket has taken all of it, and that closes the channel.
struct Outgoing {
    bytes: Bytes,
    _unsent: oneshot::Sender<()>,
}

impl AsRef<[u8]> for Outgoing {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Transport(ReqwestConnector::default().connect(options)?)))
    }
}

#[tonic::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_download = request.method() == hyper::Method::GET && request.uri().query().is_none();
        let response = self.send(request).await?.map(with_timeout);
        if is_download && response.status().is_success() {
            return Ok(response);
        }
        // The crate continues a download that breaks off, but no other response. So those are read here.
        let (head, body) = response.into_parts();
        Ok(HttpResponse::from_parts(head, body.bytes().await?.into()))
    }
}

impl Transport {
    /// Sends a request, and waits for the head of its response.
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, mut body) = request.into_parts();
        let n_bytes = body.content_length() as u64;
        let mut sent = None;
        if n_bytes > PART_BYTES as u64 {
            let (sender, receiver) = oneshot::channel();
            let bytes = body.collect().await?.to_bytes();
            body = in_parts(&Bytes::from_owner(Outgoing { bytes, _unsent: sender }));
            sent = Some(receiver);
        }
        let limit =
            MAX_SILENCE + Duration::from_secs(n_bytes.min(MAX_BUFFERED_BYTES) / MIN_DRAIN_RATE);
        let silence = async {
            // Until then, Linux ends an upload that is stuck for 30 s, since the HTTP library sets TCP_USER_TIMEOUT.
            if let Some(sent) = sent {
                let _ = sent.await;
            }
            sleep(limit).await;
        };
        tokio::select! {
            biased;
            response = self.0.execute(HttpRequest::from_parts(head, body)) => response.map_err(as_repeatable),
            () = silence => Err(no_response(limit)),
        }
    }
}

fn in_parts(bytes: &Bytes) -> HttpRequestBody {
    PutPayload::from_iter(bytes.chunks(PART_BYTES).map(|part| bytes.slice_ref(part))).into()
}

/// A body that fails if its next bytes don't arrive in time.
fn with_timeout(body: HttpResponseBody) -> HttpResponseBody {
    let frames = stream::try_unfold(body, |mut body| async move {
        match timeout(MAX_SILENCE, body.frame()).await {
            Ok(Some(Ok(frame))) => Ok(Some((frame, body))),
            Ok(Some(Err(error))) => Err(as_repeatable(error)),
            Ok(None) => Ok(None),
            Err(_) => Err(no_response(MAX_SILENCE)),
        }
    });
    HttpResponseBody::new(StreamBody::new(frames))
}

/// Gives a lost connection the kind of error after which the crate repeats any request.
fn as_repeatable(error: HttpError) -> HttpError {
    match error.kind() {
        HttpErrorKind::Interrupted | HttpErrorKind::Decode | HttpErrorKind::Unknown => {
            HttpError::new(HttpErrorKind::Request, error)
        }
        _ => error,
    }
}

/// The crate repeats no request after this kind of error, so a server that hangs is reported soon.
fn no_response(limit: Duration) -> HttpError {
    let cause = format!("there was no response within {} s", limit.as_secs());
    HttpError::new_boxed(HttpErrorKind::Unknown, cause.into())
}
