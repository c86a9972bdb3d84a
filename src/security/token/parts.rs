//! The parts of a token: header, claims and signature in base64url, separated by dots (RFC 7515, compact form).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

use super::config::MAX_TOKEN_BYTES;
use super::error::TokenError;
use super::object::read_object;

/// The parts of a token, not verified yet. Other members of the header than `alg` and `kid` are ignored, as the
/// standard requires.
#[derive(Debug)]
pub(super) struct TokenParts<'a> {
    pub(super) alg: String,
    pub(super) kid: Option<String>,
    /// The text that is signed: header and claims, encoded.
    pub(super) message: &'a str,
    pub(super) claims: &'a str,
    pub(super) signature: &'a str,
}

impl TokenParts<'_> {
    pub(super) fn of(token: &str) -> Result<TokenParts<'_>, TokenError> {
        let [header, claims, signature] = split(token)?;
        let message = &token[..header.len() + 1 + claims.len()];
        let mut header = decode_object(header, TokenError::Malformed)?;
        let Some(Value::String(alg)) = header.remove("alg") else {
            return Err(TokenError::Malformed);
        };
        if header.contains_key("crit") {
            return Err(TokenError::Critical);
        }
        let kid = match header.remove("kid") {
            None | Some(Value::Null) => None,
            Some(Value::String(kid)) => Some(kid),
            Some(_) => return Err(TokenError::Malformed),
        };
        Ok(TokenParts { alg, kid, message, claims, signature })
    }
}

fn decode_object(part: &str, error: TokenError) -> Result<Map<String, Value>, TokenError> {
    let json = URL_SAFE_NO_PAD.decode(part).map_err(|_| error)?;
    read_object(&json).map_err(|_| error)
}

/// Splits a token into its header, its claims and its signature.
fn split(token: &str) -> Result<[&str; 3], TokenError> {
    if token.len() > MAX_TOKEN_BYTES {
        return Err(TokenError::TooLong);
    }
    Vec::from_iter(token.splitn(4, '.')).try_into().map_err(|_| TokenError::Malformed)
}

/// Whether a text has the parts and the header of a token, which no password has by chance.
pub(in crate::security) fn has_token_form(text: &str) -> bool {
    TokenParts::of(text).is_ok()
}

/// Header and claims of a token that was not verified: anybody can have written them.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Unverified {
    pub header: Map<String, Value>,
    pub claims: Map<String, Value>,
}

impl Unverified {
    /// Decodes a token to show it to people.
    ///
    /// # Errors
    ///
    /// The token is too long, or isn't two JSON objects and a signature.
    pub(crate) fn read(token: &str) -> Result<Unverified, TokenError> {
        let [header, claims, _signature] = split(token)?;
        Ok(Unverified {
            header: decode_object(header, TokenError::Malformed)?,
            claims: decode_object(claims, TokenError::MalformedClaims)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(header: &str) -> String {
        let encode = |text: &str| URL_SAFE_NO_PAD.encode(text);
        format!("{}.{}.{}", encode(header), encode("{}"), encode("signature"))
    }

    fn rejection(token: &str) -> TokenError {
        TokenParts::of(token).expect_err(token)
    }

    #[test]
    fn only_three_parts_with_a_header_are_a_token() {
        let good = token(r#"{"alg":"HS256","typ":"JWT","kid":"a"}"#);
        assert_eq!(TokenParts::of(&good).expect("a token").kid.as_deref(), Some("a"));
        for garbage in ["", ".", "..", "...", "a.b", "e30.e30.e30", "\u{0}.é.\n", "Bearer x"] {
            assert_eq!(rejection(garbage), TokenError::Malformed, "{garbage:?}");
        }
        assert_eq!(rejection(&format!("{good}.e30")), TokenError::Malformed);
        for header in [
            "",
            "[]",
            r#"["HS256",null,null]"#,
            "{}",
            r#"{"alg":1}"#,
            r#"{"alg":"HS256","alg":"none"}"#,
            r#"{"alg":"HS256","x":1,"x":2}"#,
            r#"{"alg":"HS256","kid":["a"]}"#,
            "{\"alg\"",
        ] {
            assert_eq!(rejection(&token(header)), TokenError::Malformed, "{header}");
        }
        let padded = good.replacen('.', "=.", 1);
        assert_eq!(rejection(&padded), TokenError::Malformed);
    }

    #[test]
    fn extensions_that_must_be_understood_are_rejected() {
        for crit in [r#"["b64"]"#, "[]", "null"] {
            let header = format!(r#"{{"alg":"HS256","b64":false,"crit":{crit}}}"#);
            assert_eq!(rejection(&token(&header)), TokenError::Critical, "{crit}");
        }
    }

    #[test]
    fn what_is_too_long_is_not_looked_at() {
        let long = format!("{}.", "a".repeat(MAX_TOKEN_BYTES));
        assert_eq!(rejection(&long), TokenError::TooLong);
        assert_eq!(rejection(&long[..MAX_TOKEN_BYTES]), TokenError::Malformed);
        assert_eq!(Unverified::read(&long), Err(TokenError::TooLong));
    }

    #[test]
    fn what_a_token_says_of_itself_can_be_read() {
        let read = Unverified::read(&token(r#"{"alg":"none"}"#)).expect("two objects");
        assert_eq!(read.header["alg"], "none");
        assert!(read.claims.is_empty());
        assert_eq!(Unverified::read("e30.W10.x"), Err(TokenError::MalformedClaims));
        assert_eq!(Unverified::read("e30.e30"), Err(TokenError::Malformed));
    }
}
