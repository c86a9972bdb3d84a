//! The calls of Linux that rustix doesn't wrap.
#![expect(unsafe_code, reason = "these are functions of the C library")]

use std::ffi::{c_int, c_uint};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;

/// The flags that wait must never be added. A call with them reports a failed writeback, and the next `fsync` of the
/// file then succeeds although bytes were lost.
const SYNC_FILE_RANGE_WRITE: c_uint = 2;

// SAFETY: glibc and musl declare the functions with these types. The first takes no pointer, so any arguments are safe.
unsafe extern "C" {
    safe fn sync_file_range(fd: c_int, offset: i64, n_bytes: i64, flags: c_uint) -> c_int;
    fn fcntl(fd: c_int, command: c_int, ...) -> c_int;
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

/// Takes a write lease and gives it back. Linux grants one only if the file is neither open nor mapped elsewhere.
pub(in crate::platform) fn is_only_handle(file: &File) -> io::Result<bool> {
    const F_SETSIG: c_int = 10;
    const F_SETLEASE: c_int = 1024;
    const F_WRLCK: c_int = 1;
    const F_UNLCK: c_int = 2;
    const SIGURG: c_int = 23;

    // Other architectures have other numbers.
    if !cfg!(any(target_arch = "x86_64", target_arch = "aarch64")) {
        return Err(io::ErrorKind::Unsupported.into());
    }
    // SAFETY: The descriptor is open, and both commands take one integer.
    let set = |command, value: c_int| match unsafe { fcntl(file.as_raw_fd(), command, value) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    };
    // Whoever opens the file during the lease causes a signal. The default one would end the process.
    set(F_SETSIG, SIGURG)?;
    match set(F_SETLEASE, F_WRLCK) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
        leased => leased.and_then(|()| set(F_SETLEASE, F_UNLCK)).map(|()| true),
    }
}
