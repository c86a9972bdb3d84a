//! Authentication, authorization and TLS: who is calling, and what they may do.
//!
//! [`Guard`] makes every decision. HTTP and gRPC pass it the caller's credentials and the action that the caller wants,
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
//! - A failed reload changes nothing: the previous configuration stays in use.
//! - Callers are never told why their credentials were rejected. The log says why, but holds no token, password or key.

mod access_error;
mod acl;
mod exposure;
mod file;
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
mod verdict_cache;
mod warning_limit;

pub(crate) use access_error::{AccessError, CredentialKind};
pub use acl::{AccessList, AccessListConfig, AccessListError};
pub(crate) use acl::{AclLimits, PolicyAction, object_of};
pub use file::FileError;
pub(crate) use file::MAX_BYTES as MAX_FILE_BYTES;
pub(crate) use guard::Attempt;
pub use guard::{Guard, GuardConfig};
pub(crate) use identity::Identity;
pub(crate) use login::Login;
pub(crate) use need::{Need, Resource};
pub(crate) use operations::{check_stored_name, is_certificate_name};
pub use reload::Reload;
pub(crate) use reload::reload_every;
pub(crate) use secret::read_shared_secret;
pub(crate) use stored::{AccessTrust, Stored};
pub(crate) use subject::{ANONYMOUS, check_not_anonymous};
pub(crate) use text::clean_pem;
pub(crate) use token::ProviderKeys;
pub use token::{DEFAULT_LEEWAY, KeyError, MAX_LEEWAY, TokenConfig, Verifier};
pub(crate) use users::{
    LoginError, MAX_PASSWORD_BYTES, Password, ScramClient, ScramExchange, Session, new_credential,
    new_salted_password, new_user, random, read_users_file,
};
pub use users::{PasswordError, Users, UsersError};
pub(crate) use warning_limit::WarningLimit;

// Internals of the program, which were released as public.
#[doc(hidden)]
pub use self::{
    acl::{Action, DEFAULT_MODEL, Decision, Rule},
    guard::{Credentials, Denied, Refusal, Unauthenticated, bearer_token},
    secret::{Secret, read_secret},
    subject::{BadSubject, Subject, check_subject},
    token::{Claims, MAX_TOKEN_BYTES, NewToken, SigningKey, TokenError, Unverified, issue},
};
