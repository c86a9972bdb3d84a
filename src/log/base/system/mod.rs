//! The log's access to the operating system: files, mappings, locks, and the directory of a log.
//!
//! Only `fs` calls the file system, so that a test can replace it and make each call fail.

pub(in crate::log) mod dir;
pub mod fs;
pub(in crate::log) mod mmap;
pub(in crate::log) mod overlap;
pub(in crate::log) mod quota;
#[cfg(feature = "program")]
pub(in crate::log) mod rewriting;
pub(in crate::log) mod system_names;
pub(in crate::log) mod threading;
pub(in crate::log) mod writer_lock;
