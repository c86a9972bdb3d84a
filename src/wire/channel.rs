//! The channel that clients and peers make calls on. It adds to tonic's that short frames are merged, and that what a
//! proxy sends in place of a response becomes a status: tonic would decode an error page as a message.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::body::Frame;
use hyper::header::{CONTENT_TYPE, HeaderName};
use hyper::{Request, Response, StatusCode};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::{BoxError, Service};

use super::coalesce::{CoalescedBody, Coalescer};

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");

/// Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Channel {
    calls: tonic::transport::Channel,
    coalescer: Coalescer,
}

impl Channel {
    /// `coalescer` is the one that wraps the connections of `calls`.
    pub(crate) const fn new(calls: tonic::transport::Channel, coalescer: Coalescer) -> Channel {
        Channel { calls, coalescer }
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<ResponseBody>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.calls.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let response = self.calls.call(request);
        let coalescer = self.coalescer.clone();
        Box::pin(async move {
            let (mut head, body) = response.await?.into_parts();
            let body = coalescer.body(&mut head.headers, body);
            let has_status = head.headers.contains_key(GRPC_STATUS);
            let content_type = head.headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
            let is_grpc = content_type.is_some_and(|value| value.starts_with(b"application/grpc"));
            if has_status || (is_grpc && head.status == StatusCode::OK) {
                Ok(Response::from_parts(head, ResponseBody { body, has_status }))
            } else {
                Err(status_of(head.status).into())
            }
        })
    }
}

/// Follows gRPC's mapping of HTTP statuses, and adds 413.
fn status_of(http: StatusCode) -> Status {
    let (code, meaning) = match http.as_u16() {
        502..=504 => (Code::Unavailable, "it gets no response from the server behind it"),
        429 => (Code::Unavailable, "it limits the rate of calls"),
        413 => (Code::ResourceExhausted, "raise its limit on the size of requests"),
        401 => (Code::Unauthenticated, "it demands credentials of its own"),
        403 => (Code::PermissionDenied, "it doesn't admit this client"),
        404 => (Code::Unimplemented, "it has no route for gRPC"),
        _ => (Code::Unknown, "check that it forwards gRPC over HTTP/2"),
    };
    Status::new(code, format!("a proxy or web server responded with HTTP {http}: {meaning}"))
}

/// The body of a response. If it ends without a status, a proxy has lost its server.
#[derive(Debug, Default)]
pub(crate) struct ResponseBody {
    body: CoalescedBody<Body>,
    has_status: bool,
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let is_end = match &frame {
            Some(Ok(frame)) => frame.trailers_ref().is_some_and(|trailers| {
                self.has_status |= trailers.contains_key(GRPC_STATUS);
                true
            }),
            Some(Err(_)) => false,
            None => true,
        };
        if is_end && !self.has_status {
            self.has_status = true;
            return Poll::Ready(Some(Err(Status::unavailable("the response was cut off"))));
        }
        Poll::Ready(frame)
    }
}
