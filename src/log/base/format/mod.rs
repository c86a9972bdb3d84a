//! A record's bytes: fields, checksum, frame. `docs/internals/format-segments.md`, "Store", specifies them.
//!
//! This folder turns records into bytes, and bytes into records or the reason why they aren't one, without any file.

pub(in crate::log) mod batch_codec;
pub(crate) mod batch_decoders;
pub(in crate::log) mod checksum;
pub(in crate::log) mod columns;
pub(in crate::log) mod compression;
pub(in crate::log) mod content;
pub(in crate::log) mod frame;
pub(in crate::log) mod frame_search;
pub(in crate::log) mod frame_source;
pub(in crate::log) mod headers;
pub(in crate::log) mod item;
pub(crate) mod kafka_fields;
pub(in crate::log) mod message;
pub(in crate::log) mod pack;
pub(in crate::log) mod producer;
pub(in crate::log) mod protobuf;
pub(in crate::log) mod record;
pub(in crate::log) mod reserved_headers;
pub(in crate::log) mod stored_batch;
mod tag;
pub(in crate::log) mod torn_tail;
