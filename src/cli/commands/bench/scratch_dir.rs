//! The directory that a benchmark works in: on the user's disk, never in a log, and removed afterwards.

use std::path::Path;

use tempfile::TempDir;

use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir::is_log;

/// Where the directory is made: in `dir` if that exists and isn't a log, else next to it.
pub(super) fn place(dir: &Path) -> &Path {
    if dir.is_dir() && !is_log(dir) { dir } else { parent_of(dir) }
}

/// Creates a new directory, which is removed with everything in it when it is dropped.
pub(super) fn create(place: &Path) -> Result<TempDir, Failure> {
    TempDir::with_prefix_in(".proglog-bench-", place).map_err(|error| {
        let failure = Failure::io("create a directory in", place, &error);
        failure.hint("name a directory on the disk to be measured with --dir")
    })
}

/// Removes the directory, and warns if that fails, since it may be large.
pub(super) fn remove(scratch: TempDir) {
    if let Err(error) = scratch.close() {
        tracing::warn!("can't remove the benchmark's directory: {error}; remove it by hand");
    }
}

fn parent_of(dir: &Path) -> &Path {
    match dir.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
        None => dir,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_never_inside_a_log_and_is_gone_afterwards() {
        let outer = tempfile::tempdir().expect("a directory");
        let dir = outer.path().join("data");
        assert_eq!(place(&dir), outer.path(), "beside a missing directory");
        std::fs::create_dir(&dir).expect("created");
        assert_eq!(place(&dir), dir, "in an empty directory");
        std::fs::write(dir.join("0.store"), "").expect("written");
        let scratch = create(place(&dir)).expect("beside a log");
        assert_eq!(scratch.path().parent(), Some(outer.path()));
        remove(scratch);
        assert_eq!(outer.path().read_dir().expect("read").count(), 1);
    }

    #[test]
    fn a_bare_name_lies_in_the_current_directory() {
        assert_eq!(parent_of(Path::new("data")), Path::new("."));
        assert_eq!(parent_of(Path::new("/")), Path::new("/"));
        assert_eq!(parent_of(Path::new("a/b")), Path::new("a"));
    }
}
