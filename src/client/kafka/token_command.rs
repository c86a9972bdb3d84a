//! Gets the token for SASL's mechanism OAUTHBEARER from a command of the user's.
//!
//! Invariants
//! - One command runs at a time, and all connections share its token.
//! - No message quotes the command, its output or its standard error, because each may hold a secret.

use std::fmt;
use std::io;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::error::{KafkaError, KafkaErrorKind, bad_config};
use crate::platform::file_limit::unraised_command;
use crate::security::{Secret, Unverified};

const TIMEOUT: Duration = Duration::from_secs(30);

const MAX_OUTPUT_BYTES: u64 = 64 << 10;

/// How long a token serves new connections if it doesn't say when it ends, as those of Amazon's IAM don't.
const REUSE_WITHOUT_END: Duration = Duration::from_secs(10);

/// The exit codes by which a shell says that a program can't be run, or wasn't found.
const NOT_RUN: [i32; 2] = [126, 127];

const TRY_IT: &str = "run the command by hand: it has to print only a token, and exit with 0";

pub(super) struct TokenCommand {
    line: String,
    last: Mutex<Option<Arc<Token>>>,
}

pub(super) struct Token {
    pub(super) bytes: Secret,
    received_at: Instant,
    /// When three quarters of the token's time are over. `None` unless it is a JWT that ends in the future.
    pub(super) renew_at: Option<Instant>,
}

impl TokenCommand {
    /// `line` is a command line for `sh`.
    pub(super) fn new(line: &str) -> TokenCommand {
        TokenCommand { line: line.to_owned(), last: Mutex::new(None) }
    }

    /// Returns the last token, or runs the command if a new one is due.
    pub(super) async fn token(&self) -> Result<Arc<Token>, KafkaError> {
        let mut last = self.last.lock().await;
        if let Some(token) = last.as_ref().filter(|token| token.is_fresh()) {
            return Ok(Arc::clone(token));
        }
        let token = Arc::new(self.run().await?);
        *last = Some(Arc::clone(&token));
        Ok(token)
    }

    /// Makes the next login run the command again. A token that was rejected may have been revoked before its end.
    pub(super) async fn forget(&self) {
        *self.last.lock().await = None;
    }

    async fn run(&self) -> Result<Token, KafkaError> {
        let (output, status) = timeout(TIMEOUT, output_of(&self.line))
            .await
            .map_err(|_| failed(&format!("hasn't ended within {TIMEOUT:?}")))?
            .map_err(|error| failed(&format!("has failed: {error}")))?;
        if status.code().is_some_and(|code| NOT_RUN.contains(&code)) {
            let message =
                format!("--kafka-token-command names a program that can't be run ({status})");
            return Err(bad_config(message).hint(TRY_IT));
        }
        if !status.success() {
            return Err(failed(&format!("has failed ({status})")));
        }
        Token::parse(output.expose())
            .ok_or_else(|| failed("has printed no token, or more than a token"))
    }
}

impl fmt::Debug for TokenCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenCommand(..)")
    }
}

impl Token {
    /// A token that no command renews.
    pub(super) fn fixed(bytes: &Secret) -> Token {
        Token { bytes: bytes.expose().to_vec().into(), received_at: Instant::now(), renew_at: None }
    }

    fn parse(output: &[u8]) -> Option<Token> {
        let text = str::from_utf8(output).ok()?.trim();
        // A quotation mark shows that the command has printed a provider's whole response in JSON.
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'"') {
            return None;
        }
        let received_at = Instant::now();
        let renew_at = time_left(text).and_then(|left| received_at.checked_add(left / 4 * 3));
        Some(Token { bytes: text.as_bytes().to_vec().into(), received_at, renew_at })
    }

    fn is_fresh(&self) -> bool {
        Instant::now() < self.renew_at.unwrap_or(self.received_at + REUSE_WITHOUT_END)
    }

    /// Removes the token from a broker's message.
    pub(super) fn redact(&self, message: &str) -> String {
        message.replace(&*String::from_utf8_lossy(self.bytes.expose()), "(the token)")
    }
}

fn time_left(jwt: &str) -> Option<Duration> {
    let expires_at_s = Unverified::read(jwt).ok()?.claims.get("exp")?.as_u64()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
    Duration::from_secs(expires_at_s).checked_sub(now)
}

/// A failure that is retried like an outage of Kafka, since its usual cause is an outage of the identity provider.
fn failed(what: &str) -> KafkaError {
    KafkaErrorKind::Unavailable.because(format!("--kafka-token-command {what}")).hint(TRY_IT)
}

async fn output_of(line: &str) -> io::Result<(Secret, ExitStatus)> {
    let mut command = Command::from(unraised_command("/bin/sh".as_ref()));
    command.args(["-c", line]).process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut shell = Shell(command.spawn()?);

    let mut output = Vec::new();
    if let Some(stdout) = shell.0.stdout.take() {
        stdout.take(MAX_OUTPUT_BYTES + 1).read_to_end(&mut output).await?;
    }
    if output.len() as u64 > MAX_OUTPUT_BYTES {
        return Err(io::Error::other(format!("it prints more than {MAX_OUTPUT_BYTES} bytes")));
    }
    Ok((output.into(), shell.0.wait().await?))
}

/// A shell that leads a process group. If it is given up before its end, all programs in that group are killed.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        if let Some(group) = self.0.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use tokio::time::{advance, pause, resume};

    use super::*;

    #[tokio::test]
    async fn a_token_is_shared_until_a_new_one_is_due() {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let claims = URL_SAFE_NO_PAD.encode(format!(r#"{{"exp":{}}}"#, now + 1000));
        for (text, still_s, due_s) in
            [(format!("e30.{claims}.x"), 600, 200), ("opaque".into(), 0, 10)]
        {
            let command = TokenCommand::new(&format!("echo {text}"));
            let token_after = async |seconds: u64| {
                pause();
                advance(Duration::from_secs(seconds)).await;
                resume();
                command.token().await.unwrap()
            };
            let first = token_after(0).await;
            assert_eq!(first.bytes.expose(), text.as_bytes());
            assert!(Arc::ptr_eq(&first, &token_after(still_s).await), "{text}");
            assert!(!Arc::ptr_eq(&first, &token_after(due_s).await), "{text}");
            assert_eq!(first.redact(&format!("bad: {text}!")), "bad: (the token)!");
        }
    }

    #[tokio::test]
    async fn a_failure_is_explained_without_the_command_or_its_output() {
        for (line, said, is_transient) in [
            ("echo sesame; echo sesame >&2; exit 3", "exit status: 3", true),
            ("/no/such/sesame", "can't be run", false),
            ("true sesame", "no token", true),
            ("echo Bearer sesame", "no token", true),
            (r#"echo '{"access_token":"sesame"}'"#, "no token", true),
            ("yes sesame", "more than 65536 bytes", true),
        ] {
            let command = TokenCommand::new(line);
            let error = command.token().await.err().expect(line);
            assert!(error.message.contains(said), "{error}");
            assert_eq!(error.is_transient(), is_transient, "{line}");
            assert!(!format!("{error:?} {command:?}").contains("sesame"), "{error:?}");
        }
    }
}
