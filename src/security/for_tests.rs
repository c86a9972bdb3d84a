//! The private items of this module that `testing` offers to the project's tests.

pub use super::acl::{AccessList, AccessListConfig};
pub use super::guard::{Guard, GuardConfig};
pub use super::reload::Reload;
pub use super::token::{DEFAULT_LEEWAY, TokenConfig, Verifier};
pub use super::token::{NewToken, SigningKey, issue};
pub use super::users::Users;
