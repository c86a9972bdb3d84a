//! The server's side of a SCRAM login (RFC 5802). The client hashes the password, so no step here is slow.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::accounts::{Claim, Session};
use super::error::LoginError;
use super::keys::{is_proof, sign};
use crate::security::syntax::scram::{ClientFinal, ClientFirst};

/// An exchange that waits for the client's final message.
pub(crate) struct ScramExchange {
    /// The name that the client has sent.
    pub(crate) name: String,
    claim: Claim,
    header: String,
    /// The client's nonce, followed by the server's.
    nonce: String,
    /// The first messages of both sides, as the signed text begins with them.
    transcript: String,
}

impl ScramExchange {
    /// Takes the client's first message, and returns the server's. `claim_of` looks up the user that it names.
    pub(super) fn begin(
        claim_of: impl FnOnce(&str) -> Claim,
        message: &[u8],
        server_nonce: &str,
    ) -> Result<(ScramExchange, String), LoginError> {
        let first = ClientFirst::parse(message).map_err(LoginError::Malformed)?;
        let claim = claim_of(&first.name);
        let nonce = format!("{}{server_nonce}", first.nonce);
        let salt = STANDARD.encode(&claim.credential.salt);
        let challenge = format!("r={nonce},s={salt},i={}", claim.credential.iterations);
        let transcript = format!("{},{challenge}", first.bare);
        let header = first.header.to_owned();
        Ok((ScramExchange { name: first.name, claim, header, nonce, transcript }, challenge))
    }

    /// Takes the client's final message, and returns the server's, which proves that the server has the credential.
    pub(crate) fn finish(self, message: &[u8]) -> Result<(Session, String), LoginError> {
        let last = ClientFinal::parse(message).map_err(LoginError::Malformed)?;
        // Older versions of librdkafka put their own nonce in front once more, which Kafka accepts, too.
        if !last.nonce.ends_with(&self.nonce) || last.header != self.header.as_bytes() {
            return Err(LoginError::Malformed("a SCRAM message belongs to another exchange"));
        }
        let signed = format!("{},{}", self.transcript, last.without_proof);
        let credential = &self.claim.credential;
        let is_proven = is_proof(credential, signed.as_bytes(), &last.proof);
        let signature = sign(credential.hash, &credential.server_key, signed.as_bytes());
        Ok((self.claim.conclude(is_proven)?, format!("v={}", STANDARD.encode(signature))))
    }
}
