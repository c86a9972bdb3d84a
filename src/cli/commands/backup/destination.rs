//! Rejects a destination in which a backup would be useless.

use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{self, Component, Path, PathBuf};

use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::system::log_dir::is_log;
use crate::log::{CatalogReader, LogReader};

/// Rejects a URL, and a remote of rclone or scp, which would become a folder on the local disk.
pub(super) fn check_local(path: &Path) -> Result<(), Failure> {
    if !is_remote(path) {
        return Ok(());
    }
    let message = format!("{} is a URL or a remote, not a directory", quoted(path.as_os_str()));
    Err(Failure::usage(message).hint(
        "use a local or mounted directory; for an S3 bucket, use `proglog serve --bucket`. \
         If you mean a local directory of this name, put ./ before it",
    ))
}

/// Whether the first component has a colon, other than in a time of day such as `backup-18:30`.
fn is_remote(path: &Path) -> bool {
    let bytes = path.as_os_str().as_bytes();
    let first = bytes.split(|byte| *byte == b'/').next().unwrap_or_default();
    let Some(colon) = first.iter().position(|byte| *byte == b':') else {
        return first.starts_with(br"\\");
    };
    let n_before = first[..colon].iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let n_after = first[colon + 1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    n_before < 2 || n_after != 2
}

/// Rejects a destination that is its source, or lies in it.
pub(super) fn check_apart(source: &Path, destination: &Path) -> Result<(), Failure> {
    // Compare device and inode numbers rather than paths, so that a bind mount of the source is recognized, too.
    let identify = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
    let Some(source) = identify(source) else { return Ok(()) };
    if !resolve(destination).ancestors().any(|dir| identify(dir) == Some(source)) {
        return Ok(());
    }
    let message = format!("{} is the source, or lies in it", quoted(destination.as_os_str()));
    Err(Failure::usage(message).hint("name a directory outside of the source"))
}

/// Rejects a destination inside the directory of any running server or of a cluster node. A server doesn't tell clients
/// where its directory is, so this examines each parent of the destination instead.
pub(super) fn check_outside_servers(destination: &Path) -> Result<(), Failure> {
    let has_writer = |dir| LogReader::open(dir).is_ok_and(|log| log.has_writer());
    let is_node = |dir| CatalogReader::open(dir).is_ok_and(|logs| logs.check_standalone().is_err());
    let resolved = resolve(destination);
    let mut above = resolved.ancestors().skip(1);
    let Some(dir) = above.find(|dir| is_log(dir) && (has_writer(dir) || is_node(dir))) else {
        return Ok(());
    };
    let message = format!(
        "{} lies in {}, the directory of a server",
        quoted(destination.as_os_str()),
        quoted(dir.as_os_str())
    );
    Err(Failure::usage(message).hint("name a DEST outside of the server's directory"))
}

/// Returns the absolute path without symbolic links and `..`. This also works if the last components don't exist yet.
fn resolve(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in path::absolute(path).unwrap_or_default().components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
            resolved = resolved.canonicalize().unwrap_or(resolved);
        }
    }
    resolved
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_is_told_from_a_directory() {
        for remote in [
            "s3://bucket/a",
            "file:///backup",
            "s3:bucket",
            "b2:2026",
            ":s3:bucket",
            "me@nas:backup",
            "10.0.0.12:/backup",
            "10.0.0.12:8400",
            "[::1]:backup",
            r"\\nas\backup",
        ] {
            assert!(is_remote(Path::new(remote)), "{remote}");
        }
        for local in
            ["backup", "./s3:bucket", "/mnt/a:b", "a/b:c", "backup-2026-12-26T18:04:07+00:00"]
        {
            assert!(!is_remote(Path::new(local)), "{local}");
        }
    }
}
