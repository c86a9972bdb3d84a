//! The users file as a source of accounts, which a server reloads.

use std::path::{Path, PathBuf};

use super::accounts::Accounts;
use super::error::UsersError;
use crate::locks::Mutex;
use crate::security::file::FileError;
use crate::security::reload::FileSource;
use crate::security::secret::{Secret, read_secret};
use crate::security::syntax::users_file::{BadLine, UsersFile};
use crate::text_file::decode;

#[derive(Default)]
pub(super) struct UsersSource {
    /// `None` on a server that has only stored users.
    pub(super) path: Option<PathBuf>,
    /// The accounts that were built last, whose sessions the next version continues or revokes.
    current: Mutex<Accounts>,
}

impl UsersSource {
    pub(super) fn of(path: &Path) -> UsersSource {
        UsersSource { path: Some(path.to_owned()), current: Mutex::default() }
    }
}

impl FileSource for UsersSource {
    type Contents = Secret;
    type Value = Accounts;
    type Error = UsersError;

    fn name(&self) -> &'static str {
        "the users"
    }

    fn read(&self) -> Result<Secret, UsersError> {
        let Some(path) = &self.path else { return Ok(Secret::from(Vec::new())) };
        Ok(read_secret(path)?)
    }

    fn build(&self, contents: &Secret) -> Result<Accounts, UsersError> {
        let Some(path) = &self.path else { return Ok(Accounts::default()) };
        let file = parse(path, contents)?;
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
