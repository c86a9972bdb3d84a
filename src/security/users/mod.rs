//! Users with passwords. A server stores only SCRAM credentials (RFC 5802), which also verify plain passwords.
//!
//! - `error`: why a file, a password or a login is rejected
//! - `password`: reads a password that a person has typed or saved
//! - `keys`: SCRAM's cryptography
//! - `accounts`: the users of the file as it is now, and their sessions
//! - `exchange`: the server's side of a SCRAM login
//! - `scram_client`: the client's side
//! - `verifier`: reloads the file, and checks plain passwords
//!
//! Invariants
//! - A login for an unknown user takes the same steps as one with a wrong password, with a decoy credential.
//! - A session ends when its user's line is changed or removed, and no other change of the file affects it.

mod accounts;
mod error;
mod exchange;
mod keys;
mod password;
mod scram_client;
#[cfg(test)]
mod tests;
mod verifier;

pub(crate) use accounts::Session;
pub(crate) use error::LoginError;
pub use error::{PasswordError, UsersError};
pub(crate) use exchange::ScramExchange;
pub(crate) use keys::{new_user, random};
pub(crate) use password::{MAX_PASSWORD_BYTES, Password};
pub(crate) use scram_client::ScramClient;
pub use verifier::Users;
pub(crate) use verifier::read_users_file;
