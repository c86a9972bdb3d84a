//! Rewrites sealed segments as packs: compression, compaction, merging, and purging of delete markers.
//!
//! `plan` decides what a pass rewrites, `key_map` finds each key's newest record, and `pass` writes a `new_pack` for
//! each group of segments. The log swaps it in.

mod key_map;
pub(in crate::log) mod new_pack;
pub(in crate::log) mod options;
pub(in crate::log) mod pass;
mod plan;
