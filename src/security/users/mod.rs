//! Users with passwords. A server stores only SCRAM credentials (RFC 5802), which also verify plain passwords.
//!
//! - `error`: why a file, a password or a login is rejected
//! - `password`: reads a password that a person has typed or saved
//! - `keys`: SCRAM's cryptography
//! - `accounts`: the users of the file as it is now, and their sessions
//! - `exchange`: the server's side of a SCRAM login
//! - `scram_client`: the client's side
//! - `source`: reads the file
//! - `stored`: the users that Kafka's tools have stored
//! - `verifier`: looks a user up in both, and checks plain passwords
//!
//! Invariants
//! - A login for an unknown user takes the same steps as one with a wrong password, with a decoy credential.
//! - A session ends when its user's line is changed or removed, and no other change of the file affects it.
//! - A stored user's session ends when the user is deleted, when the file gets its name, or when the node doesn't trust
//!   what is stored. A new password doesn't end it.

mod accounts;
mod error;
mod exchange;
mod keys;
mod password;
mod scram_client;
mod source;
mod stored;
#[cfg(test)]
mod tests;
mod verifier;

pub(crate) use accounts::Session;
pub(crate) use error::LoginError;
pub use error::PasswordError;
pub(crate) use exchange::ScramExchange;
pub(crate) use keys::{new_salted_password, new_user, random};
pub(crate) use password::{MAX_PASSWORD_BYTES, Password};
pub(crate) use scram_client::ScramClient;
pub(crate) use source::read_users_file;
pub(crate) use stored::new_credential;
pub use verifier::Users;
