//! Who the guard lets through, and who it rejects.

use std::path::Path;

use super::*;
use crate::log::LogName;
use crate::security::acl::AccessListConfig;
use crate::security::testing::{Pair, TestDir, now_s, token_of, verifier};
use crate::security::{Identity, Need, Resource};

const POLICY: &str = "p, root, *, produce\np, bob, mine, consume\n";

fn credentials<'a>(certificate: Option<&'a str>, bearer: Option<&'a str>) -> Credentials<'a> {
    Credentials { certificate, bearer, certificate_expires_at_s: None }
}

fn access_list(dir: &TestDir) -> AccessList {
    let policy_file = dir.public("policy.csv", POLICY);
    AccessList::open(AccessListConfig { policy_file, model_file: None }).expect("a list")
}

fn guard_with_all(dir: &TestDir, key: &Pair) -> Guard {
    Guard::new(GuardConfig {
        verifier: Some(verifier(&[&key.public])),
        access_list: Some(access_list(dir)),
        log_name: "mine".into(),
        has_client_ca: true,
    })
}

fn reason(guard: &Guard, certificate: Option<&str>, bearer: Option<&str>) -> String {
    let rejected = guard.identify(&credentials(certificate, bearer), now_s());
    rejected.expect_err("rejected").to_string()
}

fn authenticate(guard: &Guard, credentials: &Credentials<'_>) -> Result<Subject, Unauthenticated> {
    guard.require_known(credentials, LoginAttempt::default()).map(|(subject, _)| subject)
}

/// Checks an action on the log `mine`, as a stream does again and again.
fn require(guard: &Guard, subject: &Subject, action: Action) -> Result<(), AccessError> {
    let identity = Identity {
        subject: subject.clone(),
        is_stored: false,
        certificate_name: None,
        host: None,
        lacked_trust: false.into(),
        verdicts: Default::default(),
    };
    guard.require_still_for(&identity, Resource::Log(&LogName::default()), Need::InFile(action))
}

#[test]
fn without_a_configuration_everybody_may_do_everything() {
    let guard = Guard::new(GuardConfig::default());
    for shown in [credentials(None, None), credentials(Some("root"), Some("nonsense"))] {
        assert_eq!(authenticate(&guard, &shown), Ok(Subject::Anonymous));
    }
    for action in Action::ALL {
        require(&guard, &Subject::Anonymous, action).expect("allowed");
    }
    assert!(!guard.demands_identity());
    assert_eq!((guard.n_unauthenticated(), guard.n_denied()), (0, 0));
}

#[test]
fn each_part_of_a_configuration_demands_that_callers_say_who_they_are() {
    let dir = TestDir::new();
    let key = dir.ed25519("ed");
    for config in [
        GuardConfig { has_client_ca: true, ..GuardConfig::default() },
        GuardConfig { verifier: Some(verifier(&[&key.public])), ..GuardConfig::default() },
        GuardConfig { access_list: Some(access_list(&dir)), ..GuardConfig::default() },
    ] {
        let guard = Guard::new(config);
        assert!(guard.demands_identity());
        assert_eq!(reason(&guard, None, None), "no certificate, token or password was given");
        assert_eq!(authenticate(&guard, &Credentials::default()), Err(Unauthenticated));
        assert_eq!((guard.n_unauthenticated(), guard.n_denied()), (1, 0));
    }
}

#[test]
fn without_an_acl_every_authenticated_caller_may_do_everything() {
    let guard = Guard::new(GuardConfig { has_client_ca: true, ..GuardConfig::default() });
    let subject = authenticate(&guard, &credentials(Some("bob"), None)).expect("known");
    require(&guard, &subject, Action::Admin).expect("allowed");
    assert_eq!(subject.name(), Some("bob"));
    // A token isn't ignored where no tokens are accepted.
    let reason = reason(&guard, Some("bob"), Some("a.b.c"));
    assert_eq!(reason, "a token was given, but no tokens are accepted");
}

#[test]
fn a_certificate_and_a_token_have_to_agree() {
    let dir = TestDir::new();
    let key = dir.ed25519("ed");
    let guard = guard_with_all(&dir, &key);
    let token = token_of(&key.private, "root");
    for certificate in [None, Some("root")] {
        let subject = authenticate(&guard, &credentials(certificate, Some(&token))).expect("known");
        assert_eq!(subject.name(), Some("root"));
    }
    for other in ["bob", "Root", "root ", "roo"] {
        let reason = reason(&guard, Some(other), Some(&token));
        assert_eq!(reason, "the certificate and the token are for different subjects", "{other}");
    }
    assert!(reason(&guard, Some("ro\not"), Some(&token)).contains("control characters"));
    assert!(reason(&guard, Some(""), None).contains("empty"));
}

#[test]
fn a_bad_token_is_rejected_beside_a_good_certificate() {
    let dir = TestDir::new();
    let key = dir.ed25519("ed");
    let guard = guard_with_all(&dir, &key);
    let by_others = token_of(&dir.ed25519("other").private, "root");
    for (token, said) in
        [("", "malformed"), ("nonsense", "malformed"), (&*by_others, "signature is wrong")]
    {
        for certificate in [None, Some("root")] {
            let reason = reason(&guard, certificate, Some(token));
            assert!(reason.contains(said), "{reason}");
            assert!(token.is_empty() || !reason.contains(token), "{reason}");
        }
    }
}

#[test]
fn what_no_rule_allows_is_denied_and_counted() {
    let dir = TestDir::new();
    let guard = guard_with_all(&dir, &dir.ed25519("ed"));
    let named = |name: &str| Subject::Named { name: name.to_owned(), expires_at_s: None };
    require(&guard, &named("root"), Action::Produce).expect("allowed");
    require(&guard, &named("bob"), Action::Consume).expect("allowed");
    for (subject, action) in [
        (named("root"), Action::Consume),
        (named("bob"), Action::Produce),
        (named("eve"), Action::Metrics),
        (Subject::Anonymous, Action::Consume),
    ] {
        let rejected = require(&guard, &subject, action);
        assert!(matches!(rejected, Err(AccessError::Denied { .. })), "{subject}: {rejected:?}");
    }
    assert_eq!((guard.n_unauthenticated(), guard.n_denied()), (0, 4));
}

#[test]
fn a_stream_ends_when_its_token_does_or_the_rules_change() {
    let dir = TestDir::new();
    let key = dir.ed25519("ed");
    let guard = guard_with_all(&dir, &key);
    let token = token_of(&key.private, "root");
    let subject = authenticate(&guard, &credentials(None, Some(&token))).expect("known");
    let Subject::Named { expires_at_s: Some(expires_at_s), .. } = subject else {
        panic!("a token")
    };
    assert!(expires_at_s > now_s() + 60, "the leeway is part of it");
    require(&guard, &subject, Action::Produce).expect("allowed");
    let expired = Subject::Named { name: "root".into(), expires_at_s: Some(now_s()) };
    let rejected = require(&guard, &expired, Action::Produce).expect_err("expired");
    assert!(matches!(rejected, AccessError::Unauthenticated(_)));
    dir.public("policy.csv", POLICY.replace("root", "eve"));
    assert_eq!(guard.reload_if_changed(), [Reload::Unchanged, Reload::Reloaded]);
    let rejected = require(&guard, &subject, Action::Produce);
    assert!(matches!(rejected, Err(AccessError::Denied { .. })), "{rejected:?}");
}

#[test]
fn only_the_bearer_scheme_carries_a_token() {
    assert_eq!(bearer_token(b"Bearer a.b.c"), Some("a.b.c"));
    assert_eq!(bearer_token(b"bearer  a.b.c "), Some("a.b.c"));
    assert_eq!(bearer_token(b"Bearer "), Some(""));
    for other in [&b"Basic YTpi"[..], b"Bearer", b"", b"a.b.c", b"Bearerx a.b.c", b"Bearer \xff"] {
        assert_eq!(bearer_token(other), None, "{}", String::from_utf8_lossy(other));
    }
}

#[test]
fn files_of_both_kinds_are_reloaded() {
    let dir = TestDir::new();
    let old = dir.ed25519("ed");
    let new = dir.ed25519("new");
    let guard = guard_with_all(&dir, &old);
    let token = token_of(&new.private, "root");
    let known = |guard: &Guard| authenticate(guard, &credentials(None, Some(&token))).is_ok();
    assert!(!known(&guard));
    let replace = |by: &Path, file: &Path| std::fs::rename(by, file).expect("renamed");
    replace(&new.public, &old.public);
    assert_eq!(guard.reload_if_changed(), [Reload::Reloaded, Reload::Unchanged]);
    assert!(known(&guard));
}

#[test]
fn a_certificate_that_has_expired_meanwhile_is_none() {
    let guard = Guard::new(GuardConfig { has_client_ca: true, ..GuardConfig::default() });
    let until = |certificate_expires_at_s| Credentials {
        certificate: Some("root"),
        certificate_expires_at_s,
        bearer: None,
    };
    assert!(authenticate(&guard, &until(Some(1))).is_err());
    let later = now_s() + 60;
    let subject = authenticate(&guard, &until(Some(later))).expect("still valid");
    assert_eq!(subject, Subject::Named { name: "root".to_owned(), expires_at_s: Some(later) });
}

#[test]
fn the_session_of_a_token_ends_once_no_file_has_its_key() {
    let dir = TestDir::new();
    let [leaked, moved, new] = ["leaked", "moved", "new"].map(|name| dir.ed25519(name));
    let verifier = Some(verifier(&[&leaked.public, &moved.public]));
    let guard = Guard::new(GuardConfig { verifier, ..GuardConfig::default() });
    let sessions = [&leaked, &moved].map(|key| {
        let token = token_of(&key.private, "root");
        let known = guard.require_known(&credentials(None, Some(&token)), LoginAttempt::default());
        known.expect("a valid token").1.expect("a session")
    });
    let checks = || sessions.each_ref().map(Session::check);
    assert_eq!(checks(), [Ok(()); 2]);
    assert!(!sessions[0].is_stored());

    std::fs::rename(&moved.public, &leaked.public).expect("renamed");
    std::fs::rename(&new.public, &moved.public).expect("renamed");
    assert_eq!(guard.reload_if_changed()[0], Reload::Reloaded);
    assert_eq!(checks(), [Err(LoginError::KeyRemoved), Ok(())]);
}
