//! The calls of Linux that rustix doesn't wrap.
#![expect(unsafe_code, reason = "these are functions of the C library")]

use std::ffi::{c_int, c_long, c_uint};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::sync::LazyLock;

use rustix::thread::{SecureComputingMode, secure_computing_mode};

/// The flags that wait must never be added. A call with them reports a failed writeback, and the next `fsync` of the
/// file then succeeds although bytes were lost.
const SYNC_FILE_RANGE_WRITE: c_uint = 2;

// SAFETY: glibc and musl declare the functions with these types. The first takes no pointer, so any arguments are safe.
unsafe extern "C" {
    safe fn sync_file_range(fd: c_int, offset: i64, n_bytes: i64, flags: c_uint) -> c_int;
    fn fcntl(fd: c_int, command: c_int, ...) -> c_int;
    fn syscall(number: c_long, ...) -> c_long;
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

/// Whether a seccomp filter may restrict the calls of this process. A process can't ask which calls its filter allows,
/// and systemd's filters kill it for any other. So it then makes none outside systemd's group `@system-service`.
fn may_be_filtered() -> bool {
    static MAY_BE_FILTERED: LazyLock<bool> =
        LazyLock::new(|| !matches!(secure_computing_mode(), Ok(SecureComputingMode::Disabled)));
    *MAY_BE_FILTERED
}

pub(in crate::platform) fn is_cached(file: &File, range: Range<u64>) -> io::Result<bool> {
    const SYS_CACHESTAT: c_long = 451;

    // Other architectures may have another number.
    if !cfg!(any(target_arch = "x86_64", target_arch = "aarch64")) {
        return Err(io::ErrorKind::Unsupported.into());
    }
    // The call isn't in `@system-service`.
    if may_be_filtered() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    // The length 0 would stand for the rest of the file.
    if range.is_empty() {
        return Ok(true);
    }
    let start_and_len = [range.start, range.end - range.start];
    // The first of these numbers counts the pages in the cache.
    let mut counts = [0_u64; 5];
    let fd = c_long::from(file.as_raw_fd());
    let flags: c_long = 0;
    // SAFETY: The descriptor is open. The call reads two numbers of 64 bits, and writes five.
    if unsafe { syscall(SYS_CACHESTAT, fd, start_and_len.as_ptr(), counts.as_mut_ptr(), flags) }
        != 0
    {
        return Err(io::Error::last_os_error());
    }
    let page_bytes = rustix::param::page_size() as u64;
    Ok(counts[0] == range.end.div_ceil(page_bytes) - range.start / page_bytes)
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
