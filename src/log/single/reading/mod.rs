//! The readers' view of all segments together, and scans of it.

pub(in crate::log) mod compressed_blocks;
pub(in crate::log) mod ends;
mod fingerprint;
pub(in crate::log) mod frames;
mod isolation;
mod lost_store;
pub(in crate::log) mod outcome_sources;
pub(in crate::log) mod own_times;
pub(in crate::log) mod pack_status;
mod patch;
pub(in crate::log) mod record_iter;
pub(in crate::log) mod scan;
pub(in crate::log) mod segment_size;
pub(in crate::log) mod time_index;
pub(in crate::log) mod time_search;
pub(in crate::log) mod view;
pub(in crate::log) mod visibility;
