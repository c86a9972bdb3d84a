//! Keeps the machine's other users out of the files of a server with logins. The files' group keeps its access.

use std::path::Path;

use rustix::fs::Mode;
use rustix::process::umask;
use tokio::task::spawn_blocking;

use super::args::ServeArgs;
use crate::log::keep_others_out;

/// Takes effect for the files that this process creates from now on.
pub(super) fn close_new(args: &ServeArgs) {
    // The command of `dev` would inherit the umask. That server's new files get the mode of the existing ones.
    if args.security.has_private_files() && args.dev.is_none() {
        let before = umask(Mode::RWXO);
        umask(before | Mode::RWXO);
    }
}

/// Changes the files that exist, once the server holds their lock. A file system without modes, or a file of another
/// owner, stops no start.
pub(super) async fn close_existing(args: &ServeArgs, dir: &Path) {
    if !args.security.has_private_files() {
        return;
    }
    let dir = dir.to_owned();
    if let Ok(Err(error)) = spawn_blocking(move || keep_others_out(&dir)).await {
        tracing::warn!(
            "other users of this machine may be able to read the log: {error}; have its owner run `chmod o-rwx` on \
             it, or start the server with --keep-file-modes"
        );
    }
}
