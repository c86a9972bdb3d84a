//! Keys and tokens for tests, generated in each run.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519, PKCS_RSA_SHA256, RsaKeySize};
use tempfile::TempDir;

use super::token::{NewToken, SigningKey, TokenConfig, Verifier, issue};

/// A directory for keys and policies. Dropping it removes its files.
pub(super) struct TestDir {
    dir: TempDir,
}

/// A private and a public key, each in a file.
pub(super) struct Pair {
    pub(super) private: PathBuf,
    pub(super) public: PathBuf,
    /// The bytes of the public key, without any encoding.
    pub(super) raw: Vec<u8>,
}

impl TestDir {
    pub(super) fn new() -> TestDir {
        TestDir { dir: tempfile::tempdir().expect("a directory") }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes a file that everybody can read.
    pub(super) fn public(&self, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
        self.write(name, bytes.as_ref(), 0o644)
    }

    /// Writes a file that only its owner can read.
    pub(super) fn private(&self, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
        self.write(name, bytes.as_ref(), 0o600)
    }

    fn write(&self, name: &str, bytes: &[u8], mode: u32) -> PathBuf {
        let path = self.path(name);
        fs::write(&path, bytes).expect("written");
        fs::set_permissions(&path, Permissions::from_mode(mode)).expect("set");
        path
    }

    pub(super) fn ed25519(&self, name: &str) -> Pair {
        self.pair(name, &KeyPair::generate_for(&PKCS_ED25519).expect("a key"))
    }

    pub(super) fn p256(&self, name: &str) -> Pair {
        self.pair(name, &KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key"))
    }

    pub(super) fn rsa(&self, name: &str) -> Pair {
        let key = KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048);
        self.pair(name, &key.expect("a key"))
    }

    pub(super) fn pair(&self, name: &str, key: &KeyPair) -> Pair {
        Pair {
            private: self.private(&format!("{name}.key"), key.serialize_pem()),
            public: self.public(&format!("{name}.pub"), key.public_key_pem()),
            raw: key.public_key_raw().to_vec(),
        }
    }
}

pub(super) fn base64url(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(super) fn verifier(key_files: &[&Path]) -> Verifier {
    let key_files = key_files.iter().map(|file| file.to_path_buf()).collect();
    Verifier::new(TokenConfig { key_files, ..TokenConfig::default() }).expect("keys")
}

/// Issues a token for `subject`, signed with this key, that is valid for a minute.
pub(super) fn token_of(key_file: &Path, subject: &str) -> String {
    let key = SigningKey::read(key_file, None).expect("a key");
    issue(&key, &new_token(subject, now_s())).expect("a token")
}

pub(super) fn new_token(subject: &str, now_s: u64) -> NewToken {
    let subject = subject.to_owned();
    NewToken { subject, issued_at_s: now_s, expires_at_s: now_s + 60, audience: None, issuer: None }
}

pub(super) fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs()
}
