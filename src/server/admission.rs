//! Authenticates and authorizes requests, for HTTP and gRPC alike.
//!
//! The guard decides by the request's credentials. While records are being streamed, the permission is checked again,
//! and the stream ends when it is revoked.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, HttpBody};
use axum::response::Response;
use hyper::Request;
use hyper::body::{Frame, SizeHint};
use hyper::header::{AUTHORIZATION, HeaderMap};

use crate::security::{Credentials, Guard, Refusal, Subject, bearer_token};

pub(super) use crate::security::Action;

/// How often the permission for a stream is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Who may make a kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// Everybody who can connect. For probes.
    Open,
    /// Any authenticated caller.
    Known,
    /// Those with the permission for this action.
    Needs(Action),
}

impl Access {
    /// Whether such requests use the log, so that it has to be open.
    pub(super) const fn uses_log(self) -> bool {
        matches!(self, Access::Needs(Action::Produce | Action::Consume | Action::Admin))
    }
}

/// The client certificate that the TLS handshake has verified. An extension of each request.
#[derive(Clone, Debug)]
pub(super) struct Certificate {
    pub(super) subject: Arc<str>,
    /// When the certificate expires, in Unix seconds.
    pub(super) expires_at_s: u64,
}

/// Allows or rejects requests.
#[derive(Clone, Debug, Default)]
pub(super) struct Admission {
    /// `None` if everybody is allowed everything.
    guard: Option<Arc<Guard>>,
}

impl Admission {
    pub(super) fn by(guard: Option<Arc<Guard>>) -> Admission {
        Admission { guard: guard.filter(|guard| guard.demands_identity()) }
    }

    /// Whether callers have to authenticate.
    pub(super) const fn is_guarded(&self) -> bool {
        self.guard.is_some()
    }

    /// Checks the credentials of a request, and its caller's permission.
    pub(super) fn admit<B>(&self, access: Access, request: &Request<B>) -> Result<Caller, Refusal> {
        let Some(guard) = &self.guard else { return Ok(Caller::default()) };
        let certificate = request.extensions().get::<Certificate>();
        let credentials = Credentials {
            certificate: certificate.map(|certificate| &*certificate.subject),
            certificate_expires_at_s: certificate.map(|certificate| certificate.expires_at_s),
            bearer: bearer(request.headers()),
        };
        let action = match access {
            Access::Open => return Ok(Caller::default()),
            Access::Known => {
                let subject = guard.require_known(&credentials)?;
                return Ok(Caller { subject: Some(subject), lease: None });
            }
            Access::Needs(action) => action,
        };
        let subject = guard.require(&credentials, action)?;
        let (named, guard) = (Some(subject.clone()), Arc::clone(guard));
        let lease = Some(Lease { guard, subject, action, checked: Instant::now() });
        Ok(Caller { subject: named, lease })
    }
}

/// The bearer token of a request. One that can't be parsed becomes an empty token, which is invalid: otherwise the
/// caller's certificate would count instead.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    let mut fields = headers.get_all(AUTHORIZATION).iter();
    let first = fields.next()?;
    let token = bearer_token(first.as_bytes()).filter(|_| fields.next().is_none());
    Some(token.unwrap_or_default())
}

/// The caller of an admitted request.
#[derive(Debug, Default)]
pub(super) struct Caller {
    /// `None` if the request needs no credentials.
    subject: Option<Subject>,
    /// `None` if the request needs no permission.
    lease: Option<Lease>,
}

/// A permission that has to be renewed while a request is in flight.
#[derive(Clone, Debug)]
pub(super) struct Lease {
    guard: Arc<Guard>,
    subject: Subject,
    action: Action,
    checked: Instant,
}

impl Lease {
    /// Checks the permission again, unless the last check was within [`RECHECK_INTERVAL`].
    pub(super) fn renew(&mut self) -> Result<(), Refusal> {
        if self.checked.elapsed() < RECHECK_INTERVAL {
            return Ok(());
        }
        self.checked = Instant::now();
        self.guard.require_still(&self.subject, self.action)
    }
}

impl Caller {
    /// The permission to renew while the caller sends.
    pub(super) fn lease(&self) -> Option<Lease> {
        self.lease.clone()
    }

    /// Attaches the caller's name to the response. While records are being streamed, checks the permission again each
    /// second, and ends the body with `end(refusal)` when it is revoked. Responses to appends and to admin requests
    /// are never aborted: their callers must learn the outcome.
    pub(super) fn guard_response(self, mut response: Response, end: RejectionTrailers) -> Response {
        if let Some(subject) = self.subject {
            response.extensions_mut().insert(subject);
        }
        let is_read = |lease: &Lease| !matches!(lease.action, Action::Produce | Action::Admin);
        let Some(lease) = self.lease.filter(is_read) else { return response };
        response.map(|body| Body::new(LeasedBody { body, lease, end, is_over: false }))
    }
}

/// The name of the caller that a response is for, if its request needed credentials.
pub(super) fn subject_of(response: &Response) -> Option<&str> {
    response.extensions().get::<Subject>().and_then(Subject::name)
}

/// Makes the trailers that end a body after a rejection; without trailers, the body ends with an error.
pub(super) type RejectionTrailers = fn(&Refusal) -> Option<HeaderMap>;

/// A body that ends when its caller loses the permission to read it.
struct LeasedBody {
    body: Body,
    lease: Lease,
    end: RejectionTrailers,
    is_over: bool,
}

impl HttpBody for LeasedBody {
    type Data = Bytes;
    type Error = axum::BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::BoxError>>> {
        if self.is_over {
            return Poll::Ready(None);
        }
        let frame = std::task::ready!(Pin::new(&mut self.body).poll_frame(context));
        let has_data = matches!(&frame, Some(Ok(frame)) if frame.is_data());
        if has_data && let Err(refusal) = self.lease.renew() {
            self.is_over = true;
            // Drops the source of the records now, not when the client has read the end.
            self.body = Body::empty();
            return Poll::Ready(Some(match (self.end)(&refusal) {
                Some(trailers) => Ok(Frame::trailers(trailers)),
                None => Err(refusal.into()),
            }));
        }
        Poll::Ready(frame.map(|frame| frame.map_err(Into::into)))
    }

    fn is_end_stream(&self) -> bool {
        self.is_over || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::HeaderValue;

    use super::*;

    fn headers(values: &[&'static str]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(AUTHORIZATION, HeaderValue::from_static(value));
        }
        headers
    }

    #[test]
    fn only_a_single_bearer_token_is_valid() {
        assert_eq!(bearer(&headers(&[])), None);
        assert_eq!(bearer(&headers(&["Bearer abc"])), Some("abc"));
        assert_eq!(bearer(&headers(&["bearer abc"])), Some("abc"));
        for bad in [&["Basic abc"][..], &["abc"], &["Bearer a", "Bearer a"], &[""]] {
            assert_eq!(bearer(&headers(bad)), Some(""), "{bad:?}");
        }
    }
}
