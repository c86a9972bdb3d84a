//! Stored access: the ACL rules and the users that Kafka's tools manage, as entries of the catalog.
//!
//! - `rule`, `filter`, `user`: the entries, and how requests select rules
//! - `table`: all entries, and their lookups
//! - `change`: a request to change them, and its evaluation
//! - `codec`: their bytes
//!
//! Invariant: a credential leaves a server only for its own disk and for the other nodes of its cluster.

/// Defines an enum whose variants have Kafka's numbers and names.
macro_rules! kafka_enum {
    ($(#[$doc:meta])* $type:ident { $($variant:ident = $number:literal $name:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub(crate) enum $type {
            $($variant = $number,)+
        }

        #[allow(dead_code, reason = "not every enum needs every conversion")]
        impl $type {
            pub(crate) const ALL: &[$type] = &[$($type::$variant,)+];

            pub(crate) const fn number(self) -> i8 {
                self as i8
            }

            pub(crate) fn from_number(number: i8) -> Option<$type> {
                $type::ALL.iter().copied().find(|it| it.number() == number)
            }

            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $($type::$variant => $name,)+
                }
            }

            pub(crate) fn from_name(name: &str) -> Option<$type> {
                $type::ALL.iter().copied().find(|it| it.name() == name)
            }
        }
    };
}

mod change;
pub(in crate::log) mod codec;
mod filter;
mod rule;
mod table;
#[cfg(test)]
pub(crate) mod tests;
mod user;

pub(crate) use change::{AccessChange, AccessOutcome, UserChange};
pub(crate) use filter::{AclFilter, PatternFilter};
pub(crate) use rule::{
    AclRule, CLUSTER_NAME, Operation, PatternType, Permission, ResourceType, WILDCARD,
};
pub(crate) use table::{AccessEdit, StoredAccess};
pub(crate) use user::{
    ITERATIONS, MAX_SALT_BYTES, ScramMechanism, StoredCredential, StoredUser, UserId,
};
