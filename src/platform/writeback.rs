//! Linux's call that starts the writeback of a part of a file.
#![expect(unsafe_code, reason = "rustix doesn't wrap `sync_file_range`")]

use std::ffi::{c_int, c_uint};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;

/// The flags that wait must never be added. A call with them reports a failed writeback, and the next `fsync` of the
/// file then succeeds although bytes were lost.
const SYNC_FILE_RANGE_WRITE: c_uint = 2;

// SAFETY: glibc and musl declare the function with these types. It takes no pointer, so any arguments are safe.
unsafe extern "C" {
    safe fn sync_file_range(fd: c_int, offset: i64, n_bytes: i64, flags: c_uint) -> c_int;
}

pub(in crate::platform) fn start_writeback(file: &File, range: Range<u64>) -> io::Result<()> {
    // The length 0 would stand for the rest of the file.
    if range.is_empty() {
        return Ok(());
    }
    let offset = range.start.cast_signed();
    let n_bytes = (range.end - range.start).cast_signed();
    match sync_file_range(file.as_raw_fd(), offset, n_bytes, SYNC_FILE_RANGE_WRITE) {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
