//! A record's bytes: fields, checksum, frame. `docs/internals/format-segments.md`, "Store", specifies them.
//!
//! This folder turns records into bytes, and bytes into records or the reason why they aren't one, without any file.

pub(super) mod batch_codec;
pub(crate) mod batch_decoders;
pub(super) mod checksum;
pub(super) mod columns;
pub(super) mod compression;
pub(super) mod content;
pub(super) mod frame;
pub(super) mod frame_source;
pub(super) mod headers;
pub(super) mod item;
pub(crate) mod kafka_fields;
pub(super) mod message;
pub(super) mod pack;
pub(super) mod producer;
pub(super) mod protobuf;
pub(super) mod record;
pub(super) mod reserved_headers;
pub(super) mod stored_batch;
pub(super) mod torn_tail;
