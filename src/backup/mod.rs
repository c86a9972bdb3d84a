//! The backup engine. It copies the logs of a directory, a server or a Kafka cluster into a standalone directory, and
//! continues such a copy. A restore is the same copy in the other direction.
//!
//! This layer decides what is copied, and `src/log/copies/backup.rs` writes it. The caller supplies the [`Source`],
//! repeats the passes, and prints their [`Outcome`].
//!
//! - `pass`: one pass over a directory or a server
//! - `kafka`: one pass over a Kafka cluster
//! - `restore`: brings topics from a directory into a running server
//! - `session`: the options and the destination, which both kinds of pass share
//! - `source`, `observer`: what the caller supplies
//! - `outcome`: what a pass has changed, and which logs have failed
//! - `error`, `mismatch`: the errors, and the ways in which a backup can differ from its source

mod error;
#[cfg(feature = "program")]
pub(crate) mod kafka;
mod mismatch;
mod observer;
mod outcome;
mod pass;
#[cfg(feature = "program")]
pub(crate) mod restore;
mod session;
mod source;
#[cfg(test)]
mod tests;

#[cfg(feature = "program")]
pub(crate) use self::error::kafka::KafkaCopyError;
pub(crate) use self::error::{BackupError, LossCause, SourceError};
pub(crate) use self::observer::{Observer, Stop};
pub(crate) use self::outcome::{Copied, Outcome};
pub(crate) use self::pass::{BackupPass, open_destination};
pub(crate) use self::session::{Options, Session, open_backup};
pub(crate) use self::source::{Cut, Source, SourceBounds};
