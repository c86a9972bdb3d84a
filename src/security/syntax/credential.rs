//! A SCRAM credential, which verifies a password without revealing it, and its text (RFC 5803):
//! `MECHANISM$ITERATIONS:SALT$STORED_KEY:SERVER_KEY`.

use std::fmt;
use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The iteration count of PBKDF2, which is Kafka's default. All credentials in a users file have the same count and the
/// same length of salt, because a user with other values could be told from one that doesn't exist.
pub(crate) const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).expect("it isn't zero");
pub(crate) const SALT_BYTES: usize = 16;

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScramHash {
    Sha256,
    Sha512,
}

impl ScramHash {
    /// The name of the SASL mechanism.
    pub(crate) const fn mechanism(self) -> &'static str {
        match self {
            ScramHash::Sha256 => "SCRAM-SHA-256",
            ScramHash::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The length of a hash, and so of each key.
    pub(crate) const fn n_bytes(self) -> usize {
        match self {
            ScramHash::Sha256 => 32,
            ScramHash::Sha512 => 64,
        }
    }
}

/// The credential of one user for one mechanism. RFC 5802 defines the two keys.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Credential {
    pub(crate) hash: ScramHash,
    pub(crate) iterations: NonZeroU32,
    pub(crate) salt: Vec<u8>,
    pub(crate) stored_key: Vec<u8>,
    pub(crate) server_key: Vec<u8>,
}

impl Credential {
    /// Returns `None` unless the text is a credential for this hash function.
    pub(crate) fn parse(text: &str, hash: ScramHash) -> Option<Credential> {
        let rest = text.strip_prefix(&format!("{}${ITERATIONS}:", hash.mechanism()))?;
        let (salt, keys) = rest.split_once('$')?;
        let (stored_key, server_key) = keys.split_once(':')?;
        let key = |text| STANDARD.decode(text).ok().filter(|key| key.len() == hash.n_bytes());
        Some(Credential {
            hash,
            iterations: ITERATIONS,
            salt: STANDARD.decode(salt).ok().filter(|salt| salt.len() == SALT_BYTES)?,
            stored_key: key(stored_key)?,
            server_key: key(server_key)?,
        })
    }

    pub(crate) fn to_text(&self) -> String {
        let [salt, stored_key, server_key] =
            [&self.salt, &self.stored_key, &self.server_key].map(|bytes| STANDARD.encode(bytes));
        format!("{}${}:{salt}${stored_key}:{server_key}", self.hash.mechanism(), self.iterations)
    }
}

/// Hides the keys, with which passwords could be guessed offline.
impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.hash.mechanism())
    }
}
