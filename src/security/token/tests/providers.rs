//! Key sets in the forms in which identity providers publish them, with generated keys.

use jsonwebtoken::{Algorithm, AlgorithmFamily, EncodingKey, Header};
use rcgen::{KeyPair, PKCS_ECDSA_P384_SHA384};
use serde_json::{Value, json};
use x509_parser::pem::Pem;
use x509_parser::prelude::FromDer;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::check;
use crate::security::testing::{Pair, TestDir, base64url, new_token, now_s, verifier};
use crate::security::token::{SigningKey, TokenError, issue};

/// Returns the members that all providers give an RSA key.
fn rsa(pair: &Pair) -> Value {
    let pem = std::fs::read(&pair.public).expect("read");
    let block = Pem::iter_from_buffer(&pem).next().expect("a block").expect("valid PEM");
    let (_, spki) = SubjectPublicKeyInfo::from_der(&block.contents).expect("a public key");
    let Ok(PublicKey::RSA(key)) = spki.parsed() else { panic!("not RSA") };
    // In DER, the modulus begins with a zero as its sign.
    json!({"kty": "RSA", "n": base64url(&key.modulus[1..]), "e": base64url(key.exponent)})
}

fn with(key: &Value, more: Value) -> Value {
    let mut key = key.clone();
    key.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
    key
}

/// Returns the key sets. Each has the key `k`, which signs the tokens, and an older one.
fn sets(key: &Value, old: &Value) -> Vec<(&'static str, Value)> {
    let x5c = json!(["MIICnzCCAYcCBgF"]);
    let usual = json!({"kid": "k", "alg": "RS256", "use": "sig"});
    let certified = with(&usual, json!({"x5c": x5c, "x5t": "a", "x5t#S256": "b"}));
    // These have no `alg`, but the address of a tenant.
    let entra =
        json!({"kid": "k", "use": "sig", "x5c": x5c, "issuer": "https://login.example/v2.0"});
    let of_old = |more: &Value, other: Value| with(&with(old, more.clone()), other);
    let encrypts = of_old(&certified, json!({"kid": "e", "alg": "RSA-OAEP", "use": "enc"}));
    let [p521, ml_dsa, short] = [
        json!({"kty": "EC", "crv": "P-521", "kid": "p", "x": "AA", "y": "AA", "alg": "ES512"}),
        json!({"kty": "AKP", "alg": "ML-DSA-65", "kid": "q", "pub": "AA"}),
        json!({"kty": "RSA", "kid": "short", "n": "AQAB", "e": "AQAB"}),
    ];
    vec![
        ("Keycloak", json!([encrypts, with(key, certified.clone())])),
        (
            "Auth0, GitHub Actions",
            json!([with(key, certified.clone()), of_old(&certified, json!({"kid": "o"}))]),
        ),
        ("Okta, Google, Kubernetes", json!([with(key, usual)])),
        ("Entra ID", json!([of_old(&entra, json!({"kid": "o"})), with(key, entra)])),
        ("keys without ids", json!([old, key])),
        ("keys of all kinds", json!([p521, ml_dsa, short, with(key, json!({"kid": "k"}))])),
    ]
}

#[test]
fn the_key_sets_of_identity_providers_load() {
    let dir = TestDir::new();
    let pair = dir.rsa("signs");
    let other = dir.rsa("other");
    for (provider, keys) in sets(&rsa(&pair), &rsa(&other)) {
        let verifier = verifier(&[&dir.public("jwks.json", json!({"keys": keys}).to_string())]);
        for kid in [Some("k"), None] {
            let key = SigningKey::read(&pair.private, kid.map(str::to_owned)).expect("a key");
            let token = issue(&key, &new_token("root", now_s())).expect("a token");
            assert_eq!(check(&verifier, &token).as_deref(), Ok("root"), "{provider} {kid:?}");
        }
    }
}

fn signed(algorithm: Algorithm, key: &EncodingKey) -> String {
    let claims = json!({"sub": "root", "exp": now_s() + 60});
    jsonwebtoken::encode(&Header::new(algorithm), &claims, key).expect("a token")
}

#[test]
fn an_rsa_key_takes_each_algorithm_of_its_kind_unless_it_names_one() {
    let dir = TestDir::new();
    let pair = dir.rsa("rsa");
    let pem = std::fs::read(&pair.private).expect("read");
    let key = EncodingKey::from_rsa_pem(&pem).expect("a key");
    let of_jwk = |jwk: Value| verifier(&[&dir.public("jwks.json", jwk.to_string())]);
    for algorithm in AlgorithmFamily::Rsa.algorithms() {
        let token = signed(*algorithm, &key);
        assert_eq!(check(&verifier(&[&pair.public]), &token).as_deref(), Ok("root"));
        assert_eq!(check(&of_jwk(rsa(&pair)), &token).as_deref(), Ok("root"));
        for named in AlgorithmFamily::Rsa.algorithms() {
            let checked = check(&of_jwk(with(&rsa(&pair), json!({"alg": named}))), &token);
            let expected = (named != algorithm).then_some(TokenError::WrongAlgorithm);
            assert_eq!(checked.err(), expected, "{algorithm:?} with a key for {named:?}");
        }
    }
}

#[test]
fn a_key_on_p384_verifies_es384() {
    let dir = TestDir::new();
    let generated = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).expect("a key");
    let pair = dir.pair("p384", &generated);
    let token = signed(Algorithm::ES384, &EncodingKey::from_ec_der(&generated.serialize_der()));
    let [x, y] = [&pair.raw[1..49], &pair.raw[49..]].map(base64url);
    let jwk = json!({"kty": "EC", "crv": "P-384", "x": x, "y": y});
    for file in [pair.public, dir.public("jwks.json", jwk.to_string())] {
        assert_eq!(check(&verifier(&[&file]), &token).as_deref(), Ok("root"));
    }
    let other_curve = verifier(&[&dir.p256("p256").public]);
    assert_eq!(check(&other_curve, &token), Err(TokenError::WrongAlgorithm));
}
