//! The users of one version of the file, and the sessions of those who have logged in.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use aws_lc_rs::hmac::Tag;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::error::LoginError;
use super::keys::{are_equal, random, sign};
use crate::security::syntax::credential::{Credential, ITERATIONS, SALT_BYTES, ScramHash};
use crate::security::syntax::users_file::{DecoyKey, User, UsersFile};

/// How often the session of a stored user or of a token is checked while it is idle.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// One user with one password. A reload keeps the account as long as the user's line stays the same.
struct Account {
    user: User,
    /// A keyed hash of the password, from its first successful check on. It is quick to compute, unlike the credential.
    verified: OnceLock<Tag>,
    is_revoked: AtomicBool,
    revocation: Notify,
}

impl Account {
    fn check(&self) -> Result<(), LoginError> {
        if self.is_revoked.load(Ordering::SeqCst) { Err(LoginError::Revoked) } else { Ok(()) }
    }
}

/// The proof of a login that can be revoked. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Session(Origin);

#[derive(Clone)]
enum Origin {
    File(Arc<Account>),
    Checked {
        name: Arc<str>,
        is_stored: bool,
        check: Arc<dyn Fn() -> Result<(), LoginError> + Send + Sync>,
    },
}

impl Session {
    /// The session of a stored user, which lasts while `check` succeeds.
    pub(super) fn stored(
        name: &str,
        check: impl Fn() -> Result<(), LoginError> + Send + Sync + 'static,
    ) -> Session {
        Session(Origin::Checked { name: name.into(), is_stored: true, check: Arc::new(check) })
    }

    /// The session of a token, which lasts while `check` succeeds.
    pub(in crate::security) fn of_token(
        subject: &str,
        check: impl Fn() -> Result<(), LoginError> + Send + Sync + 'static,
    ) -> Session {
        Session(Origin::Checked { name: subject.into(), is_stored: false, check: Arc::new(check) })
    }

    pub(crate) fn name(&self) -> &str {
        match &self.0 {
            Origin::File(account) => &account.user.name,
            Origin::Checked { name, .. } => name,
        }
    }

    /// Whether the user is a stored one, to whom the policy file never applies.
    pub(crate) const fn is_stored(&self) -> bool {
        matches!(self.0, Origin::Checked { is_stored: true, .. })
    }

    /// Fails if the session has to end.
    pub(crate) fn check(&self) -> Result<(), LoginError> {
        match &self.0 {
            Origin::File(account) => account.check(),
            Origin::Checked { check, .. } => check(),
        }
    }

    /// Waits until [`Session::check`] fails, and returns its error.
    pub(crate) async fn ended(&self) -> LoginError {
        loop {
            // The future is created before the check, so that no notification is missed.
            let revocation = match &self.0 {
                Origin::File(account) => Some(account.revocation.notified()),
                Origin::Checked { .. } => None,
            };
            if let Err(error) = self.check() {
                return error;
            }
            match revocation {
                Some(revocation) => revocation.await,
                None => sleep(CHECK_INTERVAL).await,
            }
        }
    }

    /// Does nothing for a stored user, whose session outlasts the password.
    pub(super) fn remember_password(&self, keyed_hash: Tag) {
        if let Origin::File(account) = &self.0 {
            account.verified.get_or_init(|| keyed_hash);
        }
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
    /// The session that the right password begins, or why none does.
    pub(super) session: Result<Session, LoginError>,
    /// True if the stored users couldn't be consulted. Every failure then has the same error, so that a caller can't
    /// tell which names the file has.
    pub(super) lacks_trust: bool,
}

impl Claim {
    /// Concludes the login. `is_proven` says whether the caller's password or proof has matched the credential.
    pub(super) fn conclude(&self, is_proven: bool) -> Result<Session, LoginError> {
        let result = self.session.clone().and_then(|session| match is_proven {
            true => session.check().map(|()| session),
            false => Err(LoginError::WrongPassword),
        });
        if self.lacks_trust { result.or(Err(LoginError::Untrusted)) } else { result }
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
        let decoy = Credential {
            hash,
            iterations: ITERATIONS,
            salt: sign(hash, &self.decoy_key, name.as_bytes()).as_ref()[..SALT_BYTES].to_vec(),
            stored_key: vec![0; hash.n_bytes()],
            server_key: vec![0; hash.n_bytes()],
        };
        let account = self.by_name.get(name);
        let session = account.map(|account| Session(Origin::File(Arc::clone(account))));
        Claim {
            credential: account.map_or(&decoy, |account| account.user.credential(hash)).clone(),
            session: session.ok_or(LoginError::UnknownUser),
            lacks_trust: false,
        }
    }

    /// Returns a session if the password with this keyed hash was verified for the user before.
    pub(super) fn recall(&self, name: &str, keyed_hash: &Tag) -> Option<Session> {
        let account = self.by_name.get(name)?;
        let is_right = are_equal(account.verified.get()?.as_ref(), keyed_hash.as_ref());
        is_right.then(|| Session(Origin::File(Arc::clone(account))))
    }
}
