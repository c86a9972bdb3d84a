//! The errors of verifying a token and of reading a key.

use std::path::PathBuf;
use std::time::Duration;

use thiserror::Error;

use super::config::{MAX_LEEWAY, MAX_TOKEN_BYTES};
use crate::security::file::FileError;
use crate::security::subject::BadSubject;

/// Why a token is rejected: for logs, not for the caller.
///
/// No part of the message comes from the token, so a caller can't forge log lines.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum TokenError {
    #[error("the token has more than {MAX_TOKEN_BYTES} bytes")]
    TooLong,
    /// The token isn't three parts in base64url, or its header isn't a JSON object with the right members.
    #[error("the token is malformed")]
    Malformed,
    /// The header has critical extensions. Those must not be ignored, and none is supported.
    #[error("the token's header has `crit`")]
    Critical,
    /// The token is signed with an unknown algorithm, or not at all.
    #[error(
        "the token's algorithm is none of EdDSA, ES256, ES384, RS256/384/512, PS256/384/512, HS256"
    )]
    UnknownAlgorithm,
    /// No key is for the token's algorithm, or not the key that the token names.
    #[error("no key is for the token's algorithm")]
    WrongAlgorithm,
    #[error("the token's key id is not known")]
    UnknownKey,
    #[error("the token has no key id, and there are too many keys to try each")]
    NoKeyId,
    /// None of the possible keys made the signature.
    #[error("the token's signature is wrong")]
    WrongSignature,
    /// The claims aren't a JSON object, or one is there twice.
    #[error("the token's claims are malformed")]
    MalformedClaims,
    #[error("the token has no `{0}`")]
    MissingClaim(&'static str),
    /// A claim has the wrong type, or is out of range.
    #[error("the token's `{0}` is malformed")]
    BadClaim(&'static str),
    #[error("the token's subject: {0}")]
    BadSubject(#[from] BadSubject),
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet")]
    NotYetValid,
    #[error("the token is for another audience")]
    WrongAudience,
    #[error("the token is from another issuer")]
    WrongIssuer,
}

/// Why a key can't be used, or a token can't be issued.
#[derive(Debug, Error)]
pub enum KeyError {
    /// A key file can't be read, or holds a secret that others can read.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file doesn't hold a key that can be used here.
    #[error("the key file {}: {reason}", path.display())]
    Unusable { path: PathBuf, reason: String },
    #[error("no key file is given to verify tokens with")]
    NoKeys,
    /// The leeway is longer than any sensible clock skew.
    #[error("a leeway of {0:?} is too much: at most {MAX_LEEWAY:?}")]
    LeewayTooLong(Duration),
    #[error("signing failed: {0}")]
    Signing(String),
    /// The subject of a new token has an invalid name.
    #[error(transparent)]
    BadSubject(#[from] BadSubject),
}
