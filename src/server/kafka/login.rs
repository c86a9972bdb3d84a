//! Authenticates the client of a connection, by its TLS certificate or by a token that it sends with SASL.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use super::protocol::error_code::{self as code, Failure};
use super::protocol::writer::Writer;
use crate::server::admission::{Admission, Caller, Certificate};

/// Stands for "no deadline". Longer times are cut to this one, so that adding them to an `Instant` can't overflow.
const FOREVER: Duration = Duration::from_secs(u32::MAX as u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mechanism {
    Plain,
    OAuthBearer,
}

const MECHANISMS: [(&str, Mechanism); 2] =
    [("PLAIN", Mechanism::Plain), ("OAUTHBEARER", Mechanism::OAuthBearer)];

impl Mechanism {
    fn token(self, message: &[u8]) -> Option<&str> {
        let message = str::from_utf8(message).ok()?;
        match self {
            // RFC 4616: two user names precede the password. They are ignored, because the password is a token, which
            // identifies the client.
            Mechanism::Plain => message.splitn(3, '\0').nth(2).map(str::trim_ascii),
            // RFC 7628.
            Mechanism::OAuthBearer => {
                let authorization =
                    message.split('\x01').find_map(|pair| pair.strip_prefix("auth="))?;
                crate::security::bearer_token(authorization.as_bytes())
            }
        }
    }
}

pub(super) struct Login<'a> {
    admission: &'a Admission,
    certificate: Option<&'a Certificate>,
    /// `None` until the client is authenticated.
    pub(super) caller: Option<Caller>,
    /// When the connection ends: before a login, at the timeout for logging in, and afterwards, when the credentials
    /// expire.
    pub(super) deadline: Instant,
    /// The mechanism that SaslHandshake has chosen, until the client sends its token.
    mechanism: Option<Mechanism>,
    /// True if the token will come as raw bytes instead of in a SaslAuthenticate request, as it does after version 0 of
    /// SaslHandshake.
    pub(super) expects_bare_token: bool,
}

impl<'a> Login<'a> {
    pub(super) fn new(
        admission: &'a Admission,
        certificate: Option<&'a Certificate>,
        timeout: Duration,
    ) -> Login<'a> {
        let deadline = Instant::now() + timeout.min(FOREVER);
        let mut login = Login {
            admission,
            certificate,
            caller: None,
            deadline,
            mechanism: None,
            expects_bare_token: false,
        };
        if (certificate.is_some() || !admission.is_guarded())
            && let Ok(caller) = admission.authenticate(certificate, None, None)
        {
            login.accept(caller);
        }
        login
    }

    /// Logs the caller in. Returns how long its credentials remain valid, or `None` if they don't expire.
    fn accept(&mut self, caller: Caller) -> Option<Duration> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let lifetime = caller
            .expires_at_s()
            .map(|at| Duration::from_secs(at).saturating_sub(now).min(FOREVER));
        self.caller = Some(caller);
        self.deadline = Instant::now() + lifetime.unwrap_or(FOREVER);
        lifetime
    }

    pub(super) fn handshake(&mut self, name: &str, out: &mut Writer) {
        self.mechanism =
            MECHANISMS.iter().find(|(known, _)| *known == name).map(|(_, mechanism)| *mechanism);
        self.expects_bare_token = self.mechanism.is_some() && out.version == 0;
        let offered = self.mechanism.ok_or_else(|| code::UNSUPPORTED_SASL_MECHANISM.into());
        out.outcome(format_args!("mechanism {name}"), &offered);
        out.values(MECHANISMS, |out, (name, _)| out.string(name));
    }

    /// Checks the token of a first login or of a re-authentication, which must be for the same subject. Returns how
    /// long the token remains valid, or `None` if it doesn't expire.
    pub(super) fn authenticate(&mut self, message: &[u8]) -> Result<Option<Duration>, Failure> {
        self.expects_bare_token = false;
        let mechanism = self.mechanism.take().ok_or(
            code::ILLEGAL_SASL_STATE.because("send SaslHandshake before SaslAuthenticate"),
        )?;
        let token = mechanism.token(message).unwrap_or_default();
        let caller = self.admission.authenticate(self.certificate, Some(token), None).ok();
        let is_same =
            |new: &Caller| self.caller.as_ref().is_none_or(|old| old.name() == new.name());
        let message = "not authenticated: the password has to be a valid token; the server's log has the reason";
        Ok(self.accept(
            caller.filter(is_same).ok_or(code::SASL_AUTHENTICATION_FAILED.because(message))?,
        ))
    }
}
