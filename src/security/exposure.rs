//! Checks that the permissions of a secret's file aren't too open.
//!
//! As a rule only the owner may have access. There are two more ways to give a secret to a service that runs as an
//! unprivileged user. With both, the group has the permission to read:
//! - root owns the file and lets one group read it, as Kubernetes does with `fsGroup`;
//! - systemd puts the file into a directory for this service alone (`LoadCredential=`). There the permissions of the
//!   group stand for a POSIX ACL that names the service's user.

use std::env;
use std::fs;
use std::path::Path;

use super::file::{FileError, FilePermissions};

const ROOT: u32 = 0;

/// The permissions of all users but the owner.
const OF_OTHERS: u32 = 0o077;
const READ_BY_GROUP: u32 = 0o040;

/// Returns why the file must not hold a secret; `None` if it may.
pub(super) fn exposure(path: &Path, access: FilePermissions) -> Option<FileError> {
    let mode = access.mode;
    let is_of_root = access.owner == ROOT;
    if !is_exposed(mode, is_of_root || is_credential(path)) {
        return None;
    }
    let path = path.to_owned();
    // The permissions of files that Kubernetes mounts are set in the pod, and only root can change root's files.
    let is_mounted = path.with_file_name("..data").exists();
    let is_fixable = !is_of_root || (rustix::process::geteuid().is_root() && !is_mounted);
    Some(if is_fixable {
        FileError::Exposed { path, mode }
    } else {
        FileError::ExposedByRoot { path, mode }
    })
}

const fn is_exposed(mode: u32, may_group_read: bool) -> bool {
    let allowed = if may_group_read { READ_BY_GROUP } else { 0 };
    mode & OF_OTHERS & !allowed != 0
}

/// Whether systemd gave the file to this service. The directory for that is named in the environment.
fn is_credential(path: &Path) -> bool {
    env::var_os("CREDENTIALS_DIRECTORY").is_some_and(|dir| is_within(path, Path::new(&dir)))
}

fn is_within(path: &Path, dir: &Path) -> bool {
    let resolved = fs::canonicalize(path).ok().zip(fs::canonicalize(dir).ok());
    dir.is_absolute() && resolved.is_some_and(|(path, dir)| path.starts_with(dir))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::file::read;

    #[test]
    fn a_secret_is_its_owners_alone_unless_a_group_was_given_it() {
        for mode in [0o600, 0o400, 0o700] {
            assert!(!is_exposed(mode, false) && !is_exposed(mode, true), "{mode:o}");
        }
        for mode in [0o440, 0o640] {
            assert!(is_exposed(mode, false) && !is_exposed(mode, true), "{mode:o}");
        }
        for mode in [0o644, 0o444, 0o660, 0o620, 0o650, 0o604, 0o602, 0o601, 0o642] {
            assert!(is_exposed(mode, false) && is_exposed(mode, true), "{mode:o}");
        }
    }

    #[test]
    fn permissions_of_files_that_kubernetes_mounts_are_set_in_the_pod() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("key");
        fs::write(&path, "").expect("written");
        let (_, access) = read(&path).expect("there");
        let said = || exposure(&path, access).expect("mode 0644").to_string();
        assert!(access.owner != ROOT || !said().contains("Kubernetes"), "{}", said());
        fs::create_dir(dir.path().join("..data")).expect("made");
        // The file is only root's if root runs the tests.
        assert_eq!(said().contains("`defaultMode: 0440`"), access.owner == ROOT, "{}", said());
    }

    #[test]
    fn a_credential_is_in_the_directory_itself() {
        let dir = tempfile::tempdir().expect("a directory");
        let inside = dir.path().join("credentials");
        let outside = dir.path().join("key");
        fs::create_dir(&inside).expect("made");
        fs::write(inside.join("key"), "").expect("written");
        fs::write(&outside, "").expect("written");
        std::os::unix::fs::symlink(&outside, inside.join("link")).expect("linked");
        assert!(is_within(&inside.join("key"), &inside));
        for path in [outside, inside.join("../key"), inside.join("link"), inside.join("none")] {
            assert!(!is_within(&path, &inside), "{}", path.display());
        }
    }
}
