//! The users of a server: reloads their file, and checks their passwords within a bound on CPU time.
//!
//! A plain password is hashed on a thread that may block, and only a few at a time. The right one is hashed only once,
//! so a user who has logged in never waits behind the wrong passwords of others.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::thread::available_parallelism;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::accounts::{Claim, Session};
use super::error::{LoginError, UsersError};
use super::exchange::ScramExchange;
use super::keys::{is_password, random};
use super::source::UsersSource;
use super::stored::StoredUsers;
use crate::security::reload::{LiveValue, Reload};
use crate::security::secret::Secret;
use crate::security::stored::AccessTrust;
use crate::security::syntax::credential::ScramHash;

/// One password is hashed at a time for this many cores.
const CORES_PER_HASH: usize = 4;

/// The most passwords that are being hashed or wait for their turn.
pub(super) const MAX_WAITING: usize = 1024;

/// The users of a file that `proglog users` maintains. Give them to [`Guard::with_users`].
///
/// [`Guard::with_users`]: crate::security::Guard::with_users
pub struct Users {
    accounts: Arc<LiveValue<UsersSource>>,
    /// `None` without `--stored-access`.
    stored: Option<Arc<StoredUsers>>,
    /// The key of the hashes by which verified passwords are recognized. It exists only in this process.
    recall_key: hmac::Key,
    places: Semaphore,
    pub(super) turns: Arc<Semaphore>,
}

impl Users {
    /// Reads a users file, which has to be readable only by its owner.
    pub fn open(path: &Path) -> Result<Users, UsersError> {
        LiveValue::load(UsersSource::of(path)).map(Users::of)
    }

    /// The users of a server that has no users file.
    pub(in crate::security) fn none() -> Users {
        Users::of(LiveValue::load(UsersSource::default()).expect("no file is read"))
    }

    fn of(accounts: LiveValue<UsersSource>) -> Users {
        let n_cores = available_parallelism().map_or(1, usize::from);
        Users {
            accounts: Arc::new(accounts),
            stored: None,
            recall_key: hmac::Key::new(hmac::HMAC_SHA256, &random::<32>()),
            places: Semaphore::new(MAX_WAITING),
            turns: Arc::new(Semaphore::new(n_cores.div_ceil(CORES_PER_HASH))),
        }
    }

    /// Also accepts the stored users whose names the file doesn't have.
    pub(in crate::security) fn with_stored(self, trust: Arc<AccessTrust>) -> Users {
        let stored = StoredUsers::new(trust, Arc::clone(&self.accounts));
        Users { stored: Some(Arc::new(stored)), ..self }
    }

    pub(in crate::security) fn reload_if_changed(&self) -> Reload {
        self.accounts.reload_if_changed()
    }

    /// Why the last reload has rejected the files, if it has.
    pub(in crate::security) fn rejection(&self) -> Option<String> {
        self.accounts.rejection()
    }

    /// Whether the users file has this name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.accounts.get().has(name)
    }

    /// Whether this is the name of a user, in the file or stored.
    pub(in crate::security) fn knows(&self, name: &str) -> bool {
        self.has(name) || self.stored.as_ref().is_some_and(|stored| stored.has(name))
    }

    /// Returns a session if this password was verified before. Otherwise it takes [`Users::verify`] to find out.
    pub(in crate::security) fn recall(&self, name: &str, password: &str) -> Option<Session> {
        let keyed_hash = self.keyed_hash(password);
        let of_file = self.accounts.get().recall(name, &keyed_hash);
        of_file.or_else(|| self.stored.as_ref()?.recall(name, &keyed_hash))
    }

    /// Waits for a turn to hash the password, and checks it.
    pub(in crate::security) async fn verify(
        &self,
        name: &str,
        password: &str,
    ) -> Result<Session, LoginError> {
        let _place = self.places.try_acquire().map_err(|_| LoginError::Busy)?;
        let turn = Arc::clone(&self.turns).acquire_owned().await.map_err(|_| LoginError::Busy)?;
        // A client that starts often sends many requests at once, and one of them may have had its turn by now.
        if let Some(session) = self.recall(name, password) {
            return Ok(session);
        }
        let claim = self.claim(name, None);
        let stored = self.stored.clone();
        let keyed_hash = self.keyed_hash(password);
        let password = Secret::from(password.as_bytes().to_vec());
        let check = move || {
            // The thread holds the turn, because it goes on even if the caller disconnects.
            let _turn = turn;
            let is_proven = is_password(&claim.credential, password.expose());
            claim.conclude(is_proven).inspect(|session| match stored {
                Some(stored) if session.is_stored() => {
                    stored.remember(session.name(), claim.credential, keyed_hash);
                }
                _ => session.remember_password(keyed_hash),
            })
        };
        spawn_blocking(check).await.unwrap_or(Err(LoginError::Busy))
    }

    /// Begins a SCRAM login with the client's first message, and returns the server's.
    pub(crate) fn challenge(
        &self,
        hash: ScramHash,
        message: &[u8],
    ) -> Result<(ScramExchange, String), LoginError> {
        let nonce = URL_SAFE_NO_PAD.encode(random::<18>());
        ScramExchange::begin(|name| self.claim(name, Some(hash)), message, &nonce)
    }

    /// Looks a user up, for a SCRAM mechanism or, with `None`, for a plain password.
    fn claim(&self, name: &str, hash: Option<ScramHash>) -> Claim {
        let of_file = self.accounts.get().claim(name, hash.unwrap_or(ScramHash::Sha256));
        match &self.stored {
            Some(stored) => stored.claim(name, hash, of_file),
            None => of_file,
        }
    }

    fn keyed_hash(&self, password: &str) -> hmac::Tag {
        hmac::sign(&self.recall_key, password.as_bytes())
    }
}

impl fmt::Debug for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Users").field(&self.accounts.source().path).finish()
    }
}
