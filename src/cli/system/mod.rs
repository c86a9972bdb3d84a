//! The process and its surroundings.
//!
//! - `signals` handles SIGINT and SIGTERM, `stop` ends a copy at one, and `file_limit` raises the limit on open files.
//! - `log_dir` recognizes a log directory; `log_files` keeps a log's files from being used as input or output.
//! - `unfinished_copy` rejects a backup that lacks a part of a topic, and `rescue` reads a damaged directory.
//! - `readable_records` counts the intact records that a repair would discard, and `restore_advice` says how a
//!   backup brings damaged ones back.
//! - `blocking_client` wraps the async gRPC client for synchronous commands.
//! - `running_server` finds the server that has a directory.
//! - `download_folder` is a private folder that is removed when the program ends.
//! - `temporary_file` writes files of keys and users, so that they appear whole.

pub(super) mod file_limit;
pub(super) mod log_dir;
pub(super) mod log_files;
pub(super) mod named_log;
pub(super) mod readable_records;
pub(super) mod rescue;
pub(super) mod restore_advice;
pub(super) mod signals;
pub(super) mod stop;
pub(super) mod unfinished_copy;

#[cfg(feature = "program")]
pub(super) mod blocking_client;
#[cfg(feature = "program")]
pub(super) mod download_folder;
#[cfg(feature = "program")]
pub(super) mod running_server;
#[cfg(feature = "program")]
pub(super) mod temporary_file;
