//! Issuing tokens.

use jsonwebtoken::Header;
use serde::Serialize;

use super::error::KeyError;
use super::signing_key::SigningKey;
use crate::security::subject::check_subject;

/// The claims of a new token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NewToken {
    /// The subject that the token authenticates.
    #[serde(rename = "sub")]
    pub subject: String,
    /// The time of issue, in seconds since 1970.
    #[serde(rename = "iat")]
    pub issued_at_s: u64,
    /// The time when the token expires, in seconds since 1970.
    #[serde(rename = "exp")]
    pub expires_at_s: u64,
    /// The server that may accept the token.
    #[serde(rename = "aud", skip_serializing_if = "Option::is_none")]
    pub audience: Option<String>,
    /// The issuer.
    #[serde(rename = "iss", skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
}

/// Issues a token with these claims, signed by `key`.
///
/// # Errors
///
/// The subject's name is invalid, or signing fails.
pub fn issue(key: &SigningKey, token: &NewToken) -> Result<String, KeyError> {
    check_subject(&token.subject)?;
    let mut header = Header::new(key.algorithm);
    header.kid.clone_from(&key.kid);
    jsonwebtoken::encode(&header, token, &key.key)
        .map_err(|error| KeyError::Signing(error.to_string()))
}
