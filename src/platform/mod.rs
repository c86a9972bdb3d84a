//! The system calls that only Linux has, each with a portable form for other systems, such as macOS.
//!
//! This file has the one switch between them. The target decides, except that a debug build for Linux takes the portable
//! forms if `PROGLOG_PORTABLE` is 1, so that the same build can test both.

#[cfg(feature = "directory")]
pub(crate) mod file_limit;
#[cfg(target_os = "linux")]
mod libc_calls;
#[cfg(target_os = "linux")]
mod linux;
mod portable;

use std::fs::File;
use std::io;
use std::ops::Range;
#[cfg(feature = "program")]
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::AtomicU32;
#[cfg(feature = "program")]
use std::time::Duration;

use rustix::fs::OFlags;
#[cfg(feature = "program")]
use tokio::net::TcpStream;

#[cfg(target_os = "linux")]
fn is_portable() -> bool {
    use std::sync::LazyLock;
    static IS_CHOSEN: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os("PROGLOG_PORTABLE").is_some_and(|value| value == "1"));
    cfg!(debug_assertions) && *IS_CHOSEN
}

/// Defines functions that call their namesake in `linux` or in `portable`.
macro_rules! switched {
    ($($(#[$attribute:meta])* fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        $(#[$attribute])*
        pub(crate) fn $name($($argument: $type),*) -> $result {
            #[cfg(target_os = "linux")]
            if !is_portable() {
                return linux::$name($($argument),*);
            }
            portable::$name($($argument),*)
        }
    )*};
}

switched! {
    /// The flags that open a directory as the base of `openat` and its like.
    fn base_dir_flags() -> OFlags;

    /// Extends a file to `len` with allocated blocks, or fails with `Unsupported`.
    fn allocate(file: &File, len: u64) -> io::Result<()>;

    /// Allocates blocks up to `end` without changing the file's length, or fails with `Unsupported`.
    fn allocate_ahead(file: &File, end: u64) -> io::Result<()>;

    /// Drops the clean pages of a range from the page cache, or fails with `Unsupported`.
    fn evict(file: &File, range: Range<u64>) -> io::Result<()>;

    /// Lets the aligned reads of an open file bypass the page cache, or fails if the file system can't do that.
    fn bypass_cache(file: &File) -> io::Result<()>;

    /// Starts to write the dirty pages of a range to the disk, or fails with `Unsupported`. Makes nothing durable.
    fn start_writeback(file: &File, range: Range<u64>) -> io::Result<()>;

    /// Whether no other handle of any process refers to the file, or fails with `Unsupported`.
    fn is_only_handle(file: &File) -> io::Result<bool>;

    /// The device and the inode number of a file. Linux isn't asked for the file's times, because it would then have to
    /// give the next write a new time, and so put the inode into its journal again.
    fn file_id(path: &Path) -> io::Result<(u64, u64)>;

    /// Makes a file's content durable.
    fn sync_data(file: &File) -> io::Result<()>;

    /// Makes the content and the metadata of a file or a directory durable.
    fn sync_all(file: &File) -> io::Result<()>;

    /// Whether the file system is known to hold a directory's lock on one machine only, but a file's lock on all.
    fn has_only_file_locks(dir: &Path) -> io::Result<bool>;

    /// Whether the file system is known to have its files to itself, so that nobody reaches them by another way.
    fn is_local(file: &File) -> bool;

    /// Whether the file system is known to overwrite blocks in place.
    fn is_overwritten_in_place(file: &File) -> bool;

    /// Whether the file system is known to free an extent only as a whole, as Btrfs does.
    fn keeps_unused_blocks(file: &File) -> bool;

    /// Blocks while the word is `expected`, and may return early. Fails with `Unsupported` if there is no futex.
    fn futex_wait(word: &AtomicU32, expected: u32) -> io::Result<()>;

    /// Wakes up to `n_threads` threads that wait for the word. Fails with `Unsupported` if there is no futex.
    fn futex_wake(word: &AtomicU32, n_threads: u32) -> io::Result<()>;

    /// Lets standard output hold `n_bytes` if it is a smaller pipe. Fails if it is no pipe, and with `Unsupported`.
    #[cfg(feature = "directory")]
    fn enlarge_stdout_pipe(n_bytes: usize) -> io::Result<()>;

    /// Whether the peer has half-closed. Only Linux sees that behind unread bytes.
    #[cfg(feature = "program")]
    fn has_hung_up(socket: &TcpStream) -> bool;

    /// Makes a socket writable only while its send queue is empty. The portable form does nothing.
    #[cfg(feature = "program")]
    fn hold_writes_until_sent(socket: &TcpStream) -> io::Result<()>;

    /// Sends the ACK that the kernel is delaying, if there is one. The portable form does nothing.
    #[cfg(feature = "program")]
    fn acknowledge_now(socket: &TcpStream) -> io::Result<()>;

    /// The address of a socket in the abstract namespace, which only Linux has.
    #[cfg(feature = "program")]
    fn abstract_address(name: &[u8]) -> io::Result<SocketAddr>;

    /// Turns off core dumps of this process.
    #[cfg(feature = "program")]
    fn disable_core_dumps() -> io::Result<()>;

    /// Adds to the nice value of the calling thread. The portable form does nothing, since it would affect all threads.
    #[cfg(feature = "program")]
    fn lower_thread_priority(increment: i32) -> io::Result<()>;

    /// The time since the system started, if it is known.
    #[cfg(feature = "program")]
    fn uptime() -> Option<Duration>;
}

#[cfg(all(test, target_os = "linux"))]
mod tests;
