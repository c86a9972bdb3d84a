//! The readers' view of all segments together, and scans of it.

pub(super) mod compressed_blocks;
pub(super) mod ends;
mod fingerprint;
pub(super) mod frames;
mod isolation;
pub(super) mod outcome_sources;
pub(super) mod own_times;
pub(super) mod pack_status;
pub(super) mod record_iter;
pub(super) mod scan;
pub(super) mod segment_size;
pub(super) mod time_index;
pub(super) mod time_search;
pub(super) mod view;
pub(super) mod visibility;
