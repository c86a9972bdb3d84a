//! JWKS files (RFC 7517): public keys with ids, as identity providers publish them.
//!
//! Providers publish all kinds of keys: for encryption, for algorithms that aren't supported here, outdated ones. So a
//! key that can't be used is skipped, and a file is rejected only if no key is left.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm;
use serde_json::{Map, Value};

use super::object::read_object;
use super::public_key::{KeyResult, OF_RSA, VerificationKey, known_algorithm};
use crate::text_file::decode;

const MAX_KEYS: usize = 100;

/// The number of skipped keys that an error explains.
const MAX_EXPLAINED: usize = 3;

/// The keys of a file as JSON, not checked yet.
pub(super) struct Jwks(Vec<Value>);

/// The keys of a file that verify tokens, and those that were skipped.
pub(super) struct UsableKeys {
    pub(super) keys: Vec<VerificationKey>,
    pub(super) skipped: Vec<SkippedKey>,
}

/// A key that isn't used.
pub(super) struct SkippedKey {
    /// The key's place and id, and why it isn't used.
    pub(super) reason: String,
    /// Whether the key is meant to verify tokens, but is broken.
    pub(super) is_broken: bool,
}

impl Jwks {
    /// Parses a set of keys, or a single key.
    pub(super) fn parse(bytes: &[u8]) -> Result<Jwks, String> {
        let text = decode(bytes).map_err(|error| error.to_string())?;
        // The parser's own message isn't used, since it may quote the file.
        let mut file = read_object(text.as_bytes()).map_err(|error| {
            let line = error.line();
            let column = error.column();
            format!("isn't valid JSON, or has a name twice: see line {line} column {column}")
        })?;
        match file.remove("keys") {
            Some(Value::Array(keys)) if keys.len() > MAX_KEYS => {
                Err(format!("has more than {MAX_KEYS} keys"))
            }
            Some(Value::Array(keys)) => Ok(Jwks(keys)),
            None if file.contains_key("kty") => Ok(Jwks(vec![file.into()])),
            _ => Err("is not a JWKS file: that is `{\"keys\": [...]}`".into()),
        }
    }

    /// Whether one of the keys is a secret, so that others must not read the file.
    pub(super) fn has_secrets(&self) -> bool {
        self.0.iter().any(|key| key["kty"] == "oct")
    }

    /// Whether there are keys, and all are shared secrets, or for algorithms or purposes that aren't supported here.
    pub(super) fn has_only_other_keys(&self) -> bool {
        let is_other = |key: &Value| {
            let algorithm = key.as_object().map(|it| Jwk(it).algorithm());
            key["kty"].is_string() && matches!(algorithm, Some(Err(_) | Ok(Algorithm::HS256)))
        };
        !self.0.is_empty() && self.0.iter().all(is_other)
    }

    pub(super) fn usable(&self) -> Result<UsableKeys, String> {
        self.select("Ed25519, P-256, P-384, RSA or HS256", |jwk| jwk.key())
    }

    /// Like [`Jwks::usable`], but skips shared secrets.
    pub(super) fn public(&self) -> Result<UsableKeys, String> {
        self.select("Ed25519, P-256, P-384 or RSA", |jwk| match jwk.algorithm()? {
            Algorithm::HS256 => Err("it is a shared secret, which only a file may hold".into()),
            _ => jwk.key(),
        })
    }

    fn select(
        &self,
        algorithms: &str,
        key_of: fn(Jwk<'_>) -> KeyResult,
    ) -> Result<UsableKeys, String> {
        let mut keys = Vec::new();
        let mut skipped = Vec::new();
        for (index, value) in self.0.iter().enumerate() {
            let key = value.as_object().ok_or("it is not an object".to_owned());
            match key.and_then(|members| key_of(Jwk(members))) {
                Ok(key) => keys.push(key),
                Err(reason) => skipped.push(SkippedKey::new(index, value, &reason)),
            }
        }
        if keys.is_empty() {
            skipped.truncate(MAX_EXPLAINED);
            let reasons: String =
                skipped.iter().map(|skipped| format!("; {}", skipped.reason)).collect();
            return Err(format!("has no key for {algorithms}{reasons}"));
        }
        Ok(UsableKeys { keys, skipped })
    }
}

impl SkippedKey {
    fn new(index: usize, key: &Value, reason: &str) -> SkippedKey {
        let kid = key["kid"].as_str().map(|kid| format!(" `{}`", kid.escape_debug()));
        let reason = format!("key {}{}: {reason}", index + 1, kid.unwrap_or_default());
        let has_algorithm = |members| Jwk(members).algorithm().is_ok();
        SkippedKey { reason, is_broken: key.as_object().is_none_or(has_algorithm) }
    }
}

struct Jwk<'a>(&'a Map<String, Value>);

impl Jwk<'_> {
    fn key(&self) -> KeyResult {
        let algorithm = self.algorithm()?;
        if self.0.contains_key("d") {
            return Err("it has a private part, `d`, which doesn't belong here".into());
        }
        let mut key = match algorithm {
            Algorithm::EdDSA => VerificationKey::ed25519(&self.bytes("x")?),
            Algorithm::ES256 => VerificationKey::p256(&self.point(32)?),
            Algorithm::ES384 => VerificationKey::p384(&self.point(48)?),
            Algorithm::HS256 => VerificationKey::secret(&self.bytes("k")?),
            _ if OF_RSA.contains(&algorithm) => {
                VerificationKey::rsa(&self.bytes("n")?, &self.bytes("e")?)
            }
            _ => return Err("its `alg` isn't supported".into()),
        }?;
        if self.member("alg").is_some() {
            key.algorithms = vec![algorithm];
        }
        Ok(match self.text("kid")? {
            Some(kid) => key.named(kid.to_owned()),
            None => key,
        })
    }

    /// Returns the uncompressed point of a key whose coordinates have `n_bytes` each.
    fn point(&self, n_bytes: usize) -> Result<Vec<u8>, String> {
        let x = self.bytes("x")?;
        let y = self.bytes("y")?;
        if x.len() != n_bytes || y.len() != n_bytes {
            return Err(format!("its `x` and `y` have to have {n_bytes} bytes"));
        }
        Ok([&[4][..], &x, &y].concat())
    }

    /// Finds the algorithm that the key names, or else the first one of its kind.
    fn algorithm(&self) -> Result<Algorithm, String> {
        let of_kind: &[Algorithm] = match (self.text("kty")?, self.text("crv")?) {
            (Some("OKP"), Some("Ed25519")) => &[Algorithm::EdDSA],
            (Some("EC"), Some("P-256")) => &[Algorithm::ES256],
            (Some("EC"), Some("P-384")) => &[Algorithm::ES384],
            (Some("RSA"), _) => &OF_RSA,
            (Some("oct"), _) => &[Algorithm::HS256],
            _ => return Err("its `kty` or `crv` is for no algorithm that is supported".into()),
        };
        if self.text("use")?.is_some_and(|purpose| purpose != "sig") {
            return Err("its `use` isn't `sig`".into());
        }
        let verifies = |operations: &Value| {
            operations.as_array().is_some_and(|all| all.iter().any(|it| it == "verify"))
        };
        if !self.member("key_ops").is_none_or(verifies) {
            return Err("its `key_ops` don't have `verify`".into());
        }
        let Some(name) = self.text("alg")? else { return Ok(of_kind[0]) };
        known_algorithm(name).filter(|named| of_kind.contains(named)).ok_or_else(|| {
            let names = Vec::from_iter(of_kind.iter().map(|algorithm| format!("{algorithm:?}")));
            format!("its `alg` isn't {}", names.join(" or "))
        })
    }

    fn member(&self, name: &str) -> Option<&Value> {
        self.0.get(name).filter(|value| !value.is_null())
    }

    fn text(&self, name: &str) -> Result<Option<&str>, String> {
        match self.member(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(format!("its `{name}` is not a string")),
        }
    }

    fn bytes(&self, name: &str) -> Result<Vec<u8>, String> {
        let text = self.text(name)?.ok_or_else(|| format!("it has no `{name}`"))?;
        URL_SAFE_NO_PAD
            .decode(text)
            .map_err(|_| format!("its `{name}` is not base64url without padding"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const X: &str = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";

    fn read(text: &str) -> Result<UsableKeys, String> {
        Jwks::parse(text.as_bytes())?.usable()
    }

    fn set(keys: &[String]) -> String {
        format!(r#"{{"keys": [{}]}}"#, keys.join(","))
    }

    fn ed(more: &str) -> String {
        format!(r#"{{"kty":"OKP","crv":"Ed25519","x":"{X}"{more}}}"#)
    }

    #[test]
    fn a_key_that_cannot_be_used_is_skipped_and_named() {
        let good = ed(r#","kid":"a","use":"sig","alg":"EdDSA","key_ops":["verify"]"#);
        for (bad, said) in [
            (ed(r#","kid":"b","use":"enc""#), "key 2 `b`: its `use` isn't `sig`"),
            (ed(r#","alg":"RS256""#), "key 2: its `alg` isn't EdDSA"),
            (ed(r#","key_ops":["sign"]"#), "`key_ops`"),
            (ed(r#","d":"AA""#), "private part"),
            (ed(r#","kid":7"#), "its `kid` is not a string"),
            (r#"{"kty":"OKP","crv":"X25519","x":"AA"}"#.into(), "`kty` or `crv`"),
            (r#"{"kty":"RSA","alg":"RSA-OAEP"}"#.into(), "its `alg` isn't RS256"),
            (r#"{"kty":"new"}"#.into(), "`kty` or `crv`"),
            (r#"{"kty":"OKP","crv":"Ed25519"}"#.into(), "has no `x`"),
            (r#"{"kty":"OKP","crv":"Ed25519","x":"AA"}"#.into(), "has 32 bytes"),
            (r#"{"kty":"OKP","crv":"Ed25519","x":"=="}"#.into(), "not base64url"),
            (r#"{"kty":"EC","crv":"P-256","x":"AA","y":"AA"}"#.into(), "32 bytes"),
            (r#"{"kty":"RSA","n":"AQAB","e":"AQAB"}"#.into(), "2048 to 8192 bits"),
            (r#"{"kty":"oct","k":"AAAA"}"#.into(), "at least 32 bytes"),
            (
                format!(r#"["OKP",null,null,null,null,"Ed25519","{X}"]"#),
                "key 2: it is not an object",
            ),
        ] {
            let read_both = read(&set(&[good.clone(), bad.clone()])).expect(&bad);
            assert_eq!(read_both.keys.len(), 1, "{bad}");
            assert_eq!(read_both.keys[0].kid.as_deref(), Some("a"));
            let reason = &read_both.skipped[0].reason;
            assert!(reason.contains(said), "{reason}");
            let rejected = read(&set(&[bad])).err().expect("no key is left");
            let reason = said.trim_start_matches("key 2");
            assert!(
                rejected.starts_with("has no key for") && rejected.contains(reason),
                "{rejected}"
            );
        }
    }

    #[test]
    fn a_broken_key_is_told_from_one_for_something_else() {
        let short = r#"{"kty":"RSA","n":"AQAB","e":"AQAB"}"#.to_owned();
        let usable = read(&set(&[ed(""), ed(r#","use":"enc""#), short])).expect("a key");
        assert!(usable.skipped.iter().map(|key| key.is_broken).eq([false, true]));
    }

    #[test]
    fn what_is_no_set_is_rejected() {
        let twice = set(&[ed(r#","kid":"a","kid":"b""#)]);
        for (text, said) in [
            ("{}", "is not a JWKS file"),
            (r#"{"keys": []"#, "line 1 column 11"),
            (r#"{"keys": []}"#, "has no key for"),
            (&twice, "has a name twice"),
            (&set(&vec![ed(""); MAX_KEYS + 1]), "more than 100 keys"),
        ] {
            let rejected = read(text).err().expect(text);
            assert!(rejected.contains(said), "{rejected}");
        }
        let latin1 = Jwks::parse(b"{\"keys\":\n[\"m\xfcller\"]}").err().expect("no UTF-8");
        assert!(latin1.starts_with("line 2 is not text"), "{latin1}");
    }

    #[test]
    fn ids_are_optional_and_so_is_the_set() {
        let read_one = read(&ed("")).expect("a key");
        assert_eq!((read_one.keys.len(), read_one.keys[0].kid.as_deref()), (1, None));
        let marked = format!("\u{feff}{}", set(&[ed("")]));
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert!(Jwks::parse(&utf16).is_ok_and(|set| set.usable().is_ok()));
        assert!(Jwks::parse(&utf16[2..]).is_err_and(|it| it.ends_with("save the file as UTF-8")));
    }

    #[test]
    fn secrets_are_noticed() {
        let has_secrets = |text: &str| Jwks::parse(text.as_bytes()).expect("a set").has_secrets();
        assert!(!has_secrets(&set(&[ed("")])));
        let oct = r#"{"kty":"oct","kid":"b","k":"AAAA","use":"enc"}"#.to_owned();
        assert!(has_secrets(&oct) && has_secrets(&set(&[ed(""), oct])));
    }
}
