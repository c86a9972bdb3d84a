//! The checks that a backup makes of its source.

use std::path::Path;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::log_dir;
use crate::cli::target::Target;
use crate::log::{CatalogReader, LogEntry, LogName};

/// Warns if the source is the directory of a cluster node, which may lag behind its cluster. Rejects such a source if
/// the backup `prunes`.
pub(crate) fn check_node(dir: &Path, context: &Context, prunes: bool) -> Result<(), Failure> {
    if CatalogReader::open(dir)?.check_standalone().is_ok() {
        return Ok(());
    }
    if prunes {
        let message = "--prune is unsafe on a node's directory: it would delete the backups of logs that \
                       this node hasn't received yet";
        return Err(Failure::usage(message).hint("back up the cluster with --server"));
    }
    context.note(
        "this directory belongs to a node of a cluster, and may lack the newest records, logs and cursors. \
         Back up the cluster with --server to get them",
    );
    Ok(())
}

/// Lists all logs of the source, or those that `only` covers. Fails if the source is an unfinished copy, or if a server
/// shows the caller no log, because the backup would look complete although it isn't.
pub(crate) fn logs(source: &Target, only: Option<&LogName>) -> Result<Vec<LogEntry>, Failure> {
    check_complete(source)?;
    let logs = only.map_or_else(|| source.logs(None), |only| source.logs_covered_by(only))?;
    if logs.is_empty() {
        let message = "the server lists no log that you are allowed to read";
        return Err(Failure::new(Exit::Failed, "permission_denied", message)
            .hint("ask the server's administrator for the permission `consume`"));
    }
    Ok(logs)
}

fn check_complete(source: &Target) -> Result<(), Failure> {
    source.root().map_or(Ok(()), log_dir::check_complete)
}

/// Whether the source has certainly deleted the log. A log that the caller merely has no permission to see doesn't
/// count as deleted.
pub(crate) fn has_deleted(source: &Target, log: &LogEntry) -> bool {
    !log.name.is_default()
        && match check_complete(source).and_then(|()| source.logs(Some(&log.name))) {
            Ok(found) => found.iter().all(|found| found.id != log.id),
            Err(failure) => failure.code == "no_such_log" && !failure.fields.contains_key("dir"),
        }
}
