//! `topics restore`, into a standalone server and into a cluster. tests/simulation has its crashes and failovers.
//!
//! - `records`: what arrives, and that it survives restarts, compaction and backups
//! - `staging`: nobody can use an unfinished restore, which can be repeated or cancelled
//! - `requests`: delayed, repeated and malformed requests
//! - `rejections`: bad sources, retention, permissions and older versions
//!
//! `support` has the source directory and the servers.

mod records;
mod rejections;
mod requests;
mod staging;
pub(crate) mod support;
