//! How a failure of a backup ends the program: a hint that names flags and commands, and the values in the message.

use std::ops::Range;
use std::path::Path;

use super::exit::Exit;
use super::failure::Failure;
use super::output::quoted;
use super::suggestions::{PlaceFlags, Scope, complete, log_flag};
#[cfg(feature = "program")]
use crate::backup::KafkaCopyError;
use crate::backup::{BackupError, LossCause, SourceError};
#[cfg(feature = "program")]
use crate::client::kafka::KafkaErrorKind;
use crate::error::ErrorClass;
use crate::log::copies::backup::MAX_GAP_RECORDS;
#[cfg(feature = "program")]
use crate::log::copies::backup::kafka_record::Unstorable;
use crate::log::{LogError, LogName, Offset};
use crate::text::words::offset_range;

const NEW_BACKUP: &str = "check that this is the right source. If it is, keep this backup and start a new one in \
                          another directory";

const SEE_ALL: &str = "ask for the permission `consume` on `*`, or add --visible-only if you want only the logs that \
                       you can see";

const PUT_CATALOG_BACK: &str = "put the catalog back before the server stops. Otherwise `proglog restore` this backup \
                                into an empty directory, although the run reports this damage";

impl From<&BackupError> for Failure {
    fn from(error: &BackupError) -> Failure {
        let mut failure = Failure::new(error.code(), error.to_string()).exit(error.class().into());
        failure.hint = hint(error);
        failure = with_fields(failure, error);
        match error.log() {
            Some(log) => failure.field("log", log.as_str()),
            None => failure,
        }
    }
}

/// A failure of a `Target` passes through the engine as the error of its source.
impl From<Failure> for BackupError {
    fn from(failure: Failure) -> BackupError {
        let Failure { exit, code, message, hint, resource, fields } = failure;
        let class = match exit {
            Exit::Done | Exit::Failed | Exit::NeedsRecovery => ErrorClass::Failed,
            Exit::Usage => ErrorClass::Usage,
            Exit::Damaged => ErrorClass::Damaged,
            Exit::NotInLog => ErrorClass::NotInLog,
            Exit::Precondition => ErrorClass::Precondition,
            Exit::InUse => ErrorClass::InUse,
            Exit::HungUp | Exit::Interrupted | Exit::Quit | Exit::Terminated => {
                ErrorClass::Interrupted
            }
        };
        BackupError::Source(Box::new(SourceError { class, code, message, hint, resource, fields }))
    }
}

fn with_fields(failure: Failure, error: &BackupError) -> Failure {
    match error {
        BackupError::Source(error) => {
            Failure { resource: error.resource.clone(), fields: error.fields.clone(), ..failure }
        }
        BackupError::Destination { error, .. } => {
            Failure { fields: Failure::from(&**error).fields, ..failure }
        }
        #[cfg(feature = "program")]
        BackupError::Kafka(error) => with_kafka_fields(failure, error),
        BackupError::Mismatch { offsets, .. }
        | BackupError::Gap { lost: offsets, .. }
        | BackupError::LacksRecords { offsets, .. }
        | BackupError::SourceLacksRecords { offsets, .. }
        | BackupError::MissedDeletes { offsets, .. } => with_offsets(failure, offsets),
        BackupError::LostOutcomes { cause } => {
            with_fields(failure, cause).field("lost_outcomes", true)
        }
        BackupError::MissingFiles { offsets, cause, .. } => {
            with_offsets(with_fields(failure, cause), offsets)
        }
        BackupError::InLog { cause, .. }
        | BackupError::LostLog { cause }
        | BackupError::LostCatalog { cause }
        | BackupError::InSetAside { cause, .. }
        | BackupError::OutsideOfCut { cause }
        | BackupError::InManyPartitions { cause, .. } => with_fields(failure, cause),
        _ => failure,
    }
}

fn with_offsets(failure: Failure, offsets: &Range<Offset>) -> Failure {
    failure.field("first_offset", offsets.start.0).field("end_offset", offsets.end.0)
}

fn hint(error: &BackupError) -> Option<String> {
    Some(match error {
        BackupError::Stopped | BackupError::AllExcluded => return None,
        BackupError::Source(error) => error.hint.clone()?,
        BackupError::Destination { error, backup } => hint_for_destination(error, backup)?,
        #[cfg(feature = "program")]
        BackupError::Kafka(error) => kafka_hint(error)?,
        BackupError::NothingPermitted => "ask the server's administrator for the permission `consume`".into(),
        BackupError::HiddenLogs => SEE_ALL.into(),
        BackupError::Unlisted { .. } => "ask for the permission `consume` on it, or leave it out with --exclude and \
            --visible-only; if it is being restored, wait for that".into(),
        BackupError::BackupOfKafka { .. } => "continue it with --kafka, or name another directory as DEST".into(),
        BackupError::DirectoryOfServer { .. } | BackupError::OtherServersAccess { .. } => "name another directory as DEST".into(),
        BackupError::Promoted { .. } => "stop the job that copies into it, or name a new directory as DEST. If `promote` was \
            interrupted, run it again".into(),
        BackupError::Mismatch { .. } => NEW_BACKUP.into(),
        BackupError::NothingInCommon { log, backup } => restore_or_begin_anew(log, backup),
        BackupError::Gap { log, lost } if lost.end.since(lost.start) <= MAX_GAP_RECORDS => format!(
            "add --accept-loss to accept that the backup never gets {} of {log}, which it then marks as lost; or \
             start another backup in a new directory",
            offset_range(lost)
        ),
        BackupError::Gap { .. } => {
            "too many records are missing to mark them as lost: start another backup in a new directory".into()
        }
        BackupError::MissedDeletes { log, .. } if log.is_default() => "start another backup in a new directory".into(),
        BackupError::MissedDeletes { log, backup, .. } => format!(
            "{}. To prevent this, back up at intervals shorter than the log's --retain-deletes",
            copy_anew(log, backup)
        ),
        BackupError::LostEnd { log, backup } => copy_anew(log, backup),
        BackupError::LacksRecords { log, loss, backup, .. } => hint_for_loss(log, *loss, backup),
        BackupError::SourceLacksRecords { log, source_start, .. } => hint_for_lost_start(log, *source_start),
        BackupError::Overtaken { .. } => "run the command again, or raise the log's --compact-min-lag".into(),
        BackupError::Outpaced { .. } => {
            "back up over a faster link, or set the log's --compact-min-lag to more than the time that its copy takes"
                .into()
        }
        BackupError::Outrun { .. } => "run the command again over a faster link, or let the log retain more".into(),
        BackupError::PassedCursor { .. } => "run the command again, or delete records less often".into(),
        BackupError::MissingKeys { log, backup } => format!(
            "finish the copy from a source that has the whole log. To accept instead that the copy lacks some keys, and has \
             outdated values of others, run \
             `proglog -d {} --log {} repair --yes --accept-loss`, and then the same command without --log",
            quoted(backup.as_os_str()),
            log.alone()
        ),
        BackupError::LeftUnfinished { backup, .. } => format!(
            "run the command once without --log and --exclude, or accept the copy without the records, logs and \
             cursors that it lacks, with \
             `proglog -d {} repair --yes --accept-loss`",
            quoted(backup.as_os_str())
        ),
        BackupError::MissingFiles { .. } => {
            "put the files back, or add --accept-loss to mark these records as lost, and copy those after them".into()
        }
        BackupError::LostLog { cause } => {
            format!("{}. With --accept-loss, the backup goes on without the records that it lacks", hint(cause)?)
        }
        BackupError::LostCatalog { .. } => PUT_CATALOG_BACK.into(),
        BackupError::InSetAside { dir, .. } => format!(
            "an earlier run set this copy of the log aside. To copy the whole log again, move {} out of the backup",
            quoted(dir.as_os_str())
        ),
        BackupError::InLog { log, cause } => {
            complete(&hint(cause)?, &PlaceFlags::default(), &Scope::Log(log.alone()))
        }
        BackupError::LostOutcomes { cause }
        | BackupError::OutsideOfCut { cause }
        | BackupError::InManyPartitions { cause, .. } => hint(cause)?,
    })
}

fn hint_for_loss(log: &LogName, loss: LossCause, backup: &Path) -> String {
    let dir = quoted(backup.as_os_str());
    let put_back = "put the files back from another copy of the backup";
    let begin_anew = format!(
        "keep {dir}, which may have the only copy of other records, and begin a new backup in another directory"
    );
    let repair = format!("`proglog -d {dir} repair --yes --accept-loss{}`", log_flag(log));
    match loss {
        LossCause::BegunLater | LossCause::StartInSource => {
            format!("{begin_anew}. To go on without those records instead, add --accept-loss once")
        }
        LossCause::MiddleInSource => {
            format!("{begin_anew}. To go on without those records instead, run {repair}")
        }
        LossCause::Start | LossCause::End => {
            format!("{put_back}, or add --accept-loss once to accept that those records are lost")
        }
        LossCause::Middle => {
            format!("{put_back}, or accept that those records are lost with {repair}")
        }
    }
}

fn hint_for_lost_start(log: &LogName, source_start: Offset) -> String {
    format!(
        "keep your older backups, which may have the only copy of those records, and restore them from there. To give \
         them up instead, run `proglog truncate --before {source_start}{}`",
        log_flag(log)
    )
}

/// An error in the backup's own files gets other hints than usual, because those would refer to the source.
fn hint_for_destination(error: &LogError, backup: &Path) -> Option<String> {
    if error.class() == ErrorClass::Damaged {
        return Some(format!(
            "the backup is damaged, so keep it, and begin a new one in another directory. `proglog -d {} verify --all` \
             lists the damage",
            quoted(backup.as_os_str())
        ));
    }
    match error {
        LogError::InUse { .. } => {
            Some("another backup or a server is writing to that directory".into())
        }
        LogError::ClusterMember { .. } | LogError::NotADirectory { .. } => {
            Some("name another directory as DEST".into())
        }
        _ => Failure::from(error).about(backup).hint,
    }
}

/// The backup may have the only copy of this log, so the hint doesn't offer to delete it.
fn restore_or_begin_anew(log: &LogName, backup: &Path) -> String {
    let dir = quoted(backup.as_os_str());
    let topic = log.topic();
    format!(
        "check that this is the right source. If {topic} was lost or deleted by mistake, `proglog topics restore \
         {topic} --from {dir} --replace --server HOST:PORT` brings it back, and keeps the records that it has got \
         since. For further backups, keep {dir} and name a new directory"
    )
}

fn copy_anew(log: &LogName, backup: &Path) -> String {
    format!(
        "delete the log from the backup with `proglog -d {} logs delete {} --yes`. The next run then copies the \
         whole log again",
        quoted(backup.as_os_str()),
        log.alone()
    )
}

#[cfg(feature = "program")]
fn with_kafka_fields(failure: Failure, error: &KafkaCopyError) -> Failure {
    match error {
        KafkaCopyError::Client(cause) | KafkaCopyError::UnreadableTopic { cause, .. } => {
            match cause.kind {
                KafkaErrorKind::NoRecords { offset }
                | KafkaErrorKind::OutOfRange { offset }
                | KafkaErrorKind::Corrupt { offset }
                | KafkaErrorKind::OldFormat { offset }
                | KafkaErrorKind::TooLarge { offset } => failure.field("offset", offset),
                _ => failure,
            }
        }
        KafkaCopyError::Gap { lost: offsets, .. }
        | KafkaCopyError::MissedDeletes { offsets, .. } => with_offsets(failure, offsets),
        KafkaCopyError::UnstorableRecord { offset, .. } => failure.field("offset", offset.0),
        KafkaCopyError::TooManyOffsets(error) => {
            Failure { fields: Failure::from(LogError::from(error.clone())).fields, ..failure }
        }
        _ => failure,
    }
}

#[cfg(feature = "program")]
fn kafka_hint(error: &KafkaCopyError) -> Option<String> {
    Some(match error {
        KafkaCopyError::Client(cause) | KafkaCopyError::UnreadableTopic { cause, .. } => cause.hint.clone()?,
        KafkaCopyError::UnselectedTopic { .. } => return None,
        KafkaCopyError::OnePartition { log } => format!("name the topic {}", log.log.topic()),
        KafkaCopyError::NoTopics => {
            "check --exclude, and that Kafka's ACL lets the user describe and read the topics".into()
        }
        KafkaCopyError::BadTopicName { .. } => "copy its records to a topic with such a name, and delete it".into(),
        KafkaCopyError::NotFromKafka { .. } => "name a new or empty directory as DEST".into(),
        KafkaCopyError::OtherCluster { .. } => NEW_BACKUP.into(),
        KafkaCopyError::Recreated { .. } => {
            "add --prune to set the old copy aside and copy the new topic, or start another backup in a new directory"
                .into()
        }
        KafkaCopyError::Changed { log, other_topics, backup } => format!(
            "start another backup in a new directory. If the records in the directory are only from a trial, delete \
             them with {}, and run the command again{}",
            delete_command(log, backup),
            if other_topics.is_empty() { "" } else { ". Delete each of the named topics that way" }
        ),
        KafkaCopyError::Gap { is_compacted, .. } => {
            let effect = match is_compacted {
                true => "discard the copy of this compacted partition, with the records that only it has, and copy what Kafka still has",
                false => "accept that the copy never gets these records, which it then marks as lost",
            };
            format!("add --accept-loss to {effect}, or start another backup in a new directory")
        }
        KafkaCopyError::MissedDeletes { .. } => {
            "add --accept-loss to discard the copy of this partition, with the records that only it has, and copy what \
             Kafka still has. To prevent this, \
             raise delete.retention.ms above the time between two runs, and above the time that a first copy takes"
                .into()
        }
        KafkaCopyError::Behind { .. } => {
            "run the command again. If this recurs, raise the topic's min.compaction.lag.ms in Kafka".into()
        }
        KafkaCopyError::UnstorableRecord { log, offset, reason, backup } => format!(
            "{}. To go on without the topic, run {} and add --exclude {}",
            remedy(*offset, reason),
            delete_command(log, backup),
            log.topic()
        ),
        KafkaCopyError::TooManyOffsets(_) => {
            "delete the groups that nobody uses in Kafka, or leave topics out with --exclude".into()
        }
        KafkaCopyError::UnstorableGroups { .. } => {
            "commit those offsets under another name or with less metadata, and delete the old ones in Kafka; or add \
             --accept-loss to accept that the copy lacks those offsets of the groups"
                .into()
        }
        KafkaCopyError::UnreadableGroups { cause, .. } => cause.hint.as_deref().unwrap_or("run the command again").into(),
        KafkaCopyError::NotFinal { remedies, .. } => format!("{}; then run the command again", remedies.join("; ")),
    })
}

#[cfg(feature = "program")]
fn delete_command(log: &LogName, backup: &Path) -> String {
    format!("`proglog -d {} topics delete {} --yes`", quoted(backup.as_os_str()), log.topic())
}

/// What to do in Kafka about a record that can't be stored.
#[cfg(feature = "program")]
fn remedy(offset: Offset, reason: &Unstorable) -> String {
    match reason {
        Unstorable::TooLarge { bytes, .. } => {
            format!(
                "set the topic's max.message.bytes in Kafka to at least {bytes}, and run the command again"
            )
        }
        _ => format!(
            "delete the partition's records before offset {} in Kafka with kafka-delete-records, and add \
             --accept-loss to accept that the copy never gets those that it lacks. For a compacted topic, \
             that also removes those records from the copy, so first produce \
             again the keys that you need",
            offset.next()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failure_of_a_source_passes_through_the_engine_and_gains_its_log() {
        let out_of_range =
            LogError::OutOfRange { offset: Offset(9), lowest: Offset(2), next: Offset(5) };
        let direct = Failure::from(&out_of_range);
        let cause = Box::new(BackupError::from(Failure::from(&out_of_range)));
        let passed = Failure::from(&*cause);
        assert_eq!(passed.exit, direct.exit);
        assert_eq!(serde_json::to_value(&passed).unwrap(), serde_json::to_value(&direct).unwrap());

        let named =
            Failure::from(&BackupError::InLog { log: LogName::new("orders").unwrap(), cause });
        assert_eq!(named.message, format!("orders wasn't copied completely: {}", direct.message));
        assert_eq!(named.hint.unwrap(), "`proglog info --log orders~0` shows what the log holds");
        assert_eq!(named.fields, direct.field("log", "orders").fields);
    }
}
