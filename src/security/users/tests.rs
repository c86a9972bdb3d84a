//! SCRAM's published vectors, what callers can learn, and what a reload or a flood does to those who are logged in.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::FutureExt;

use super::accounts::Accounts;
use super::verifier::MAX_WAITING;
use super::*;
use crate::locks::Mutex;
use crate::log::access::{AccessEdit, ScramMechanism, StoredAccess, StoredUser, UserId};
use crate::security::Secret;
use crate::security::reload::Reload;
use crate::security::stored::AccessTrust;
use crate::security::syntax::credential::ScramHash::{Sha256, Sha512};
use crate::security::syntax::users_file::{User, UsersFile};
use crate::security::testing::TestDir;

// The exchange of RFC 7677, section 3.
const CLIENT_FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const SERVER_FIRST: &str =
    "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
const CLIENT_FINAL: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                            p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
const SERVER_FINAL: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

fn accounts_of_the_rfc() -> Accounts {
    let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").expect("base64");
    let salt = salt.try_into().expect("16 bytes");
    let [sha256, sha512] = [Sha256, Sha512].map(|hash| keys::derive(hash, b"pencil", salt));
    let mut file = UsersFile::default();
    file.set(User { name: "user".to_owned(), sha256, sha512 });
    Accounts::default().succeed(&file)
}

fn begin(accounts: &Accounts, first: &str, nonce: &str) -> (ScramExchange, String) {
    let claim_of = |name: &str| accounts.claim(name, Sha256);
    ScramExchange::begin(claim_of, first.as_bytes(), nonce).expect("a challenge")
}

#[test]
fn the_exchange_of_rfc_7677_succeeds() {
    let (exchange, challenge) = begin(&accounts_of_the_rfc(), CLIENT_FIRST, SERVER_NONCE);
    assert_eq!(challenge, SERVER_FIRST);
    let (session, signature) = exchange.finish(CLIENT_FINAL.as_bytes()).expect("a login");
    assert_eq!((session.name(), &*signature), ("user", SERVER_FINAL));
}

#[test]
fn a_proof_counts_only_for_its_own_exchange() {
    let accounts = accounts_of_the_rfc();
    let other = LoginError::Malformed("a SCRAM message belongs to another exchange");
    for (first, nonce, last, expected) in [
        (CLIENT_FIRST, "fresh", CLIENT_FINAL, other),
        (&CLIENT_FIRST.replace("n,,", "y,,"), SERVER_NONCE, CLIENT_FINAL, other),
        (
            &CLIENT_FIRST.replace("user", "else"),
            SERVER_NONCE,
            CLIENT_FINAL,
            LoginError::UnknownUser,
        ),
        (
            CLIENT_FIRST,
            SERVER_NONCE,
            &CLIENT_FINAL.replace("dHzb", "dHzc"),
            LoginError::WrongPassword,
        ),
        (
            CLIENT_FIRST,
            SERVER_NONCE,
            &CLIENT_FINAL.replace("VQ=", "VQA"),
            LoginError::WrongPassword,
        ),
    ] {
        let (exchange, _) = begin(&accounts, first, nonce);
        assert_eq!(exchange.finish(last.as_bytes()).err(), Some(expected), "{first} {last}");
    }
}

#[test]
fn a_removal_during_an_exchange_fails_it() {
    let accounts = accounts_of_the_rfc();
    let (exchange, _) = begin(&accounts, CLIENT_FIRST, SERVER_NONCE);
    accounts.succeed(&UsersFile::default());
    assert_eq!(exchange.finish(CLIENT_FINAL.as_bytes()).err(), Some(LoginError::Revoked));
}

/// A users file on disk, in which each user's first password is "right".
struct Fixture {
    dir: TestDir,
    file: UsersFile,
}

impl Fixture {
    fn of(names: &[&str]) -> Fixture {
        let mut fixture = Fixture { dir: TestDir::new(), file: UsersFile::default() };
        fixture.file.ensure_decoy_key(random());
        names.iter().for_each(|name| fixture.set(name, "right"));
        fixture
    }

    fn set(&mut self, name: &str, password: &str) {
        self.file.set(new_user(name, &Password::new(password).expect("a password")));
    }

    fn save(&self) -> PathBuf {
        self.dir.private("users", self.file.to_text())
    }

    fn open(&self) -> Users {
        Users::open(&self.save()).expect("users")
    }
}

#[test]
fn an_unknown_user_has_salts_that_last_like_those_of_a_real_one() {
    let salts = |users: Users| {
        [("ann", Sha256), ("ann", Sha512), ("x", Sha256), ("x", Sha512), ("y", Sha256)].map(
            |(name, hash)| {
                let first = format!("n,,n={name},r=nonce");
                let (_, challenge) = users.challenge(hash, first.as_bytes()).expect("a challenge");
                challenge.split_once(",s=").expect("a salt").1.to_owned()
            },
        )
    };
    let mut fixture = Fixture::of(&["bob", "ann"]);
    let before = salts(fixture.open());
    assert!(before.iter().all(|salt| salt.len() == before[0].len()), "{before:?}");
    assert_eq!(std::collections::BTreeSet::from_iter(&before).len(), before.len());
    fixture.file.remove("bob");
    assert_eq!(salts(fixture.open()), before);
    assert_ne!(salts(Fixture::of(&["ann"]).open())[2], before[2]);
}

#[test]
fn without_a_decoy_key_no_salt_follows_from_a_credential() {
    let salt = || accounts_of_the_rfc().claim("unknown", Sha256).credential.salt;
    assert_ne!(salt(), salt());
}

#[tokio::test]
async fn only_the_right_password_is_remembered() {
    let users = Fixture::of(&["ann", "bob"]).open();
    for wrong in ["wrong", "right\0", "right ", ""] {
        assert_eq!(users.verify("ann", wrong).await.err(), Some(LoginError::WrongPassword));
        assert!(users.recall("ann", wrong).is_none());
    }
    assert_eq!(users.verify("eve", "right").await.err(), Some(LoginError::UnknownUser));
    assert!(users.recall("ann", "right").is_none());
    users.verify("ann", "right").await.expect("a login");
    assert!(users.recall("ann", "right").is_some());
    assert!(users.recall("ann", "wrong").is_none() && users.recall("bob", "right").is_none());
}

#[tokio::test]
async fn a_reload_revokes_only_the_users_that_it_changes() {
    let mut fixture = Fixture::of(&["kept", "changed", "removed"]);
    let users = fixture.open();
    let mut sessions = Vec::new();
    for name in ["kept", "changed", "removed"] {
        sessions.push(users.verify(name, "right").await.expect("a login"));
    }
    let mut waits = Vec::from_iter(sessions.iter().map(|session| session.ended().boxed()));
    let mut have_ended = || Vec::from_iter(waits.iter_mut().map(|it| it.now_or_never().is_some()));

    fixture.dir.private("users", "nonsense");
    assert!(matches!(users.reload_if_changed(), Reload::Refused(_)));
    assert_eq!(have_ended(), [false; 3]);

    fixture.set("changed", "new");
    fixture.file.remove("removed");
    fixture.save();
    assert_eq!(users.reload_if_changed(), Reload::Reloaded);
    assert_eq!(have_ended(), [false, true, true]);
    let recalled = ["kept", "changed", "removed"].map(|name| users.recall(name, "right").is_some());
    assert_eq!(recalled, [true, false, false]);
    users.verify("changed", "new").await.expect("a login");
}

#[tokio::test]
async fn a_flood_waits_within_a_bound_and_holds_up_nobody_who_is_logged_in() {
    let users = Fixture::of(&["ann"]).open();
    users.verify("ann", "right").await.expect("a login");
    let all_turns = users.turns.try_acquire_many(users.turns.available_permits() as u32);
    // Unknown users wait in the same queue as wrong passwords.
    let names = ["ann", "eve"].into_iter().cycle().take(MAX_WAITING);
    let mut flood = Vec::from_iter(names.map(|name| users.verify(name, "wrong").boxed()));
    assert!(flood.iter_mut().all(|login| login.now_or_never().is_none()));
    assert_eq!(users.verify("eve", "wrong").await.err(), Some(LoginError::Busy));
    assert!(users.recall("ann", "right").is_some());
    drop((flood, all_turns));
    assert_eq!(users.verify("eve", "wrong").await.err(), Some(LoginError::UnknownUser));
}

/// What a node has stored. It is `None` while the node has no trust.
#[derive(Clone, Default)]
struct Store(Arc<Mutex<Option<Arc<StoredAccess>>>>);

impl Store {
    fn beside(&self, users: Users) -> Users {
        let trust = Arc::new(AccessTrust::default());
        let store = self.clone();
        trust.connect(move || store.0.lock().clone());
        users.with_stored(trust)
    }

    /// Makes "sam" the only stored user, with this id and these passwords for SCRAM-SHA-256 and SCRAM-SHA-512.
    fn set(&self, id: u8, sha256: Option<&str>, sha512: Option<&str>) {
        let credential = |mechanism, hash, password: &str| {
            let iterations = NonZeroU32::new(5000).expect("not zero");
            let salted = keys::salt_password(hash, password.as_bytes(), b"salt", iterations);
            new_credential(mechanism, 5000, b"salt", salted.expose()).expect("a credential")
        };
        let user = StoredUser {
            id: UserId([id; 16]),
            sha256: sha256.map(|password| credential(ScramMechanism::Sha256, Sha256, password)),
            sha512: sha512.map(|password| credential(ScramMechanism::Sha512, Sha512, password)),
        };
        let mut access = StoredAccess::default();
        access.put(AccessEdit::SetUser("sam".to_owned(), Some(user)));
        *self.0.lock() = Some(Arc::new(access));
    }
}

#[tokio::test]
async fn a_stored_session_outlasts_its_password_but_not_its_user() {
    let store = Store::default();
    let users = store.beside(Users::none());
    store.set(1, Some("first"), None);
    let session = users.verify("sam", "first").await.expect("a login");
    assert!(session.is_stored() && users.recall("sam", "first").is_some());
    assert!(users.recall("sam", "wrong").is_none());

    // A plain password is checked with SHA-512 as soon as the user has that.
    store.set(1, Some("first"), Some("second"));
    assert!(users.recall("sam", "first").is_none(), "an OLD PASSWORD is remembered");
    assert_eq!(users.verify("sam", "first").await.err(), Some(LoginError::WrongPassword));
    users.verify("sam", "second").await.expect("a login");
    assert_eq!(session.check(), Ok(()));

    let mut ended = session.ended().boxed();
    assert_eq!(ended.as_mut().now_or_never(), None);
    store.set(2, Some("first"), Some("second"));
    assert_eq!(session.check(), Err(LoginError::Revoked), "a DELETED USER keeps its session");
    assert_eq!(ended.await, LoginError::Revoked);
}

#[tokio::test]
async fn a_name_in_the_file_hides_a_stored_user() {
    let store = Store::default();
    let mut fixture = Fixture::of(&[]);
    let users = store.beside(fixture.open());
    store.set(1, None, Some("stored"));
    let session = users.verify("sam", "stored").await.expect("a login");

    fixture.set("sam", "right");
    fixture.save();
    assert_eq!(users.reload_if_changed(), Reload::Reloaded);
    assert_eq!(session.check(), Err(LoginError::Revoked));
    assert!(users.recall("sam", "stored").is_none());
    assert_eq!(users.verify("sam", "stored").await.err(), Some(LoginError::WrongPassword));
    assert!(!users.verify("sam", "right").await.expect("a login").is_stored());
}

#[tokio::test]
async fn without_trust_only_the_file_accepts_a_login_and_no_rejection_is_final() {
    let store = Store::default();
    let users = store.beside(Fixture::of(&["ann"]).open());
    store.set(1, None, Some("stored"));
    let session = users.verify("sam", "stored").await.expect("a login");

    *store.0.lock() = None;
    assert_eq!(session.check(), Err(LoginError::Untrusted));
    for (name, password) in [("sam", "stored"), ("eve", "right"), ("ann", "wrong")] {
        assert_eq!(users.verify(name, password).await.err(), Some(LoginError::Untrusted), "{name}");
    }
    assert_eq!(users.verify("ann", "right").await.expect("a login").check(), Ok(()));

    // The client has got a decoy's salt, so its proof is wrong through no fault of its own.
    let (exchange, challenge) = users.challenge(Sha512, b"n,,n=sam,r=abc").expect("a challenge");
    store.set(1, None, Some("stored"));
    let last = format!("c=biws,{},p=AAAA", challenge.split(',').next().expect("a nonce"));
    assert_eq!(exchange.finish(last.as_bytes()).err(), Some(LoginError::Untrusted));
}

#[test]
fn a_password_is_one_line_however_it_was_saved() {
    let of = |bytes: &[u8]| Password::of_line(&Secret::from(bytes.to_vec()));
    let utf16 = Vec::from_iter("\u{feff} pä ß \r\n".encode_utf16().flat_map(u16::to_le_bytes));
    for saved in [" pä ß ".as_bytes(), "\u{feff} pä ß \r\n\r\n".as_bytes(), &utf16] {
        assert_eq!(of(saved).expect("a password").expose(), " pä ß ".as_bytes());
    }
    for bad in [&b"\n"[..], b"one\ntwo", b"zero\0", b"m\xfcller", &[b'x'; MAX_PASSWORD_BYTES + 1]] {
        assert!(of(bad).is_err(), "{bad:x?}");
    }
}
