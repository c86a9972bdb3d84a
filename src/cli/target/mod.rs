//! The directory or the server that a command works on. Commands call a [`Target`], and so are written once for both.
//!
//! Each operation is one method with an arm for each: `logs` manages logs and topics, and `cursors` cursors, consumer
//! groups and transactions. `records` has offsets and frames, reads records into a `sink`, and removes segments.
//! `directory` keeps a directory's files open between calls.
//!
//! Invariant: a `LogEntry` stands for the log with its id, never for one that was created in its place.

mod cursors;
mod directory;
mod logs;
mod records;
mod sink;

use std::path::Path;

pub(crate) use self::directory::Directory;
pub(super) use self::logs::entry_of;
pub(super) use self::records::scan::{OpenScan, Scanned, Take};
pub(super) use self::records::truncation::{Removal, RemovedSegments, TruncatePoint, Truncation};
pub(super) use self::records::{LogOffsets, Resolved};
pub(super) use self::sink::{Gap, ScanRequest, Sink};
use super::reporting::place::Place;
#[cfg(feature = "program")]
use super::system::blocking_client::BlockingClient;

/// A directory or a server, with all its logs.
#[allow(clippy::large_enum_variant, reason = "a command has only one or two of these")]
pub(crate) enum Target {
    Directory(Directory),
    /// A server or a cluster. The client retries and fails over.
    #[cfg(feature = "program")]
    Server(BlockingClient),
}

impl Target {
    /// The directory at `root`. Nothing is opened or created yet.
    pub(crate) fn directory(root: &Path) -> Target {
        Target::Directory(Directory::new(root))
    }

    /// Lets a command read the records of a directory whose catalog is damaged. It sees no settings or cursors then.
    pub(crate) fn ignore_damaged_catalog(&mut self) -> bool {
        match self {
            Target::Directory(dir) => dir.ignore_damaged_catalog(),
            #[cfg(feature = "program")]
            Target::Server(_) => false,
        }
    }

    /// The target as a result names it.
    pub(crate) fn place(&self) -> Place {
        match self {
            Target::Directory(dir) => Place::directory(&dir.root),
            #[cfg(feature = "program")]
            Target::Server(server) => Place::Server(server.client.address().to_owned()),
        }
    }

    /// The path of the directory, if the target is one.
    pub(crate) fn root(&self) -> Option<&Path> {
        match self {
            Target::Directory(dir) => Some(&dir.root),
            #[cfg(feature = "program")]
            Target::Server(_) => None,
        }
    }
}
