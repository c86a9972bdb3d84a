//! How the failures of `topics restore` end the program, and their hints.

use std::path::Path;

use super::RestoreArgs;
use crate::backup::restore::RestoreError;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::reporting::suggestions::fill_name;
use crate::error::StableCode;
use crate::log::{CatalogError, LogError};
use crate::service::ServiceError;

const STAYS_HIDDEN: &str = "unfinished topics stay hidden until you repeat this command, or run `proglog topics restore --cancel NAME`";
const MEND_FIRST: &str = "mend that first, or restore the topic under another name with --as NAME";
const OTHER_HISTORY: &str = "check --from and --server; or restore the backup under another name, with --as NAME in place of --replace";
const RESTORED_BEFORE: &str = "to look for other records in this copy, restore it beside the topic, with --as NAME \
                               in place of --replace or --append-from";
const NO_COMPACTION: &str = "add --no-compact to restore them, and to turn compaction off";
const KEEP_COMPACTION: &str = "the backup has compacted these offsets, so turn the topic's compaction on and leave out \
                               --no-compact, or restore beside the topic with --as";
const REGISTER_AGAIN: &str = "save the response to `GET /schemas`, stop the producers, delete the topic and restore it; \
                              then register the saved schemas again, which gives them their ids back";
const ACCEPT_LOST_START: &str =
    "try a backup that has those records, or add --accept-loss to go on without them";
const STOP_PRODUCERS: &str =
    "stop them until the swap is done, or add --accept-loss and restart them right after it";
const ACCEPT_KEYS: &str = "add --accept-loss to restore the older records, and to accept that deleted keys may return with them";

impl RestoreArgs {
    /// Puts the topics of this run into the commands that the hint of its failure suggests.
    pub(crate) fn name_topics(&self, mut error: anyhow::Error) -> anyhow::Error {
        if let Some(Failure { hint: Some(hint), .. }) = error.downcast_mut::<Failure>() {
            let restored = self.new_name.as_ref().map_or(&self.topics[..], std::slice::from_ref);
            let names = Vec::from_iter(restored.iter().map(|topic| topic.as_str())).join(" ");
            *hint = hint.replace("--cancel NAME`", &format!("--cancel {names}`"));
            if let [topic] = &self.topics[..] {
                *hint = fill_name(hint, topic.as_str());
            }
        }
        error
    }
}

impl From<RestoreError> for Failure {
    fn from(error: RestoreError) -> Failure {
        let message = error.to_string();
        let unmet = |code| Failure::new(code, &*message).exit(Exit::Precondition);
        let raise = |flag: &str| {
            format!(
                "raise it with {flag}, which takes `unlimited`; --accept-loss never gives up live records"
            )
        };
        match error {
            RestoreError::Directory { error, dir } => explain_source(Failure::from(*error), &dir),
            RestoreError::Read(error) => Failure::from(&error),
            RestoreError::Step(error) => explain_server(Failure::from(&error)),
            RestoreError::WouldReject(error) => explain_server(Failure::from(*error)),
            RestoreError::Log(error) => explain_rule(*error),
            RestoreError::LostChunks { expected, next } => {
                Failure { hint: None, ..Failure::from(LogError::OffsetMismatch { expected, next }) }
            }
            RestoreError::LiveHole { topic, partition } => {
                let missing = topic.partition(partition.cast_signed()).unwrap_or_default().alone();
                let hole = CatalogError::TopicHasHole { name: topic.to_string(), partition };
                Failure::from(LogError::from(hole))
                    .hint(format!("`proglog logs create {missing}` fills the hole"))
            }
            RestoreError::LiveProblem { .. } => {
                Failure::new(StableCode::Failed, message).hint(MEND_FIRST)
            }
            RestoreError::LostStart { .. } => Failure::new(StableCode::Damaged, message).hint(ACCEPT_LOST_START),
            RestoreError::NotReadable { .. } => {
                Failure::new(StableCode::PermissionDenied, message)
                    .hint("ask for the permission `consume` on the topic")
            }
            RestoreError::ChangedHistory { .. } => {
                Failure::new(StableCode::LogReplaced, message)
            }
            RestoreError::ShorterThanBackup { .. } | RestoreError::OtherRecord { .. } => {
                unmet(StableCode::BackupMismatch).hint(OTHER_HISTORY)
            }
            RestoreError::RestoredBefore { .. } => unmet(StableCode::BackupMismatch).hint(RESTORED_BEFORE),
            RestoreError::OnlyCompacted { .. } => unmet(StableCode::BackupMismatch).hint(NO_COMPACTION),
            RestoreError::OtherSchema { .. } => unmet(StableCode::BackupMismatch).hint(REGISTER_AGAIN),
            RestoreError::RemovedMarkers { .. } => unmet(StableCode::DeletedKeys).hint(ACCEPT_KEYS),
            RestoreError::MissedMarkers { .. } => unmet(StableCode::DeletedKeys),
            RestoreError::MisplacedKey { fits, .. } => unmet(StableCode::DeletedKeys).hint(format!(
                "add --partitioner {} to move the newer records to the partitions of their keys, or --keep-partitions \
                 if the producers name their partitions",
                fits.name()
            )),
            RestoreError::RunningProducers { clients, .. } | RestoreError::UnseenProducers { clients, .. } => {
                unmet(StableCode::DeletedKeys).hint(STOP_PRODUCERS).field("clients", clients)
            }
            RestoreError::OlderNode => unmet(StableCode::UpgradeNeeded),
            RestoreError::KeyRequired { .. } => unmet(StableCode::KeyRequired).hint("add --no-compact"),
            RestoreError::BeyondSize { .. } => {
                unmet(StableCode::BeyondRetention).hint(raise("--retain-bytes"))
            }
            RestoreError::BeyondAge { .. } => unmet(StableCode::BeyondRetention).hint(raise("--retain-age")),
            RestoreError::CompactedCover { cause } => Failure::from(*cause).hint(KEEP_COMPACTION),
            RestoreError::Unfinished { cause } => explain_unfinished(Failure::from(*cause)),
            RestoreError::Unpublished { cause } => explain_unfinished(Failure::from(*cause))
                .warn_if_unknown("`proglog topics list` shows whether the topics are restored"),
            // Repeating the command wouldn't help.
            RestoreError::GivenUp { cause, is_cancelled: true }
                if matches!(*cause, RestoreError::RestoredBefore { .. }) =>
            {
                Failure::from(*cause)
            }
            RestoreError::GivenUp { cause, is_cancelled } => {
                explain_given_up(Failure::from(*cause), is_cancelled)
            }
        }
    }
}

/// Like `Failure::from`, for an error that may be about a name which is taken.
pub(super) fn explain(error: RestoreError, args: &RestoreArgs) -> Failure {
    let has_begun = matches!(
        error,
        RestoreError::Unfinished { .. }
            | RestoreError::Unpublished { .. }
            | RestoreError::GivenUp { .. }
    );
    if has_begun { error.into() } else { explain_existing(error.into(), args) }
}

fn explain_rule(error: LogError) -> Failure {
    let failure = Failure::from(&error);
    match &error {
        LogError::Catalog(CatalogError::NoSuchPartition { .. }) => {
            failure.hint("leave out --keep-partitions")
        }
        LogError::Catalog(CatalogError::PartitionerMismatch { .. }) => {
            failure.hint("name the partitioner of the topic's producers with --partitioner")
        }
        LogError::Catalog(CatalogError::RestoreTooLarge { .. }) => {
            failure.hint(ServiceError::from(error).hint())
        }
        _ => failure,
    }
}

/// Tells the user what a failed replacement has left on the server.
fn explain_given_up(failure: Failure, is_cancelled: bool) -> Failure {
    let failure = match failure.code {
        StableCode::TopicExists => failure.hint("somebody has cancelled the restore, or finished another one"),
        StableCode::TransactionOpen => failure.hint(
            "stop the producers whose transactions `proglog transactions list` shows, or abort those",
        ),
        _ => failure,
    };
    let state = if is_cancelled {
        "the topic has lost no record, and you can repeat this command"
    } else {
        "the topic has lost no record; repeat this command, or free the space of its unfinished copy with \
         `proglog topics restore --cancel NAME`"
    };
    add_hint(failure, state)
}

/// Adds a clause to the hint of a failure.
fn add_hint(failure: Failure, clause: &str) -> Failure {
    let hint = failure.hint.as_ref().map_or(clause.to_owned(), |hint| format!("{hint}; {clause}"));
    failure.hint(hint)
}

/// Replaces hints that would be taken to be about the server.
pub(super) fn explain_source(failure: Failure, from: &Path) -> Failure {
    let dir = quoted(from.as_os_str());
    let hint = match failure.code {
        StableCode::NoSuchLog => "--from names the DEST of a `backup`".to_owned(),
        StableCode::NoSuchTopic => {
            format!("`proglog -d {dir} topics list` shows the topics of the backup")
        }
        StableCode::TopicHasHole => {
            let topic = failure.resource.as_deref().unwrap_or("NAME");
            let number = failure.fields.get("partition").and_then(|number| number.as_u64());
            let log = format!("{topic}~{}", number.unwrap_or(0));
            format!("`proglog -d {dir} logs create {log}` adds the missing partition, empty")
        }
        StableCode::InUse => {
            "stop the backup or the server that uses it, or wait for the other restore".to_owned()
        }
        StableCode::ClusterMember => format!(
            "`proglog -d {dir} backup DEST --log NAME` copies a topic out of a node's directory"
        ),
        StableCode::IncompleteCopy => return failure.about(from),
        _ if failure.exit == Exit::Damaged => {
            format!("`proglog -d {dir} verify --all` lists the damage")
        }
        _ => return failure.about(from),
    };
    failure.hint(hint)
}

/// Adds what becomes of the topics if a run ends after it has begun.
fn explain_unfinished(failure: Failure) -> Failure {
    let is_superseded = [StableCode::LogReplaced, StableCode::NoSuchTopic, StableCode::TopicExists]
        .contains(&failure.code);
    if is_superseded { failure } else { add_hint(failure, STAYS_HIDDEN) }
}

/// Names a way that loses nothing, if a topic's name is taken.
fn explain_existing(failure: Failure, args: &RestoreArgs) -> Failure {
    if failure.code != StableCode::TopicExists || args.new_name.is_some() {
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

fn explain_server(failure: Failure) -> Failure {
    let hint = match failure.code {
        StableCode::TopicExists => "choose a name that is free",
        StableCode::GroupActive => {
            "stop the group's consumers, which could skip records; or add --replace, which sets them back"
        }
        StableCode::LogReplaced => "another `topics restore` of this topic has begun meanwhile",
        StableCode::NoSuchTopic => "somebody has cancelled the restore",
        StableCode::RecordTooLarge => "start the server with a greater --max-record-bytes",
        StableCode::MessageTooLong | StableCode::BatchTooLarge => {
            "restore fewer topics at a time, or start the server with a greater --max-record-bytes"
        }
        _ => return failure,
    };
    failure.hint(hint)
}
