//! The forms of the calls for any Unix. They give up speed and conveniences, but not durability.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::AtomicU32;

use rustix::fs::OFlags;

#[cfg(feature = "program")]
pub(super) use self::server::*;

/// Unlike `O_PATH`, these flags need permission to list the directory.
pub(super) fn base_dir_flags() -> OFlags {
    OFlags::RDONLY | OFlags::DIRECTORY
}

/// The caller writes zeros instead.
pub(super) fn allocate(_: &File, _: u64) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn allocate_ahead(_: &File, _: u64) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn evict(_: &File, _: Range<u64>) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn bypass_cache(_: &File) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// The next sync writes the pages instead.
pub(super) fn start_writeback(_: &File, _: Range<u64>) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

#[cfg(feature = "directory")]
pub(super) fn enlarge_stdout_pipe(_: usize) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// The caller leaves a removed file to the file system instead.
pub(super) fn is_only_handle(_: &File) -> io::Result<bool> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn file_id(path: &Path) -> io::Result<(u64, u64)> {
    path.metadata().map(|found| (found.dev(), found.ino()))
}

pub(super) fn sync_data(file: &File) -> io::Result<()> {
    sync_all(file)
}

pub(super) fn sync_all(file: &File) -> io::Result<()> {
    // On macOS, `fsync` leaves the data in the drive's cache. `F_FULLFSYNC` flushes that, too.
    #[cfg(target_vendor = "apple")]
    use rustix::fs::fcntl_fullfsync as sync;
    #[cfg(not(target_vendor = "apple"))]
    use rustix::fs::fsync as sync;
    Ok(rustix::io::retry_on_intr(|| sync(file))?)
}

/// File systems have no portable numbers, so a network file system isn't recognized.
pub(super) fn has_only_file_locks(_: &Path) -> io::Result<bool> {
    Ok(false)
}

pub(super) fn is_local(_: &File) -> bool {
    false
}

/// APFS, for one, copies on write.
pub(super) fn is_overwritten_in_place(_: &File) -> bool {
    false
}

pub(super) fn keeps_unused_blocks(_: &File) -> bool {
    false
}

/// The caller uses a condition variable instead.
pub(super) fn futex_wait(_: &AtomicU32, _: u32) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn futex_wake(_: &AtomicU32, _: u32) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

#[cfg(feature = "program")]
mod server {
    use std::io::{self, ErrorKind};
    use std::mem::MaybeUninit;
    use std::os::unix::net::SocketAddr;
    use std::time::Duration;

    use rustix::process::{Resource, Rlimit, setrlimit};
    use socket2::SockRef;
    use tokio::net::TcpStream;

    pub(in crate::platform) fn has_hung_up(socket: &TcpStream) -> bool {
        // The sockets of tokio don't block.
        match SockRef::from(socket).peek(&mut [MaybeUninit::uninit()]) {
            Ok(n_bytes) => n_bytes == 0,
            Err(error) => !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted),
        }
    }

    /// The reset after a failed response may then discard its last records. The client still sees that it failed.
    pub(in crate::platform) fn hold_writes_until_sent(_: &TcpStream) -> io::Result<()> {
        Ok(())
    }

    pub(in crate::platform) fn acknowledge_now(_: &TcpStream) -> io::Result<()> {
        Ok(())
    }

    pub(in crate::platform) fn abstract_address(_: &[u8]) -> io::Result<SocketAddr> {
        Err(io::Error::new(ErrorKind::Unsupported, "only Linux has abstract sockets: name a path"))
    }

    pub(in crate::platform) fn disable_core_dumps() -> io::Result<()> {
        Ok(setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?)
    }

    pub(in crate::platform) fn lower_thread_priority(_: i32) -> io::Result<()> {
        Ok(())
    }

    pub(in crate::platform) fn uptime() -> Option<Duration> {
        None
    }
}
