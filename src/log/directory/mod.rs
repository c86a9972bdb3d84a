//! The types through which callers use a directory. They join the files of a log with what the catalog says about it.
//!
//! - `reader`: a reader beside the `Log` of another process
//! - `log_set`, `catalog_reader`: the writer and a reader of the named logs of a directory
//! - `pack_settings`: a log's settings as the options of a pass
//! - `open_logs`: a server's table of open logs
//! - `other_users`: keeps the machine's other users out of a server's files

pub(super) mod catalog_reader;
pub(super) mod log_set;
pub(crate) mod open_logs;
pub(super) mod other_users;
pub(super) mod pack_settings;
pub(super) mod reader;
