//! When the keys of an identity provider are fetched, and which ones are then used.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{SECRET, check, claims_of_root, forged};
use crate::locks::Mutex;
use crate::security::testing::{Pair, TestDir, base64url, new_token, now_s};
use crate::security::token::{ProviderKeys, SigningKey, TokenConfig, TokenError, Verifier, issue};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Provider {
    /// Without a response, a request hangs.
    response: Mutex<Option<String>>,
    n_requests: AtomicUsize,
}

impl Provider {
    fn publish(&self, keys: &[Value]) {
        *self.response.lock() = Some(json!({"keys": keys}).to_string());
    }

    fn verifier(self: &Arc<Self>, files: &[&Pair]) -> Verifier {
        let provider = Arc::clone(self);
        let fetch = move || {
            provider.n_requests.fetch_add(1, Ordering::Relaxed);
            let response = provider.response.lock().clone();
            let respond = async move {
                let Some(response) = response else { return pending().await };
                Ok::<_, String>(bytes::Bytes::from(response))
            };
            respond.boxed()
        };
        let keys = Arc::new(ProviderKeys::new("the URL".to_owned(), Box::new(fetch)));
        tokio::spawn(Arc::clone(&keys).keep_current());
        let key_files = files.iter().map(|pair| pair.public.clone()).collect();
        let config = TokenConfig { key_files, ..TokenConfig::default() };
        Verifier::with_providers(config, vec![keys]).expect("a verifier")
    }
}

fn jwk(pair: &Pair, kid: &str) -> Value {
    json!({"kty": "OKP", "crv": "Ed25519", "kid": kid, "x": base64url(&pair.raw)})
}

fn token(pair: &Pair, kid: &str) -> String {
    let key = SigningKey::read(&pair.private, Some(kid.to_owned())).expect("a key");
    issue(&key, &new_token("root", now_s())).expect("a token")
}

async fn log_in(verifier: &Verifier, token: &str) -> Result<String, TokenError> {
    if let Some(fetch) = verifier.fetch_key_for(token) {
        fetch.await;
    }
    check(verifier, token)
}

#[tokio::test(start_paused = true)]
async fn a_new_key_works_at_once_and_a_dropped_one_goes_within_minutes() {
    let dir = TestDir::new();
    let [old, new] = ["old", "new"].map(|name| dir.ed25519(name));
    let provider = Arc::<Provider>::default();
    provider.publish(&[jwk(&old, "old")]);
    let verifier = provider.verifier(&[]);
    log_in(&verifier, &token(&old, "old")).await.expect("the login waits for the first fetch");

    provider.publish(&[jwk(&old, "old"), jwk(&new, "new")]);
    log_in(&verifier, &token(&new, "new")).await.expect("the login causes a fetch");

    provider.publish(&[jwk(&new, "new")]);
    sleep(6 * MINUTE).await;
    assert_eq!(check(&verifier, &token(&old, "old")), Err(TokenError::UnknownKey));
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_six_fetches_in_a_minute() {
    let dir = TestDir::new();
    let pair = dir.ed25519("key");
    let provider = Arc::<Provider>::default();
    provider.publish(&[jwk(&pair, "known")]);
    let verifier = provider.verifier(&[]);
    log_in(&verifier, &token(&pair, "known")).await.expect("a login");
    for number in 0..120 {
        log_in(&verifier, &token(&pair, &number.to_string())).await.expect_err("an unknown id");
        sleep(Duration::from_millis(490)).await;
    }
    assert_eq!(provider.n_requests.load(Ordering::Relaxed), 1 + 6);
}

#[tokio::test(start_paused = true)]
async fn the_last_keys_outlast_nonsense_and_silence() {
    let dir = TestDir::new();
    let pair = dir.ed25519("key");
    let provider = Arc::<Provider>::default();
    provider.publish(&[jwk(&pair, "a")]);
    let verifier = provider.verifier(&[]);
    log_in(&verifier, &token(&pair, "a")).await.expect("a login");
    let long_id = json!({"keys": [{"kid": "é".repeat(100_000)}]}).to_string();
    for response in [Some("<html>"), Some("{}"), Some(r#"{"keys": []}"#), Some(&*long_id), None] {
        *provider.response.lock() = response.map(str::to_owned);
        sleep(6 * MINUTE).await;
        check(&verifier, &token(&pair, "a")).expect("the last key");
        let problem = verifier.providers()[0].problem().expect("a problem");
        assert!(problem.contains("keeps the last keys") && problem.len() < 1000, "{problem}");
    }
    provider.publish(&[jwk(&pair, "a")]);
    sleep(MINUTE).await;
    assert_eq!(verifier.providers()[0].problem(), None);
}

#[tokio::test(start_paused = true)]
async fn a_dropped_key_goes_even_if_its_successor_cannot_be_used() {
    let dir = TestDir::new();
    let pair = dir.ed25519("key");
    let unsupported = json!({"kty": "EC", "crv": "P-521", "kid": "b", "x": "AA", "y": "AA"});
    let secret = json!({"kty": "oct", "kid": "s", "k": base64url(SECRET)});
    for successor in [unsupported, secret] {
        let provider = Arc::<Provider>::default();
        provider.publish(&[jwk(&pair, "a")]);
        let verifier = provider.verifier(&[]);
        log_in(&verifier, &token(&pair, "a")).await.expect("a login");

        provider.publish(&[successor]);
        verifier.providers()[0].request_fetch();
        sleep(Duration::from_secs(1)).await;
        assert_eq!(check(&verifier, &token(&pair, "a")), Err(TokenError::UnknownKey));
        let problem = verifier.providers()[0].problem().expect("a problem");
        assert!(problem.contains("has no key for"), "{problem}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_provider_that_hangs_holds_up_only_its_own_tokens() {
    let dir = TestDir::new();
    let [own, other] = ["own", "other"].map(|name| dir.ed25519(name));
    let verifier = Arc::<Provider>::default().verifier(&[&own]);
    let begun = Instant::now();
    log_in(&verifier, &token(&own, "any")).await.expect("the key of a file");
    assert_eq!(begun.elapsed(), Duration::ZERO);
    log_in(&verifier, &token(&other, "any")).await.expect_err("no key");
    assert!(begun.elapsed() < Duration::from_secs(6));
}

#[tokio::test(start_paused = true)]
async fn a_published_secret_verifies_nothing() {
    let dir = TestDir::new();
    let pair = dir.ed25519("key");
    let provider = Arc::<Provider>::default();
    provider.publish(&[jwk(&pair, "a"), json!({"kty": "oct", "kid": "s", "k": base64url(SECRET)})]);
    let verifier = provider.verifier(&[]);
    log_in(&verifier, &token(&pair, "a")).await.expect("a login");
    let token = forged(r#"{"alg":"HS256","kid":"s"}"#, &claims_of_root(), SECRET);
    assert_eq!(log_in(&verifier, &token).await, Err(TokenError::WrongAlgorithm));
}

#[tokio::test(start_paused = true)]
async fn another_claim_names_the_caller_only_in_the_tokens_of_a_provider() {
    let dir = TestDir::new();
    let [own, theirs] = ["own", "theirs"].map(|name| dir.ed25519(name));
    let provider = Arc::<Provider>::default();
    provider.publish(&[jwk(&theirs, "a")]);
    let verifier = provider.verifier(&[&own]).with_subject_claim(Some("email".to_owned()));
    for (pair, email, expected) in [
        (&theirs, json!("ann@example.com"), Ok("ann@example.com")),
        (&theirs, Value::Null, Err(TokenError::MissingClaim("email"))),
        (&theirs, json!(["ann@example.com"]), Err(TokenError::BadClaim("email"))),
        (&own, json!("ann@example.com"), Ok("root")),
        (&own, Value::Null, Ok("root")),
    ] {
        let key = EncodingKey::from_ed_pem(&std::fs::read(&pair.private).expect("read"));
        let claims = json!({"sub": "root", "email": email, "exp": now_s() + 60});
        let token =
            jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &key.expect("a key"));
        let subject = log_in(&verifier, &token.expect("a token")).await;
        assert_eq!(subject, expected.map(str::to_owned), "{claims}");
    }
}
