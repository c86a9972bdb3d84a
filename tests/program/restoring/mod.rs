//! `topics restore`, into a standalone server and into a cluster. tests/simulation has its crashes and failovers.
//!
//! - `records`: what arrives, and that it survives restarts, compaction and backups
//! - `staging`: nobody can use an unfinished restore, which can be repeated or cancelled
//! - `requests`: delayed, repeated and malformed requests
//! - `rejections`: bad sources, retention, permissions and older versions
//! - `dry_runs`, `space`: what a restore checks first, and what it does to spare the disk
//! - `newer`: `--append-from`
//! - `replacing`: `--replace` and `--cancel`; `mending`: `--replace` on a damaged topic
//! - `deleted`: the gap after the records of a deleted topic, and a second undo
//! - `positions`, `keys`: that a swap lets no group skip records, and no deleted key return
//! - `backups`: backups that are unfinished, or have more than their source
//! - `rescue`: reading a directory that has lost records or its catalog
//!
//! `support` has the source directory and the servers.

mod backups;
mod deleted;
mod dry_runs;
mod keys;
mod mending;
mod newer;
mod positions;
mod records;
mod rejections;
mod replacing;
mod requests;
mod rescue;
pub(crate) mod space;
mod staging;
pub(crate) mod support;
