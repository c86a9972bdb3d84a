//! The files of a certificate and its key. They are written completely or not at all, and replace others only on
//! request.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::cli::reporting::failure::Failure;
use crate::cli::system::temporary_file;
use crate::error::StableCode;

const MODE_OF_CERTIFICATES: u32 = 0o644;
const MODE_OF_KEYS: u32 = 0o600;

/// The paths of a certificate and its key.
#[derive(Clone, Debug)]
pub(super) struct CertificateFiles {
    dir: PathBuf,
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
    /// Whether existing files may be replaced.
    replace: bool,
}

impl CertificateFiles {
    /// The paths `NAME.pem` and `NAME-key.pem` in `dir`.
    pub(super) fn new(dir: &Path, name: &str) -> CertificateFiles {
        CertificateFiles {
            dir: dir.to_owned(),
            certificate: dir.join(format!("{name}.pem")),
            key: dir.join(format!("{name}-key.pem")),
            replace: false,
        }
    }

    /// With `replace`, existing files may be replaced.
    pub(super) fn replacing(self, replace: bool) -> CertificateFiles {
        CertificateFiles { replace, ..self }
    }

    /// Fails if there are files that may not be replaced. This is checked before any work is done.
    pub(super) fn check_free(&self) -> Result<(), Failure> {
        let is_there = |path: &&PathBuf| path.symlink_metadata().is_ok();
        match [&self.certificate, &self.key].into_iter().find(is_there) {
            Some(path) if !self.replace => Err(exists(path)),
            _ => Ok(()),
        }
    }

    /// Writes both files under temporary names and syncs them, then gives them their own names.
    pub(super) fn write(&self, certificate: &str, key: &str) -> Result<(), Failure> {
        let dir = &self.dir;
        fs::create_dir_all(dir).map_err(|error| Failure::io("create", dir, &error))?;
        let key = temporary_file::write(&self.key, key, MODE_OF_KEYS)?;
        let certificate =
            temporary_file::write(&self.certificate, certificate, MODE_OF_CERTIFICATES)?;
        publish(key, &self.key, self.replace)?;
        if let Err(failure) = publish(certificate, &self.certificate, self.replace) {
            if !self.replace {
                // The key is useless alone, and would be in the way of the next attempt.
                let _ = fs::remove_file(&self.key);
            }
            return Err(failure);
        }
        let synced = File::open(dir).and_then(|dir| dir.sync_all());
        synced.map_err(|error| Failure::io("sync", dir, &error))
    }
}

/// Gives a file its own name, atomically.
fn publish(file: NamedTempFile, path: &Path, replace: bool) -> Result<(), Failure> {
    let done = if replace { file.persist(path) } else { file.persist_noclobber(path) };
    done.map(drop).map_err(|failed| match failed.error.kind() {
        io::ErrorKind::AlreadyExists => exists(path),
        _ => Failure::io("write", path, &failed.error),
    })
}

fn exists(path: &Path) -> Failure {
    let text = path.display().to_string();
    let message = format!("{text} exists already: nothing was written");
    Failure::new(StableCode::Exists, message).field("path", text)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn names(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).expect("a directory");
        let name = |entry: io::Result<fs::DirEntry>| entry.expect("an entry").file_name();
        let mut names: Vec<_> =
            entries.map(|entry| name(entry).into_string().expect("UTF-8")).collect();
        names.sort();
        names
    }

    #[test]
    fn a_pair_is_written_whole_and_its_key_is_its_owners() {
        let place = tempfile::tempdir().expect("a directory");
        let dir = place.path().join("a/b");
        let pair = CertificateFiles::new(&dir, "x");
        pair.check_free().expect("nothing is there");
        pair.write("certificate", "key").expect("a pair");
        assert_eq!(names(&dir), ["x-key.pem", "x.pem"]);
        assert_eq!(fs::read_to_string(&pair.key).expect("a key"), "key");
        let mode = fs::metadata(&pair.key).expect("a key").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn nothing_is_replaced_without_force() {
        let place = tempfile::tempdir().expect("a directory");
        let dir = place.path();
        let pair = CertificateFiles::new(dir, "x");
        fs::write(&pair.certificate, "old").expect("a file");
        assert_eq!(pair.check_free().expect_err("one is there").code, "exists");
        // The file may appear after the check.
        assert_eq!(pair.write("new", "key").expect_err("one is there").code, "exists");
        assert_eq!(fs::read_to_string(&pair.certificate).expect("the old one"), "old");
        assert_eq!(names(dir), ["x.pem"], "and no key is left alone");

        let pair = pair.replacing(true);
        pair.check_free().expect("it may go");
        pair.write("new", "key").expect("a pair");
        assert_eq!(fs::read_to_string(&pair.certificate).expect("the new one"), "new");
        assert_eq!(names(dir), ["x-key.pem", "x.pem"]);
    }

    #[test]
    fn a_link_is_not_followed() {
        let place = tempfile::tempdir().expect("a directory");
        let dir = place.path().join("certs");
        let outside = place.path().join("outside");
        fs::create_dir(&dir).expect("a directory");
        let pair = CertificateFiles::new(&dir, "x");
        symlink(&outside, &pair.key).expect("a link");
        assert_eq!(pair.check_free().expect_err("a link is there").code, "exists");
        pair.clone().write("certificate", "key").expect_err("a link is there");
        pair.replacing(true).write("certificate", "key").expect("in its place");
        assert!(!outside.exists());
    }
}
