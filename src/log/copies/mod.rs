//! Copies of logs, which keep the offsets and timestamps of their sources.
//!
//! - `receiver`: appends the frames of another log to a copy
//! - `backup`: a copy in a directory
//! - `promotion`: making a copy the successor of its lost source
//! - `gap_rule`: which logs get a gap in a promotion, or when a deleted topic comes back
//! - `bucket`: the objects of a copy in a server's bucket
//! - `restore`: copying topics back into a running server

#[cfg(feature = "directory")]
pub(crate) mod backup;
#[cfg(any(feature = "program", feature = "fuzzing"))]
pub(crate) mod bucket;
pub(crate) mod gap_rule;
#[cfg(feature = "program")]
pub(crate) mod promotion;
pub(super) mod receiver;
pub(crate) mod restore;
