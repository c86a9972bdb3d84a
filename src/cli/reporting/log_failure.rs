//! How a failure of the log ends the program: the exit code, a hint that names flags and commands, and the values in
//! the message, for programs.

use std::path::Path;

use serde_json::{Map, Value};

use super::copy_time::promote_first;
use super::failure::Failure;
use super::node_advice;
use super::suggestions::fill_name;
use crate::error::StableCode;
use crate::log::{CatalogError, LogError, LogName};

/// The hint for a record that exceeds a limit which this command line can raise.
pub(crate) const RAISE_RECORD_LIMIT: &str = "raise --max-record-bytes if it is meant to fit";

impl From<&LogError> for Failure {
    fn from(error: &LogError) -> Failure {
        let code = error.stable_code();
        let fields = fields(error);
        let hint = hint(error).or_else(|| hint_by_code(&code, error.resource(), &fields));
        Failure {
            exit: error.class().into(),
            code,
            message: error.to_string(),
            hint,
            resource: error.resource().map(Into::into),
            fields,
        }
    }
}

impl From<LogError> for Failure {
    fn from(error: LogError) -> Failure {
        Failure::from(&error)
    }
}

/// Explains an offset before the start of a log.
pub(crate) const REMOVED: &str =
    "retention or a truncation has removed that record, perhaps while this command ran";

/// The hint for an error code that a directory and a server have in common. `resource` is what the error is about.
pub(crate) fn hint_by_code(
    code: &StableCode,
    resource: Option<&str>,
    fields: &Map<String, Value>,
) -> Option<String> {
    let next = fields.get("next");
    match code {
        StableCode::OffsetOutOfRange if is_before_start(fields) => {
            Some(format!("{REMOVED}; `proglog info` shows what the log holds"))
        }
        StableCode::OffsetOutOfRange if next.is_some() && next == fields.get("lowest") => {
            Some("the log is empty".into())
        }
        StableCode::GroupActive
            if fields.get("members").is_some_and(|n_members| *n_members == 0) =>
        {
            hint_by_code(&StableCode::TransactionOpen, None, fields)
        }
        StableCode::OffsetMismatch => {
            let expected = fields.get("expected")?.as_u64()?;
            let next = next?.as_u64()?;
            Some(match expected < next {
                true => format!(
                    "the records from offset {expected} on may be this input, from an earlier run: look at them with \
                     `proglog read --offset {expected}`, and append only what is missing while no transaction is open"
                ),
                false => "the log ends before that offset: check that it is the right log, and that nothing is missing \
                          from it"
                    .into(),
            })
        }
        _ => {
            let hint = code.row().command_hint?;
            // Without the name, the server's own hint is better than a command that can't be run.
            if hint.contains("NAME") {
                Some(fill_name(hint, resource?))
            } else {
                Some(hint.to_owned())
            }
        }
    }
}

fn is_before_start(fields: &Map<String, Value>) -> bool {
    let number = |name| fields.get(name).and_then(Value::as_u64);
    number("offset").zip(number("lowest")).is_some_and(|(offset, lowest)| offset < lowest)
}

/// The hint for a failure of a log in a directory.
fn hint(error: &LogError) -> Option<String> {
    let hint = match error {
        LogError::Corrupt(damage) if damage.path.starts_with("s3://") => {
            "`proglog bucket verify URL` lists all damage; bring the object back, or restore an earlier state with --at"
        }
        LogError::Corrupt(_) => {
            "`proglog verify` lists all damage and says what can be done, and `proglog read --skip-corrupt` also \
             prints the records after it"
        }
        LogError::Damaged { .. } => {
            "`proglog repair` shows what can be done; the intact records can still be read"
        }
        LogError::OutcomesDamaged { .. } => {
            "put back the file or the catalog, whichever was lost or replaced; otherwise `proglog repair` shows what \
             can be done. Records outside of transactions can still be read"
        }
        LogError::RecordTooLarge { .. } => RAISE_RECORD_LIMIT,
        LogError::NoSuchLog { .. } => "`proglog append` creates it",
        LogError::NoSuchSegment { .. } => {
            "without --segment, the entries of all segments are shown"
        }
        LogError::NotADirectory { path } => return Some(instead_of_file(path)),
        LogError::DiskFull { .. } => "free some space and retry",
        LogError::Failed { .. } => "retry once the cause is gone",
        LogError::StoreLost { .. } => {
            "the records in that file are lost unless you put it back. To remove old records, use `proglog truncate` \
             or --retain-age, and don't delete a log's files"
        }
        LogError::ClusterMember { .. } => {
            "append and truncate through the cluster, with --server HOST:PORT; a running node mends its own \
             records, and `proglog verify` says what to do about other damage"
        }
        LogError::UnpromotedCopy { dir, is_backup } => return Some(promote_first(dir, *is_backup)),
        LogError::NodeDamaged { dir, .. } => return Some(node_advice::for_records(dir)),
        // The file lies in the folder `raft`, of the node or of its WAL.
        LogError::MemberDamaged { path, .. } => {
            let dir = path.ancestors().nth(2)?;
            return Some(node_advice::replace(
                dir.parent().filter(|_| dir.ends_with("wal")).unwrap_or(dir),
            ));
        }
        LogError::HasRecords { .. } => {
            "give the node an empty directory, or make this one a new cluster with `proglog cluster init`"
        }
        LogError::Catalog(error) => return catalog_hint(error),
        LogError::Replaced { .. } => {
            "see what it holds with `proglog info`, then read again: `--offset start` begins with its first \
             record"
        }
        LogError::Io { action: "lock", source, .. } if is_without_lock_service(source) => {
            "the file server has no locks, which keep a second machine from writing: start its lock service, or, \
             if only this machine ever writes there, mount it with `-o nolock`"
        }
        _ => return None,
    };
    Some(hint.to_owned())
}

fn catalog_hint(error: &CatalogError) -> Option<String> {
    let hint = match error {
        CatalogError::Damaged { .. } => {
            "the catalog has no records: `proglog -d DIR/logs/NAME@ID read` reads a log without it. Restore it from a \
             backup. Or stop the server, move its folder `logs` aside, run `proglog logs create NAME` for each log, and \
             replace the files of each new directory by the old ones; settings and cursors have to be set again. If the \
             server has evicted records to a bucket, that would lose them: use \
             `proglog -d DIR restore URL --take-over --yes`"
        }
        CatalogError::LogMissing { name, .. } => {
            let name = LogName::new(name).ok()?.alone();
            return Some(format!(
                "put that directory back, restore all logs from a backup, or give the log up with `proglog logs delete \
                 {name} --yes`. If only its segments are gone, `proglog repair --log {name}` may let it continue at its \
                 old end"
            ));
        }
        CatalogError::TooManyLogs { .. } => "delete a log, or raise --max-logs",
        CatalogError::TooManyPartitions { .. } => {
            "ask for fewer, delete a topic, or raise --max-logs"
        }
        CatalogError::Full { .. } => {
            "delete unused groups, cursors or logs; `proglog groups list` shows the groups"
        }
        _ => return None,
    };
    Some(hint.to_owned())
}

fn is_without_lock_service(error: &std::io::Error) -> bool {
    error.raw_os_error() == Some(rustix::io::Errno::NOLCK.raw_os_error())
}

/// The hint for a path that leads to a file: its directory, if it is a file of a log.
fn instead_of_file(path: &Path) -> String {
    let is_of_a_log =
        path.extension().is_some_and(|extension| extension == "store" || extension == "index");
    let Some(dir) = path.parent().filter(|_| is_of_a_log) else {
        return "name another directory with --dir".into();
    };
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    format!("name the directory that it is in: --dir {}", dir.display())
}

/// The values in the message, for programs: the log's numbers, and paths and reasons as text.
fn fields(error: &LogError) -> Map<String, Value> {
    let mut fields: Map<String, Value> =
        error.numbers().into_iter().map(|(name, number)| (name.into(), number.into())).collect();

    let mut add = |name: &str, value: Value| drop(fields.insert(name.into(), value));
    match error {
        LogError::Corrupt(corruption) => {
            add("path", text(&corruption.path));
            add("reason", corruption.reason.to_string().into());
        }
        LogError::Damaged { dir, first, .. } => {
            add("dir", text(dir));
            add("first", self::fields(&LogError::Corrupt((**first).clone())).into());
        }
        LogError::Failed { cause } => add("cause", cause.code().into()),
        LogError::MemberDamaged { path, reason } | LogError::OutcomesDamaged { path, reason } => {
            add("path", text(path));
            add("reason", (*reason).into());
        }
        LogError::InUse { dir }
        | LogError::ClusterMember { dir }
        | LogError::UnpromotedCopy { dir, .. }
        | LogError::NodeDamaged { dir, .. }
        | LogError::NoSuchLog { dir }
        | LogError::NoSuchSegment { dir, .. }
        | LogError::Replaced { dir, .. } => add("dir", text(dir)),
        LogError::DanglingLink { link, target } => {
            add("link", text(link));
            add("target", text(target));
        }
        LogError::NotADirectory { path }
        | LogError::NewerFormat { path }
        | LogError::DiskFull { path, .. }
        | LogError::Io { path, .. } => add("path", text(path)),
        _ => {}
    }
    fields
}

/// A path for JSON, which can hold only UTF-8: other bytes are replaced.
fn text(path: &Path) -> Value {
    path.display().to_string().into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::reporting::exit::Exit;
    use crate::log::Offset;

    #[test]
    fn the_range_is_reported_to_people_and_programs() {
        let error = LogError::OutOfRange { offset: Offset(9), lowest: Offset(2), next: Offset(5) };
        let failure = Failure::from(&error);
        assert_eq!((failure.exit, failure.code.name()), (Exit::NotInLog, "offset_out_of_range"));
        assert_eq!(Value::from(failure.fields), json!({"offset": 9, "lowest": 2, "next": 5}));
        assert!(failure.hint.is_some_and(|hint| hint.contains("proglog info")));
    }

    #[test]
    fn a_hint_names_the_group() {
        let error = CatalogError::GroupActive { name: "my group".to_owned(), n_members: 1 };
        let hint = Failure::from(LogError::from(error)).hint.expect("a hint");
        assert!(hint.contains("`proglog groups describe 'my group'`"), "{hint}");
    }

    #[test]
    fn a_failed_log_names_its_cause() {
        let cause = Box::new(LogError::Closed);
        assert_eq!(fields(&LogError::Failed { cause })["cause"], "closed");
    }
}
