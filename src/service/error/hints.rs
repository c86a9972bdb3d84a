//! Hints for the errors of a log that `ServiceError` has no variant for.

use crate::log::{CatalogError, ConfigError, LogError, ProducerError, TransactionError};

pub(super) const fn failure_hint(error: &LogError) -> &'static str {
    match error {
        LogError::NoLeader => "retry shortly; if it lasts, `proglog cluster status` says why",
        LogError::CatchingUp => "use another node, or retry later",
        LogError::Removed => "use another node",

        LogError::TakesNoPart { .. }
        | LogError::NodeDamaged { .. }
        | LogError::MemberDamaged { .. } => {
            "use another node; `proglog cluster status` says what this one needs"
        }
        LogError::DiskHangs { .. } => {
            "use another node; this one resumes once its disk accepts writes again: if it is full, free some \
                 space"
        }
        LogError::StoreLost { .. } => {
            "run `proglog backup --server ADDR DEST` after the last append to any log and before you stop the server, \
             which may have the only copy of these records; then `proglog restore` that backup into an empty directory"
        }
        LogError::Catalog(error) => catalog_hint(error),
        LogError::Producer(error) => producer_hint(error),
        LogError::Compacted { .. } | LogError::Aborted { .. } => {
            "read a range from this offset on, which begins with the next record"
        }
        LogError::BucketUnavailable { .. } => {
            "retry later; if it lasts, check the server's --bucket, and `proglog bucket status`"
        }
        LogError::BucketDamaged { .. } | LogError::BucketRejected { .. } => {
            "docs/bucket.md says how to set up a bucket, and what to do about each failure"
        }
        LogError::KeyRequired { .. } => "give each record a key, or use a log that isn't compacted",
        LogError::UpgradeNeeded => {
            "upgrade all nodes, and start those that are down: `proglog cluster status` lists them; a server with \
             --compatible-with counts as an old one"
        }
        _ => {
            "records can still be read; look at the first failure, fix its cause, and restart the server"
        }
    }
}

#[expect(clippy::too_many_lines, reason = "it is one table")]
const fn catalog_hint(error: &CatalogError) -> &'static str {
    match error {
        CatalogError::BadLogName { .. } => {
            "a name has 1 to 249 of A-Z a-z 0-9 . _ -, and @default is the default log"
        }
        CatalogError::BadLogSettings(ConfigError::CompactedAndEvicted) => {
            "copy the records to a new log that is compacted"
        }
        CatalogError::BadLogSettings(_) => {
            "correct the setting; no log takes larger records than the server's --max-record-bytes"
        }
        CatalogError::BadCursor { .. } => {
            "a name has 1 to 255 bytes without control characters, and a note up to 4096 bytes"
        }
        CatalogError::NoSuchLog { .. } => "list the logs, or create it: an append never does",
        CatalogError::LogExists { .. } => "use it, or choose another name",
        CatalogError::LogReplaced { .. } => {
            "offsets of the deleted log don't apply: start anew with this one"
        }
        CatalogError::TooManyLogs { .. } => {
            "delete a log, or start the server with a greater --max-logs"
        }
        CatalogError::BadTopicName { .. } => {
            "choose another name; one with ~N is that of a log, not of a topic"
        }
        CatalogError::NoSuchTopic { .. } => "list the topics, or create it",
        CatalogError::NoSuchPartition { .. } => {
            "name another partition, or add partitions; an append over HTTP lets the key choose with `partition=key`"
        }
        CatalogError::PartitionerMismatch { .. } => {
            "name that partitioner, over HTTP with the parameter `partitioner`; a partitioner that is named isn't checked"
        }
        CatalogError::TopicExists { .. } => "use it, change it, or choose another name",
        CatalogError::TopicHasHole { .. } => {
            "create the missing partition's log, or delete the logs behind it, or the topic"
        }
        CatalogError::BadPartitions { .. } => {
            "choose a number in that range; a change adds partitions, and removes none"
        }
        CatalogError::TooManyPartitions { .. } => {
            "ask for fewer, delete a topic, or start the server with a greater --max-logs"
        }
        CatalogError::Full { .. } => {
            "delete unused groups, cursors or logs, or start the server with --group-retention"
        }
        CatalogError::Damaged { .. } => {
            "no record is lost; restore the file from a backup, or stop the server and run `proglog verify`, which says what to do"
        }
        CatalogError::LogMissing { .. } => {
            "put that directory back; otherwise `proglog verify` on the server's directory says what to do"
        }
        CatalogError::NoSuchCursor { .. } => "list the cursors of the log, or set it",
        CatalogError::CursorMismatch { .. } => {
            "another consumer has changed it: read the cursor, and continue there"
        }
        CatalogError::BadGroup { .. } => "a name has 1 to 255 bytes without control characters",
        CatalogError::NoSuchGroup { .. } => {
            "list the groups: one exists while it has members or offsets"
        }
        CatalogError::NoSuchOffset { .. } => "describe the group to see its offsets",
        CatalogError::TopicRestoring { .. } | CatalogError::TopicReplacing { .. } => {
            "wait for `proglog topics restore`; if it was interrupted, repeat it, or run it with --cancel"
        }
        CatalogError::TopicBusy { .. } => "stop the topic's producers, and repeat the restore",
        CatalogError::TopicReserved { .. } => {
            "register schemas over HTTP; to run another registry, start all nodes without --registry"
        }
        CatalogError::TopicPaused { .. } => "retry shortly",
        CatalogError::BadRestore { .. } => "begin the restore again",
        CatalogError::BeyondRetention { .. } => {
            "raise the limit with --retain-age or --retain-bytes, which take `unlimited`, or add --accept-loss to \
             accept that the records beyond the limit aren't restored"
        }
        CatalogError::RestoreTooLarge { .. } => {
            "free some disk space, or restore only the newest records with --retain-bytes, and add --accept-loss to \
             accept that the older ones aren't restored"
        }
        CatalogError::Transaction(error) => transaction_hint(error),
        CatalogError::GroupActive { n_members: 0, .. } => {
            "wait until that transaction has ended, or abort it: `proglog transactions list` shows the open ones"
        }
        CatalogError::GroupActive { .. } => {
            "stop its consumers, and retry; if they are gone for good, reset or delete the group with `force`"
        }
    }
}

const fn transaction_hint(error: &TransactionError) -> &'static str {
    match error {
        TransactionError::BadId => "choose another id",
        TransactionError::BadTimeout { .. } => {
            "lower the producer's transaction.timeout.ms, or raise the server's --transaction-max-timeout"
        }
        TransactionError::UnknownProducer | TransactionError::Fenced => {
            "stop this instance of the producer; a new one can use the same transactional id"
        }
        TransactionError::NotOpen => "abort the transaction, and begin a new one",
        TransactionError::NoSuchId { .. } | TransactionError::NothingOpen { .. } => {
            "`proglog transactions list` shows the open transactions"
        }
        TransactionError::TooManyIds => {
            "reuse ids, or lower --transaction-max-timeout, after which an idle id can be removed"
        }
        TransactionError::TooManyAborts { .. } => {
            "give the log a retention, or truncate it: it forgets the aborts of the records that are removed"
        }
        TransactionError::DefaultLog => "use a named log or a topic",
        TransactionError::Open { .. } => {
            "wait until it has ended, or abort it: `proglog transactions list` shows the open ones"
        }
    }
}

const fn producer_hint(error: &ProducerError) -> &'static str {
    match error {
        ProducerError::Invalid(_) => "correct it, or leave it out",
        ProducerError::SequenceReused { .. } => {
            "use a new key or the next sequence for new records"
        }
        ProducerError::Unknown { .. } => {
            "for a first attempt, start at sequence 0 and send `next` as not-before; for a retry, look at the log first"
        }
        ProducerError::Fenced { .. } => {
            "stop this instance of the producer: a newer one has taken over"
        }
        ProducerError::OutOfOrder { .. } => {
            "send the batches in order, or start at sequence 0 with a higher epoch"
        }
    }
}
