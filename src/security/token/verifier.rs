//! The JWT verifier, which reloads its keys when their files change.

use std::sync::Arc;
use std::{fmt, ptr};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm;
use serde_json::Value;

use super::config::{MAX_LEEWAY, TokenConfig};
use super::error::{KeyError, TokenError};
use super::key_set::{FileKey, KeyFiles, candidates};
use super::object::read_object;
use super::parts::TokenParts;
use super::provider_keys::ProviderKeys;
use super::public_key::known_algorithm;
use crate::security::reload::{LiveValue, Reload};
use crate::security::subject::check_subject;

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
        let algorithm = known_algorithm(&parts.alg).ok_or(TokenError::UnknownAlgorithm)?;
        let of_files = self.keys.get();
        let of_providers = Vec::from_iter(self.providers.iter().map(|provider| provider.get()));
        // Providers come first, so that a copy of their key in a file doesn't change who the caller is.
        let keys = of_providers.iter().flat_map(|keys| keys.iter()).chain(of_files.iter());
        let candidates = candidates(keys, algorithm, parts.kid.as_deref())?;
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
        let kid = &parts.kid;
        let has_id =
            |provider: &Arc<ProviderKeys>| provider.get().iter().any(|key| key.kid == *kid);
        if kid.is_some() && self.providers.iter().any(has_id) {
            return false;
        }
        // A key in PEM has no id, so only the signature shows that its tokens needn't wait for a provider.
        known_algorithm(&parts.alg).is_some_and(|it| it != Algorithm::HS256)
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
        self.keys.reload_if_changed()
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

/// The claims of a verified token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The subject: `sub`, unless the server was given another claim for it.
    pub subject: String,
    /// The time when the token expires, `exp`, in seconds since 1970, without the leeway for clock skew.
    pub expires_at_s: u64,
}

impl Claims {
    /// Parses the JSON of the claims, and checks them against `config` and the time. Their types are checked one by
    /// one, so that an error can name the claim.
    pub(super) fn check(
        json: &[u8],
        config: &TokenConfig,
        subject_claim: &'static str,
        now_s: u64,
    ) -> Result<Claims, TokenError> {
        let claims = read_object(json).map_err(|_| TokenError::MalformedClaims)?;
        let claim = |name: &str| claims.get(name).filter(|value| !value.is_null());
        let expires_at_s = check_times(claim("exp"), claim("nbf"), config.leeway.as_secs(), now_s)?;
        check_issuer(claim("iss"), config.issuer.as_deref())?;
        check_audience(claim("aud"), config.audience.as_deref())?;
        let subject = match claim(subject_claim) {
            Some(Value::String(subject)) => subject.clone(),
            Some(_) => return Err(TokenError::BadClaim(subject_claim)),
            None => return Err(TokenError::MissingClaim(subject_claim)),
        };
        check_subject(&subject)?;
        Ok(Claims { subject, expires_at_s })
    }
}

/// Checks that the token is valid now, and returns when it expires.
fn check_times(
    exp: Option<&Value>,
    nbf: Option<&Value>,
    leeway_s: u64,
    now_s: u64,
) -> Result<u64, TokenError> {
    let expires_at_s = exp.ok_or(TokenError::MissingClaim("exp"))?;
    let expires_at_s = seconds(expires_at_s).ok_or(TokenError::BadClaim("exp"))?;
    if now_s >= expires_at_s.saturating_add(leeway_s) {
        return Err(TokenError::Expired);
    }
    if let Some(not_before) = nbf {
        let not_before_s = seconds(not_before).ok_or(TokenError::BadClaim("nbf"))?;
        if now_s.saturating_add(leeway_s) < not_before_s {
            return Err(TokenError::NotYetValid);
        }
    }
    Ok(expires_at_s)
}

fn check_issuer(iss: Option<&Value>, expected: Option<&str>) -> Result<(), TokenError> {
    match (iss, expected) {
        (None, None) | (Some(Value::String(_)), None) => Ok(()),
        (None, Some(_)) => Err(TokenError::MissingClaim("iss")),
        (Some(Value::String(issuer)), Some(expected)) if issuer == expected => Ok(()),
        (Some(Value::String(_)), Some(_)) => Err(TokenError::WrongIssuer),
        (Some(_), _) => Err(TokenError::BadClaim("iss")),
    }
}

/// Checks that a token with an audience names this server. A server without an audience rejects all such tokens
/// (RFC 7519, 4.1.3).
fn check_audience(aud: Option<&Value>, own: Option<&str>) -> Result<(), TokenError> {
    let audience = match aud {
        None if own.is_some() => return Err(TokenError::MissingClaim("aud")),
        None => return Ok(()),
        Some(Value::String(one)) => vec![one.as_str()],
        Some(Value::Array(several)) => {
            let names: Option<Vec<&str>> = several.iter().map(Value::as_str).collect();
            names.ok_or(TokenError::BadClaim("aud"))?
        }
        Some(_) => return Err(TokenError::BadClaim("aud")),
    };
    let is_named = own.is_some_and(|own| audience.contains(&own));
    if is_named { Ok(()) } else { Err(TokenError::WrongAudience) }
}

/// Reads a time in seconds since 1970. The standard allows a fraction, which is dropped.
fn seconds(value: &Value) -> Option<u64> {
    let with_fraction = value.as_f64().filter(|seconds| (0.0..1e15).contains(seconds));
    value.as_u64().or(with_fraction.map(|seconds| seconds as u64))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const NOW_S: u64 = 1_000_000;

    fn config() -> TokenConfig {
        TokenConfig { leeway: Duration::from_secs(10), ..TokenConfig::default() }
    }

    fn check(json: &str) -> Result<Claims, TokenError> {
        Claims::check(json.as_bytes(), &config(), "sub", NOW_S)
    }

    fn with(more: &str) -> Result<Claims, TokenError> {
        check(&format!(r#"{{"sub":"root","exp":1000060{more}}}"#))
    }

    #[test]
    fn a_token_expires_at_exp_plus_the_leeway() {
        for (exp, error) in [
            ("1000060", None),
            ("1000060.5", None),
            ("18446744073709551615", None),
            ("1000001", None),
            ("999991", None),
            ("999990", Some(TokenError::Expired)),
            ("0", Some(TokenError::Expired)),
            ("-1", Some(TokenError::BadClaim("exp"))),
            ("1e300", Some(TokenError::BadClaim("exp"))),
            ("\"1000060\"", Some(TokenError::BadClaim("exp"))),
            ("true", Some(TokenError::BadClaim("exp"))),
            ("[1000060]", Some(TokenError::BadClaim("exp"))),
            ("null", Some(TokenError::MissingClaim("exp"))),
        ] {
            let checked = check(&format!(r#"{{"sub":"root","exp":{exp}}}"#));
            assert_eq!(checked.as_ref().err().copied(), error, "{exp}");
        }
        assert_eq!(check(r#"{"sub":"root"}"#), Err(TokenError::MissingClaim("exp")));
        assert_eq!(with("").expect("valid").expires_at_s, 1_000_060);
    }

    #[test]
    fn a_token_is_valid_from_nbf_minus_the_leeway() {
        assert!(with(r#","nbf":1000010"#).is_ok());
        assert_eq!(with(r#","nbf":1000011"#), Err(TokenError::NotYetValid));
        assert_eq!(with(r#","nbf":"soon""#), Err(TokenError::BadClaim("nbf")));
    }

    #[test]
    fn a_subject_is_demanded() {
        let subject = |sub: &str| check(&format!(r#"{{"exp":1000060,"sub":{sub}}}"#));
        assert_eq!(subject("\"root\"").expect("valid").subject, "root");
        assert_eq!(check(r#"{"exp":1000060}"#), Err(TokenError::MissingClaim("sub")));
        assert_eq!(subject("1"), Err(TokenError::BadClaim("sub")));
        for bad in ["\"\"", r#""a\u0000""#, &format!("\"{}\"", "x".repeat(257))] {
            assert!(matches!(subject(bad), Err(TokenError::BadSubject(_))), "{bad}");
        }
    }

    #[test]
    fn an_issuer_that_is_expected_is_demanded() {
        let of = |more: &str| {
            let config = TokenConfig { issuer: Some("me".into()), ..config() };
            let json = format!(r#"{{"sub":"root","exp":1000060{more}}}"#);
            Claims::check(json.as_bytes(), &config, "sub", NOW_S)
        };
        assert!(of(r#","iss":"me""#).is_ok());
        assert_eq!(of(r#","iss":"you""#), Err(TokenError::WrongIssuer));
        assert_eq!(of(""), Err(TokenError::MissingClaim("iss")));
        assert_eq!(of(r#","iss":["me"]"#), Err(TokenError::BadClaim("iss")));
        assert!(with(r#","iss":"anybody""#).is_ok(), "if none is expected, any will do");
    }

    #[test]
    fn a_token_for_others_is_rejected() {
        let of = |more: &str| {
            let config = TokenConfig { audience: Some("log".into()), ..config() };
            let json = format!(r#"{{"sub":"root","exp":1000060{more}}}"#);
            Claims::check(json.as_bytes(), &config, "sub", NOW_S)
        };
        assert!(of(r#","aud":"log""#).is_ok());
        assert!(of(r#","aud":["shop","log"]"#).is_ok());
        assert_eq!(of(""), Err(TokenError::MissingClaim("aud")));
        for other in ["\"shop\"", "[]", "[\"shop\"]", "\"lo\"", "\"LOG\""] {
            assert_eq!(
                of(&format!(r#","aud":{other}"#)),
                Err(TokenError::WrongAudience),
                "{other}"
            );
        }
        assert_eq!(of(r#","aud":["log",1]"#), Err(TokenError::BadClaim("aud")));
        assert_eq!(with(r#","aud":"shop""#), Err(TokenError::WrongAudience));
    }

    #[test]
    fn claims_are_one_object_and_each_is_given_once() {
        for bad in ["", "[]", r#"["root",1000060,null,null,null]"#, "null", "{", "\"sub\""] {
            assert_eq!(check(bad), Err(TokenError::MalformedClaims), "{bad}");
        }
        assert_eq!(with(r#","sub":"other""#), Err(TokenError::MalformedClaims));
        assert_eq!(with(r#","exp":9999999999"#), Err(TokenError::MalformedClaims));
        assert_eq!(with(r#","realm":{"a":1,"a":2}"#), Err(TokenError::MalformedClaims));
    }
}
