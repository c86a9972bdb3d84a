//! Access control lists (ACLs). They consist of a model and a policy file, and mean what they mean to Casbin,
//! except for the patterns that `wildcard` matches more strictly.
//!
//! The policy holds the rules, and the model defines how a request is matched with them. The default model is that of
//! the Go original: subject, object and action have to be equal to those of the rule. The original always asked for the
//! object `*`. Here both the log's name and `*` are asked for, so that the original's policies keep their meaning, and
//! others can name logs.
//!
//! Invariants
//! - The default is deny. Models that allow by default are rejected.
//! - A deny rule wins, whether it is for the log's name or for `*`, unless the model lets the first matching rule
//!   decide.
//! - If a rule can't be evaluated, the request is denied.
//! - A policy file is applied atomically.
//! - The index of the default model and the cache of other models never change a decision.

mod access_list;
mod action;
mod effect;
mod error;
mod model;
mod nesting;
mod object;
mod policy;
mod rules;
mod verdicts;
mod wildcard;

pub(crate) use access_list::AclLimits;
pub use access_list::{AccessList, AccessListConfig};
pub(crate) use action::Action;
pub(crate) use error::AccessListError;
pub(crate) use object::object_of;
pub(crate) use rules::Decision;
