//! Secret bytes, such as a private key.

use std::fmt;
use std::path::Path;

use zeroize::Zeroizing;

use super::exposure::exposure;
use super::file::{self, FileError};

/// Secret bytes. They are never printed, and are zeroized on drop (best effort). Comparing them isn't
/// constant-time, so it is for the contents of files, and not for bytes from a caller.
#[derive(PartialEq)]
pub(crate) struct Secret(Zeroizing<Vec<u8>>);

/// Reads a secret from a file. Only its owner may have access, or the group or service that root or systemd gave it to.
///
/// # Errors
/// [`FileError`]. [`FileError::Exposed`] names the permissions that the file needs.
pub(crate) fn read_secret(path: &Path) -> Result<Secret, FileError> {
    let (secret, exposure) = read_shared_secret(path)?;
    exposure.map_or(Ok(secret), Err)
}

/// Reads a file that belongs to another program, whatever its permissions. Also returns why those are too open for a
/// secret, if they are.
pub(crate) fn read_shared_secret(path: &Path) -> Result<(Secret, Option<FileError>), FileError> {
    let (bytes, access) = file::read(path)?;
    Ok((bytes.into(), exposure(path, access)))
}

impl Secret {
    /// Returns the bytes. The caller has to make sure that they stay secret.
    #[must_use]
    pub(crate) fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl From<Vec<u8>> for Secret {
    fn from(bytes: Vec<u8>) -> Secret {
        Secret(Zeroizing::new(bytes))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_file_that_others_can_use_holds_no_secret() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("file");
        fs::write(&path, b"secret").expect("a file");
        let chmod = |mode| {
            fs::set_permissions(&path, Permissions::from_mode(mode)).expect("permissions");
        };
        chmod(0o600);
        assert_eq!(read_secret(&path).expect("a secret").expose(), b"secret");
        for mode in [0o644, 0o604, 0o620, 0o602, 0o610, 0o601] {
            chmod(mode);
            let message = read_secret(&path).expect_err("others can use it").to_string();
            assert!(message.contains(&format!("mode 0{mode:o}")), "{message}");
            assert!(message.contains(&format!("`chmod 600 {}`", path.display())), "{message}");
        }
    }

    #[test]
    fn a_secret_is_not_printed() {
        let secret = Secret::from(b"open sesame".to_vec());
        assert_eq!(format!("{secret:?} {secret:#?}"), "Secret(..) Secret(..)");
        assert_eq!(secret.expose(), b"open sesame");
    }
}
