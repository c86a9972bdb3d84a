//! Raises the limit of open files for this process, but not for the commands that it runs.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The limit that the process had before it was first raised.
static INHERITED: OnceLock<Rlimit> = OnceLock::new();

/// Raises the limit as far as the process may, and returns the one in force. `None` means no limit.
pub(crate) fn raise() -> Option<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    INHERITED.get_or_init(|| Rlimit { current, maximum });
    let raised = Rlimit { current: maximum, maximum };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => maximum,
        Err(error) => {
            tracing::debug!(%error, "the limit of open files stays as it is");
            current
        }
    }
}

/// Prepares a user's command, which gets the limit that it would have had without proglog. Some programs do something
/// for each possible descriptor, and would hang under the raised limit.
#[expect(
    unsafe_code,
    reason = "only the child can lower its limit in time without affecting our threads"
)]
pub(crate) fn unraised_command(program: &OsStr) -> Command {
    let mut command = Command::new(program);
    if let Some(&limit) = INHERITED.get() {
        let restore = move || setrlimit(Resource::Nofile, limit).map_err(std::io::Error::from);
        // SAFETY: The closure runs between fork and exec. It makes one system call, and neither allocates nor locks.
        unsafe { command.pre_exec(restore) };
    }
    command
}
