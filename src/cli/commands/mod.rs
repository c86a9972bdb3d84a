//! The subcommands, one module each, with its `Args` and a `run` that prints to a writer and returns an `Exit`.
//!
//! - Data: `append`, `read`, `truncate`, `pack`, `logs`, `topics`, `cursors`, `groups`, `transactions`, `backup`,
//!   `restore`, `promote`.
//! - Inspection and repair: `info`, `top`, `dump_index`, `verify`, `repair`, `bench`.
//! - Servers: `serve`, `dev`, `cluster`, and for security `users`, `token`, `acl`, `certs`.
//! - Documentation: `completions`, `man`.

pub(super) mod append;
pub(super) mod backup;
pub(super) mod bench;
pub(super) mod completions;
pub(super) mod cursors;
pub(super) mod dump_index;
pub(super) mod groups;
pub(super) mod info;
pub(super) mod logs;
pub(super) mod man;
pub(super) mod pack;
pub(super) mod read;
pub(super) mod repair;
pub(super) mod restore;
pub(super) mod topics;
pub(super) mod transactions;
pub(super) mod truncate;
pub(super) mod verify;

#[cfg(feature = "program")]
pub(super) mod acl;
#[cfg(feature = "program")]
pub(super) mod bucket;
#[cfg(feature = "program")]
pub(super) mod certs;
#[cfg(feature = "program")]
pub(super) mod cluster;
#[cfg(feature = "program")]
pub(super) mod dev;
#[cfg(feature = "program")]
pub(super) mod promote;
#[cfg(feature = "program")]
pub(super) mod serve;
#[cfg(feature = "program")]
pub(super) mod token;
#[cfg(feature = "program")]
pub(super) mod top;
#[cfg(feature = "program")]
pub(super) mod users;
