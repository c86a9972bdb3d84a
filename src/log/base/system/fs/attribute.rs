//! Extended attributes, which hold a few bytes where a directory must not get another file.

use std::io;
use std::path::Path;

use rustix::fs::{XattrFlags, getxattr, setxattr};

/// All that ext4 has room for.
const MAX_BYTES: usize = 4096;

/// The value of an attribute; `None` if there is none, or if the file system has no attributes.
pub(in crate::log) fn read(path: &Path, name: &str) -> Option<Vec<u8>> {
    let mut value = [0; MAX_BYTES];
    let n_bytes = getxattr(path, name, &mut value[..]).ok()?;
    Some(value[..n_bytes].to_vec())
}

/// Sets an attribute, without a sync.
pub(in crate::log) fn write(path: &Path, name: &str, value: &[u8]) -> io::Result<()> {
    Ok(setxattr(path, name, value, XattrFlags::empty())?)
}
