//! The forms of the calls for Linux.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::AtomicU32;

use rustix::fs::{
    Advice, AtFlags, CWD, FallocateFlags, OFlags, StatxFlags, fadvise, fallocate, fcntl_setfl,
    fstatfs, makedev, statfs, statx,
};
use rustix::thread::futex;

#[cfg(feature = "program")]
pub(super) use self::server::*;
pub(super) use super::libc_calls::{is_only_handle, start_writeback};

// The numbers by which `statfs` names file systems.
const EXT: u32 = 0xEF53;
const XFS: u32 = 0x5846_5342;
const BTRFS: u32 = 0x9123_683E;
const F2FS: u32 = 0xF2F5_2010;
const ZFS: u32 = 0x2FC1_2FC1;
const TMPFS: u32 = 0x0102_1994;

pub(super) fn base_dir_flags() -> OFlags {
    OFlags::PATH | OFlags::DIRECTORY
}

pub(super) fn allocate(file: &File, len: u64) -> io::Result<()> {
    Ok(fallocate(file, FallocateFlags::empty(), 0, len)?)
}

pub(super) fn allocate_ahead(file: &File, end: u64) -> io::Result<()> {
    Ok(fallocate(file, FallocateFlags::KEEP_SIZE, 0, end)?)
}

pub(super) fn evict(file: &File, range: Range<u64>) -> io::Result<()> {
    // The length 0 would stand for the rest of the file.
    let Some(len) = NonZeroU64::new(range.end.saturating_sub(range.start)) else { return Ok(()) };
    Ok(fadvise(file, range.start, Some(len), Advice::DontNeed)?)
}

pub(super) fn bypass_cache(file: &File) -> io::Result<()> {
    Ok(fcntl_setfl(file, OFlags::DIRECT)?)
}

pub(super) fn file_id(path: &Path) -> io::Result<(u64, u64)> {
    match statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
        Ok(found) => Ok((makedev(found.stx_dev_major, found.stx_dev_minor), found.stx_ino)),
        // Old kernels and some sandboxes lack the call.
        Err(_) => super::portable::file_id(path),
    }
}

pub(super) fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

pub(super) fn sync_all(file: &File) -> io::Result<()> {
    file.sync_all()
}

pub(super) fn has_only_file_locks(dir: &Path) -> io::Result<bool> {
    const NFS: u32 = 0x6969;
    // A FUSE file system without locks of its own keeps both kinds to the machine.
    const FUSE: u32 = 0x6573_5546;
    Ok([NFS, FUSE].contains(&(statfs(dir)?.f_type as u32)))
}

pub(super) fn is_local(file: &File) -> bool {
    // OverlayFS isn't listed, since its files can also be opened in its upper directory.
    fstatfs(file).is_ok_and(|fs| [EXT, XFS, BTRFS, F2FS, ZFS, TMPFS].contains(&(fs.f_type as u32)))
}

pub(super) fn is_overwritten_in_place(file: &File) -> bool {
    // XFS isn't listed, since it writes shared blocks of reflinked copies to a new place.
    fstatfs(file).is_ok_and(|fs| [EXT, TMPFS].contains(&(fs.f_type as u32)))
}

pub(super) fn keeps_unused_blocks(file: &File) -> bool {
    fstatfs(file).is_ok_and(|fs| fs.f_type as u32 == BTRFS)
}

pub(super) fn futex_wait(word: &AtomicU32, expected: u32) -> io::Result<()> {
    // The caller checks the word again, however the call ends.
    let _ = futex::wait(word, futex::Flags::PRIVATE, expected, None);
    Ok(())
}

pub(super) fn futex_wake(word: &AtomicU32, n_threads: u32) -> io::Result<()> {
    // The call fails only for an invalid address.
    let _ = futex::wake(word, futex::Flags::PRIVATE, n_threads);
    Ok(())
}

#[cfg(feature = "directory")]
pub(super) fn enlarge_stdout_pipe(n_bytes: usize) -> io::Result<()> {
    use rustix::pipe::{fcntl_getpipe_size, fcntl_setpipe_size};
    if fcntl_getpipe_size(io::stdout())? < n_bytes {
        fcntl_setpipe_size(io::stdout(), n_bytes)?;
    }
    Ok(())
}

#[cfg(feature = "program")]
mod server {
    use std::io;
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::SocketAddr;
    use std::time::Duration;

    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    use rustix::process::{
        DumpableBehavior, getpriority_process, set_dumpable_behavior, setpriority_process,
    };
    use rustix::time::{ClockId, clock_gettime};
    use socket2::SockRef;
    use tokio::net::TcpStream;

    pub(in crate::platform) fn has_hung_up(socket: &TcpStream) -> bool {
        let no_wait = Timespec { tv_sec: 0, tv_nsec: 0 };
        poll(&mut [PollFd::new(socket, PollFlags::RDHUP)], Some(&no_wait))
            .is_ok_and(|n_ready| n_ready > 0)
    }

    pub(in crate::platform) fn hold_writes_until_sent(socket: &TcpStream) -> io::Result<()> {
        SockRef::from(socket).set_tcp_notsent_lowat(1)
    }

    pub(in crate::platform) fn acknowledge_now(socket: &TcpStream) -> io::Result<()> {
        SockRef::from(socket).set_tcp_quickack(true)
    }

    pub(in crate::platform) fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
        SocketAddr::from_abstract_name(name)
    }

    pub(in crate::platform) fn disable_core_dumps() -> io::Result<()> {
        Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
    }

    pub(in crate::platform) fn lower_thread_priority(increment: i32) -> io::Result<()> {
        Ok(setpriority_process(None, getpriority_process(None)? + increment)?)
    }

    /// Reads a clock, since a service manager may hide `/proc/stat` and `/proc/uptime`.
    pub(in crate::platform) fn uptime() -> Option<Duration> {
        clock_gettime(ClockId::Boottime).try_into().ok()
    }
}
