//! Restores topics from a directory into a running server, in three steps:
//!
//! 1. *Begin* creates staged logs, which nobody else can use. They get new ids, or a backup could continue the copy of
//!    a deleted topic with a different history.
//! 2. *Append* adds one chunk of records to a staged log, with their offsets and timestamps.
//! 3. *Publish* removes the gap before each log's first offset, and shows all logs with their cursors at once.
//!
//! To replace a live topic, the logs are staged beside it, and get its records as chunks, too. A *swap* then takes the
//! place of step 3. It deletes the live logs and publishes the staged ones at once, but only if each live log still
//! ends where its copy does. That condition alone keeps every acknowledged record. A swap that fails it may pause the
//! topic's appends for a moment, so that the next one can succeed.
//!
//! `step` and `swap` have these requests, `chunk` verifies and writes records, and `source` reads the directory.
//! `retained` finds the records that a server would keep. `newer` adds other records behind the backup's, and `live`
//! merges those of a live log with them. `cover` says where the backup can stand in for a damaged live log. The
//! catalog's rules are in `catalog/state/rules.rs`.

pub(super) mod chunk;
#[cfg(feature = "program")]
pub(crate) mod cover;
#[cfg(feature = "program")]
pub(crate) mod live;
#[cfg(feature = "program")]
pub(crate) mod newer;
mod restored_log;
#[cfg(feature = "program")]
pub(crate) mod retained;
#[cfg(feature = "program")]
pub(crate) mod source;
mod step;
mod swap;

pub(crate) use chunk::{ChunkHead, VerifiedChunk};
pub(crate) use restored_log::RestoredLog;
pub(crate) use step::RestoreStep;
pub(crate) use swap::{CopiedLog, MAX_PAUSE, Swap};
