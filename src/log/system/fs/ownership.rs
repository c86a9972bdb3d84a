//! Gives what is created for a log the log's owner and group, and no wider mode, whoever runs the command.
//!
//! The stores determine a log's owner, since its directory may be open to all, as a container's volume is. Without a
//! store, the directory does.

use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use rustix::fs::{
    AtFlags, Dir, FileType, Gid, Mode, OFlags, RawMode, Stat, Uid, fchmod, fchown, fstat, mkdirat,
    openat, stat, statat, unlinkat,
};
use rustix::process::geteuid;

use super::place::FilePlace;

/// The owner and the permissions of the log in a directory.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ownership {
    user: u32,
    group: u32,
    file_mode: RawMode,
    dir_mode: RawMode,
    has_store: bool,
}

impl Ownership {
    pub(super) fn of(dir: &OwnedFd) -> io::Result<Ownership> {
        let store = any_store(dir)?;
        let dir = fstat(dir)?;
        // Another user's log may have files that root has left there. Those don't make root its owner.
        let owner =
            store.as_ref().filter(|store| store.st_uid != 0 || dir.st_uid == 0).unwrap_or(&dir);
        let file_mode = store.as_ref().unwrap_or(&dir).st_mode & 0o666 | 0o600;
        let searchable = (file_mode & 0o444) >> 2;
        Ok(Ownership {
            user: owner.st_uid,
            group: owner.st_gid,
            file_mode,
            dir_mode: dir.st_mode & (file_mode | searchable) | 0o700,
            has_store: store.is_some(),
        })
    }

    /// The same ownership, with access for the owner alone.
    pub(super) fn private(self) -> Ownership {
        Ownership { dir_mode: 0o700, ..self }
    }

    /// Creates a file. It stays this user's if `chown` fails: several users may share a log through its group.
    pub(super) fn create_file(self, place: &FilePlace<'_>) -> io::Result<OwnedFd> {
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = openat(&place.dir, place.name, flags, Mode::from_raw_mode(self.file_mode))?;
        self.apply(&file, self.file_mode)?;
        Ok(file)
    }

    /// Creates a directory. That begins a repair or a cluster, so it fails if the owner would be locked out of the log.
    pub(super) fn create_dir(self, place: &FilePlace<'_>) -> io::Result<()> {
        mkdirat(&place.dir, place.name, Mode::from_raw_mode(self.dir_mode))?;
        let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let dir = openat(&place.dir, place.name, flags, Mode::empty())?;
        let is_owners = self.apply(&dir, self.dir_mode)?;
        let is_shared = self.file_mode & 0o022 != 0;
        if is_owners || is_shared || !self.has_store || self.user == 0 {
            return Ok(());
        }
        unlinkat(&place.dir, place.name, AtFlags::REMOVEDIR)?;
        let message = format!(
            "the log belongs to user {}: run the command as that user, or as root",
            self.user
        );
        Err(io::Error::new(ErrorKind::PermissionDenied, message))
    }

    /// Changes owner and group as far as this process may. Returns whether the owner is the log's.
    fn apply(self, new: &OwnedFd, mode: RawMode) -> io::Result<bool> {
        let created = fstat(new)?;
        let has_group = created.st_gid == self.group
            || fchown(new, None, Some(Gid::from_raw(self.group))).is_ok();
        // This process's umask must not take from the log's users what they have.
        let is_for_another = self.has_store && created.st_uid != self.user;
        let mut wanted = if is_for_another { mode } else { created.st_mode & 0o777 };
        if !has_group {
            // Members of another group get no more than everybody.
            wanted &= 0o707 | (wanted & 0o007) << 3;
        }
        if wanted != created.st_mode & 0o777 {
            // Some file systems have no modes of single files.
            let _ = fchmod(new, Mode::from_raw_mode(wanted | created.st_mode & 0o2000));
        }
        let give_away = || fchown(new, Some(Uid::from_raw(self.user)), None).is_ok();
        Ok(created.st_uid == self.user || (geteuid().is_root() && give_away()))
    }
}

/// Takes all permissions on a file or a directory away from the users outside of its group.
pub(in crate::log) fn close_to_others(path: &Path) -> io::Result<()> {
    if stat(path)?.st_mode & 0o007 == 0 {
        return Ok(());
    }
    let file = FilePlace::of(path)?.open(OFlags::RDONLY | OFlags::NONBLOCK)?;
    Ok(fchmod(&file, Mode::from_raw_mode(fstat(&file)?.st_mode & 0o7770))?)
}

/// The first store that the system lists, so that the cost doesn't grow with the number of segments.
fn any_store(dir: impl AsFd) -> io::Result<Option<Stat>> {
    let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
    for entry in Dir::new(openat(&dir, ".", flags, Mode::empty())?)? {
        let entry = entry?;
        if entry.file_name().to_bytes().ends_with(b".store")
            && let Ok(store) = statat(&dir, entry.file_name(), AtFlags::SYMLINK_NOFOLLOW)
            && FileType::from_raw_mode(store.st_mode) == FileType::RegularFile
        {
            return Ok(Some(store));
        }
    }
    Ok(None)
}
