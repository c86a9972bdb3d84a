//! The users of one version of the file, and the sessions of those who have logged in.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use aws_lc_rs::hmac::Tag;
use tokio::sync::Notify;

use super::error::LoginError;
use super::keys::{are_equal, random, sign};
use crate::security::syntax::credential::{Credential, SALT_BYTES, ScramHash};
use crate::security::syntax::users_file::{DecoyKey, User, UsersFile};

/// One user with one password. A reload keeps the account as long as the user's line stays the same.
struct Account {
    user: User,
    /// A keyed hash of the password, from its first successful check on. It is quick to compute, unlike the credential.
    verified: OnceLock<Tag>,
    is_revoked: AtomicBool,
    revocation: Notify,
}

/// The proof that a user has logged in. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Session(Arc<Account>);

impl Session {
    pub(crate) fn name(&self) -> &str {
        &self.0.user.name
    }

    /// Whether the user was removed, or the password was changed.
    pub(crate) fn is_revoked(&self) -> bool {
        self.0.is_revoked.load(Ordering::SeqCst)
    }

    /// Waits until [`Session::is_revoked`] is true.
    pub(crate) async fn revoked(&self) {
        // The future is created before the check, so that no notification is missed.
        let notified = self.0.revocation.notified();
        if !self.is_revoked() {
            notified.await;
        }
    }

    pub(super) fn remember_password(&self, keyed_hash: Tag) {
        self.0.verified.get_or_init(|| keyed_hash);
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Session").field(&self.name()).finish()
    }
}

/// The user that a caller claims to be.
pub(super) struct Claim {
    /// The user's credential, or a decoy that no password matches.
    pub(super) credential: Credential,
    account: Option<Arc<Account>>,
}

impl Claim {
    /// Concludes the login. `is_proven` says whether the caller's password or proof has matched the credential.
    pub(super) fn conclude(self, is_proven: bool) -> Result<Session, LoginError> {
        let session = Session(self.account.ok_or(LoginError::UnknownUser)?);
        match is_proven {
            false => Err(LoginError::WrongPassword),
            true if session.is_revoked() => Err(LoginError::Revoked),
            true => Ok(session),
        }
    }
}

/// All users, by name.
#[derive(Clone)]
pub(super) struct Accounts {
    by_name: HashMap<String, Arc<Account>>,
    decoy_key: DecoyKey,
}

/// No users, and a random decoy key for a file that has none. A key that was derived from a credential would let
/// callers test guesses of that password against the decoy salts.
impl Default for Accounts {
    fn default() -> Accounts {
        Accounts { by_name: HashMap::new(), decoy_key: random() }
    }
}

impl Accounts {
    /// Returns the accounts of a new version of the file, and revokes the current ones that it changes or lacks.
    pub(super) fn succeed(&self, file: &UsersFile) -> Accounts {
        let account = |user: &User| match self.by_name.get(&user.name) {
            Some(account) if account.user == *user => Arc::clone(account),
            _ => Arc::new(Account {
                user: user.clone(),
                verified: OnceLock::new(),
                is_revoked: AtomicBool::new(false),
                revocation: Notify::new(),
            }),
        };
        let by_name: HashMap<_, _> =
            file.users().map(|user| (user.name.clone(), account(user))).collect();
        for (name, old) in &self.by_name {
            if !by_name.get(name).is_some_and(|new| Arc::ptr_eq(new, old)) {
                old.is_revoked.store(true, Ordering::SeqCst);
                old.revocation.notify_waiters();
            }
        }
        if file.decoy_key().is_none() && !by_name.is_empty() {
            tracing::warn!(
                "the users file has no decoy key, so a restart reveals which names are unknown: \
                 the next `proglog users add` writes one"
            );
        }
        Accounts { by_name, decoy_key: *file.decoy_key().unwrap_or(&self.decoy_key) }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Looks a user up. The decoy is computed for known users, too, so that both cases take the same time.
    pub(super) fn claim(&self, name: &str, hash: ScramHash) -> Claim {
        let mut salt = [0; SALT_BYTES];
        salt.copy_from_slice(&sign(hash, &self.decoy_key, name.as_bytes()).as_ref()[..SALT_BYTES]);
        let no_key = vec![0; hash.n_bytes()];
        let decoy = Credential { hash, salt, stored_key: no_key.clone(), server_key: no_key };
        let account = self.by_name.get(name).cloned();
        let credential = account.as_ref().map_or(&decoy, |account| account.user.credential(hash));
        Claim { credential: credential.clone(), account }
    }

    /// Returns a session if the password with this keyed hash was verified for the user before.
    pub(super) fn recall(&self, name: &str, keyed_hash: &Tag) -> Option<Session> {
        let account = self.by_name.get(name)?;
        let is_right = are_equal(account.verified.get()?.as_ref(), keyed_hash.as_ref());
        is_right.then(|| Session(Arc::clone(account)))
    }
}
