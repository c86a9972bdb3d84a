//! The log's access to the operating system: files, mappings, locks, and the directory of a log.
//!
//! Only `fs` calls the file system, so that a test can replace it and make each call fail.

pub(super) mod dir;
pub mod fs;
pub(super) mod mmap;
pub(super) mod overlap;
pub(super) mod quota;
#[cfg(feature = "program")]
pub(super) mod rewriting;
#[cfg(test)]
pub(crate) mod simulated;
pub(super) mod system_names;
pub(super) mod threading;
pub(super) mod writer_lock;
