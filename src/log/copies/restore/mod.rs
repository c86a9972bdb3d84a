//! Restores topics from a directory into a running server, in three steps:
//!
//! 1. *Begin* creates staged logs, which nobody else can use. They get new ids, or a backup could continue the copy of
//!    a deleted topic with a different history.
//! 2. *Append* adds one chunk of records to a staged log, with their offsets and timestamps.
//! 3. *Publish* removes the gap before each log's first offset, and shows all logs with their cursors at once.
//!
//! `step` has these requests, `chunk` verifies and writes records, and `source` reads the directory. `retained`
//! finds the records that a server would keep, and `newer` adds those of a second directory. The catalog's rules are in
//! `catalog/state/staging.rs`.

mod chunk;
#[cfg(feature = "program")]
pub(crate) mod newer;
#[cfg(feature = "program")]
pub(crate) mod retained;
#[cfg(feature = "program")]
pub(crate) mod source;
mod step;

pub(crate) use chunk::{Chunk, ChunkHead};
pub(crate) use step::{RestoreStep, RestoredLog};
