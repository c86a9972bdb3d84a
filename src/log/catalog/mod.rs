//! The catalog of a directory: its named logs, their settings, and the cursors of all logs.
//!
//! - `settings`, `cursor`, `entry`, `status`: what it says about one log
//! - `state`: all of it, and the rules for changes; pure
//! - `codec`, `folder`, `file`: its bytes, the folder `logs/`, and atomic updates
//! - `checkpoint`: the file in which a cluster node keeps it
//! - `hold`: how far a holding cursor keeps records
//!
//! Invariants
//! - A listed log has a directory with a segment: that is created first, and removed last.
//! - A directory is removed only if the catalog marks its id as deleted.

#[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a node sends one"))]
mod checkpoint;
pub(in crate::log) mod codec;
mod cursor;
mod entry;
mod file;
mod folder;
#[cfg(feature = "directory")]
mod hold;
mod settings;
mod state;
mod status;

pub(crate) use checkpoint::{Checkpoint, Extent, StoredLog};
pub use cursor::{Cursor, CursorUpdate, Expected};
pub use entry::LogEntry;
pub(crate) use file::CatalogFile;
pub(in crate::log) use folder::LogsFolder;
#[cfg(feature = "program")]
pub(crate) use hold::DEFAULT_HOLD_BYTES;
#[cfg(feature = "directory")]
pub(crate) use hold::held_before;
pub use settings::LogSettings;
pub(crate) use settings::SettingsChange;
pub use state::Catalog;
pub(crate) use state::{Change, DEFAULT_MAX_LOGS};
pub use status::{CursorStatus, LogSummary};
