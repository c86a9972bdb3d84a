//! The objects that a server keeps in its bucket, as bytes in memory. `docs/internals/format-bucket.md` specifies them.
//!
//! ```text
//! root -> manifest -> packs        ranges of one log each
//!                  -> increments   the newest records of all logs, which no pack has yet
//! ```
//!
//! - `key`: the names of the objects
//! - `root`, `manifest`, `increment`: their contents
//! - `pack_info`, `pack_builder`, `pack_reader`: describe, write and read a pack
//! - `memory_file`: lets the code for a segment's file work on bytes in memory

mod increment;
mod key;
mod manifest;
mod memory_file;
mod pack_builder;
mod pack_info;
mod pack_reader;
mod root;

pub(crate) use increment::{Increment, IncrementEntry};
pub(crate) use key::ObjectKey;
pub(crate) use manifest::{BucketCopy, Manifest, ManifestLog, StoredIncrement, Unpacked};
pub(crate) use memory_file::PackBytes;
pub(crate) use pack_builder::PackBuilder;
pub(crate) use pack_info::{PackInfo, StoredPack};
pub(crate) use pack_reader::{PackReader, damaged_pack};
pub(crate) use root::{Committed, Root, Save};

#[cfg(test)]
#[cfg(feature = "program")]
pub(crate) mod testing;
#[cfg(test)]
#[cfg(feature = "program")]
mod tests;
