//! Keeps a log's own files from being a command's input or output. As an input, a store grows as fast as it is read; as
//! an output, it is damaged. Files are compared by device and inode, so links and redirections count.

use std::collections::HashMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::cli::reporting::failure::Failure;
use crate::log::LogReader;

/// A regular file that a command reads or writes.
pub(crate) struct UsedFile {
    /// The device and the inode.
    id: (u64, u64),
    /// A path that leads to it, maybe through links.
    path: PathBuf,
}

impl UsedFile {
    pub(crate) fn at(path: &Path) -> Option<UsedFile> {
        let metadata = path.metadata().ok().filter(Metadata::is_file)?;
        Some(UsedFile { id: (metadata.dev(), metadata.ino()), path: path.to_owned() })
    }

    pub(crate) fn behind(stream: impl AsFd) -> Option<UsedFile> {
        let file = File::from(stream.as_fd().try_clone_to_owned().ok()?);
        let metadata = file.metadata().ok().filter(Metadata::is_file)?;
        let path = format!("/proc/self/fd/{}", stream.as_fd().as_raw_fd()).into();
        Some(UsedFile { id: (metadata.dev(), metadata.ino()), path })
    }

    pub(crate) fn is(&self, other: &UsedFile) -> bool {
        self.id == other.id
    }

    /// The file's path in any log that has a writer. A client doesn't know the directory of its server.
    pub(crate) fn in_running_log(&self) -> Option<PathBuf> {
        let path = fs::canonicalize(&self.path).ok().filter(|path| is_of_segment(path))?;
        LogReader::open(path.parent()?).is_ok_and(|log| log.has_writer()).then_some(path)
    }
}

/// The files of some logs. They are listed once, since thousands of inputs may be compared with them.
pub(crate) struct LogFiles(HashMap<(u64, u64), PathBuf>);

impl LogFiles {
    /// The files of the logs in these directories.
    pub(crate) fn of(dirs: &[impl AsRef<Path>]) -> LogFiles {
        let paths =
            |dir: &Path| dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        let of_logs = dirs.iter().map(AsRef::as_ref).flat_map(|dir: &Path| {
            paths(dir).filter(|path| is_of_segment(path)).chain(paths(&dir.join("raft")))
        });
        LogFiles(of_logs.filter_map(|path| Some((UsedFile::at(&path)?.id, path))).collect())
    }

    /// The path that a file has in one of the logs.
    pub(crate) fn find(&self, file: &UsedFile) -> Option<PathBuf> {
        self.0.get(&file.id).cloned()
    }
}

fn is_of_segment(path: &Path) -> bool {
    let has_base = path.file_stem().and_then(|stem| stem.to_str()?.parse::<u64>().ok()).is_some();
    has_base && path.extension().is_some_and(|kind| kind == "store" || kind == "index")
}

/// The file of the log in `dir`, or of a running one, that a stream writes to.
pub(crate) fn written_by(stream: impl AsFd, dir: &Path) -> Option<PathBuf> {
    let file = UsedFile::behind(stream)?;
    LogFiles::of(&[dir]).find(&file).or_else(|| file.in_running_log())
}

/// Fails if standard output would damage a log.
pub(crate) fn check_output(dir: &Path) -> Result<(), Failure> {
    let Some(path) = written_by(io::stdout(), dir) else { return Ok(()) };
    let message = format!("standard output is {}, a file of the log", path.display());
    Err(Failure::usage(message).hint("redirect it to a file outside of the log's directory"))
}
