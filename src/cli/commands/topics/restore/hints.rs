//! The hints for the failures of `topics restore`.

use std::path::Path;

use super::RestoreArgs;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;

const STAYS_HIDDEN: &str = "unfinished topics stay hidden until you repeat this command, or run `proglog topics restore --cancel NAME`";

/// Adds a clause to the hint of a failure.
pub(super) fn add_hint(failure: Failure, clause: &str) -> Failure {
    let hint = failure.hint.as_ref().map_or(clause.to_owned(), |hint| format!("{hint}; {clause}"));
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

/// Adds what becomes of the topics if a run ends after it has begun.
pub(super) fn explain_unfinished(failure: Failure) -> Failure {
    let is_superseded = ["log_replaced", "no_such_topic", "topic_exists"].contains(&&*failure.code);
    if is_superseded { failure } else { add_hint(failure, STAYS_HIDDEN) }
}

/// Names a way that loses nothing, if a topic's name is taken.
pub(super) fn explain_existing(failure: Failure, args: &RestoreArgs) -> Failure {
    if failure.code != "topic_exists" || args.new_name.is_some() {
        return failure;
    }
    if args.replace {
        return failure.hint("a client has just created it, so repeat this command");
    }
    let Some(newer) = &args.append_from else {
        return failure.hint(
            "add --replace, which keeps the topic's records, too; or restore it under another name with --as NAME",
        );
    };
    let newer = quoted(newer.as_os_str());
    let topics = Vec::from_iter(args.topics.iter().map(|topic| topic.as_str())).join(" ");
    failure.hint(format!(
        "unless an earlier run has finished, keep {newer}, which may have the only copy of its records. \
         `proglog topics restore --replace {topics} --from {newer}` adds them to the live topic. Then repeat this \
         command with --replace in place of --append-from"
    ))
}

pub(super) fn explain_server(failure: Failure) -> Failure {
    let hint = match &*failure.code {
        "topic_exists" => "choose a name that is free",
        "group_active" => {
            "stop the group's consumers, which could skip records; or add --replace, which sets them back"
        }
        "log_replaced" => "another `topics restore` of this topic has begun meanwhile",
        "no_such_topic" => "somebody has cancelled the restore",
        "record_too_large" => "start the server with a greater --max-record-bytes",
        "message_too_long" | "batch_too_large" => {
            "restore fewer topics at a time, or start the server with a greater --max-record-bytes"
        }
        _ => return failure,
    };
    failure.hint(hint)
}
