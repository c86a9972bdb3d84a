//! Authenticates a request and checks the permission that its route needs, for all protocols alike.
//!
//! The guard decides by the request's credentials. The result is a [`Caller`], which handlers ask about all else.

pub(super) mod request_login;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use hyper::Request;
use hyper::header::{AUTHORIZATION, HeaderMap};

use super::caller::Caller;
use crate::log::{CatalogError, LogName};
use crate::security::tls::CertificateSubject;
use crate::security::{
    ANONYMOUS, AccessError, CredentialKind, Credentials, Guard, Identity, Login, LoginAttempt,
    LoginError, Session, Subject, UsableAccess, Users, bearer_token,
};
use crate::service::ServiceError;

pub(super) use crate::security::{Action, Need};

/// Who may make a kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequiredAccess {
    /// Everybody who can connect. For probes.
    Open,
    /// Any authenticated caller.
    Known,
    /// Any authenticated caller, whose permissions the handler checks for each log that the request names.
    PerLog,
    /// Callers with the permission for this need, on the log that the request names.
    Needs(Need),
}

impl RequiredAccess {
    /// Whether such requests use the log, so that it has to be open.
    pub(super) const fn uses_log(self) -> bool {
        matches!(self, RequiredAccess::Needs(need) if !matches!(need.action(), Action::Metrics))
    }
}

/// What a connection tells about its client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Remote<'a> {
    pub(super) protocol: &'static str,
    pub(super) address: Option<SocketAddr>,
    pub(super) certificate: Option<&'a CertificateSubject>,
}

impl Remote<'_> {
    const fn attempt(self, action: Option<Action>) -> LoginAttempt<'static> {
        LoginAttempt { protocol: Some(self.protocol), client: self.address, action, user: None }
    }

    fn identity(self, subject: Subject, is_stored: bool) -> Arc<Identity> {
        Arc::new(Identity {
            subject,
            is_stored,
            certificate_name: self.certificate.map(|it| Arc::clone(&it.whole_name)),
            host: self.address.map(|address| address.ip()),
            lacked_trust: AtomicBool::new(false),
            verdicts: Default::default(),
        })
    }
}

/// Why a request isn't admitted.
#[derive(Debug)]
pub(super) enum Denial {
    Refused(AccessError),
    /// The log that it names can't exist.
    BadName(ServiceError),
    /// The request's password wasn't checked, because the queue for hashing passwords is full.
    Busy,
}

impl From<AccessError> for Denial {
    fn from(refusal: AccessError) -> Denial {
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
    pub(super) fn active_guard(&self) -> Option<&Arc<Guard>> {
        self.guard.as_ref().filter(|guard| guard.demands_identity())
    }

    /// Whether callers have to authenticate.
    pub(super) fn is_guarded(&self) -> bool {
        self.active_guard().is_some()
    }

    pub(super) fn users(&self) -> Option<&Users> {
        self.guard.as_ref()?.passwords().users
    }

    pub(super) fn has_acl(&self) -> bool {
        self.guard.as_ref().is_some_and(|guard| guard.has_acl())
    }

    /// Whether the server runs with `--stored-access`.
    pub(super) fn has_stored_access(&self) -> bool {
        self.guard.as_ref().is_some_and(|guard| guard.access_trust().is_some())
    }

    /// Whether the server has `--stored-access`, but can't confirm that what it has stored is current.
    pub(super) fn lacks_trust(&self) -> bool {
        self.guard.as_ref().is_some_and(|guard| matches!(guard.stored(), UsableAccess::Untrusted))
    }

    /// Checks the credentials of a request, and its caller's permission on the log that it names; `None` names the
    /// default log. Whether that log exists is for those with the permission to find out. A password counts
    /// only if `request_login` has attached the result of its check to the request.
    pub(super) fn admit<B>(
        &self,
        access: RequiredAccess,
        log: Option<&str>,
        remote: Remote<'_>,
        request: &Request<B>,
    ) -> Result<Caller, Denial> {
        let need = if let RequiredAccess::Needs(need) = access { Some(need) } else { None };
        let action = need.map(Need::action);
        let mut caller = Caller::default();
        if self.is_guarded() && access != RequiredAccess::Open {
            caller = match request.extensions().get() {
                Some(login) => self.log_in(remote, login, action)?,
                None => self.authenticate(remote, bearer(request.headers()), action)?,
            };
        }
        if let Some(log) = log {
            caller.log = self.log_name(log).map_err(Denial::BadName)?;
        }
        if let Some(need) = need {
            caller.require(&caller.log, need)?;
            caller.need = Some(need);
        }
        Ok(caller)
    }

    /// Checks credentials. The action is for the log of rejections.
    pub(super) fn authenticate(
        &self,
        remote: Remote<'_>,
        bearer: Option<&str>,
        action: Option<Action>,
    ) -> Result<Caller, AccessError> {
        let Some(guard) = self.active_guard() else { return Ok(Caller::default()) };
        let sent = match (bearer, remote.certificate) {
            (Some(_), _) => CredentialKind::Token,
            (None, Some(_)) => CredentialKind::Certificate,
            (None, None) => CredentialKind::Missing,
        };
        let (subject, session) = guard
            .require_known(&credentials(remote.certificate, bearer), remote.attempt(action))
            .map_err(|_| AccessError::Unauthenticated(sent))?;
        let identity = Some((Arc::clone(guard), remote.identity(subject, false)));
        Ok(Caller { identity, session, ..Caller::default() })
    }

    /// The caller on a Kafka listener without logins. The ACL applies to it as to any other.
    pub(super) fn anonymous(&self, remote: Remote<'_>) -> Caller {
        let subject = Subject::Named { name: ANONYMOUS.to_owned(), expires_at_s: None };
        let identity =
            self.active_guard().map(|guard| (Arc::clone(guard), remote.identity(subject, false)));
        Caller { identity, ..Caller::default() }
    }

    /// Like [`Admission::authenticate`], for a caller that has sent a password.
    pub(super) fn log_in(
        &self,
        remote: Remote<'_>,
        login: &Login,
        action: Option<Action>,
    ) -> Result<Caller, Denial> {
        let Some(guard) = self.active_guard() else { return Ok(Caller::default()) };
        let rejected = Denial::Refused(AccessError::Unauthenticated(CredentialKind::Password));
        match login {
            Login::Token(token) => self.authenticate(remote, Some(token), action).or(Err(rejected)),
            Login::User { name, result } => {
                let attempt = LoginAttempt { user: Some(name), ..remote.attempt(action) };
                // A password that wasn't checked is counted and logged, too, so that a flood shows in full.
                let subject =
                    guard.require_user(&credentials(remote.certificate, None), result, attempt);
                let is_stored = match result {
                    Err(LoginError::Busy) => return Err(Denial::Busy),
                    Err(LoginError::Untrusted) => return Err(AccessError::Untrusted.into()),
                    _ => result.as_ref().is_ok_and(Session::is_stored),
                };
                let identity = remote.identity(subject.or(Err(rejected))?, is_stored);
                let identity = Some((Arc::clone(guard), identity));
                Ok(Caller { identity, session: result.clone().ok(), ..Caller::default() })
            }
        }
    }

    /// Checks the name of a log. The ACL couldn't tell a named log from the default one if both had the same name.
    pub(super) fn log_name(&self, name: &str) -> Result<LogName, ServiceError> {
        if let Some(guard) = &self.guard
            && name.split('~').next() == Some(guard.log_name())
        {
            let reason = "the server's --log-name reserves it for the default log in the ACL";
            return Err(CatalogError::bad_log_name(name, reason).into());
        }
        Ok(LogName::new(name)?)
    }
}

/// The bearer token of a request. One that can't be parsed becomes an empty token, which is invalid: otherwise the
/// caller's certificate would count instead.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    let token = || authorization(headers).and_then(bearer_token).unwrap_or_default();
    headers.contains_key(AUTHORIZATION).then(token)
}

/// The value of the header `Authorization`, if there is exactly one.
pub(super) fn authorization(headers: &HeaderMap) -> Option<&[u8]> {
    let mut fields = headers.get_all(AUTHORIZATION).iter();
    fields.next().filter(|_| fields.next().is_none()).map(|field| field.as_bytes())
}

fn credentials<'a>(
    certificate: Option<&'a CertificateSubject>,
    bearer: Option<&'a str>,
) -> Credentials<'a> {
    Credentials {
        certificate: certificate.map(|certificate| &*certificate.name),
        certificate_expires_at_s: certificate.map(|certificate| certificate.expires_at_s),
        bearer,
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
