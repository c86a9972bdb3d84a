//! Authenticates the client of a connection: by its TLS certificate, or with SASL by a password or a token. On a
//! listener that has neither, the client is anonymous.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use super::broker::PROTOCOL;
use super::call::KafkaClientInfo;
use super::security::SecurityProtocol;
use crate::security::syntax::credential::ScramHash;
use crate::security::syntax::scram::OTHER_IDENTITY;
use crate::security::{self, AccessError, LoginError, ScramExchange, Session, bearer_token};
use crate::server::admission::{Admission, Denial, Remote};
use crate::server::caller::Caller;
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::writer::Writer;

/// Stands for "no deadline". Longer times are cut to this one, so that adding them to an `Instant` can't overflow.
const FOREVER: Duration = Duration::from_secs(u32::MAX as u64);

/// The longest lifetime that a login announces. Node's timers fire at once if their milliseconds need more than 31
/// bits, and its clients would then log in again in a busy loop.
const MAX_ANNOUNCED_LIFETIME: Duration = Duration::from_secs(24 * 24 * 60 * 60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mechanism {
    Plain,
    OAuthBearer,
    Scram(ScramHash),
}

/// A server without users offers only the first two.
const MECHANISMS: [(&str, Mechanism); 4] = [
    ("PLAIN", Mechanism::Plain),
    ("OAUTHBEARER", Mechanism::OAuthBearer),
    (ScramHash::Sha256.mechanism(), Mechanism::Scram(ScramHash::Sha256)),
    (ScramHash::Sha512.mechanism(), Mechanism::Scram(ScramHash::Sha512)),
];

/// The SASL message that the client has to send next.
enum Expected {
    First(Mechanism),
    ScramFinal(Box<ScramExchange>),
}

/// The response to a SASL message that wasn't rejected.
#[derive(Default)]
pub(super) struct Reply {
    pub(super) message: String,
    /// The time within which the client has to log in again. It is 0 if there is none, or the login isn't complete.
    pub(super) lifetime_ms: i64,
}

/// Why the server can't check a password or a token now. Kafka has no error for that which clients would retry.
pub(super) struct Busy(pub(super) String);

pub(super) struct Login<'a> {
    admission: &'a Admission,
    remote: Remote<'a>,
    offers_sasl: bool,
    /// `None` until the client is authenticated.
    pub(super) caller: Option<Caller>,
    /// When the connection ends: before a login, at the timeout for logging in, and afterwards, when the credentials
    /// expire.
    pub(super) deadline: Instant,
    /// The SASL message that has to come next. `None` unless a login is in progress.
    expected: Option<Expected>,
    /// True if SASL messages come as raw bytes instead of in SaslAuthenticate requests, as they do after version 0 of
    /// SaslHandshake.
    is_bare: bool,
}

impl<'a> Login<'a> {
    pub(super) fn new(
        admission: &'a Admission,
        client: &'a KafkaClientInfo,
        timeout: Duration,
    ) -> Login<'a> {
        let deadline = Instant::now() + timeout.min(FOREVER);
        let certificate = client.certificate.as_ref();
        let mut login = Login {
            admission,
            remote: Remote { protocol: PROTOCOL, address: Some(client.address), certificate },
            offers_sasl: client.endpoint.security.is_none_or(SecurityProtocol::has_sasl),
            caller: None,
            deadline,
            expected: None,
            is_bare: false,
        };
        if certificate.is_some() {
            if let Ok(caller) = admission.authenticate(login.remote, None, None) {
                login.accept(caller);
            }
        } else if !login.offers_sasl || !admission.is_guarded() {
            login.accept(admission.anonymous(login.remote));
        }
        login
    }

    /// Logs the caller in. Returns the lifetime to announce, as in [`Reply::lifetime_ms`].
    fn accept(&mut self, caller: Caller) -> i64 {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let lifetime = caller
            .expires_at_s()
            .map(|at| Duration::from_secs(at).saturating_sub(now).min(FOREVER));
        self.caller = Some(caller);
        self.deadline = Instant::now() + lifetime.unwrap_or(FOREVER);
        lifetime.map_or(0, |time| time.min(MAX_ANNOUNCED_LIFETIME).as_millis().max(1) as i64)
    }

    /// Whether the client's next frame is a SASL message without a request around it.
    pub(super) const fn expects_bare_message(&self) -> bool {
        self.is_bare && self.expected.is_some()
    }

    fn session(&self) -> Option<&Session> {
        self.caller.as_ref()?.session.as_ref()
    }

    /// Whether the client has logged in, and its session has ended.
    pub(super) fn is_revoked(&self) -> bool {
        self.session().is_some_and(|session| session.check().is_err())
    }

    /// Waits until [`Login::is_revoked`] is true.
    pub(super) async fn revoked(&self) {
        match self.session() {
            Some(session) => _ = session.ended().await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn handshake(&mut self, name: &str, out: &mut Writer) {
        if !self.offers_sasl {
            let reason = "this listener has no SASL: set the client's security.protocol to that of the listener";
            let rejected: Result<(), Failure> = Err(code::ILLEGAL_SASL_STATE.because(reason));
            out.outcome(format_args!("mechanism {name}"), &rejected).count(0);
            return;
        }
        let has_users = self.admission.users().is_some();
        let (offered, hint) = match has_users {
            true => (&MECHANISMS[..], "use SCRAM-SHA-256, SCRAM-SHA-512, PLAIN or OAUTHBEARER"),
            false => (&MECHANISMS[..2], "use PLAIN or OAUTHBEARER; SCRAM needs --users-file"),
        };
        let chosen = offered.iter().find(|(known, _)| *known == name);
        self.expected = chosen.map(|(_, mechanism)| Expected::First(*mechanism));
        self.is_bare = out.version == 0;
        let chosen = chosen.ok_or_else(|| code::UNSUPPORTED_SASL_MECHANISM.because(hint));
        out.outcome(format_args!("mechanism {name}"), &chosen);
        out.values(offered, |out, (name, _)| out.string(name));
    }

    /// Takes a SASL message of a first login or of a re-authentication, which must be for the same subject.
    pub(super) async fn authenticate(
        &mut self,
        message: &[u8],
    ) -> Result<Result<Reply, Failure>, Busy> {
        let mut reply = Reply::default();
        let is_oauth = matches!(self.expected, Some(Expected::First(Mechanism::OAuthBearer)));
        let login = match self.expected.take() {
            None => {
                let reason = "send SaslHandshake before SaslAuthenticate";
                return Ok(Err(code::ILLEGAL_SASL_STATE.because(reason)));
            }
            Some(Expected::First(Mechanism::Plain)) => self.plain(message).await,
            Some(Expected::First(Mechanism::OAuthBearer)) => {
                security::Login::Token(oauth_token(message).unwrap_or_default().to_owned())
            }
            Some(Expected::First(Mechanism::Scram(hash))) => match self.challenge(hash, message) {
                Ok(message) => return Ok(Ok(Reply { message, ..reply })),
                Err(error) => security::Login::failed(error),
            },
            Some(Expected::ScramFinal(exchange)) => {
                let name = exchange.name.clone();
                let result = exchange.finish(message).map(|(session, signature)| {
                    reply.message = signature;
                    session
                });
                security::Login::User { name, result }
            }
        };

        let may_lack_key = self.wait_for_key(&login).await;
        let concluded = self.conclude(&login, is_oauth)?;
        if concluded.is_err() && may_lack_key {
            let reason = "its token's key is unknown, and the identity provider can't be asked now";
            return Err(Busy(reason.to_owned()));
        }
        Ok(concluded.map(|lifetime_ms| Reply { lifetime_ms, ..reply }))
    }

    /// Waits for the keys of identity providers if a token needs that. Returns whether its key may still be missing.
    async fn wait_for_key(&self, login: &security::Login) -> bool {
        let security::Login::Token(token) = login else { return false };
        let fetch = self.admission.active_guard().and_then(|guard| guard.fetch_key_for(token));
        let Some(fetch) = fetch else { return false };
        !fetch.await
    }

    /// Checks a message of RFC 4616, which has the identity to act as, the user's name and the password.
    async fn plain(&self, message: &[u8]) -> security::Login {
        let parts = Vec::from_iter(str::from_utf8(message).unwrap_or_default().splitn(3, '\0'));
        let [identity, name, password] = parts[..] else {
            return security::Login::failed(LoginError::Malformed("a PLAIN message is malformed"));
        };
        let Some(guard) = self.admission.active_guard() else {
            return security::Login::failed(LoginError::NoUsers);
        };
        match guard.passwords().check(name, password).await {
            security::Login::User { result: Ok(_), .. }
                if !identity.is_empty() && identity != name =>
            {
                security::Login::of_user(name, Err(LoginError::Malformed(OTHER_IDENTITY)))
            }
            login => login,
        }
    }

    fn challenge(&mut self, hash: ScramHash, message: &[u8]) -> Result<String, LoginError> {
        let users = self.admission.users().ok_or(LoginError::NoUsers)?;
        let (exchange, challenge) = users.challenge(hash, message)?;
        self.expected = Some(Expected::ScramFinal(Box::new(exchange)));
        Ok(challenge)
    }

    /// Lets the guard decide about a login. Returns the lifetime to announce.
    fn conclude(
        &mut self,
        login: &security::Login,
        is_oauth: bool,
    ) -> Result<Result<i64, Failure>, Busy> {
        let caller = match self.admission.log_in(self.remote, login, None) {
            Err(Denial::Busy) => return Err(Busy(LoginError::Busy.to_string())),
            Err(Denial::Refused(error @ AccessError::Untrusted)) => {
                return Err(Busy(error.to_string()));
            }
            caller => caller.ok(),
        };
        let is_same =
            |new: &Caller| self.caller.as_ref().is_none_or(|old| old.name() == new.name());
        if let Some(caller) = caller.filter(is_same) {
            return Ok(Ok(self.accept(caller)));
        }
        let mistake = match login {
            security::Login::User { .. } => "the user's name or the password is wrong",
            security::Login::Token(_) if is_oauth => "the token isn't valid",
            security::Login::Token(_) => "the password has to be a valid token",
        };
        let message = format!("not authenticated: {mistake}; the server's log has the reason");
        Ok(Err(code::SASL_AUTHENTICATION_FAILED.because(message)))
    }
}

/// The token in a message of RFC 7628.
fn oauth_token(message: &[u8]) -> Option<&str> {
    let mut pairs = str::from_utf8(message).ok()?.split('\x01');
    bearer_token(pairs.find_map(|pair| pair.strip_prefix("auth="))?.as_bytes())
}

/// Writes the response to SaslAuthenticate.
pub(super) fn write_reply(reply: Result<Reply, Failure>, out: &mut Writer) {
    out.outcome("login", &reply).message(&reply);
    let Reply { message, lifetime_ms } = reply.unwrap_or_default();
    out.bytes(message.as_bytes()).since(1, |out| out.i64(lifetime_ms));
}
