//! The limit of open files. Connections must leave enough of them for the log: if a segment can't be created, appends
//! are rejected until the next start, and if one can't be opened, reads of it fail.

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

/// The number of connections to accept: `wanted`, but at most half of the files, so that the log has the other half.
pub(crate) fn connections(wanted: usize, limit: Option<u64>) -> usize {
    let half = limit.map_or(usize::MAX, |limit| usize::try_from(limit / 2).unwrap_or(usize::MAX));
    wanted.min(half).max(1)
}

/// The number of logs that a command may keep open. Each has two files open, and half of the files stay free.
pub(crate) fn readers(limit: Option<u64>) -> usize {
    limit.map_or(usize::MAX, |limit| usize::try_from(limit / 4).unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_files_are_left_to_the_log() {
        assert_eq!(connections(1024, None), 1024);
        assert_eq!(connections(1024, Some(1 << 20)), 1024);
        assert_eq!(connections(1024, Some(1024)), 512);
        assert_eq!(connections(1024, Some(1)), 1);
    }
}
