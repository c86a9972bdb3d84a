//! Bearer tokens (JWT, RFC 7519): verified with keys from files or from an identity provider, and issued.
//!
//! The kind of a key decides its algorithms: EdDSA (Ed25519), ES256 (P-256), ES384 (P-384), RS256 to PS512 (RSA) and
//! HS256 (a shared secret). A token is checked in this order, and rejected at the first failure: its length, its
//! header, a key for it, the signature, the claims. The claims aren't even decoded before the signature is verified.

mod config;
mod error;
mod form;
mod jwks;
mod key_file;
mod key_set;
mod object;
mod parts;
mod provider_keys;
mod public_key;
mod signing_key;
mod verifier;

pub(crate) use config::MAX_TOKEN_BYTES;
pub use config::{DEFAULT_LEEWAY, TokenConfig};
pub(crate) use error::{KeyError, TokenError};
pub(crate) use parts::Unverified;
pub(super) use parts::has_token_form;
pub(crate) use provider_keys::ProviderKeys;
pub use signing_key::{NewToken, SigningKey, issue};
pub use verifier::Verifier;

#[cfg(test)]
mod tests;
