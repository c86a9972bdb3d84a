//! Authenticates and authorizes requests, for all protocols alike.
//!
//! The guard decides by the request's credentials. While records are being streamed, the permission is checked again,
//! and the stream ends when it is revoked.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, HttpBody};
use axum::response::Response;
use hyper::body::{Frame, SizeHint};
use hyper::header::{AUTHORIZATION, HeaderMap};

use crate::log::{CatalogError, LogError, LogName};
use crate::security::{Credentials, Guard, Refusal, Subject, bearer_token, object_of};
use crate::service::{GroupAccess, ServiceError};

pub(super) use crate::security::Action;

/// How often the permission for a stream is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

const LOG_ACTIONS: [Action; 3] = [Action::Produce, Action::Consume, Action::Admin];

/// Who may make a kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// Everybody who can connect. For probes.
    Open,
    /// Any authenticated caller.
    Known,
    /// Any authenticated caller, whose permissions the handler checks for each log that the request names.
    PerLog,
    /// Callers with the permission for this action.
    Needs(Action),
}

impl Access {
    /// Whether such requests use the log, so that it has to be open.
    pub(super) const fn uses_log(self) -> bool {
        matches!(self, Access::Needs(Action::Produce | Action::Consume | Action::Admin))
    }
}

/// The client certificate that the TLS handshake has verified.
#[derive(Clone, Debug)]
pub(super) struct Certificate {
    pub(super) subject: Arc<str>,
    /// When the certificate expires, in Unix seconds.
    pub(super) expires_at_s: u64,
}

/// Why a request isn't admitted.
#[derive(Debug)]
pub(super) enum Denial {
    Refused(Refusal),
    /// The log that it names can't exist.
    BadName(ServiceError),
}

impl From<Refusal> for Denial {
    fn from(refusal: Refusal) -> Denial {
        Denial::Refused(refusal)
    }
}

/// Allows or rejects requests.
#[derive(Clone, Debug, Default)]
pub(super) struct Admission {
    guard: Option<Arc<Guard>>,
}

impl Admission {
    pub(super) const fn by(guard: Option<Arc<Guard>>) -> Admission {
        Admission { guard }
    }

    /// `None` if everybody is allowed everything.
    fn active_guard(&self) -> Option<&Arc<Guard>> {
        self.guard.as_ref().filter(|guard| guard.demands_identity())
    }

    /// Whether callers have to authenticate.
    pub(super) fn is_guarded(&self) -> bool {
        self.active_guard().is_some()
    }

    /// Checks the credentials of a request, and its caller's permission on the log that it names; `None` names the
    /// default log. Whether that log exists is for those with the permission to find out.
    pub(super) fn admit(
        &self,
        access: Access,
        log: Option<&str>,
        certificate: Option<&Certificate>,
        headers: &HeaderMap,
    ) -> Result<Caller, Denial> {
        let action = if let Access::Needs(action) = access { Some(action) } else { None };
        let mut caller = Caller::default();
        if self.is_guarded() && access != Access::Open {
            caller = self.authenticate(certificate, bearer(headers), action)?;
        }
        if let Some(log) = log {
            caller.log = self.log_name(log).map_err(Denial::BadName)?;
        }
        if let Some(action) = action {
            caller.require(&caller.log, action)?;
            caller.action = Some(action);
        }
        Ok(caller)
    }

    /// Checks credentials. The action is for the log of rejections.
    pub(super) fn authenticate(
        &self,
        certificate: Option<&Certificate>,
        bearer: Option<&str>,
        action: Option<Action>,
    ) -> Result<Caller, Refusal> {
        let Some(guard) = self.active_guard() else { return Ok(Caller::default()) };
        let credentials = Credentials {
            certificate: certificate.map(|certificate| &*certificate.subject),
            certificate_expires_at_s: certificate.map(|certificate| certificate.expires_at_s),
            bearer,
        };
        let identity = Some((Arc::clone(guard), guard.require_known_for(&credentials, action)?));
        Ok(Caller { identity, ..Caller::default() })
    }

    /// Checks the name of a log. The ACL couldn't tell a named log from the default one if both had the same name.
    pub(super) fn log_name(&self, name: &str) -> Result<LogName, ServiceError> {
        let checked = match &self.guard {
            Some(guard) if name.split('~').next() == Some(guard.log_name()) => {
                Err(CatalogError::bad_log_name(
                    name,
                    "the server's --log-name reserves it for the default log in the ACL",
                ))
            }
            _ => LogName::new(name),
        };
        Ok(checked.map_err(LogError::from)?)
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

/// The caller of an admitted request, and the log that it names.
#[derive(Clone, Debug, Default)]
pub(super) struct Caller {
    /// `None` if the request needs no credentials.
    identity: Option<(Arc<Guard>, Subject)>,
    pub(super) log: LogName,
    /// `None` if the request needs no permission.
    action: Option<Action>,
}

/// A permission that has to be renewed while a request is in flight.
#[derive(Clone, Debug)]
pub(super) struct Lease {
    caller: Caller,
    checked: Instant,
}

impl Lease {
    /// Checks the permission again, unless the last check was within [`RECHECK_INTERVAL`].
    pub(super) fn renew(&mut self) -> Result<(), Refusal> {
        let Caller { identity: Some((guard, subject)), log, action: Some(action) } = &self.caller
        else {
            return Ok(());
        };
        if self.checked.elapsed() < RECHECK_INTERVAL {
            return Ok(());
        }
        self.checked = Instant::now();
        guard.require_still_for(subject, object(guard, log), *action)
    }
}

/// The name of a log in the ACL.
fn object<'a>(guard: &'a Guard, log: &'a LogName) -> &'a str {
    object_of(log.as_str(), guard.log_name())
}

impl Caller {
    pub(super) const fn has_identity(&self) -> bool {
        self.identity.is_some()
    }

    /// Whether it has no credentials and names no log.
    pub(super) fn is_plain(&self) -> bool {
        self.identity.is_none() && self.log.is_default()
    }

    /// The name that the ids of its producers belong to; empty without credentials.
    pub(super) fn name(&self) -> &str {
        self.identity.as_ref().and_then(|(_, subject)| subject.name()).unwrap_or_default()
    }

    /// Checks a permission on any log.
    pub(super) fn require(&self, log: &LogName, action: Action) -> Result<(), Refusal> {
        let Some((guard, subject)) = &self.identity else { return Ok(()) };
        guard.require_allowed(subject, object(guard, log), action)
    }

    /// Whether the caller has a permission on a log. A denial is neither counted nor logged.
    pub(super) fn may(&self, log: &LogName, action: Action) -> bool {
        let Some((guard, subject)) = &self.identity else { return true };
        guard.allows(subject, object(guard, log), action)
    }

    /// Checks the permission to use a consumer group.
    pub(super) fn require_group(&self, group: &str) -> Result<(), Refusal> {
        let Some((guard, subject)) = &self.identity else { return Ok(()) };
        guard.require_allowed(subject, &format!("group:{group}"), Action::Consume)
    }

    /// Like [`Caller::require_group`], for a list.
    pub(super) fn may_see_group(&self, group: &str) -> bool {
        let Some((guard, subject)) = &self.identity else { return true };
        guard.allows(subject, &format!("group:{group}"), Action::Consume)
    }

    /// When its credentials expire, in Unix seconds.
    pub(super) fn expires_at_s(&self) -> Option<u64> {
        let Some((_, Subject::Named { expires_at_s, .. })) = &self.identity else { return None };
        *expires_at_s
    }

    /// Whether the caller has any permission on a log, and so may know of it.
    pub(super) fn may_see(&self, log: &LogName) -> bool {
        LOG_ACTIONS.into_iter().any(|action| self.may(log, action))
    }

    /// Like [`Caller::may_see`], but a denial is counted and logged.
    pub(super) fn require_any(&self, log: &LogName) -> Result<(), Refusal> {
        if self.may_see(log) { Ok(()) } else { self.require(log, Action::Consume) }
    }

    /// The names of the actions that the caller is allowed on a log.
    pub(super) fn permissions(&self, log: &LogName) -> Vec<String> {
        let allowed = LOG_ACTIONS.into_iter().filter(|action| self.may(log, *action));
        allowed.map(|action| action.to_string()).collect()
    }

    /// The permission to renew while the caller sends.
    pub(super) fn lease(&self) -> Option<Lease> {
        let needs_one = self.identity.is_some() && self.action.is_some();
        needs_one.then(|| Lease { caller: self.clone(), checked: Instant::now() })
    }

    /// Attaches the caller's name to the response. While records are being streamed, checks the permission again each
    /// second, and ends the body with `end(refusal)` when it is revoked. Responses to appends and to admin requests
    /// are never aborted: their callers must learn the outcome.
    pub(super) fn guard_response(self, mut response: Response, end: RejectionTrailers) -> Response {
        let is_read = !matches!(self.action, Some(Action::Produce | Action::Admin));
        let lease = is_read.then(|| self.lease()).flatten();
        if let Some((_, subject)) = self.identity {
            response.extensions_mut().insert(subject);
        }
        let Some(lease) = lease else { return response };
        response.map(|body| Body::new(LeasedBody { body, lease, end, is_over: false }))
    }
}

impl GroupAccess for Caller {
    fn may_use_group(&self, group: &str) -> bool {
        self.may_see_group(group)
    }

    fn may_consume(&self, topic: &LogName) -> bool {
        self.may(topic, Action::Consume)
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
