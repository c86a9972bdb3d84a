//! Why a users file, a password or a login is rejected.

use std::path::PathBuf;

use thiserror::Error;

use crate::security::file::FileError;
use crate::security::syntax::scram::Malformed;

/// A users file that can't be used.
#[derive(Debug, Error)]
pub enum UsersError {
    /// The file can't be read, or others can read it.
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{}, line {line}: {reason}", path.display())]
    Line {
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        /// What is wrong, and what to do. It never quotes the line.
        reason: String,
    },
}

/// A user's name or password that can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PasswordError {
    /// The password's file can't be read, or others can read it.
    #[error(transparent)]
    File(#[from] FileError),
    /// No user can have this name or this password, for the given reason.
    #[error("{0}")]
    Invalid(String),
}

/// Why a login has failed. The message is for the server's log, and has nothing that the caller has sent.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub(crate) enum LoginError {
    #[error("{0}")]
    Malformed(Malformed),
    #[error("a password was given, but the server has no users")]
    NoUsers,
    #[error("there is no such user")]
    UnknownUser,
    #[error("the user has no credential for this SCRAM mechanism")]
    OtherMechanism,
    #[error("the password is wrong")]
    WrongPassword,
    #[error("the user was removed, or the password was changed")]
    Revoked,
    #[error("the token's key was removed from its file")]
    KeyRemoved,
    /// The password wasn't checked, so the caller should try again.
    #[error("too many passwords are waiting to be checked")]
    Busy,
    /// The caller may be a stored user, and should try again.
    #[error(
        "the users file doesn't accept the login, and the stored users may be out of date on this node"
    )]
    Untrusted,
}
