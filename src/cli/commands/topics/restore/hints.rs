//! The hints for the failures of `topics restore`.

use std::path::Path;

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;

const STAYS_HIDDEN: &str = "unfinished topics stay hidden until you repeat this command, or run `proglog topics delete NAME --yes`";

/// Adds what becomes of the topics if a run ends after it has begun.
pub(super) fn stays_hidden(failure: Failure) -> Failure {
    let hint = failure
        .hint
        .as_ref()
        .map_or(STAYS_HIDDEN.to_owned(), |hint| format!("{hint}; {STAYS_HIDDEN}"));
    failure.hint(hint)
}

/// Replaces hints that would be taken to be about the server.
pub(super) fn explain_source(failure: Failure, from: &Path) -> Failure {
    let dir = quoted(from.as_os_str());
    let hint = match &*failure.code {
        "no_such_log" => "--from names the DEST of a `backup`".to_owned(),
        "no_such_topic" => format!("`proglog -d {dir} topics list` shows the topics of the backup"),
        "topic_has_hole" => {
            format!("`proglog -d {dir} logs create NAME~N` adds the missing partition, empty")
        }
        "no_such_partition" => "leave out --keep-partitions".to_owned(),
        "in_use" => {
            "stop the backup or the server that uses it, or wait for the other restore".to_owned()
        }
        "cluster_member" => format!(
            "`proglog -d {dir} backup DEST --log NAME` copies a topic out of a node's directory"
        ),
        "incomplete_copy" => return failure.about(from),
        _ if failure.exit == Exit::Damaged => {
            format!("`proglog -d {dir} verify --all` lists the damage")
        }
        _ => return failure.about(from),
    };
    failure.hint(hint)
}

/// Explains the failure of a request after the first one.
pub(super) fn explain_unfinished(failure: Failure) -> Failure {
    let is_superseded = ["log_replaced", "no_such_topic", "topic_exists"].contains(&&*failure.code);
    let failure = explain_server(failure);
    if is_superseded { failure } else { stays_hidden(failure) }
}

pub(super) fn explain_server(failure: Failure) -> Failure {
    let hint = match &*failure.code {
        "topic_exists" => {
            "restore it under another name with --as NAME; or check the restore with --dry-run, save the topic's \
             records and delete it, as docs/undo.md shows"
        }
        "group_active" => "stop the group's consumers, since they could skip records",
        "log_replaced" => "another `topics restore` of this topic has begun meanwhile",
        "no_such_topic" => "somebody has cancelled the restore by deleting the topic",
        "record_too_large" => "start the server with a greater --max-record-bytes",
        "message_too_long" | "batch_too_large" => {
            "restore fewer topics at a time, or start the server with a greater --max-record-bytes"
        }
        _ => return failure,
    };
    failure.hint(hint)
}
