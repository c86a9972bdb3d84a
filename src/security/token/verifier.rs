//! The JWT verifier, which reloads its keys when their files change.

use std::sync::Arc;
use std::{fmt, ptr};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::algorithm::Algorithm;
use super::claims::Claims;
use super::config::{MAX_LEEWAY, TokenConfig};
use super::error::{KeyError, TokenError};
use super::key_set::{FileKey, KeyFiles, candidates};
use super::parts::TokenParts;
use super::provider_keys::ProviderKeys;
use crate::security::reload::{LiveValue, Reload};

/// The claim that names the caller, unless another is chosen for the tokens of identity providers.
const SUBJECT_CLAIM: &str = "sub";

/// Verifies tokens with the keys of some files.
pub struct Verifier {
    keys: Arc<LiveValue<KeyFiles>>,
    providers: Vec<Arc<ProviderKeys>>,
    /// The claim that names the caller in the tokens of `providers`.
    subject_claim: &'static str,
    config: TokenConfig,
}

impl Verifier {
    /// Loads the key files, and also uses the keys of identity providers. The caller has those fetched.
    pub(crate) fn with_providers(
        config: TokenConfig,
        providers: Vec<Arc<ProviderKeys>>,
    ) -> Result<Verifier, KeyError> {
        if config.leeway > MAX_LEEWAY {
            return Err(KeyError::LeewayTooLong(config.leeway));
        }
        if config.key_files.is_empty() && providers.is_empty() {
            return Err(KeyError::NoKeys);
        }
        let keys = Arc::new(LiveValue::load(KeyFiles(config.key_files.clone()))?);
        Ok(Verifier { keys, providers, subject_claim: SUBJECT_CLAIM, config })
    }

    /// Takes the caller's name from this claim, if any, in the tokens that an identity provider has signed.
    pub(crate) fn with_subject_claim(self, name: Option<String>) -> Verifier {
        let Some(name) = name else { return self };
        // `TokenError` names a claim by a static string. A process leaks this one once, at its start.
        Verifier { subject_claim: name.leak(), ..self }
    }

    /// Returns the claims of a token. One of the keys has to have signed it, and it has to be valid at `now_s`, in
    /// seconds since 1970.
    ///
    /// # Errors
    ///
    /// The token is rejected. The error says why, for logs.
    pub fn verify(&self, token: &str, now_s: u64) -> Result<Claims, TokenError> {
        self.verify_with_key(token, now_s).map(|(claims, _)| claims)
    }

    /// Like [`Verifier::verify`]. Also returns the key that has signed the token, unless it is a provider's.
    pub(in crate::security) fn verify_with_key(
        &self,
        token: &str,
        now_s: u64,
    ) -> Result<(Claims, Option<FileKey>), TokenError> {
        let parts = TokenParts::of(token)?;
        let file_key = self.check_signature(&parts)?;
        let subject_claim = if file_key.is_some() { SUBJECT_CLAIM } else { self.subject_claim };
        let claims =
            URL_SAFE_NO_PAD.decode(parts.claims).map_err(|_| TokenError::MalformedClaims)?;
        Ok((Claims::check(&claims, &self.config, subject_claim, now_s)?, file_key))
    }

    /// Returns the key that has signed the token, unless it is a provider's.
    fn check_signature(&self, parts: &TokenParts<'_>) -> Result<Option<FileKey>, TokenError> {
        let algorithm =
            Algorithm::from_name(&parts.header.alg).ok_or(TokenError::UnknownAlgorithm)?;
        let of_files = self.keys.get();
        let of_providers = Vec::from_iter(self.providers.iter().map(|provider| provider.get()));
        // Providers come first, so that a copy of their key in a file doesn't change who the caller is.
        let keys = of_providers.iter().flat_map(|keys| keys.iter()).chain(of_files.iter());
        let candidates = candidates(keys, algorithm, parts.header.kid.as_deref())?;
        let signer = candidates
            .into_iter()
            .find(|key| key.verifies(algorithm, parts.message, parts.signature))
            .ok_or(TokenError::WrongSignature)?;
        let index = of_files.iter().position(|key| ptr::eq(key, signer));
        Ok(index.map(|index| FileKey {
            files: Arc::clone(&self.keys),
            keys: Arc::clone(&of_files),
            index,
        }))
    }

    /// Asks the providers for their keys if a new one may have signed the token, and returns the wait for them. `None`
    /// if the token can be verified or rejected at once. The wait returns whether all keys are newer than this call.
    /// If they aren't, a token that is rejected may still be valid.
    pub(in crate::security) fn fetch_key_for(
        &self,
        token: &str,
    ) -> Option<impl Future<Output = bool> + Send + use<>> {
        if self.providers.is_empty() || !self.may_have_new_key(&TokenParts::of(token).ok()?) {
            return None;
        }
        let fetches = Vec::from_iter(self.providers.iter().map(|it| it.fetch_for_login()));
        Some(async move {
            let mut are_new = true;
            for fetch in fetches {
                are_new &= fetch.await;
            }
            are_new
        })
    }

    fn may_have_new_key(&self, parts: &TokenParts<'_>) -> bool {
        let kid = &parts.header.kid;
        let has_id =
            |provider: &Arc<ProviderKeys>| provider.get().iter().any(|key| key.kid == *kid);
        if kid.is_some() && self.providers.iter().any(has_id) {
            return false;
        }
        // A key in PEM has no id, so only the signature shows that its tokens needn't wait for a provider.
        Algorithm::from_name(&parts.header.alg).is_some_and(|it| it != Algorithm::Hs256)
            && self.check_signature(parts).is_err()
    }

    pub(in crate::security) fn providers(&self) -> &[Arc<ProviderKeys>] {
        &self.providers
    }

    pub(in crate::security) const fn leeway_s(&self) -> u64 {
        self.config.leeway.as_secs()
    }

    /// Reloads the keys if their files changed. If those can't be used, the old keys stay, unless a file was emptied or
    /// deleted. Call this every second. It blocks on the disk, so async code must not call it.
    pub fn reload_if_changed(&self) -> Reload {
        self.keys.reload_if_changed().into()
    }

    /// Why the last reload has rejected the files, if it has.
    pub(in crate::security) fn rejection(&self) -> Option<String> {
        self.keys.rejection()
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").field("config", &self.config).finish_non_exhaustive()
    }
}
