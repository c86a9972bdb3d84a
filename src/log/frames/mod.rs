//! Reading frames out of a store, or out of a pack's blocks.
//!
//! `frame_reader` reads one frame, and `frame_cursor` reads records in order. Both return a record only after `format`
//! has checked its frame. The cursor expands stored batches, so its callers see only records.

pub(in crate::log) mod expansion_cache;
#[cfg(feature = "program")]
pub(in crate::log) mod frame_buffer;
pub(in crate::log) mod frame_cursor;
pub(in crate::log) mod frame_error;
pub(in crate::log) mod frame_lengths;
pub(in crate::log) mod frame_reader;
pub(in crate::log) mod frame_summary;
pub(in crate::log) mod jobs;
pub(in crate::log) mod long_frame;
pub(in crate::log) mod selection;
pub(in crate::log) mod slice;
pub(in crate::log) mod uncompressed_batch;
pub(in crate::log) mod window;
