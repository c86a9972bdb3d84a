//! The connections to a cluster's brokers. They are opened on demand, and kept for the next request.
//!
//! A request takes its connection out of the pool, so one that fails or is cancelled leaves no response behind.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::config::{Address, KafkaConfig, PasswordLogin, Sasl, TokenLogin};
use super::connection::BrokerConnection;
use super::error::{KafkaError, KafkaErrorKind, unavailable};
use super::layout::Layout;
use super::retries::Retries;
use super::token_command::Token;
use crate::locks::Mutex;
use crate::net::first_success;
use crate::security::{ScramClient, Secret};
use crate::wire::kafka::error_code::UNSUPPORTED_SASL_MECHANISM;
use crate::wire::kafka::queries::Query;
use crate::wire::kafka::queries::session::{SaslAuthenticate, SaslHandshake, SaslStep};
use crate::wire::kafka::queries::topics::Metadata;

pub(super) struct Brokers {
    config: Arc<KafkaConfig>,
    idle: Mutex<BTreeMap<Address, Session>>,
    /// The broker that has last sent metadata, and then those in that metadata. Empty before the first contact.
    known: Mutex<Vec<Address>>,
}

/// A connection after its login.
struct Session {
    connection: BrokerConnection,
    /// When the connection is replaced, because its login is about to expire.
    renew_at: Option<Instant>,
}

impl Brokers {
    pub(super) fn new(config: KafkaConfig) -> Brokers {
        Brokers { config: Arc::new(config), idle: Mutex::default(), known: Mutex::default() }
    }

    /// The retries of a new call.
    pub(super) fn retries(&self) -> Retries {
        Retries::new(self.config.retry_for)
    }

    /// Makes the first contact, unless that was done.
    pub(super) async fn contact(&self) -> Result<(), KafkaError> {
        let is_first = self.known.lock().is_empty();
        if is_first {
            let retries = Retries::new(self.config.contact_for);
            retries.run(|| self.layout(Some(&[])), |_| Vec::new()).await?;
        }
        Ok(())
    }

    /// Sends a request to one broker.
    pub(super) async fn ask<Q: Query>(
        &self,
        address: &Address,
        query: &Q,
    ) -> Result<Q::Response, KafkaError> {
        let idle = self.idle.lock().remove(address);
        if let Some(session) = idle.filter(|it| it.renew_at.is_none_or(|at| Instant::now() < at)) {
            match self.ask_in(session, query).await {
                // Brokers close idle connections, so only the failure of a new one counts.
                Err(error) if error.is_transient() => {}
                result => return result,
            }
        }
        self.ask_in(self.open(address).await?, query).await
    }

    async fn ask_in<Q: Query>(
        &self,
        mut session: Session,
        query: &Q,
    ) -> Result<Q::Response, KafkaError> {
        let response = session.connection.ask(query).await?;
        self.idle.lock().insert(session.connection.address.clone(), session);
        Ok(response)
    }

    async fn open(&self, address: &Address) -> Result<Session, KafkaError> {
        let connect = || BrokerConnection::open(address, &self.config);
        let logins = &self.config.logins;
        match self.config.sasl.as_deref() {
            None => Ok(Session { connection: connect().await?, renew_at: None }),
            Some(Sasl::Password(password)) => {
                let mut connection = connect().await?;
                let lifetime = logins.judge(with_password(&mut connection, password).await)?;
                Ok(Session { connection, renew_at: renewal(lifetime) })
            }
            Some(Sasl::FixedToken(bytes)) => {
                let mut connection = connect().await?;
                let login = with_token(&mut connection, &Token::fixed(bytes), &[]).await;
                let lifetime = logins.judge(login)?;
                Ok(Session { connection, renew_at: renewal(lifetime) })
            }
            Some(Sasl::Token(TokenLogin { command, extensions })) => {
                // The token comes first, because a broker doesn't wait long for a login.
                let token = command.token().await?;
                let mut connection = connect().await?;
                let login = with_token(&mut connection, &token, extensions).await;
                if login.as_ref().is_err_and(|error| !error.is_transient()) {
                    command.forget().await;
                }
                let lifetime = logins.judge(login)?;
                let renew_at = renewal(lifetime).into_iter().chain(token.renew_at).min();
                Ok(Session { connection, renew_at })
            }
        }
    }

    /// Sends a request to whichever broker responds first, and returns its address, too.
    pub(super) async fn ask_any<Q: Query>(
        &self,
        query: &Q,
    ) -> Result<(Address, Q::Response), KafkaError> {
        let mut attempts = Vec::new();
        for address in self.addresses() {
            attempts.push(async move { self.ask(&address, query).await.map(|it| (address, it)) });
        }
        first_success(attempts).await.map_err(|errors| {
            // Report a broker's rejection in preference to an unreachable broker, because it says more.
            let error = errors.into_iter().min_by_key(KafkaError::is_transient);
            error.unwrap_or_else(|| unavailable("no broker is known"))
        })
    }

    /// Like [`Brokers::ask_any`], for a change. A copy that is still on its way to a slow broker could undo the next
    /// change, so the next broker is asked only after one has failed. Those that the user has given come first.
    pub(super) async fn ask_in_turn<Q: Query>(
        &self,
        query: &Q,
    ) -> Result<(Address, Q::Response), KafkaError> {
        let mut addresses = self.addresses();
        addresses.sort_by_key(|address| !self.config.bootstrap.contains(address));
        let mut first_error = None;
        for address in addresses {
            match self.ask(&address, query).await {
                Err(error) if error.is_transient() => _ = first_error.get_or_insert(error),
                result => return result.map(|response| (address, response)),
            }
        }
        Err(first_error.unwrap_or_else(|| unavailable("no broker is known")))
    }

    /// All brokers, beginning with the one that has last sent metadata.
    fn addresses(&self) -> Vec<Address> {
        let mut addresses = self.known.lock().clone();
        let others = self.config.bootstrap.iter().filter(|it| !addresses.contains(it));
        addresses.extend(Vec::from_iter(others.cloned()));
        addresses
    }

    /// The current metadata of these topics, or of all.
    pub(super) async fn layout(&self, topics: Option<&[String]>) -> Result<Layout, KafkaError> {
        self.describe(&Metadata { topics, with_permissions: false }).await
    }

    pub(super) async fn describe(&self, query: &Metadata<'_>) -> Result<Layout, KafkaError> {
        let (source, metadata) = self.ask_any(query).await?;
        let layout = Layout::of(metadata);
        // A broker that has just started knows no topics either, which must not be taken for an empty cluster.
        if layout.brokers.is_empty() {
            return Err(unavailable(format!("{source} has no metadata yet")));
        }
        let mut known =
            Vec::from_iter(layout.brokers.values().filter(|it| **it != source).cloned());
        known.insert(0, source);
        self.idle.lock().retain(|address, _| known.contains(address));
        *self.known.lock() = known;
        Ok(layout)
    }
}

/// When to replace a session that has just begun, if the broker limits its lifetime.
fn renewal(lifetime: Option<Duration>) -> Option<Instant> {
    Instant::now().checked_add(lifetime? / 4 * 3)
}

// Logs in on a new connection, with SASL's mechanisms PLAIN, SCRAM and OAUTHBEARER.

/// Returns the lifetime of the session, if the broker limits it.
async fn with_password(
    connection: &mut BrokerConnection,
    sasl: &PasswordLogin,
) -> Result<Option<Duration>, KafkaError> {
    choose_mechanism(connection, sasl.scram.map_or("PLAIN", |hash| hash.mechanism())).await?;
    let password = sasl.password.expose();
    let last = if let Some(hash) = sasl.scram {
        let address = connection.address.clone();
        let failed = |reason| {
            KafkaErrorKind::Login.because(format!("the login at {address} has failed: {reason}"))
        };
        let client = ScramClient::new(hash, &sasl.user);
        let challenge = step(connection, client.first_message().as_bytes()).await?;
        let proof = client.prove(password, &challenge.message).map_err(failed)?;
        let last = step(connection, proof.message.as_bytes()).await?;
        proof.verify_server(&last.message).map_err(failed)?;
        last
    } else {
        let message = Secret::from([b"\0", sasl.user.as_bytes(), b"\0", password].concat());
        step(connection, message.expose()).await?
    };
    Ok(lifetime(&last))
}

/// Like [`with_password`], with the message of RFC 7628.
async fn with_token(
    connection: &mut BrokerConnection,
    token: &Token,
    extensions: &[String],
) -> Result<Option<Duration>, KafkaError> {
    choose_mechanism(connection, "OAUTHBEARER").await?;
    let end = String::from_iter(extensions.iter().map(|pair| format!("\x01{pair}"))) + "\x01\x01";
    let start: &[u8] = b"n,,\x01auth=Bearer ";
    let message = Secret::from([start, token.bytes.expose(), end.as_bytes()].concat());
    let last = connection.ask(&SaslAuthenticate { message: message.expose() }).await?;

    // Apache Kafka rejects a token without an error code, by a challenge that holds the reason.
    if last.error == 0 && last.message.is_empty() {
        return Ok(lifetime(&last));
    }
    let reason =
        token.redact(&format!("{}{}", last.reason, String::from_utf8_lossy(&last.message)));
    let message = format!("{} has rejected the token: {reason}", connection.address);
    let hint = "check the issuer, the audience and the expiry of the token that --kafka-token-command prints";
    Err(KafkaErrorKind::Login.because(message).hint(hint))
}

fn lifetime(last: &SaslStep) -> Option<Duration> {
    u64::try_from(last.session_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}

async fn choose_mechanism(
    connection: &mut BrokerConnection,
    mechanism: &str,
) -> Result<(), KafkaError> {
    let (code, offered) = connection.ask(&SaslHandshake { mechanism }).await?;
    if code == 0 {
        return Ok(());
    }
    let address = &connection.address;
    Err(if code == UNSUPPORTED_SASL_MECHANISM.number && !offered.is_empty() {
        let message = format!("{address} doesn't offer {mechanism}, but {}", offered.join(", "));
        KafkaErrorKind::Login
            .because(message)
            .hint("change sasl.mechanism, or use another listener")
    } else {
        let error = KafkaErrorKind::Login.because(format!("{address} doesn't expect a SASL login"));
        error.hint("set security.protocol to PLAINTEXT or SSL, or use another listener")
    })
}

async fn step(connection: &mut BrokerConnection, message: &[u8]) -> Result<SaslStep, KafkaError> {
    let step = connection.ask(&SaslAuthenticate { message }).await?;
    if step.error == 0 {
        return Ok(step);
    }
    let message = format!("{} has rejected the login: {}", connection.address, step.reason);
    let hint = "check the user, the password and sasl.mechanism in the file of --kafka-config";
    Err(KafkaErrorKind::Login.because(message).hint(hint))
}
