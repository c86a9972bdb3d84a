//! The users of a server: reloads their file, and checks their passwords within a bound on CPU time.
//!
//! A plain password is hashed on a thread that may block, and only a few at a time. The right one is hashed only once,
//! so a user who has logged in never waits behind the wrong passwords of others.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::available_parallelism;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::accounts::{Accounts, Session};
use super::error::{LoginError, UsersError};
use super::exchange::ScramExchange;
use super::keys::{is_password, random};
use crate::locks::Mutex;
use crate::security::file::FileError;
use crate::security::reload::{FileSource, LiveValue, Reload};
use crate::security::secret::{Secret, read_secret};
use crate::security::syntax::credential::ScramHash;
use crate::security::syntax::users_file::{BadLine, UsersFile};
use crate::text_file::decode;

/// One password is hashed at a time for this many cores.
const CORES_PER_HASH: usize = 4;

/// The most passwords that are being hashed or wait for their turn.
pub(super) const MAX_WAITING: usize = 1024;

/// The users of a file that `proglog users` maintains. Give them to [`Guard::with_users`].
///
/// [`Guard::with_users`]: crate::security::Guard::with_users
pub struct Users {
    accounts: LiveValue<UsersSource>,
    /// The key of the hashes by which verified passwords are recognized. It exists only in this process.
    recall_key: hmac::Key,
    places: Semaphore,
    pub(super) turns: Arc<Semaphore>,
}

impl Users {
    /// Reads a users file, which has to be readable only by its owner.
    ///
    /// # Errors
    /// [`UsersError`].
    pub fn open(path: &Path) -> Result<Users, UsersError> {
        let n_cores = available_parallelism().map_or(1, usize::from);
        let source = UsersSource { path: path.to_owned(), current: Mutex::default() };
        Ok(Users {
            accounts: LiveValue::load(source)?,
            recall_key: hmac::Key::new(hmac::HMAC_SHA256, &random::<32>()),
            places: Semaphore::new(MAX_WAITING),
            turns: Arc::new(Semaphore::new(n_cores.div_ceil(CORES_PER_HASH))),
        })
    }

    pub(in crate::security) fn reload_if_changed(&self) -> Reload {
        self.accounts.reload_if_changed().into()
    }

    /// Why the last reload has rejected the files, if it has.
    pub(in crate::security) fn rejection(&self) -> Option<String> {
        self.accounts.rejection()
    }

    pub(in crate::security) fn has(&self, name: &str) -> bool {
        self.accounts.get().has(name)
    }

    /// Returns a session if this password was verified before. Otherwise it takes [`Users::verify`] to find out.
    pub(in crate::security) fn recall(&self, name: &str, password: &str) -> Option<Session> {
        self.accounts.get().recall(name, &self.keyed_hash(password))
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
        let claim = self.accounts.get().claim(name, ScramHash::Sha256);
        let keyed_hash = self.keyed_hash(password);
        let password = Secret::from(password.as_bytes().to_vec());
        let check = move || {
            // The thread holds the turn, because it goes on even if the caller disconnects.
            let _turn = turn;
            let is_proven = is_password(&claim.credential, password.expose());
            claim.conclude(is_proven).inspect(|session| session.remember_password(keyed_hash))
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
        ScramExchange::begin(&self.accounts.get(), hash, message, &nonce)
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

struct UsersSource {
    path: PathBuf,
    /// The accounts that were built last, whose sessions the next version continues or revokes.
    current: Mutex<Accounts>,
}

impl FileSource for UsersSource {
    type Contents = Secret;
    type Value = Accounts;
    type Error = UsersError;

    fn name(&self) -> &'static str {
        "the users"
    }

    fn read(&self) -> Result<Secret, UsersError> {
        Ok(read_secret(&self.path)?)
    }

    fn build(&self, contents: &Secret) -> Result<Accounts, UsersError> {
        let file = parse(&self.path, contents)?;
        let mut current = self.current.lock();
        *current = current.succeed(&file);
        Ok(current.clone())
    }
}

/// Reads a users file as a server does.
pub(crate) fn read_users_file(path: &Path) -> Result<UsersFile, UsersError> {
    parse(path, &read_secret(path)?)
}

fn parse(path: &Path, contents: &Secret) -> Result<UsersFile, UsersError> {
    let text = decode(contents.expose())
        .map_err(|reason| FileError::NotText { path: path.into(), reason: reason.to_string() })?;
    UsersFile::parse(&text).map_err(|BadLine { line, reason }| UsersError::Line {
        path: path.into(),
        line,
        reason,
    })
}
