//! Repeats a system call that a signal has interrupted.
//!
//! Tests that start processes through tokio install a handler for SIGCHLD in the process that all tests share. The
//! kernel doesn't restart a call with a timeout after that handler has run. `read_exact`, `read_line` and `write_all`
//! repeat the call by themselves, but `read`, `recv` and `fill_buf` don't.

use std::io;

/// Returns the result of the first call that wasn't interrupted.
pub(crate) fn uninterrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}
