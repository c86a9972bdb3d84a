//! The engine of `topics restore`, which brings topics from a directory into a running server. It decides which records
//! and cursors a topic gets, and returns facts and typed errors. `log/copies/restore` has the steps.
//!
//! A run is planned first, so that its caller can look at the plan before anything is sent. A dry run takes the same way
//! as a real one. Only `transfer` differs: it verifies each chunk instead of sending it.
//!
//! - `free_names`, `replace`: the runs for topics whose names are free, and for those that exist
//! - `plan`, `transfer`: what both settle with the server, and how they send records
//! - `newer`, `placement`: a topic that was created again, and where its records go
//! - `doubles`: the records that an earlier restore has put into such a topic
//! - `server`, `directory`, `options`: what the caller supplies

mod directory;
mod doubles;
mod error;
mod free_names;
mod newer;
mod options;
mod placement;
mod plan;
mod replace;
mod server;
#[cfg(test)]
mod tests;
mod transfer;

pub(crate) use self::directory::{SourceDir, restored};
pub(crate) use self::error::RestoreError;
pub(crate) use self::free_names::{Restore, Uncopied};
pub(crate) use self::newer::{Newer, NewerTopic};
pub(crate) use self::options::Options;
pub(crate) use self::placement::{Placement, is_of};
pub(crate) use self::plan::{LeftOut, RestorePlan};
pub(crate) use self::replace::{MissingSchema, ReplacedTopic, Replacement};
pub(crate) use self::server::Server;
pub(crate) use self::transfer::Sent;
