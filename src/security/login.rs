//! Decides what a caller's name and password are: those of a user, or a token that is sent as a password.

use super::token::has_token_form;
use super::users::{LoginError, MAX_PASSWORD_BYTES, Session, Users};

/// The result of looking at a name and a password. The guard accepts or rejects it.
#[derive(Clone)]
pub(crate) enum Login {
    /// The password is a token, which isn't verified yet. The name is ignored, because the token has its own.
    Token(String),
    User {
        /// The name that the caller has sent. It may be a password in the wrong field, so it is logged only if there
        /// is such a user.
        name: String,
        result: Result<Session, LoginError>,
    },
}

impl Login {
    pub(crate) fn of_user(name: &str, result: Result<Session, LoginError>) -> Login {
        Login::User { name: name.to_owned(), result }
    }

    /// A login that has failed before it has named a user.
    pub(crate) fn failed(error: LoginError) -> Login {
        Login::of_user("", Err(error))
    }
}

/// The kinds of passwords that a server accepts.
#[derive(Clone, Copy)]
pub(crate) struct Passwords<'a> {
    pub(crate) users: Option<&'a Users>,
    pub(super) has_token_keys: bool,
}

impl Passwords<'_> {
    /// Returns `None` if the password has to be hashed, which [`Passwords::check`] does.
    pub(crate) fn check_at_once(self, name: &str, password: &str) -> Option<Login> {
        let token = password.trim_ascii();
        let is_token = self.has_token_keys && has_token_form(token);
        let Some(users) = self.users.filter(|_| !is_token) else {
            return Some(Login::Token(token.to_owned()));
        };
        if password.len() > MAX_PASSWORD_BYTES {
            return Some(Login::of_user(
                name,
                Err(LoginError::Malformed("the password is too long")),
            ));
        }
        users.recall(name, password).map(|session| Login::of_user(name, Ok(session)))
    }

    /// Checks a password, which may have to wait for its turn to be hashed.
    pub(crate) async fn check(self, name: &str, password: &str) -> Login {
        match (self.check_at_once(name, password), self.users) {
            (Some(login), _) => login,
            (None, Some(users)) => Login::of_user(name, users.verify(name, password).await),
            (None, None) => Login::failed(LoginError::NoUsers),
        }
    }
}
