//! Copies of logs, which keep the offsets and timestamps of their sources.
//!
//! - `receiver`: appends the frames of another log to a copy
//! - `backup`, `settling`: a copy in a directory, and making it writable
//! - `bucket`: the objects of a copy in a server's bucket
//! - `restore`: copying topics back into a running server

#[cfg(feature = "directory")]
pub(crate) mod backup;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub(crate) mod bucket;
pub(super) mod receiver;
pub(crate) mod restore;
pub(super) mod settling;
