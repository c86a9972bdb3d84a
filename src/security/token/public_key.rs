//! Keys that verify tokens, each with its algorithms. An RSA key has several, and each other kind of key has one.

use jsonwebtoken::Algorithm::{
    self, ES256, ES384, EdDSA, HS256, PS256, PS384, PS512, RS256, RS384, RS512,
};
use jsonwebtoken::DecodingKey;
use jsonwebtoken::DecodingKeyKind::{RsaModulusExponent, SecretOrDer};
use x509_parser::oid_registry::{
    OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_NIST_EC_P384, OID_PKCS1_RSAENCRYPTION,
    OID_SIG_ED25519,
};
use x509_parser::prelude::FromDer;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::SubjectPublicKeyInfo;

pub(super) const OF_RSA: [Algorithm; 6] = [RS256, RS384, RS512, PS256, PS384, PS512];

/// The shortest secret that can't be guessed (RFC 7518, 3.2).
const MIN_SECRET_BYTES: usize = 32;

const RSA_BITS: std::ops::RangeInclusive<usize> = 2048..=8192;

/// A key that verifies tokens.
#[derive(Clone, Debug)]
pub(super) struct VerificationKey {
    pub(super) algorithms: Vec<Algorithm>,
    /// The id by which tokens name the key. Only keys of JWKS files have one.
    pub(super) kid: Option<String>,
    key: DecodingKey,
}

/// A key, or the reason why it can't be used.
pub(super) type KeyResult = Result<VerificationKey, String>;

impl VerificationKey {
    fn new(algorithm: Algorithm, key: DecodingKey) -> VerificationKey {
        VerificationKey { algorithms: vec![algorithm], kid: None, key }
    }

    pub(super) fn named(self, kid: String) -> VerificationKey {
        VerificationKey { kid: Some(kid), ..self }
    }

    pub(super) fn ed25519(point: &[u8]) -> KeyResult {
        if point.len() != 32 {
            return Err("an Ed25519 key has 32 bytes".into());
        }
        Ok(VerificationKey::new(EdDSA, DecodingKey::from_ed_der(point)))
    }

    /// Takes an uncompressed point: the byte 4, then x and y.
    pub(super) fn p256(point: &[u8]) -> KeyResult {
        match point {
            [4, coordinates @ ..] if coordinates.len() == 64 => {
                Ok(VerificationKey::new(ES256, DecodingKey::from_ec_der(point)))
            }
            _ => Err("a P-256 key has to be an uncompressed point of 65 bytes".into()),
        }
    }

    /// Like [`VerificationKey::p256`].
    pub(super) fn p384(point: &[u8]) -> KeyResult {
        match point {
            [4, coordinates @ ..] if coordinates.len() == 96 => {
                Ok(VerificationKey::new(ES384, DecodingKey::from_ec_der(point)))
            }
            _ => Err("a P-384 key has to be an uncompressed point of 97 bytes".into()),
        }
    }

    pub(super) fn rsa(modulus: &[u8], exponent: &[u8]) -> KeyResult {
        let modulus = without_zeros(modulus);
        let exponent = without_zeros(exponent);
        let bits =
            modulus.first().map_or(0, |first| 8 * modulus.len() - first.leading_zeros() as usize);
        if !RSA_BITS.contains(&bits) {
            let min = RSA_BITS.start();
            let max = RSA_BITS.end();
            return Err(format!("an RSA key has to have {min} to {max} bits, this one has {bits}"));
        }
        if exponent.last().is_none_or(|last| last % 2 == 0) || exponent == [1] {
            return Err("the RSA key's exponent is not one that can be used".into());
        }
        let key = DecodingKey::from_rsa_raw_components(modulus, exponent);
        Ok(VerificationKey { algorithms: OF_RSA.to_vec(), kid: None, key })
    }

    pub(super) fn secret(secret: &[u8]) -> KeyResult {
        if secret.len() < MIN_SECRET_BYTES {
            let n = secret.len();
            return Err(format!(
                "a secret for HS256 has at least {MIN_SECRET_BYTES} bytes, not {n}"
            ));
        }
        Ok(VerificationKey::new(HS256, DecodingKey::from_secret(secret)))
    }

    /// Parses the DER of a PEM block `PUBLIC KEY`.
    pub(super) fn from_spki(der: &[u8]) -> KeyResult {
        let (rest, spki) = SubjectPublicKeyInfo::from_der(der)
            .map_err(|_| "what is in it isn't a public key".to_owned())?;
        if !rest.is_empty() {
            return Err("there is something after the public key".into());
        }
        let kind = &spki.algorithm.algorithm;
        let bits = &*spki.subject_public_key.data;
        if *kind == OID_SIG_ED25519 {
            return VerificationKey::ed25519(bits);
        }
        if *kind == OID_KEY_TYPE_EC_PUBLIC_KEY {
            let curve = spki.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok());
            return match curve {
                Some(curve) if curve == OID_EC_P256 => VerificationKey::p256(bits),
                Some(curve) if curve == OID_NIST_EC_P384 => VerificationKey::p384(bits),
                _ => Err("its curve is neither P-256 nor P-384".into()),
            };
        }
        match spki.parsed() {
            Ok(PublicKey::RSA(rsa)) if *kind == OID_PKCS1_RSAENCRYPTION => {
                VerificationKey::rsa(rsa.modulus, rsa.exponent)
            }
            _ => Err("it is for none of Ed25519, P-256, P-384, RSA".into()),
        }
    }

    /// Whether both are the same key, whatever their ids.
    pub(super) fn is_same(&self, other: &VerificationKey) -> bool {
        match (self.key.kind(), other.key.kind()) {
            (SecretOrDer(own), SecretOrDer(others)) => own == others,
            (RsaModulusExponent { n: own, .. }, RsaModulusExponent { n: others, .. }) => {
                own == others
            }
            _ => false,
        }
    }

    /// Whether this key made `signature`, with `algorithm`, which is one of the key's own.
    pub(super) fn verifies(&self, algorithm: Algorithm, message: &str, signature: &str) -> bool {
        jsonwebtoken::crypto::verify(signature, message.as_bytes(), &self.key, algorithm)
            .unwrap_or(false)
    }
}

/// Finds an algorithm by its name in a header. Others are unknown, above all `none`.
pub(super) fn known_algorithm(name: &str) -> Option<Algorithm> {
    let algorithm: Algorithm = name.parse().ok()?;
    let is_known = [EdDSA, ES256, ES384, HS256].contains(&algorithm) || OF_RSA.contains(&algorithm);
    is_known.then_some(algorithm)
}

fn without_zeros(bytes: &[u8]) -> &[u8] {
    let n_zeros = bytes.iter().take_while(|byte| **byte == 0).count();
    &bytes[n_zeros..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_are_too_weak_are_rejected() {
        let modulus = |n_bits: usize| {
            let mut modulus = vec![0xff; n_bits / 8];
            modulus.insert(0, 0);
            modulus
        };
        assert!(VerificationKey::rsa(&modulus(2048), &[1, 0, 1]).is_ok());
        for n_bits in [0, 1024, 2040, 8200] {
            assert!(VerificationKey::rsa(&modulus(n_bits), &[1, 0, 1]).is_err(), "{n_bits}");
        }
        let mut modulus = modulus(2048);
        modulus[1] = 0x7f;
        assert!(VerificationKey::rsa(&modulus, &[1, 0, 1]).is_err(), "2047 bits");
        modulus[1] = 0xff;
        for exponent in [&[][..], &[0], &[1], &[0, 1], &[2]] {
            assert!(VerificationKey::rsa(&modulus, exponent).is_err(), "{exponent:?}");
        }
        assert!(VerificationKey::secret(&[7; 32]).is_ok());
        assert!(VerificationKey::secret(&[7; 31]).is_err());
    }

    #[test]
    fn keys_of_the_wrong_length_are_rejected() {
        assert!(VerificationKey::ed25519(&[7; 32]).is_ok());
        assert!(VerificationKey::ed25519(&[7; 33]).is_err());
        assert!(VerificationKey::p256(&[4; 65]).is_ok());
        assert!(VerificationKey::p256(&[2; 33]).is_err(), "compressed");
        assert!(VerificationKey::p256(&[4; 64]).is_err());
        assert!(VerificationKey::p384(&[4; 97]).is_ok());
        assert!(VerificationKey::p384(&[4; 65]).is_err());
        assert!(VerificationKey::from_spki(b"").is_err());
    }

    #[test]
    fn only_some_names_are_known_and_case_counts() {
        for name in ["EdDSA", "ES256", "ES384", "RS256", "PS512", "HS256"] {
            let found = known_algorithm(name).map(|algorithm| format!("{algorithm:?}"));
            assert_eq!(found.as_deref(), Some(name));
        }
        for name in ["none", "None", "", "hs256", "HS512", "ES512", "eddsa"] {
            assert_eq!(known_algorithm(name), None, "{name}");
        }
    }
}
