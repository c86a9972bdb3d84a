//! The readers' view of all segments together, and scans of it.

pub(in crate::log) mod ends;
mod fingerprint;
pub(in crate::log) mod frames;
mod gate;
pub(in crate::log) mod outcome_sources;
pub(in crate::log) mod pack_status;
#[cfg(feature = "directory")]
mod patch;
#[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a server has a cache"))]
pub(in crate::log) mod revision;
mod rule;
pub(in crate::log) mod scan;
#[cfg(feature = "program")]
pub(in crate::log) mod segment_size;
pub(in crate::log) mod time_search;
pub(in crate::log) mod view;
#[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a server joins logs"))]
pub(in crate::log) mod visibility;
