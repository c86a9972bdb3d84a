//! Issues tokens, and reads the keys that sign them: PEM private keys, and secrets for HS256.

use std::path::Path;

use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde::Serialize;

use super::error::KeyError;
use super::form::Form;
use super::key_file::{KeyFile, one_block, trimmed};
use super::public_key::VerificationKey;
use crate::security::subject::check_subject;
use crate::security::text::clean_pem;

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

/// A key that signs tokens, with the algorithm of its kind.
#[derive(Clone, Debug)]
pub struct SigningKey {
    algorithm: Algorithm,
    kid: Option<String>,
    key: EncodingKey,
}

impl SigningKey {
    /// Reads a private key, or a secret, from a file that only its owner can read. Tokens will name the key by `kid`.
    ///
    /// # Errors
    ///
    /// The file can't be read, others can read it, or it holds no key that can sign tokens.
    pub fn read(path: &Path, kid: Option<String>) -> Result<SigningKey, KeyError> {
        let unusable = |reason: String| KeyError::Unusable { path: path.into(), reason };
        let file = KeyFile::read(path)?;
        let bytes = file.bytes();
        // A public key is rejected as such, whatever its file's permissions are.
        if one_block(bytes).is_ok_and(|block| block.label == "PUBLIC KEY") {
            return Err(unusable("is a public key; signing takes the private one".into()));
        }
        file.check_access()?;
        let key = match Form::of(bytes) {
            Form::Pem => private_pem(clean_pem(bytes).expose()),
            Form::Secret => secret(trimmed(bytes)),
            Form::Foreign(reason) => Err(reason.into()),
            Form::Jwks => Err("is neither a PEM private key nor a secret for HS256".into()),
        };
        let (algorithm, key) = key.map_err(unusable)?;
        Ok(SigningKey { algorithm, kid, key })
    }
}

fn secret(secret: &[u8]) -> Result<(Algorithm, EncodingKey), String> {
    VerificationKey::secret(secret)?;
    Ok((Algorithm::HS256, EncodingKey::from_secret(secret)))
}

fn private_pem(pem: &[u8]) -> Result<(Algorithm, EncodingKey), String> {
    let block = one_block(pem)?;
    match block.label.as_str() {
        "PRIVATE KEY" | "RSA PRIVATE KEY" => {}
        "EC PRIVATE KEY" => {
            return Err("has to be in PKCS #8 form: `openssl pkcs8 -topk8 -nocrypt`".into());
        }
        "ENCRYPTED PRIVATE KEY" => {
            return Err(
                "is encrypted, but no password can be given: decrypt it with `openssl pkcs8`"
                    .into(),
            );
        }
        label => return Err(format!("has a `{}`, not a `PRIVATE KEY`", label.escape_debug())),
    }

    let (algorithm, key) = if let Ok(key) = EncodingKey::from_ed_pem(pem) {
        (Algorithm::EdDSA, key)
    } else if let Ok(key) = EncodingKey::from_ec_pem(pem) {
        (Algorithm::ES256, key)
    } else if let Ok(key) = EncodingKey::from_rsa_pem(pem) {
        (Algorithm::RS256, key)
    } else {
        return Err("it is for none of Ed25519, P-256, RSA".into());
    };

    // Some keys fail only when they sign: those on another curve, and RSA keys that are too short.
    match jsonwebtoken::crypto::sign(b"", &key, algorithm) {
        Ok(_signature) => Ok((algorithm, key)),
        Err(_) => Err(match algorithm {
            Algorithm::ES256 => "its curve is not P-256".into(),
            Algorithm::RS256 => "it is not a valid RSA key of 2048 to 8192 bits".into(),
            _ => "it is not a valid key".to_owned(),
        }),
    }
}
