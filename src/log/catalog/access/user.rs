//! A stored user, with what verifies its password.

use std::fmt;
use std::ops::RangeInclusive;

/// The iteration counts that Kafka accepts.
pub(crate) const ITERATIONS: RangeInclusive<u32> = 4096..=16384;

/// A new credential may replace an old one whatever the size limit says, so its own size needs a bound.
pub(crate) const MAX_SALT_BYTES: usize = 256;

/// What a user and a credential count towards the size limit, without their name, salt and keys.
const BYTES_PER_USER: usize = 24;
const BYTES_PER_CREDENTIAL: usize = 16;

kafka_enum! {
    /// The hash function of a credential.
    ScramMechanism {
        Sha256 = 1 "SCRAM-SHA-256",
        Sha512 = 2 "SCRAM-SHA-512",
    }
}

impl ScramMechanism {
    /// The length of each key.
    pub(crate) const fn key_bytes(self) -> usize {
        match self {
            ScramMechanism::Sha256 => 32,
            ScramMechanism::Sha512 => 64,
        }
    }
}

/// The credential of one user for one mechanism. RFC 5802 defines the two keys.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct StoredCredential {
    pub(crate) iterations: u32,
    pub(crate) salt: Vec<u8>,
    pub(crate) stored_key: Vec<u8>,
    pub(crate) server_key: Vec<u8>,
}

impl StoredCredential {
    pub(super) fn is_valid_for(&self, mechanism: ScramMechanism) -> bool {
        ITERATIONS.contains(&self.iterations)
            && (1..=MAX_SALT_BYTES).contains(&self.salt.len())
            && self.stored_key.len() == mechanism.key_bytes()
            && self.server_key.len() == mechanism.key_bytes()
    }

    pub(super) fn n_bytes(&self) -> usize {
        BYTES_PER_CREDENTIAL + self.salt.len() + self.stored_key.len() + self.server_key.len()
    }
}

/// Hides the salt and the keys, with which passwords could be guessed offline.
impl fmt::Debug for StoredCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StoredCredential")
    }
}

/// A random number that tells a user from an earlier one of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct UserId(pub(crate) [u8; 16]);

/// A user. It has at least one credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredUser {
    pub(crate) id: UserId,
    pub(crate) sha256: Option<StoredCredential>,
    pub(crate) sha512: Option<StoredCredential>,
}

impl StoredUser {
    pub(crate) const fn credential(&self, mechanism: ScramMechanism) -> Option<&StoredCredential> {
        match mechanism {
            ScramMechanism::Sha256 => self.sha256.as_ref(),
            ScramMechanism::Sha512 => self.sha512.as_ref(),
        }
    }

    pub(super) const fn credential_mut(
        &mut self,
        mechanism: ScramMechanism,
    ) -> &mut Option<StoredCredential> {
        match mechanism {
            ScramMechanism::Sha256 => &mut self.sha256,
            ScramMechanism::Sha512 => &mut self.sha512,
        }
    }

    fn credentials(&self) -> impl Iterator<Item = &StoredCredential> {
        self.sha256.iter().chain(&self.sha512)
    }

    pub(super) fn n_credentials(&self) -> usize {
        self.credentials().count()
    }

    pub(super) fn n_bytes(&self, name: &str) -> usize {
        let credentials: usize = self.credentials().map(StoredCredential::n_bytes).sum();
        BYTES_PER_USER + name.len() + credentials
    }
}
