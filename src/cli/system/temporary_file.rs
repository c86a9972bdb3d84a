//! A file that is written and synced under a temporary name, so that it can then appear whole under its own.

use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tempfile::{Builder, NamedTempFile};

use crate::cli::reporting::failure::Failure;

/// Writes a new file next to `path`. It is removed when it is dropped.
pub(crate) fn write(path: &Path, text: &str, mode: u32) -> Result<NamedTempFile, Failure> {
    let failed = |error| Failure::io("write", path, &error);
    let created = Builder::new()
        .permissions(Permissions::from_mode(mode))
        .tempfile_in(path.parent().unwrap_or(path));
    let temporary = created.map_err(failed)?;
    let mut file = temporary.as_file();
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)?;
    Ok(temporary)
}
