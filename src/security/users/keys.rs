//! SCRAM's cryptography (RFC 5802, section 3): derives credentials, and checks passwords and proofs against them.

use std::num::NonZeroU32;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::{digest, hmac, pbkdf2, rand};

use super::password::Password;
use crate::security::secret::Secret;
use crate::security::syntax::credential::{Credential, ITERATIONS, SALT_BYTES, ScramHash};
use crate::security::syntax::users_file::User;

const fn algorithms(hash: ScramHash) -> (hmac::Algorithm, pbkdf2::Algorithm) {
    match hash {
        ScramHash::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
        ScramHash::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
    }
}

pub(super) fn sign(hash: ScramHash, key: &[u8], message: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(algorithms(hash).0, key), message)
}

pub(super) fn stored_key(hash: ScramHash, client_key: &[u8]) -> digest::Digest {
    digest::digest(algorithms(hash).0.digest_algorithm(), client_key)
}

/// Compares in constant time.
pub(super) fn are_equal(one: &[u8], other: &[u8]) -> bool {
    verify_slices_are_equal(one, other).is_ok()
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).expect("AWS-LC aborts the process if it has no entropy");
    bytes
}

/// Computes the salted password, from which both keys are derived.
pub(super) fn salt_password(
    hash: ScramHash,
    password: &[u8],
    salt: &[u8],
    iterations: NonZeroU32,
) -> Secret {
    let mut salted = vec![0; hash.n_bytes()];
    pbkdf2::derive(algorithms(hash).1, iterations, salt, password, &mut salted);
    Secret::from(salted)
}

/// Derives the stored key and the server key from a salted password.
pub(super) fn keys_of(hash: ScramHash, salted: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let client_key = sign(hash, salted, b"Client Key");
    let server_key = sign(hash, salted, b"Server Key");
    (stored_key(hash, client_key.as_ref()).as_ref().to_vec(), server_key.as_ref().to_vec())
}

/// Hashes a password for a users file. This is slow on purpose, so async code must not call it.
pub(super) fn derive(hash: ScramHash, password: &[u8], salt: [u8; SALT_BYTES]) -> Credential {
    let salted = salt_password(hash, password, &salt, ITERATIONS);
    let (stored_key, server_key) = keys_of(hash, salted.expose());
    Credential { hash, iterations: ITERATIONS, salt: salt.to_vec(), stored_key, server_key }
}

/// Makes a user's credentials, with new salts.
pub(crate) fn new_user(name: &str, password: &Password) -> User {
    let credential = |hash| derive(hash, password.expose(), random());
    let [sha256, sha512] = [ScramHash::Sha256, ScramHash::Sha512].map(credential);
    User { name: name.to_owned(), sha256, sha512 }
}

/// Hashes a password for another server, which derives the keys. Returns the new salt and the salted password.
pub(crate) fn new_salted_password(
    hash: ScramHash,
    password: &Password,
) -> ([u8; SALT_BYTES], Secret) {
    let salt = random();
    (salt, salt_password(hash, password.expose(), &salt, ITERATIONS))
}

/// Whether the credential is that of this password. This is as slow as [`derive()`].
pub(super) fn is_password(credential: &Credential, password: &[u8]) -> bool {
    let salted = salt_password(credential.hash, password, &credential.salt, credential.iterations);
    let (stored_key, _) = keys_of(credential.hash, salted.expose());
    // HMAC pads its key with zeros, so the right password followed by zero bytes would match, too.
    are_equal(&stored_key, &credential.stored_key) && !password.contains(&0)
}

/// Whether a client has computed this proof of `message` from the credential's password.
pub(super) fn is_proof(credential: &Credential, message: &[u8], proof: &[u8]) -> bool {
    let signature = sign(credential.hash, &credential.stored_key, message);
    let client_key = proof.iter().zip(signature.as_ref()).map(|(one, other)| one ^ other);
    let client_key = Secret::from(Vec::from_iter(client_key));
    let stored = stored_key(credential.hash, client_key.expose());
    proof.len() == credential.hash.n_bytes() && are_equal(stored.as_ref(), &credential.stored_key)
}
