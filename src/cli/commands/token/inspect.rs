//! `proglog token inspect`: shows what a token says, and verifies it if a key is given.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use serde_json::{Map, Value, json};

use crate::cli::parsing::typed_flags;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::print_json;
use crate::cli::reporting::streams::stdin;
use crate::cli::system::blocking_client::runtime;
use crate::client::identity_provider::{as_url, keys_at};
use crate::error::StableCode;
use crate::security::{
    MAX_TOKEN_BYTES, ProviderKeys, TokenConfig, TokenError, Unverified, Verifier,
};
use crate::text::printable::printable;
use crate::text::time::{display_time, now_us};
use crate::text_file::decode;

const VARIABLE: &str = "PROGLOG_TOKEN";

const DETAILS: &str = "\
The token is read from FILE, else from the variable PROGLOG_TOKEN, else from standard input; it is
never taken from the command line, where others could see it.

Without --key nothing is verified, and anybody can write such a token. With --key (a PEM public key, a
JWKS file or its URL, or a secret for HS256) the signature and the claims are verified as a server does it.

Exit codes: 0 shown, and with --key verified; 1 not a token, or with --key not valid; 2 the key can't be
used.

Examples:
  proglog token inspect root.token
  proglog token inspect root.token --key token.pub --aud log
  proglog token issue --sub root --ttl 1h --key token.key | proglog token inspect --output json";

/// Show what a token says, and verify it with --key
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(super) struct InspectArgs {
    /// The file with the token; `-` is standard input
    file: Option<PathBuf>,

    /// Verify it with the key in this file, or with the JWKS at this URL
    #[arg(long, env = "PROGLOG_KEY", value_name = "FILE|URL")]
    key: Option<PathBuf>,

    /// The audience that the token has to name
    #[arg(long, env = "PROGLOG_AUD", value_name = "AUDIENCE")]
    aud: Option<String>,

    /// The issuer that the token has to name
    #[arg(long, env = "PROGLOG_ISS", value_name = "ISSUER")]
    iss: Option<String>,

    /// The claim that names the caller, if --key is a URL [default: sub]
    #[arg(long, env = "PROGLOG_SUBJECT_CLAIM", value_name = "CLAIM")]
    subject_claim: Option<String>,
}

/// Prints what is in a token.
pub(super) fn run(
    args: &InspectArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let verifier = args.verifier()?;
    let token = read_token(args.file.as_deref())?;
    let token = token.trim();
    let said = Unverified::read(token)
        .map_err(|error| Failure::new(StableCode::Token, error.to_string()))?;
    let now_s = now_us() / 1_000_000;
    let verdict = verifier.map(|verifier| verifier.verify(token, now_s).map(drop));
    if context.is_json() {
        print_json(out, &document(&said, verdict))?;
    } else {
        print(out, &said, verdict)?;
    }
    Ok(if matches!(verdict, Some(Err(_))) { Exit::Failed } else { Exit::Done })
}

impl InspectArgs {
    fn verifier(&self) -> Result<Option<Verifier>, Failure> {
        let has_key = self.key.is_some();
        let has_url = self.key.as_deref().and_then(as_url).is_some();
        typed_flags::check(&[
            ("--aud", self.aud.is_some(), "--key", has_key),
            ("--iss", self.iss.is_some(), "--key", has_key),
            ("--subject-claim", self.subject_claim.is_some(), "a URL in --key", has_url),
        ])?;
        let Some(key) = &self.key else { return Ok(None) };
        let (key_files, providers) = match as_url(key) {
            Some(url) => (Vec::new(), vec![Arc::new(fetch_keys(url)?)]),
            None => (vec![key.clone()], Vec::new()),
        };
        let config = TokenConfig {
            key_files,
            audience: self.aud.clone(),
            issuer: self.iss.clone(),
            ..TokenConfig::default()
        };
        let verifier = Verifier::with_providers(config, providers)?;
        Ok(Some(verifier.with_subject_claim(self.subject_claim.clone())))
    }
}

fn fetch_keys(url: &str) -> Result<ProviderKeys, Failure> {
    let unusable = |message: String| Failure::new(StableCode::Key, message);
    let keys = keys_at(url, None, "SSL_CERT_FILE")
        .map_err(|reason| unusable(format!("--key: {reason}")))?;
    let fetched = runtime()?.block_on(keys.refresh());
    fetched.map_err(|reason| unusable(format!("can't fetch the keys from {url}: {reason}")))?;
    Ok(keys)
}

/// `None` if nothing was verified.
type Verdict = Option<Result<(), TokenError>>;

fn read_token(file: Option<&Path>) -> Result<String, Failure> {
    if let Some(path) = file.filter(|path| *path != Path::new("-")) {
        let text = File::open(path).and_then(read_text);
        return text.map_err(|error| Failure::io("read", path, &error));
    }
    match std::env::var(VARIABLE) {
        Ok(token) if file.is_none() && !token.is_empty() => Ok(token),
        _ => read_text(stdin())
            .map_err(|error| Failure::io("read", Path::new("standard input"), &error)),
    }
}

/// Reads enough to see whether a token is too long.
fn read_text(input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    // A character has up to two bytes in UTF-16.
    input.take(4 * MAX_TOKEN_BYTES as u64).read_to_end(&mut bytes)?;
    let text = decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    Ok(text.into_owned())
}

fn document(said: &Unverified, verdict: Verdict) -> Value {
    let mut document = json!({"verified": matches!(verdict, Some(Ok(())))});
    if let Some(Err(error)) = verdict {
        document["reason"] = error.to_string().into();
    }
    document["header"] = said.header.clone().into();
    document["claims"] = said.claims.clone().into();
    document
}

fn print(out: &mut impl Write, said: &Unverified, verdict: Verdict) -> io::Result<()> {
    match verdict {
        None => writeln!(out, "NOTHING WAS VERIFIED: anybody can write such a token")?,
        Some(Ok(())) => writeln!(out, "verified: signature, time, subject, audience, issuer")?,
        Some(Err(error)) => writeln!(out, "NOT VALID: {error}")?,
    }
    print_object(out, "header", &said.header)?;
    print_object(out, "claims", &said.claims)?;
    out.flush()
}

fn print_object(out: &mut impl Write, title: &str, object: &Map<String, Value>) -> io::Result<()> {
    writeln!(out, "{title}")?;
    for (name, value) in object {
        let time = match (name.as_str(), value.as_u64()) {
            ("exp" | "nbf" | "iat", Some(seconds)) => {
                format!(" ({})", display_time(seconds.saturating_mul(1_000_000)))
            }
            _ => String::new(),
        };
        writeln!(out, "  {:7} {}{time}", printable(name), printable(&value.to_string()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said() -> Unverified {
        let object = |value: Value| value.as_object().expect("an object").clone();
        Unverified {
            header: object(json!({"alg": "none"})),
            claims: object(
                json!({"sub": "a\u{1b}[2J\u{9b}1m", "exp": 0, "\u{7}": 1, "client_id": "svc"}),
            ),
        }
    }

    fn text(verdict: Verdict) -> String {
        let mut out = Vec::new();
        print(&mut out, &said(), verdict).expect("printed");
        String::from_utf8(out).expect("UTF-8")
    }

    #[test]
    fn a_token_without_a_key_is_not_shown_as_verified() {
        assert!(text(None).starts_with("NOTHING WAS VERIFIED"));
        assert!(
            text(Some(Err(TokenError::Expired))).starts_with("NOT VALID: the token has expired")
        );
        assert!(text(Some(Ok(()))).starts_with("verified"));
        assert_eq!(document(&said(), None)["verified"], false);
        let rejected = document(&said(), Some(Err(TokenError::Expired)));
        assert_eq!(
            (&rejected["verified"], &rejected["reason"]),
            (&json!(false), &json!("the token has expired"))
        );
        assert_eq!(document(&said(), Some(Ok(())))["verified"], true);
    }

    #[test]
    fn a_long_name_is_apart_from_its_value() {
        assert!(text(None).contains("  client_id \"svc\"\n"));
    }

    #[test]
    fn a_token_cannot_control_the_terminal() {
        let text = text(None);
        assert!(!text.chars().any(|c| c.is_control() && c != '\n'), "{text:?}");
        assert!(text.contains("exp     0 (1970-01-01T00:00:00.000000Z)\n"), "{text}");
    }
}
