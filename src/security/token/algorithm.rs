//! The algorithms of signatures. An RSA key has several, and each other kind of key has one.

/// An algorithm that signs tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Algorithm {
    /// Ed25519.
    EdDsa,
    /// ECDSA on P-256 with SHA-256.
    Es256,
    /// ECDSA on P-384 with SHA-384.
    Es384,
    /// RSA, PKCS #1 v1.5, with SHA-256, SHA-384 or SHA-512.
    Rs256,
    Rs384,
    Rs512,
    /// RSA, PSS, with SHA-256, SHA-384 or SHA-512.
    Ps256,
    Ps384,
    Ps512,
    /// HMAC with SHA-256.
    Hs256,
}

impl Algorithm {
    pub(super) const OF_RSA: [Algorithm; 6] = [
        Algorithm::Rs256,
        Algorithm::Rs384,
        Algorithm::Rs512,
        Algorithm::Ps256,
        Algorithm::Ps384,
        Algorithm::Ps512,
    ];

    /// Finds an algorithm by its name in a header. Others are unknown, above all `none`.
    pub(super) fn from_name(name: &str) -> Option<Algorithm> {
        let others = [Algorithm::EdDsa, Algorithm::Es256, Algorithm::Es384, Algorithm::Hs256];
        others.into_iter().chain(Algorithm::OF_RSA).find(|algorithm| algorithm.name() == name)
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Algorithm::EdDsa => "EdDSA",
            Algorithm::Es256 => "ES256",
            Algorithm::Es384 => "ES384",
            Algorithm::Rs256 => "RS256",
            Algorithm::Rs384 => "RS384",
            Algorithm::Rs512 => "RS512",
            Algorithm::Ps256 => "PS256",
            Algorithm::Ps384 => "PS384",
            Algorithm::Ps512 => "PS512",
            Algorithm::Hs256 => "HS256",
        }
    }

    /// Returns the algorithm in the type of the library that signs and verifies.
    pub(super) const fn to_jsonwebtoken(self) -> jsonwebtoken::Algorithm {
        match self {
            Algorithm::EdDsa => jsonwebtoken::Algorithm::EdDSA,
            Algorithm::Es256 => jsonwebtoken::Algorithm::ES256,
            Algorithm::Es384 => jsonwebtoken::Algorithm::ES384,
            Algorithm::Rs256 => jsonwebtoken::Algorithm::RS256,
            Algorithm::Rs384 => jsonwebtoken::Algorithm::RS384,
            Algorithm::Rs512 => jsonwebtoken::Algorithm::RS512,
            Algorithm::Ps256 => jsonwebtoken::Algorithm::PS256,
            Algorithm::Ps384 => jsonwebtoken::Algorithm::PS384,
            Algorithm::Ps512 => jsonwebtoken::Algorithm::PS512,
            Algorithm::Hs256 => jsonwebtoken::Algorithm::HS256,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_some_names_are_known_and_case_counts() {
        for name in ["EdDSA", "ES256", "ES384", "RS256", "PS512", "HS256"] {
            assert_eq!(Algorithm::from_name(name).map(Algorithm::name), Some(name));
        }
        for name in ["none", "None", "", "hs256", "HS512", "ES512", "eddsa"] {
            assert_eq!(Algorithm::from_name(name), None, "{name}");
        }
    }
}
