//! Logs in on a new connection, with SASL's mechanisms PLAIN, SCRAM and OAUTHBEARER.

use std::time::Duration;

use super::config::PasswordLogin;
use super::connection::Connection;
use super::error::{KafkaError, KafkaErrorKind};
use super::token_command::Token;
use crate::security::{ScramClient, Secret};
use crate::wire::kafka::error_code::UNSUPPORTED_SASL_MECHANISM;
use crate::wire::kafka::queries::session::{SaslAuthenticate, SaslHandshake, SaslStep};

/// Returns the lifetime of the session, if the broker limits it.
pub(super) async fn with_password(
    connection: &mut Connection,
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
pub(super) async fn with_token(
    connection: &mut Connection,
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

async fn choose_mechanism(connection: &mut Connection, mechanism: &str) -> Result<(), KafkaError> {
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

async fn step(connection: &mut Connection, message: &[u8]) -> Result<SaslStep, KafkaError> {
    let step = connection.ask(&SaslAuthenticate { message }).await?;
    if step.error == 0 {
        return Ok(step);
    }
    let message = format!("{} has rejected the login: {}", connection.address, step.reason);
    let hint = "check the user, the password and sasl.mechanism in the file of --kafka-config";
    Err(KafkaErrorKind::Login.because(message).hint(hint))
}
