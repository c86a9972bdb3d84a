//! Authentication, authorization and TLS: who is calling, and what they may do.
//!
//! A program that uses the client needs only [`ClientTls`]. The rest is private, and serves the server.
//!
//! `Guard` makes every decision. HTTP and gRPC pass it the caller's credentials and the action that the caller wants,
//! and get back a subject or a rejection. Below it, `token` verifies bearer tokens, `users` verifies passwords, and
//! `acl` evaluates the ACL. [`tls`] does handshakes and reads the subject of verified certificates. Keys, certificates,
//! users and policies are reloaded when their files change.
//!
//! Of the other layers, this one imports only the types of stored rules and users from `log`. `stored` leads to them.
//!
//! Invariants
//! - A secret is read only from a file that nobody but its owner can read or write, or the group that root gave it to.
//!   It appears in no message and in no `Debug` output. The files that Kafka's own clients share with `backup` are
//!   read whatever their permissions, and the user is told if those are too open.
//! - The crypto provider is chosen here and passed explicitly. Nothing depends on a process-wide default.
//! - A key is for the algorithms of its kind, or for the one that it names. The header of a token can't choose another.
//! - Whatever isn't understood is rejected: unknown keys, claims of the wrong type, invalid rules in an ACL. With an
//!   ACL, everything that no rule allows is denied.
//! - After a failed reload, the previous configuration stays in use, except for the keys of an emptied or deleted file.
//! - Callers are never told why their credentials were rejected. The log says why, but holds no token, password or key.

mod access_error;
mod acl;
mod exposure;
mod file;
pub(crate) mod for_tests;
mod guard;
mod identity;
mod login;
mod need;
mod operations;
mod reload;
mod secret;
mod stored;
mod subject;
pub(crate) mod syntax;
#[cfg(test)]
mod testing;
mod text;
pub mod tls;
mod token;
mod users;
mod warning_limit;

pub(crate) use access_error::{AccessError, CredentialKind};
pub(crate) use acl::{
    AccessList, AccessListConfig, AccessListError, AclLimits, Action, Decision, object_of,
};
pub use file::FileError;
pub(crate) use file::MAX_BYTES as MAX_FILE_BYTES;
pub(crate) use guard::{Credentials, Guard, GuardConfig, LoginAttempt, bearer_token};
pub(crate) use identity::Identity;
pub(crate) use login::Login;
pub(crate) use need::{Need, Resource};
pub(crate) use operations::{check_stored_name, is_certificate_name};
pub(crate) use reload::reload_every;
pub(crate) use secret::{Secret, read_secret, read_shared_secret};
pub(crate) use stored::{AccessTrust, UsableAccess};
pub(crate) use subject::{ANONYMOUS, Subject, check_not_anonymous, check_subject};
pub(crate) use text::clean_pem;
pub use tls::{ClientTls, ClientTlsOptions};
pub(crate) use token::{
    DEFAULT_LEEWAY, KeyError, MAX_TOKEN_BYTES, NewToken, ProviderKeys, SigningKey, TokenConfig,
    TokenError, Unverified, Verifier, issue,
};
pub use users::PasswordError;
pub(crate) use users::{
    LoginError, MAX_PASSWORD_BYTES, Password, ScramClient, ScramExchange, Session, Users,
    new_credential, new_salted_password, new_user, random, read_users_file,
};
pub(crate) use warning_limit::WarningLimit;
