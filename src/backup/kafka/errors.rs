//! The errors of a backup of Kafka, each with a hint on what to do.

use std::ops::Range;
use std::path::Path;

use super::super::mismatch::{self, NEW_BACKUP};
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::cli::system::stop::Stop;
use crate::client::kafka::{KafkaError, KafkaErrorKind};
use crate::log::backup::kafka_record::Unstorable;
use crate::log::{LogName, Offset};

/// The error code for brokers that can't be reached for now.
pub(super) const UNAVAILABLE: &str = "unavailable";

/// The error code for a copy that hasn't caught up with Kafka's compaction.
pub(super) const BEHIND: &str = "incomplete_copy";

const UNSTORABLE: &str = "unstorable_record";

/// Converts an error of the client.
pub(super) fn failure(error: KafkaError) -> Failure {
    let (exit, code, offset) = match error.kind {
        KafkaErrorKind::Interrupted => (Exit::Interrupted, "interrupted", None),
        KafkaErrorKind::Config => (Exit::Usage, "usage", None),
        KafkaErrorKind::Unavailable | KafkaErrorKind::NewLeader => {
            (Exit::Failed, UNAVAILABLE, None)
        }
        KafkaErrorKind::NoRecords { offset } => (Exit::Failed, UNAVAILABLE, Some(offset)),
        KafkaErrorKind::Login => (Exit::Failed, "unauthenticated", None),
        KafkaErrorKind::Denied => (Exit::Failed, "permission_denied", None),
        KafkaErrorKind::Protocol => (Exit::Failed, "kafka_protocol", None),
        KafkaErrorKind::UnknownTopic => (Exit::Precondition, "no_such_topic", None),
        KafkaErrorKind::OtherTopic => (Exit::Precondition, mismatch::CODE, None),
        KafkaErrorKind::OutOfRange { offset } => (Exit::NotInLog, "backup_gap", Some(offset)),
        KafkaErrorKind::Corrupt { offset } => (Exit::Damaged, "corrupt", Some(offset)),
        KafkaErrorKind::OldFormat { offset } | KafkaErrorKind::TooLarge { offset } => {
            (Exit::Failed, UNSTORABLE, Some(offset))
        }
    };
    let mut failure = Failure { hint: error.hint, ..Failure::new(exit, code, error.message) };
    failure.fields.extend(offset.map(|offset| ("offset".to_owned(), offset.into())));
    failure
}

/// The client doesn't know which signal has stopped it, but the exit code has to say that.
pub(super) fn unless_stopped(failure: Failure, stop: &Stop) -> Failure {
    stop.check().err().filter(|_| failure.code == "interrupted").unwrap_or(failure)
}

fn delete_command(log: &LogName, backup: &Path) -> String {
    format!("`proglog -d {} topics delete {} --yes`", quoted(backup.as_os_str()), log.topic())
}

/// The backup was made from another cluster, or from proglog if `own_id` is `None`.
pub(super) fn other_source(own_id: Option<&str>, id: &str, backup: &Path) -> Failure {
    let dir = quoted(backup.as_os_str());
    let Some(own_id) = own_id else {
        let message = format!("{dir} has logs that weren't copied from Kafka");
        return Failure::new(Exit::Precondition, mismatch::CODE, message)
            .hint("name a new or empty directory as DEST");
    };
    let message = format!(
        "{dir} is a backup of the Kafka cluster \"{own_id}\", but the source is the cluster \"{id}\""
    );
    Failure::new(Exit::Precondition, mismatch::CODE, message).hint(NEW_BACKUP)
}

/// The topic has another id than its copy.
pub(super) fn recreated(topic: &LogName) -> Failure {
    let message = format!(
        "{topic} has another id than its copy, so it was deleted and created again in Kafka"
    );
    Failure::new(Exit::Precondition, mismatch::CODE, message).field("log", topic.as_str()).hint(
        "add --prune to set the old copy aside and copy the new topic, or start another backup in a new directory",
    )
}

/// The log has records that no backup has copied from Kafka.
pub(super) fn changed(log: &LogName, backup: &Path) -> Failure {
    let message = format!(
        "{log} was created or appended to in {} by something other than this backup, such as a server",
        quoted(backup.as_os_str())
    );
    Failure::new(Exit::Precondition, mismatch::CODE, message).field("log", log.as_str()).hint(format!(
        "start another backup in a new directory. If the records in the directory are only from a trial, delete \
         them with {}, and run the command again",
        delete_command(log, backup)
    ))
}

/// Like [`changed`], and also names the `others`, which are topics that have been changed as well.
pub(super) fn all_changed(log: &LogName, others: &[&str], backup: &Path) -> Failure {
    let mut failure = changed(log, backup);
    if !others.is_empty() {
        failure.message = format!("{}. The same is true of {}", failure.message, others.join(", "));
        failure.hint = failure
            .hint
            .take()
            .map(|hint| format!("{hint}. Delete each of the named topics that way"));
    }
    failure
}

/// Kafka has another record at this offset than the copy, or has one where the copy has a gap.
pub(super) fn other_record(log: &LogName, copied: &Range<Offset>, offset: Offset) -> Failure {
    let reason = format!(
        "Kafka has a different record at offset {offset}. It has lost records and used their offsets again, or the \
         topic was created again"
    );
    mismatch::mismatch(log, copied, &reason)
}

/// Kafka has removed these offsets, and the backup doesn't have them.
pub(super) fn gap(log: &LogName, lost: &Range<Offset>, is_compacted: bool) -> Failure {
    let effect = match is_compacted {
        true => "discard the copy of this compacted partition and copy what Kafka still has",
        false => "mark these records as lost and continue",
    };
    mismatch::gap(log, lost)
        .hint(format!("add --accept-loss to {effect}, or start another backup in a new directory"))
}

/// Kafka may have purged delete markers among these offsets before they were read.
pub(super) fn stale(log: &LogName, offsets: &Range<Offset>) -> Failure {
    let message = format!(
        "the copy of {log} hasn't reached Kafka's end for longer than the topic's delete.retention.ms. Kafka may have \
         purged delete markers from offset {} on, so the copy may keep keys that were deleted",
        offsets.start
    );
    mismatch::about(Failure::new(Exit::NotInLog, "backup_gap", message), log, offsets).hint(
        "add --accept-loss to discard the copy of this partition and copy what Kafka still has. To prevent this, raise \
         delete.retention.ms above the time between two runs, and above the time that a first copy takes",
    )
}

/// Compaction has removed records for newer ones, which the copy hasn't reached.
pub(super) fn behind(log: &LogName) -> Failure {
    let message = format!(
        "Kafka compacts {log} as fast as it is copied, so the copy may lack the newest values of some keys"
    );
    Failure::new(Exit::Damaged, BEHIND, message).field("log", log.as_str()).hint(
        "run the command again. If this recurs, raise the topic's min.compaction.lag.ms in Kafka",
    )
}

/// A record can't be stored unchanged.
pub(super) fn unstorable(
    log: &LogName,
    offset: Offset,
    reason: &Unstorable,
    backup: &Path,
) -> Failure {
    let fault = match reason {
        Unstorable::TooLarge { bytes, max } => format!("has {bytes} bytes, and the limit is {max}"),
        Unstorable::ReservedHeader { name } => {
            format!("has a header with the name {name}, which is reserved for proglog")
        }
        Unstorable::HeaderNotUtf8 => "has a header whose name isn't UTF-8".to_owned(),
    };
    let remedy = match reason {
        Unstorable::TooLarge { bytes, .. } => {
            format!(
                "set the topic's max.message.bytes in Kafka to at least {bytes}, and run the command again"
            )
        }
        _ => format!(
            "delete the partition's records before offset {} in Kafka with kafka-delete-records, and add \
             --accept-loss. For a compacted topic, that also removes those records from the copy, so first produce \
             again the keys that you need",
            offset.next()
        ),
    };
    let message = format!("the record at offset {offset} of {log} can't be stored: it {fault}");
    let hint = format!(
        "{remedy}. To go on without the topic, run {} and add --exclude {}",
        delete_command(log, backup),
        log.topic()
    );
    let failure = Failure::new(Exit::Failed, UNSTORABLE, message).hint(hint);
    failure.field("log", log.as_str()).field("offset", offset.0)
}
