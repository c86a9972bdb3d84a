//! The JWT verifier, which reloads its keys when their files change.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::algorithm::Algorithm;
use super::claims::Claims;
use super::config::{MAX_LEEWAY, TokenConfig};
use super::error::{KeyError, TokenError};
use super::key_set::KeyFiles;
use super::parts::TokenParts;
use crate::security::reload::{LiveValue, Reload};

/// Verifies tokens with the keys of some files.
pub struct Verifier {
    keys: LiveValue<KeyFiles>,
    config: TokenConfig,
}

impl Verifier {
    /// Loads the keys.
    ///
    /// # Errors
    ///
    /// A key file can't be used, there is no key, or the leeway is too long.
    pub fn new(config: TokenConfig) -> Result<Verifier, KeyError> {
        if config.leeway > MAX_LEEWAY {
            return Err(KeyError::LeewayTooLong(config.leeway));
        }
        let keys = LiveValue::load(KeyFiles(config.key_files.clone()))?;
        Ok(Verifier { keys, config })
    }

    /// Returns the claims of a token. One of the keys has to have signed it, and it has to be valid at `now_s`, in
    /// seconds since 1970.
    ///
    /// # Errors
    ///
    /// The token is rejected. The error says why, for logs.
    #[doc(hidden)]
    pub fn verify(&self, token: &str, now_s: u64) -> Result<Claims, TokenError> {
        let parts = TokenParts::of(token)?;
        let algorithm =
            Algorithm::from_name(&parts.header.alg).ok_or(TokenError::UnknownAlgorithm)?;
        let keys = self.keys.get();
        let candidates = keys.candidates(algorithm, parts.header.kid.as_deref())?;
        if !candidates.iter().any(|key| key.verifies(parts.message, parts.signature)) {
            return Err(TokenError::WrongSignature);
        }
        let claims =
            URL_SAFE_NO_PAD.decode(parts.claims).map_err(|_| TokenError::MalformedClaims)?;
        Claims::check(&claims, &self.config, now_s)
    }

    pub(in crate::security) const fn leeway_s(&self) -> u64 {
        self.config.leeway.as_secs()
    }

    /// Reloads the keys if their files changed. If those can't be used, the old keys stay. Call this every second. It
    /// blocks on the disk, so async code must not call it.
    pub fn reload_if_changed(&self) -> Reload {
        self.keys.reload_if_changed().into()
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").field("config", &self.config).finish_non_exhaustive()
    }
}
