//! One segment: a store of frames and the index that finds them.
//!
//! Every read of a record ends here. `segment` reads one record by its offset, `frame_cursor` reads
//! records in order. Both return a record only after `format` has checked its frame. A `pack` is a sealed
//! segment that keeps its frames in blocks. The cursor expands stored batches, so its callers see only records.

pub(in crate::log) mod dropped_elsewhere;
mod empty_store;
pub(in crate::log) mod expansion_cache;
pub(in crate::log) mod frame_cursor;
pub(in crate::log) mod frame_error;
pub(in crate::log) mod frame_reader;
pub(in crate::log) mod frame_run;
pub(in crate::log) mod frame_summary;
pub(in crate::log) mod index;
mod long_frame;
pub(in crate::log) mod open_files;
pub(in crate::log) mod own_store;
pub(in crate::log) mod pack;
mod plain_batch;
pub(in crate::log) mod processor_slot;
pub(in crate::log) mod read_ahead;
pub(in crate::log) mod record_summary;
pub(in crate::log) mod segment;
pub(in crate::log) mod segment_list;
mod slice;
pub(in crate::log) mod window;
