//! Ends streams whose caller may no longer use them.
//!
//! The ACL and the expiry of credentials are checked again each second, while data flows. The removal of a user or of
//! a token's key also ends a stream that is idle.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, HttpBody};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::HeaderMap;
use hyper::body::{Frame, SizeHint};

use crate::log::LogName;
use crate::security::{AccessError, Guard, Identity, LoginError, Need, Resource, Session};

/// How often the permission for a stream is checked again.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A permission that has to be renewed while a request is in flight.
pub(super) struct Lease {
    guard: Arc<Guard>,
    identity: Arc<Identity>,
    /// `None` if the caller's login can't be revoked.
    session: Option<Session>,
    /// `None` if the request needs no permission on one log.
    permission: Option<(LogName, Need)>,
    checked: Instant,
    /// Completes when the session is revoked. It is only made for a stream that has to wait.
    revocation: Option<BoxFuture<'static, LoginError>>,
}

impl Lease {
    pub(super) fn new(
        (guard, identity): (Arc<Guard>, Arc<Identity>),
        session: Option<Session>,
        permission: Option<(LogName, Need)>,
    ) -> Lease {
        Lease { guard, identity, session, permission, checked: Instant::now(), revocation: None }
    }

    /// Checks the session. Also checks the permission, unless its last check was within [`RECHECK_INTERVAL`].
    pub(super) fn renew(&mut self) -> Result<(), AccessError> {
        if let Some(Err(reason)) = self.session.as_ref().map(Session::check) {
            return Err(self.guard.reject_ended(&self.identity.subject, reason));
        }
        let Some((log, need)) = &self.permission else { return Ok(()) };
        if self.checked.elapsed() < RECHECK_INTERVAL {
            return Ok(());
        }
        self.checked = Instant::now();
        self.guard.require_still_for(&self.identity, Resource::Log(log), *need)
    }

    /// Is ready once the session is revoked. A stream calls this while it has nothing else to do.
    pub(super) fn poll_revoked(&mut self, context: &mut Context<'_>) -> Poll<AccessError> {
        let Some(session) = &self.session else { return Poll::Pending };
        let revocation = self.revocation.get_or_insert_with(|| {
            let session = session.clone();
            async move { session.ended().await }.boxed()
        });
        let reason = ready!(revocation.poll_unpin(context));
        // A future that has completed must not be polled again.
        self.revocation = None;
        Poll::Ready(self.guard.reject_ended(&self.identity.subject, reason))
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Lease").field(&self.identity.subject).field(&self.permission).finish()
    }
}

/// Makes the trailers that end a body after a rejection; without trailers, the body ends with an error.
pub(super) type RejectionTrailers = fn(&AccessError) -> Option<HeaderMap>;

/// A body that ends when its caller loses the permission to read it.
pub(super) struct LeasedBody {
    body: Body,
    lease: Lease,
    end: RejectionTrailers,
    /// False until the body has had to wait, or has yielded a frame. A response that is ready in one piece is always
    /// delivered, because it may be the outcome of a change that was made.
    is_stream: bool,
    is_over: bool,
}

impl LeasedBody {
    pub(super) const fn new(body: Body, lease: Lease, end: RejectionTrailers) -> LeasedBody {
        LeasedBody { body, lease, end, is_stream: false, is_over: false }
    }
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
        let was_stream = std::mem::replace(&mut self.is_stream, true);
        let rejection = match Pin::new(&mut self.body).poll_frame(context) {
            Poll::Pending => ready!(self.lease.poll_revoked(context)),
            Poll::Ready(frame) => {
                let has_data = matches!(&frame, Some(Ok(frame)) if frame.is_data());
                match if has_data && was_stream { self.lease.renew() } else { Ok(()) } {
                    Ok(()) => return Poll::Ready(frame.map(|frame| frame.map_err(Into::into))),
                    Err(rejection) => rejection,
                }
            }
        };
        self.is_over = true;
        // Drops the source of the records now, not when the client has read the end.
        self.body = Body::empty();
        Poll::Ready(Some(match (self.end)(&rejection) {
            Some(trailers) => Ok(Frame::trailers(trailers)),
            None => Err(rejection.into()),
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.is_over || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
