//! A name in an open directory. Calls through it protect root against symlink attacks by another user.
//!
//! Whoever owns a log's directory can put a link in the place of a file, of `raft/` or of a quarantine folder. So root
//! follows another user's link only to something that this user owns. That holds for the last two parts of a path. The
//! directory stays open, so it can't be swapped between the check and the call (TOCTOU).

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, Stat, fstat, openat, statat};
use rustix::io::Errno;
use rustix::process::geteuid;

use crate::platform;

/// Where a file or a directory is, or will be.
pub(super) struct FilePlace<'a> {
    pub(super) dir: OwnedFd,
    pub(super) name: &'a OsStr,
}

impl FilePlace<'_> {
    pub(super) fn of(path: &Path) -> io::Result<FilePlace<'_>> {
        let (dir, name) = match (path.parent(), path.file_name()) {
            (Some(dir), Some(name)) if dir.as_os_str().is_empty() => (Path::new("."), name),
            (Some(dir), Some(name)) => (dir, name),
            _ => (path, OsStr::new(".")),
        };
        // `components` removes a slash at the end, which would make the system follow a link.
        let dir = open_at(CWD, dir.components().as_path(), platform::base_dir_flags())?;
        Ok(FilePlace { dir, name })
    }

    /// Opens what exists there.
    pub(super) fn open(&self, flags: OFlags) -> io::Result<OwnedFd> {
        open_at(self.dir.as_fd(), Path::new(self.name), flags)
    }
}

fn open_at(dir: BorrowedFd<'_>, path: &Path, flags: OFlags) -> io::Result<OwnedFd> {
    let open = |more| openat(dir, path, flags | OFlags::CLOEXEC | more, Mode::empty());
    if !geteuid().is_root() {
        return Ok(open(OFlags::empty())?);
    }
    let error = match open(OFlags::NOFOLLOW) {
        Err(error @ (Errno::LOOP | Errno::NOTDIR)) => error,
        opened => return Ok(opened?),
    };
    let link = statat(dir, path, AtFlags::SYMLINK_NOFOLLOW)?;
    if FileType::from_raw_mode(link.st_mode) != FileType::Symlink {
        return Err(error.into());
    }
    // Before, since merely opening a device may have an effect. After, since the link may have changed.
    check_target(path, &link, &statat(dir, path, AtFlags::empty())?)?;
    let opened = open(OFlags::empty())?;
    check_target(path, &link, &fstat(&opened)?)?;
    Ok(opened)
}

fn check_target(path: &Path, link: &Stat, target: &Stat) -> io::Result<()> {
    if link.st_uid == 0 || link.st_uid == target.st_uid {
        return Ok(());
    }
    let message = format!(
        "{} is a symbolic link of user {} to something of user {}, which root doesn't follow: remove the link, or run \
         the command as the log's owner",
        path.display(),
        link.st_uid,
        target.st_uid
    );
    Err(io::Error::new(ErrorKind::PermissionDenied, message))
}
