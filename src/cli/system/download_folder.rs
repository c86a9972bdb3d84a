//! A private folder for a download, which is removed when the program ends.
//!
//! Invariant: a folder that is in use is locked. So an unlocked one was left by a process that was killed, and the next
//! run of the same user removes it.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{env, io};

use rustix::fs::{FlockOperation, flock, statvfs};
use rustix::process::geteuid;
use signal_hook::low_level::emulate_default_handler;

use super::signals::on_stop;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::text::words::binary_bytes;

const PREFIX: &str = "proglog-download-";

/// Unlike `/tmp`, this is rarely in memory.
const DEFAULT_PARENT: &str = "/var/tmp";

const ELSEWHERE: &str = "set TMPDIR to a writable folder with room for twice the download";

pub(crate) struct DownloadFolder {
    path: PathBuf,
    /// A signal's thread holds this until the process ends, so that the errors which its removal causes aren't printed.
    removing: Arc<Mutex<()>>,
    _lock: File,
}

impl DownloadFolder {
    /// Creates a folder in `TMPDIR`. Fails if `n_bytes` would take more than half of the free space there.
    pub(crate) fn create(n_bytes: u64) -> Result<DownloadFolder, Failure> {
        let parent = env::var_os("TMPDIR").filter(|dir| !dir.is_empty());
        let parent = parent.map_or_else(|| PathBuf::from(DEFAULT_PARENT), PathBuf::from);
        let failed = |error| {
            Failure::io("create a folder for the download in", &parent, &error).hint(ELSEWHERE)
        };
        remove_leftovers(&parent);

        let disk = statvfs(&parent).map_err(|error| failed(error.into()))?;
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        if n_bytes > free_bytes / 2 {
            let message = format!(
                "the download of {} would take more than half of the {} that are free in {}",
                binary_bytes(n_bytes),
                binary_bytes(free_bytes),
                parent.display()
            );
            return Err(Failure::new(StableCode::DiskFull, message).hint(ELSEWHERE));
        }

        let path = parent.join(format!("{PREFIX}{:016x}", fastrand::u64(..)));
        let removing = Arc::new(Mutex::new(()));
        remove_at_signal(path.clone(), Arc::clone(&removing))?;
        let lock = create_locked(&path).map_err(failed)?;
        Ok(DownloadFolder { path, removing, _lock: lock })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for DownloadFolder {
    fn drop(&mut self) {
        let _removing = self.removing.lock();
        if let Err(error) = fs::remove_dir_all(&self.path) {
            tracing::warn!("can't remove {}: {error}", self.path.display());
        }
    }
}

fn create_locked(path: &Path) -> io::Result<File> {
    loop {
        DirBuilder::new().mode(0o700).create(path)?;
        // Another run may take the folder for a leftover until it is locked.
        match File::open(path)
            .and_then(|dir| Ok(flock(&dir, FlockOperation::LockExclusive).map(|()| dir)?))
        {
            _ if !path.exists() => {}
            locked => return locked,
        }
    }
}

fn remove_at_signal(path: PathBuf, removing: Arc<Mutex<()>>) -> Result<(), Failure> {
    on_stop(move |signal| {
        let _removing = removing.lock();
        // The other threads go on meanwhile. After the renaming, none can find only some of a log's files.
        let renamed = path.with_extension("removed");
        let _ = fs::rename(&path, &renamed);
        for dir in [&renamed, &path] {
            let _ = fs::remove_dir_all(dir);
        }
        let _ = emulate_default_handler(signal);
    })
}

/// Whether this program has chosen the name. A user's own folder may begin with the same words.
fn is_own_name(name: &str) -> bool {
    let number = name.strip_suffix(".removed").unwrap_or(name).strip_prefix(PREFIX);
    number.is_some_and(|it| it.len() == 16 && it.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

fn remove_leftovers(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        // These metadata are those of a link itself, so no link is followed.
        let is_own =
            || entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == geteuid().as_raw());
        if is_own_name(&entry.file_name().to_string_lossy())
            && is_own()
            && let Ok(dir) = File::open(entry.path())
            && flock(&dir, FlockOperation::NonBlockingLockExclusive).is_ok()
        {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}
