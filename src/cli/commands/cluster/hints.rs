//! Hints for commands that work on a stopped node's directory.

use std::path::Path;

use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::log::LogError;

/// How to start the node of a new one-node cluster.
pub(crate) fn start_line(dir: &Path, name: &str) -> String {
    format!("`proglog -d {} serve --node-name {name}` starts it", quoted(dir.as_os_str()))
}

/// The failure of a command for the directory of a stopped node.
pub(super) fn not_done(error: &LogError) -> Failure {
    match error {
        LogError::NotAMember { .. } | LogError::NoSuchLog { .. } => {
            Failure::from(error).hint("name a cluster node's directory with --dir")
        }
        error => Failure::from(error),
    }
}

/// How to make a cluster of a standalone directory.
pub(crate) fn migration_hint(dir: &Path, name: &str) -> String {
    let dir = quoted(dir.as_os_str());
    format!(
        "`proglog -d {dir} cluster init --node-name {name}` makes it a cluster of one, with all its logs and cursors"
    )
}
