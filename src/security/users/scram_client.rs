//! The client's side of a SCRAM login (RFC 5802), in which the server has to prove that it knows the password, too.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::keys::{are_equal, random, salt_password, sign, stored_key};
use crate::security::syntax::credential::ScramHash;
use crate::security::syntax::scram::{Malformed, ServerFirst};

/// The GS2 header of a client without channel binding.
const HEADER: &str = "n,,";

/// A login that waits for the server's first message.
pub(crate) struct ScramClient {
    hash: ScramHash,
    nonce: String,
    /// The client's first message, without its header.
    bare: String,
}

/// The client's final message, and what the server has to respond to it.
pub(crate) struct ScramProof {
    pub(crate) message: String,
    expected: String,
}

impl ScramClient {
    pub(crate) fn new(hash: ScramHash, user: &str) -> ScramClient {
        ScramClient::with_nonce(hash, user, STANDARD.encode(random::<24>()))
    }

    fn with_nonce(hash: ScramHash, user: &str, nonce: String) -> ScramClient {
        let bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        ScramClient { hash, nonce, bare }
    }

    pub(crate) fn first_message(&self) -> String {
        format!("{HEADER}{}", self.bare)
    }

    /// Takes the server's first message. This hashes the password, which takes some milliseconds.
    pub(crate) fn prove(self, password: &[u8], challenge: &[u8]) -> Result<ScramProof, Malformed> {
        let hash = self.hash;
        let ServerFirst { message, nonce, salt, iterations } = ServerFirst::parse(challenge)?;
        if !nonce.starts_with(&self.nonce) {
            return Err("a SCRAM message belongs to another exchange");
        }
        let without_proof = format!("c={},r={nonce}", STANDARD.encode(HEADER));
        let signed = format!("{},{message},{without_proof}", self.bare);
        let salted = salt_password(hash, password, &salt, iterations);
        let client_key = sign(hash, salted.expose(), b"Client Key");
        let signature =
            sign(hash, stored_key(hash, client_key.as_ref()).as_ref(), signed.as_bytes());
        let proof =
            client_key.as_ref().iter().zip(signature.as_ref()).map(|(one, other)| one ^ other);
        let server_key = sign(hash, salted.expose(), b"Server Key");
        Ok(ScramProof {
            message: format!("{without_proof},p={}", STANDARD.encode(Vec::from_iter(proof))),
            expected: format!(
                "v={}",
                STANDARD.encode(sign(hash, server_key.as_ref(), signed.as_bytes()))
            ),
        })
    }
}

impl ScramProof {
    /// Takes the server's final message.
    pub(crate) fn verify_server(&self, message: &[u8]) -> Result<(), Malformed> {
        let signature = message.split(|byte| *byte == b',').next().unwrap_or_default();
        if are_equal(signature, self.expected.as_bytes()) {
            Ok(())
        } else {
            Err("the server's signature is wrong, so it doesn't know the password")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677.
    const NONCE: &str = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";

    fn prove(nonce: &str, iterations: u32) -> Result<ScramProof, Malformed> {
        let client = ScramClient::with_nonce(ScramHash::Sha256, "user", NONCE[..20].to_owned());
        let challenge = format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i={iterations}");
        client.prove(b"pencil", challenge.as_bytes())
    }

    #[test]
    fn both_sides_prove_that_they_know_the_password() {
        let proof = prove(NONCE, 4096).expect("a proof");
        let expected = format!("c=biws,r={NONCE},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
        assert_eq!(proof.message, expected);
        assert_eq!(proof.verify_server(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="), Ok(()));
        for wrong in ["", "v=", "e=other-error", "v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="] {
            assert!(proof.verify_server(wrong.as_bytes()).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_server_can_not_choose_the_nonce_or_make_the_hash_cheap_or_endless() {
        for (nonce, iterations) in [(&NONCE[1..], 4096), (NONCE, 1), (NONCE, u32::MAX)] {
            assert!(prove(nonce, iterations).is_err(), "{nonce}, {iterations}");
        }
    }
}
