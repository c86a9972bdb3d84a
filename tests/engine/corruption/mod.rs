//! Damage in every place: intact records stay readable, damaged ones are never returned, and no acknowledged record is
//! truncated.

mod bits;
mod damages;
mod exhaustive;
mod index;
mod lengths;
pub(crate) mod original;
mod ranges;
mod tail;
mod zeros;

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Overwrites bytes of a file in place.
fn overwrite(file: &Path, position: usize, bytes: &[u8]) {
    let file = OpenOptions::new().write(true).open(file).expect("a file to damage");
    file.write_all_at(bytes, position as u64).expect("a damaged file");
}
