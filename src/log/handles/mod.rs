//! The types through which callers use a directory. They join the files of a log with what the catalog says about it.
//!
//! - `log`, `reader`: the writer of one log, and a reader beside it
//! - `log_set`, `catalog_reader`: the same for the named logs of a directory
//! - `pack_settings`: a log's settings as the options of a pass
//! - `open_logs`, `producers`: a server's tables of open logs and of idempotent producers

pub(super) mod catalog_reader;
pub(super) mod log;
pub(super) mod log_set;
pub(crate) mod open_logs;
pub(super) mod pack_settings;
pub(crate) mod producers;
pub(super) mod reader;
