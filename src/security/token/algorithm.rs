//! The algorithms of signatures. An RSA key has several, and each other kind of key has one.

use jsonwebtoken::Algorithm::{
    self, ES256, ES384, EdDSA, HS256, PS256, PS384, PS512, RS256, RS384, RS512,
};

pub(super) const OF_RSA: [Algorithm; 6] = [RS256, RS384, RS512, PS256, PS384, PS512];

/// Finds an algorithm by its name in a header. Others are unknown, above all `none`.
pub(super) fn from_name(name: &str) -> Option<Algorithm> {
    let algorithm: Algorithm = name.parse().ok()?;
    let is_known = [EdDSA, ES256, ES384, HS256].contains(&algorithm) || OF_RSA.contains(&algorithm);
    is_known.then_some(algorithm)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_some_names_are_known_and_case_counts() {
        for name in ["EdDSA", "ES256", "ES384", "RS256", "PS512", "HS256"] {
            let found = from_name(name).map(|algorithm| format!("{algorithm:?}"));
            assert_eq!(found.as_deref(), Some(name));
        }
        for name in ["none", "None", "", "hs256", "HS512", "ES512", "eddsa"] {
            assert_eq!(from_name(name), None, "{name}");
        }
    }
}
