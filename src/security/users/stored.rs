//! The logins of the users that Kafka's tools have stored, and the credentials that they may store.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use aws_lc_rs::hmac::Tag;

use super::accounts::{Claim, Session};
use super::error::LoginError;
use super::keys::{are_equal, keys_of};
use super::source::UsersSource;
use crate::locks::RwLock;
use crate::log::access::{
    ITERATIONS, MAX_SALT_BYTES, ScramMechanism, StoredCredential, StoredUser, UserId,
};
use crate::security::reload::LiveValue;
use crate::security::stored::AccessTrust;
use crate::security::syntax::credential::{Credential, ScramHash};

pub(super) struct StoredUsers {
    trust: Arc<AccessTrust>,
    /// A name in the users file hides the stored user of that name.
    file: Arc<LiveValue<UsersSource>>,
    /// The password that was last verified for each name.
    verified: RwLock<HashMap<String, Verified>>,
}

/// A password that has matched a credential. It counts only as long as the user has that credential.
struct Verified {
    credential: Credential,
    keyed_hash: Tag,
}

impl StoredUsers {
    pub(super) fn new(trust: Arc<AccessTrust>, file: Arc<LiveValue<UsersSource>>) -> StoredUsers {
        StoredUsers { trust, file, verified: RwLock::new(HashMap::new()) }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.trust.current().is_some_and(|access| access.user(name).is_some())
    }

    /// Replaces the file's claim if the name is that of a stored user, and the file doesn't have it.
    pub(super) fn claim(
        self: &Arc<Self>,
        name: &str,
        hash: Option<ScramHash>,
        of_file: Claim,
    ) -> Claim {
        let Some(access) = self.trust.current() else {
            return Claim { lacks_trust: true, ..of_file };
        };
        let (Some(user), Err(_)) = (access.user(name), &of_file.session) else { return of_file };
        match credential(user, hash) {
            Some(credential) => {
                Claim { credential, session: Ok(self.session(name, user.id)), lacks_trust: false }
            }
            None => Claim { session: Err(LoginError::OtherMechanism), ..of_file },
        }
    }

    /// Returns a session if the password with this keyed hash was verified against the user's current credential.
    pub(super) fn recall(self: &Arc<Self>, name: &str, keyed_hash: &Tag) -> Option<Session> {
        let access = self.trust.current()?;
        let user = access.user(name)?;
        let current = credential(user, None)?;
        let is_right = self.verified.read().get(name).is_some_and(|verified| {
            verified.credential == current
                && are_equal(verified.keyed_hash.as_ref(), keyed_hash.as_ref())
        });
        let session = is_right.then(|| self.session(name, user.id))?;
        session.check().is_ok().then_some(session)
    }

    /// Remembers a verified password, and forgets those of deleted users.
    pub(super) fn remember(&self, name: &str, credential: Credential, keyed_hash: Tag) {
        let Some(access) = self.trust.current() else { return };
        let mut verified = self.verified.write();
        verified.retain(|name, _| access.user(name).is_some());
        verified.insert(name.to_owned(), Verified { credential, keyed_hash });
    }

    /// A session belongs to the user's id. So it outlasts a new password, but never passes to a new user of that name.
    fn session(self: &Arc<Self>, name: &str, id: UserId) -> Session {
        let users = Arc::clone(self);
        let own_name = name.to_owned();
        Session::stored(name, move || users.check(&own_name, id))
    }

    fn check(&self, name: &str, id: UserId) -> Result<(), LoginError> {
        let access = self.trust.current().ok_or(LoginError::Untrusted)?;
        let exists = access.user(name).is_some_and(|user| user.id == id);
        if exists && !self.file.get().has(name) { Ok(()) } else { Err(LoginError::Revoked) }
    }
}

/// The user's credential for a SCRAM mechanism. With `None`, it is the one that checks a plain password.
fn credential(user: &StoredUser, hash: Option<ScramHash>) -> Option<Credential> {
    let strongest = if user.sha512.is_some() { ScramHash::Sha512 } else { ScramHash::Sha256 };
    let hash = hash.unwrap_or(strongest);
    let stored = match hash {
        ScramHash::Sha256 => user.sha256.as_ref()?,
        ScramHash::Sha512 => user.sha512.as_ref()?,
    };
    Some(Credential {
        hash,
        iterations: NonZeroU32::new(stored.iterations)?,
        salt: stored.salt.clone(),
        stored_key: stored.stored_key.clone(),
        server_key: stored.server_key.clone(),
    })
}

/// Checks what a client wants to store, and derives the keys. The salted password isn't kept, because it would be
/// enough to log in.
pub(crate) fn new_credential(
    mechanism: ScramMechanism,
    iterations: i32,
    salt: &[u8],
    salted_password: &[u8],
) -> Result<StoredCredential, String> {
    let hash = match mechanism {
        ScramMechanism::Sha256 => ScramHash::Sha256,
        ScramMechanism::Sha512 => ScramHash::Sha512,
    };
    let Some(iterations) = u32::try_from(iterations).ok().filter(|it| ITERATIONS.contains(it))
    else {
        return Err(format!("use {} to {} iterations", ITERATIONS.start(), ITERATIONS.end()));
    };
    if !(1..=MAX_SALT_BYTES).contains(&salt.len()) {
        return Err(format!("use a salt of 1 to {MAX_SALT_BYTES} bytes"));
    }
    if salted_password.len() != hash.n_bytes() {
        let n_bytes = hash.n_bytes();
        return Err(format!("a salted password for {} has {n_bytes} bytes", hash.mechanism()));
    }
    let (stored_key, server_key) = keys_of(hash, salted_password);
    Ok(StoredCredential { iterations, salt: salt.to_vec(), stored_key, server_key })
}
