//! Hints for commands that work on a stopped node's directory.

use std::path::Path;

use crate::cli::reporting::failure::Failure;
use crate::log::{LogError, LogReader};

/// How to start the node of a new one-node cluster.
pub(super) fn start_line(dir: &Path, name: &str) -> String {
    format!("`proglog -d {} serve --node-name {name}` starts it", dir.display())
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

/// How to migrate a standalone log into a cluster.
pub(crate) fn migration_hint(dir: &Path, name: &str) -> String {
    let lowest = LogReader::open(dir).map_or(0, |log| log.lowest_offset().0);
    format!(
        "bootstrap the cluster in another directory, with `proglog -d NEW cluster init --node-name {name} \
         --first-offset {lowest}`, start it, and copy: `proglog -d {} read --format json | proglog append \
         --format json --expect-offset {lowest} --server HOST:PORT`",
        dir.display()
    )
}
