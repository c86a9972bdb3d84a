//! The guard: authenticates and authorizes each request.

mod needs;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use thiserror::Error;

use super::access_error::AccessError;
use super::acl::{AccessList, Action};
use super::identity::Identity;
use super::login::Passwords;
use super::reload::Reload;
use super::stored::{AccessTrust, UsableAccess};
use super::subject::{ANONYMOUS, BadSubject, Subject, check_subject};
use super::token::{ProviderKeys, TokenError, Verifier};
use super::users::{LoginError, Session, Users};
use super::warning_limit::WarningLimit;

/// The credentials that came with a request.
#[derive(Clone, Copy, Default)]
pub(crate) struct Credentials<'a> {
    /// The common name of the client certificate, which TLS has verified.
    pub certificate: Option<&'a str>,
    /// The last second in which that certificate is valid, in seconds since 1970. A connection may last longer than the
    /// certificate that was verified when it began.
    pub certificate_expires_at_s: Option<u64>,
    /// The token after `Bearer` in the `Authorization` header.
    pub bearer: Option<&'a str>,
}

/// What the server's log says about an attempt to authenticate, if it fails.
#[derive(Clone, Copy, Default)]
pub(crate) struct LoginAttempt<'a> {
    pub(crate) protocol: Option<&'static str>,
    pub(crate) client: Option<SocketAddr>,
    pub(crate) action: Option<Action>,
    /// The user that the caller claims to be.
    pub(crate) user: Option<&'a str>,
}

/// The configuration of a [`Guard`].
#[derive(Debug, Default)]
pub struct GuardConfig {
    /// Verifies bearer tokens. Without it, tokens are rejected.
    pub verifier: Option<Verifier>,
    /// The ACL. Without one, every authenticated caller may do everything.
    pub access_list: Option<AccessList>,
    /// The name of the default log in the ACL.
    pub log_name: String,
    /// Whether mutual TLS is on.
    pub has_client_ca: bool,
}

/// Authenticates and authorizes every request and every stream, whatever the protocol.
#[derive(Debug)]
pub struct Guard {
    verifier: Option<Verifier>,
    users: Option<Users>,
    access_list: Option<AccessList>,
    /// `None` without `--stored-access`.
    access_trust: Option<Arc<AccessTrust>>,
    log_name: String,
    demands_identity: bool,
    n_unauthenticated: AtomicU64,
    n_denied: AtomicU64,
    warnings: WarningLimit,
}

/// The error for a caller that isn't authenticated. Only the server's log gets the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unauthenticated;

/// Why a caller isn't authenticated. No part of it comes from the caller, who could forge log lines otherwise.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
enum Reason {
    #[error("no certificate, token or password was given")]
    NoCredentials,
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error("a token was given, but no tokens are accepted")]
    TokensNotAccepted,
    #[error("the certificate's common name: {0}")]
    Certificate(#[from] BadSubject),
    #[error("the certificate has expired since the connection was made")]
    CertificateExpired,
    #[error("the certificate and the token are for different subjects")]
    SubjectMismatch,
    #[error(transparent)]
    Login(#[from] LoginError),
    #[error("the certificate isn't that of the user")]
    UserMismatch,
    #[error("the subject `{ANONYMOUS}` is reserved for clients without a login")]
    Reserved,
}

impl Guard {
    /// Creates a guard. With the default configuration, everybody may do everything.
    #[must_use]
    pub fn new(config: GuardConfig) -> Guard {
        let GuardConfig { verifier, access_list, log_name, has_client_ca } = config;
        let demands_identity = verifier.is_some() || access_list.is_some() || has_client_ca;
        Guard {
            verifier,
            users: None,
            access_list,
            access_trust: None,
            log_name,
            demands_identity,
            n_unauthenticated: AtomicU64::new(0),
            n_denied: AtomicU64::new(0),
            warnings: WarningLimit::default(),
        }
    }

    /// Also accepts the names and passwords of these users. Callers then have to authenticate.
    #[must_use]
    pub fn with_users(self, users: Users) -> Guard {
        let users = match &self.access_trust {
            Some(trust) => users.with_stored(Arc::clone(trust)),
            None => users,
        };
        Guard { users: Some(users), demands_identity: true, ..self }
    }

    /// Also uses the rules and users that the server has stored.
    pub(crate) fn with_stored_access(self, trust: Arc<AccessTrust>) -> Guard {
        let users = self.users.unwrap_or_else(Users::none).with_stored(Arc::clone(&trust));
        Guard { users: Some(users), access_trust: Some(trust), ..self }
    }

    pub(crate) const fn access_trust(&self) -> Option<&Arc<AccessTrust>> {
        self.access_trust.as_ref()
    }

    /// The stored rules and users, as far as they count now. Never waits.
    pub(crate) fn stored(&self) -> UsableAccess {
        let Some(trust) = &self.access_trust else { return UsableAccess::Off };
        trust.current().map_or(UsableAccess::Untrusted, UsableAccess::Trusted)
    }

    /// The stored users that can't log in, because the users file has their names.
    pub(crate) fn hidden_users(&self) -> Vec<String> {
        let (Some(users), UsableAccess::Trusted(access)) = (&self.users, self.stored()) else {
            return Vec::new();
        };
        access
            .users()
            .filter(|(name, _)| users.has(name))
            .map(|(name, _)| name.to_owned())
            .collect()
    }

    pub(crate) const fn passwords(&self) -> Passwords<'_> {
        Passwords { users: self.users.as_ref(), has_token_keys: self.verifier.is_some() }
    }

    /// The identity providers whose keys verify tokens.
    pub(crate) fn providers(&self) -> &[Arc<ProviderKeys>] {
        self.verifier.as_ref().map(Verifier::providers).unwrap_or_default()
    }

    /// See [`Verifier::fetch_key_for`].
    pub(crate) fn fetch_key_for(
        &self,
        token: &str,
    ) -> Option<impl Future<Output = bool> + Send + use<>> {
        self.verifier.as_ref()?.fetch_key_for(token)
    }

    pub(crate) const fn has_acl(&self) -> bool {
        self.access_list.is_some()
    }

    /// Authenticates the caller. If it has a certificate and a token, both have to be for the same subject. Rejections
    /// are counted and logged. A token gets a session, which ends when its key is removed from the key files.
    pub(crate) fn require_known(
        &self,
        credentials: &Credentials<'_>,
        attempt: LoginAttempt<'_>,
    ) -> Result<(Subject, Option<Session>), Unauthenticated> {
        self.identify(credentials, now_s()).map_err(|reason| self.unauthenticated(reason, attempt))
    }

    /// Like [`Guard::require_known`], for a caller that has tried to log in as a user. A certificate among the
    /// credentials has to be that user's.
    pub(crate) fn require_user(
        &self,
        credentials: &Credentials<'_>,
        login: &Result<Session, LoginError>,
        attempt: LoginAttempt<'_>,
    ) -> Result<Subject, Unauthenticated> {
        identify_user(credentials, login).map_err(|reason| self.unauthenticated(reason, attempt))
    }

    /// Counts, logs and returns the rejection of a request in flight whose session has ended.
    pub(crate) fn reject_ended(&self, subject: &Subject, reason: LoginError) -> AccessError {
        let attempt = LoginAttempt { user: subject.name(), ..LoginAttempt::default() };
        self.unauthenticated(reason.into(), attempt);
        AccessError::of_ended_session(reason)
    }

    /// The name of the default log in the ACL.
    pub(crate) fn log_name(&self) -> &str {
        &self.log_name
    }

    fn require_unexpired(&self, subject: &Subject, action: Action) -> Result<(), Unauthenticated> {
        if let Subject::Named { expires_at_s: Some(expires_at_s), .. } = subject
            && now_s() >= *expires_at_s
        {
            let attempt = LoginAttempt { action: Some(action), ..LoginAttempt::default() };
            return Err(self.unauthenticated(TokenError::Expired.into(), attempt));
        }
        Ok(())
    }

    fn identify(
        &self,
        credentials: &Credentials<'_>,
        now_s: u64,
    ) -> Result<(Subject, Option<Session>), Reason> {
        if !self.demands_identity {
            return Ok((Subject::Anonymous, None));
        }
        check_certificate(credentials, now_s)?;
        let certificate_expires_at_s = credentials.certificate_expires_at_s;
        let Some(token) = credentials.bearer else {
            let name = credentials.certificate.ok_or(Reason::NoCredentials)?.to_owned();
            return Ok((Subject::Named { name, expires_at_s: certificate_expires_at_s }, None));
        };
        let verifier = self.verifier.as_ref().ok_or(Reason::TokensNotAccepted)?;
        let (claims, file_key) = verifier.verify_with_key(token, now_s)?;
        if claims.subject == ANONYMOUS {
            return Err(Reason::Reserved);
        }
        if credentials.certificate.is_some_and(|name| name != claims.subject) {
            return Err(Reason::SubjectMismatch);
        }
        let expires_at_s = claims.expires_at_s.saturating_add(verifier.leeway_s());
        let expires_at_s = certificate_expires_at_s.into_iter().fold(expires_at_s, u64::min);
        // A provider drops keys in its regular rotation, too, so that ends no session.
        let session = file_key.map(|key| {
            let check = move || if key.is_removed() { Err(LoginError::KeyRemoved) } else { Ok(()) };
            Session::of_token(&claims.subject, check)
        });
        Ok((Subject::Named { name: claims.subject, expires_at_s: Some(expires_at_s) }, session))
    }

    /// Counts and logs a denial. Stored rules would have allowed the request for `operations`, and `deny_rule` denies
    /// one of those.
    fn denied(
        &self,
        identity: &Identity,
        log: &str,
        action: Action,
        operations: Option<&str>,
        deny_rule: Option<&str>,
    ) {
        self.n_denied.fetch_add(1, Ordering::Relaxed);
        let Identity { subject, host, .. } = identity;
        // Anyone can be anonymous, and must not be able to flood the log.
        if subject.name() != Some(ANONYMOUS) || self.warnings.admit(ANONYMOUS).is_some() {
            let log = (log != self.log_name).then_some(log);
            let client = host.map(|address| tracing::field::display(address.to_canonical()));
            tracing::warn!(%subject, %action, log, operations, deny_rule, client, "permission denied");
        }
    }

    /// Counts and logs a failed attempt. Each protocol, reason and user has a rate limit of its own, so that a flood
    /// doesn't hide the one service that has an old password.
    fn unauthenticated(&self, reason: Reason, attempt: LoginAttempt<'_>) -> Unauthenticated {
        self.n_unauthenticated.fetch_add(1, Ordering::Relaxed);
        let LoginAttempt { protocol, client, action, user } = attempt;
        let user = user.filter(|name| self.users.as_ref().is_some_and(|users| users.knows(name)));
        if let Some(n_suppressed) = self.warnings.admit(&format!("{protocol:?} {reason} {user:?}"))
        {
            tracing::warn!(
                %reason,
                protocol = protocol.map(tracing::field::display),
                client = client.map(tracing::field::display),
                user,
                action = action.map(tracing::field::display),
                suppressed = (n_suppressed > 0).then_some(n_suppressed),
                "not authenticated"
            );
        }
        Unauthenticated
    }

    /// Returns the number of authentication failures.
    #[must_use]
    pub fn n_unauthenticated(&self) -> u64 {
        self.n_unauthenticated.load(Ordering::Relaxed)
    }

    /// Returns the number of authorization failures.
    #[must_use]
    pub fn n_denied(&self) -> u64 {
        self.n_denied.load(Ordering::Relaxed)
    }

    /// Whether callers have to authenticate.
    #[must_use]
    pub const fn demands_identity(&self) -> bool {
        self.demands_identity
    }

    /// Reloads the token keys and the ACL if their files changed, and returns both results. Call it every second. It
    /// blocks on the disk, so async code must not call it.
    pub fn reload_if_changed(&self) -> [Reload; 2] {
        let keys = self.verifier.as_ref().map(Verifier::reload_if_changed);
        let rules = self.access_list.as_ref().map(AccessList::reload_if_changed);
        [keys, rules].map(|reload| reload.unwrap_or(Reload::Unchanged))
    }

    /// Reloads the users if their file changed, and ends the connections and streams of those who were removed or have
    /// another password. It blocks on the disk, so async code must not call it.
    pub fn reload_users_if_changed(&self) -> Reload {
        self.users.as_ref().map_or(Reload::Unchanged, Users::reload_if_changed)
    }

    /// Why the last reloads have rejected files of keys, CAs, rules or users.
    pub(crate) fn rejections(&self) -> Vec<String> {
        let keys = self.verifier.as_ref().and_then(Verifier::rejection);
        let rules = self.access_list.as_ref().and_then(AccessList::rejection);
        let users = self.users.as_ref().and_then(Users::rejection);
        let cas = self.providers().iter().map(|provider| provider.rejection());
        [keys, rules, users].into_iter().chain(cas).flatten().collect()
    }
}

fn check_certificate(credentials: &Credentials<'_>, now_s: u64) -> Result<(), Reason> {
    credentials.certificate.map(check_subject).transpose()?;
    if credentials.certificate == Some(ANONYMOUS) {
        return Err(Reason::Reserved);
    }
    if credentials.certificate_expires_at_s.is_some_and(|expires_at_s| now_s > expires_at_s) {
        return Err(Reason::CertificateExpired);
    }
    Ok(())
}

fn identify_user(
    credentials: &Credentials<'_>,
    login: &Result<Session, LoginError>,
) -> Result<Subject, Reason> {
    check_certificate(credentials, now_s())?;
    let name = login.as_ref().map_err(|error| *error)?.name();
    if credentials.certificate.is_some_and(|certified| certified != name) {
        return Err(Reason::UserMismatch);
    }
    Ok(Subject::Named { name: name.to_owned(), expires_at_s: credentials.certificate_expires_at_s })
}

/// Extracts the token from the value of an `Authorization` header, if its scheme is `Bearer` (RFC 6750).
#[must_use]
pub(crate) fn bearer_token(authorization: &[u8]) -> Option<&str> {
    let (scheme, token) = std::str::from_utf8(authorization).ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim_matches(' '))
}

fn now_s() -> u64 {
    // A clock before 1970 is wrong. The latest time then makes every token expired.
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(u64::MAX, |time| time.as_secs())
}

#[cfg(test)]
mod tests;
