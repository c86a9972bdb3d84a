//! The one table of error codes. A test writes docs/reference/errors.md from it, with each row's comment as the meaning.
//!
//! gRPC's `FAILED_PRECONDITION` tells clients not to retry until the cause is fixed, and they fail over only after
//! `UNAVAILABLE`.

use std::sync::Arc;

use super::CodeRow;
use super::ErrorClass::{Damaged, Failed, InUse, Interrupted, NotInLog, Precondition, Usage};
use super::GrpcStatus::{
    AlreadyExists, DataLoss, DeadlineExceeded, FailedPrecondition, Internal, InvalidArgument,
    NotFound, OutOfRange, PermissionDenied, ResourceExhausted, Unauthenticated, Unavailable,
    Unknown,
};

/// Declares the enum of codes, and the functions that lead from a code to its row and from a name to its code.
macro_rules! stable_codes {
    ($($(#[doc = $meaning:literal])+ $code:ident = row($name:literal, $class:ident) $(.$column:ident($value:expr))*,)+) => {
        /// The kind of an error, as programs know it.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum StableCode {
            $($(#[doc = $meaning])+ $code,)+
            /// A code that only a newer server or leader knows.
            Other(Arc<str>),
        }

        impl StableCode {
            /// Every code of this version, with its meaning.
            pub const ALL: &[(StableCode, &str)] = &[$((StableCode::$code, concat!($($meaning),+))),+];

            /// The code of this name, which another program has sent.
            pub fn named(name: &str) -> StableCode {
                match name {
                    $($name => StableCode::$code,)+
                    other => StableCode::Other(other.into()),
                }
            }

            /// What the code means to each interface.
            pub const fn row(&self) -> &'static CodeRow {
                match self {
                    $(StableCode::$code => &const { CodeRow::new($name, $class) $(.$column($value))* },)+
                    StableCode::Other(_) => &const { CodeRow::new("other", Failed) },
                }
            }
        }
    };
}

stable_codes! {
    // Errors that both HTTP and gRPC return.

    /// The record belongs to a transaction that was aborted. A read of a range skips it.
    Aborted = row("aborted", NotInLog).http(410).grpc(NotFound)
        .hint("read a range from this offset on, which begins with the next record"),
    /// Only stored rules or users could allow the request, and this node can't confirm that its copy of them is
    /// current. Nothing was done, so retry, or ask another node.
    AccessUnconfirmed = row("access_unconfirmed", Failed).http(503).grpc(Unavailable).retry_after(1)
        .hint("retry shortly, or ask another node"),
    /// The request may or may not have taken effect, so sending an append again may store it twice, unless it is a safe
    /// retry as in docs/retries.md. This happens if the log stopped before the request was acknowledged; if a cluster's
    /// leader changed or didn't respond before that; or if the server had no memory for the long response to a change.
    /// proglog's own client reports it, too, if it has lost a response, and its retry finds a topic, a cursor or a
    /// group that others have used.
    AnswerLost = row("answer_lost", Failed).http(500).grpc(Unknown)
        .hint("check before you repeat it; an append with an idempotency key or an expected offset is safe to repeat"),
    /// The cursor's name or note is invalid.
    BadCursor = row("bad_cursor", Usage).http(400).grpc(InvalidArgument)
        .hint("a name has 1 to 255 bytes without control characters, and a note up to 4096 bytes"),
    /// The name of a consumer group is invalid, or a reset doesn't say where to move the group.
    BadGroup = row("bad_group", Usage).http(400).grpc(InvalidArgument)
        .hint("a name has 1 to 255 bytes without control characters"),
    /// The log's name or id is invalid.
    BadLogName = row("bad_log_name", Usage).http(400).grpc(InvalidArgument)
        .hint("a name has 1 to 249 of A-Z a-z 0-9 . _ -, and @default is the default log"),
    /// A setting is invalid.
    BadLogSettings = row("bad_log_settings", Usage).http(400).grpc(InvalidArgument)
        .hint("correct the setting; no log takes larger records than the server's --max-record-bytes"),
    /// The number of partitions is out of range.
    BadPartitions = row("bad_partitions", Usage).http(400).grpc(InvalidArgument)
        .hint("choose a number in that range; a change adds partitions, and removes none")
        .command_hint("choose a number in that range; `topics set` adds partitions, and removes none"),
    /// The producer's id, epoch or sequence number, or the idempotency key, is invalid.
    BadProducer = row("bad_producer", Failed).http(400).grpc(InvalidArgument)
        .hint("correct it, or leave it out"),
    /// A request of `topics restore` is malformed, or a log lacks some of its records.
    BadRestore = row("bad_restore", Failed).http(400).grpc(InvalidArgument)
        .hint("begin the restore again"),
    /// The name belongs to a single partition, to the default log or to an internal topic of Kafka.
    BadTopicName = row("bad_topic_name", Usage).http(400).grpc(InvalidArgument)
        .hint("choose another name; one with ~N is that of a log, not of a topic"),
    /// A transactional id is empty, or longer than 255 bytes.
    BadTransaction = row("bad_transaction", Usage).http(400).grpc(InvalidArgument)
        .hint("choose another id"),
    /// The batch exceeds its limit, which docs/reliability.md lists. If the error has no numbers, the request had more
    /// than 100,000 records or more than 500,000 headers.
    BatchTooLarge = row("batch_too_large", Failed).http(413).grpc(InvalidArgument)
        .hint("append the batch in parts"),
    /// A partition of a restored topic exceeds the topic's or the server's limit of age or size, so retention could
    /// remove its records at once. See docs/undo.md#bring-the-topic-back.
    BeyondRetention = row("beyond_retention", Precondition).http(409).grpc(FailedPrecondition)
        .hint("raise the limit with --retain-age or --retain-bytes, which take `unlimited`, or add \
            --accept-loss to accept that the records beyond the limit aren't restored"),
    /// An object in the bucket is missing or damaged. If that object is a pack, the code is `corrupt`.
    BucketDamaged = row("bucket_damaged", Damaged).http(503).grpc(FailedPrecondition)
        .hint("docs/bucket.md says how to set up a bucket, and what to do about each failure"),
    /// The server has no bucket, or must not write to it, for example because it is fenced.
    BucketRejected = row("bucket_rejected", Precondition).http(409).grpc(FailedPrecondition)
        .hint("docs/bucket.md says how to set up a bucket, and what to do about each failure"),
    /// The request needs the bucket, which the server can't use now. Retry.
    BucketUnavailable = row("bucket_unavailable", Failed).http(503).grpc(Unavailable).retry_after(5)
        .hint("retry later; if it lasts, check the server's --bucket, and `proglog bucket status`"),
    /// The server has too many bytes in flight, or too many passwords to check. Retry.
    Busy = row("busy", Failed).http(503).grpc(ResourceExhausted).retry_after(1)
        .hint("retry shortly, with backoff"),
    /// The catalog of logs is damaged. See docs/failures.md#the-catalog-is-damaged.
    CatalogDamaged = row("catalog_damaged", Damaged).http(503).grpc(FailedPrecondition)
        .hint("no record is lost; restore the file from a backup, or stop the server and run `proglog \
            verify`, which says what to do"),
    /// The catalog, which lists logs, cursors and groups, has reached its size limit. See
    /// docs/topics.md#a-full-catalog.
    CatalogFull = row("catalog_full", Precondition).http(409).grpc(FailedPrecondition)
        .hint("delete unused groups, cursors or logs, or start the server with --group-retention"),
    /// This node doesn't have all committed records yet. Retry, preferably on another node.
    CatchingUp = row("catching_up", Failed).http(503).grpc(Unavailable).retry_after(1)
        .hint("use another node, or retry later"),
    /// The server is stopping. Retry.
    Closed = row("closed", Failed).http(503).grpc(Unavailable).retry_after(10)
        .hint("the server is stopping; retry once it runs again"),
    /// Compaction has removed the one record that you asked for. A read of a range, or a stream, continues with the
    /// next record. In a log that was copied from Kafka, the offsets of transaction markers and of aborted records give
    /// this error, too. `read --latest` reports it, with the field `log` instead of `offset`, if delete markers may
    /// have been purged while it was reading. `ReadFrames` returns it with `FAILED_PRECONDITION` if the log is
    /// compacted and the client doesn't set `accepts_compacted`: upgrade the program that makes the backup.
    Compacted = row("compacted", NotInLog).http(410).grpc(NotFound)
        .hint("read a range from this offset on, which begins with the next record"),
    /// The record is damaged on disk, or in the bucket if it was evicted.
    Corrupt = row("corrupt", Damaged).http(500).grpc(DataLoss)
        .hint("the other records can still be read; stop the server and run `proglog verify`, which says what \
            to do, or for an object in a bucket `proglog bucket verify`"),
    /// The cursor is at `actual`, not at `expected`. A missing number means that there is no cursor.
    CursorMismatch = row("cursor_mismatch", Precondition).http(412).grpc(FailedPrecondition)
        .hint("another consumer has changed it: read the cursor, and continue there")
        .command_hint("another reader has changed it; `proglog cursors list` shows where it is"),
    /// The log is damaged. Appends are rejected until it is repaired, but reads work.
    Damaged = row("damaged", Damaged).http(503).grpc(FailedPrecondition)
        .hint("records can still be read; `proglog verify` on the server's directory says what to do, and \
            works while the server runs"),
    /// The disk filled up during a write. Appends are rejected until there is enough free space. See
    /// docs/failures.md#the-disk-is-full.
    DiskFull = row("disk_full", Failed).http(507).grpc(ResourceExhausted)
        .hint("records can still be read; free some space: the server then resumes by itself, or its log says why not"),
    /// The disk has reached `--disk-high`. Appends are rejected until its use has fallen below `--disk-low`. Retry.
    DiskNearlyFull = row("disk_nearly_full", Failed).http(507).grpc(ResourceExhausted).retry_after(5)
        .hint("records can still be read; free some space or inodes, or remove old records: the server then \
            resumes by itself"),
    /// The batch has no records.
    EmptyBatch = row("empty_batch", Failed).http(400).grpc(InvalidArgument)
        .hint("send at least one record"),
    /// A write or sync has failed. Appends are rejected until a restart, but reads work.
    Failed = row("failed", Failed).http(503).grpc(FailedPrecondition)
        .hint("records can still be read; look at the first failure, fix its cause, and restart the server"),
    /// The group has members or an open transaction, whose commit would undo the change. Without `--replace`, `topics
    /// restore` gets this error if a member of any group subscribes to the topic.
    GroupActive = row("group_active", Precondition).http(409).grpc(FailedPrecondition)
        .hint("stop its consumers, and retry; if they are gone for good, reset or delete the group with `force`")
        .command_hint("stop its consumers, which `proglog groups describe NAME` shows; if they are gone for good, \
            `groups reset` and `groups delete` take --force"),
    /// Another process is writing to the log.
    InUse = row("in_use", InUse).http(409).grpc(FailedPrecondition)
        .hint("stop the other writer, or use another directory"),
    /// The server had an internal error. Its own log output has the details.
    Internal = row("internal", Failed).http(500).grpc(Internal)
        .hint("this is a bug in proglog: please report it with the server's log"),
    /// The server had an I/O error. Its own log output has the details.
    Io = row("io", Failed).http(500).grpc(Internal)
        .hint("look at the server's log and at its disk"),
    /// A record for a compacted log has no key, so the whole batch is rejected. Kafka's clients get `INVALID_RECORD`.
    KeyRequired = row("key_required", Failed).http(400).grpc(InvalidArgument)
        .hint("give each record a key, or use a log that isn't compacted"),
    /// A log already has this name.
    LogExists = row("log_exists", Precondition).http(409).grpc(AlreadyExists)
        .hint("use it, or choose another name")
        .command_hint("`proglog logs set NAME` changes its settings"),
    /// The log's directory is missing.
    LogMissing = row("log_missing", Damaged).http(503).grpc(FailedPrecondition)
        .hint("put that directory back; otherwise `proglog verify` on the server's directory says what to do"),
    /// The log isn't the one that the client used before: the request's `log_id` or its tag `previous` doesn't match.
    /// The Rust client also reports this by itself, if it reconnects and finds that the server has different records
    /// than before.
    LogReplaced = row("log_replaced", NotInLog).http(409).grpc(FailedPrecondition)
        .hint("offsets of the deleted log don't apply: start anew with this one"),
    /// A repair has discarded the record.
    Lost = row("lost", NotInLog).http(410).grpc(DataLoss)
        .hint("the records before and after it can be read"),
    /// The cluster has no leader. Retry.
    NoLeader = row("no_leader", Failed).http(503).grpc(Unavailable).retry_after(1)
        .hint("retry shortly; if it lasts, `proglog cluster status` says why"),
    /// No cursor of the log has this name.
    NoSuchCursor = row("no_such_cursor", Precondition).http(404).grpc(NotFound)
        .hint("list the cursors of the log, or set it")
        .command_hint("`proglog cursors list` shows those of the log"),
    /// No consumer group of this name has members or offsets.
    NoSuchGroup = row("no_such_group", Precondition).http(404).grpc(NotFound)
        .hint("list the groups: one exists while it has members or offsets")
        .command_hint("`proglog groups list` shows the groups"),
    /// No log has this name.
    NoSuchLog = row("no_such_log", Precondition).http(404).grpc(NotFound)
        .hint("list the logs, or create it: an append never does")
        .command_hint("`proglog logs list` shows the logs, and `proglog logs create NAME` creates this one"),
    /// The group has no offset in the topic or partition, so there is none to shift or delete.
    NoSuchOffset = row("no_such_offset", Precondition).http(404).grpc(NotFound)
        .hint("describe the group to see its offsets")
        .command_hint("`proglog groups describe NAME` shows its offsets"),
    /// The topic doesn't have the partition that a record or the request names.
    NoSuchPartition = row("no_such_partition", Precondition).http(404).grpc(NotFound)
        .hint("name another partition, or add partitions; an append over HTTP lets the key choose with \
            `partition=key`"),
    /// No topic has this name.
    NoSuchTopic = row("no_such_topic", Precondition).http(404).grpc(NotFound)
        .hint("list the topics, or create it")
        .command_hint("`proglog topics list` shows the topics, and `proglog topics create NAME` creates this one"),
    /// No producer has this transactional id.
    NoSuchTransaction = row("no_such_transaction", Precondition).http(404).grpc(NotFound)
        .hint("`proglog transactions list` shows the open transactions")
        .command_hint("`proglog transactions list` shows the open transactions"),
    /// The batch wasn't appended, because it wouldn't get its expected offset. See docs/retries.md.
    OffsetMismatch = row("offset_mismatch", Precondition).http(412).grpc(FailedPrecondition)
        .hint("read what was appended in the meantime, then retry"),
    /// The record was removed (410, below `lowest`), or doesn't exist yet (416, `next` or above). A reader whose
    /// records retention removes meanwhile gets whole records, and then this error. The path `/` returns 404 instead,
    /// as the Go original does.
    OffsetOutOfRange = row("offset_out_of_range", NotInLog).http(416).grpc(OutOfRange)
        .hint("ask for an offset from `lowest` on and below `next`; an open transaction may hold back later records")
        .command_hint("`proglog info` shows what the log holds"),
    /// The topic's keys were placed by another partitioner. See docs/topics.md.
    PartitionerMismatch = row("partitioner_mismatch", Precondition).http(409).grpc(FailedPrecondition)
        .hint("name that partitioner, over HTTP with the parameter `partitioner`; a partitioner that is named \
            isn't checked"),
    /// The ACL doesn't allow the caller to do this. The message names the action and the object.
    PermissionDenied = row("permission_denied", Failed).http(403).grpc(PermissionDenied)
        .hint("ask the administrator of the server for this permission"),
    /// Another instance of the producer has appended with a higher epoch.
    ProducerFenced = row("producer_fenced", Precondition).http(409).grpc(FailedPrecondition)
        .hint("stop this instance of the producer: a newer one has taken over"),
    /// The log can't tell whether it already has this batch. See docs/retries.md#producers.
    ProducerUnknown = row("producer_unknown", Precondition).http(409).grpc(FailedPrecondition)
        .hint("for a first attempt, start at sequence 0 and send `next` as not-before; for a retry, look at \
            the log first"),
    /// The record exceeds its limit, which docs/reliability.md lists.
    RecordTooLarge = row("record_too_large", Failed).http(413).grpc(InvalidArgument)
        .hint("split the record, or start the server with a greater --max-record-bytes"),
    /// The record has the type that is reserved for the tombstones that `repair` writes.
    ReservedType = row("reserved_type", Failed).http(400).grpc(InvalidArgument)
        .hint("leave the type out, or use another one"),
    /// A restore would fill a disk beyond `--disk-low`, or to within five points of `--disk-high`. See
    /// docs/undo.md#limits-of-topics-restore.
    RestoreTooLarge = row("restore_too_large", Precondition).http(409).grpc(FailedPrecondition)
        .hint("free some disk space, or restore only the newest records with --retain-bytes, and add \
            --accept-loss to accept that the older ones aren't restored"),
    /// The sequence number is neither the next one nor that of a recent batch.
    SequenceOutOfOrder = row("sequence_out_of_order", Precondition).http(409).grpc(FailedPrecondition)
        .hint("send the batches in order, or start at sequence 0 with a higher epoch"),
    /// The idempotency key or sequence number was already used for different records.
    SequenceReused = row("sequence_reused", Precondition).http(422).grpc(FailedPrecondition)
        .hint("use a new key or the next sequence for new records"),
    /// The log is being recovered, or the node is waiting for its cluster. gRPC's health check says `NOT_SERVING`
    /// meanwhile. Retry.
    Starting = row("starting", Failed).http(503).grpc(Unavailable).retry_after(1)
        .hint("retry shortly"),
    /// This node has failed or was removed, or its disk is stalled or full. Use another node.
    TakesNoPart = row("takes_no_part", Failed).http(503).grpc(Unavailable)
        .hint("use another node; `proglog cluster status` says what this one needs"),
    /// The record's time is further in the future than `--max-timestamp-ahead` or the topic's own limit allows.
    TimestampAhead = row("timestamp_ahead", Failed).http(400).grpc(InvalidArgument)
        .hint("leave the timestamp out, correct the clock that it comes from, or raise the limit: the topic's \
            message.timestamp.after.max.ms if it has one, or else --max-timestamp-ahead"),
    /// The server has as many named logs as `--max-logs` allows.
    TooManyLogs = row("too_many_logs", Precondition).http(409).grpc(FailedPrecondition)
        .hint("delete a log, or start the server with a greater --max-logs"),
    /// The new partitions would exceed the limit on the number of logs.
    TooManyPartitions = row("too_many_partitions", Precondition).http(409).grpc(FailedPrecondition)
        .hint("ask for fewer, delete a topic, or start the server with a greater --max-logs"),
    /// The server has too many transactional ids, or a log remembers too many aborted transactions. Try again later.
    TooManyTransactions = row("too_many_transactions", Precondition).http(409).grpc(FailedPrecondition)
        .hint("reuse ids, or lower --transaction-max-timeout, after which an idle id can be removed"),
    /// `topics restore --replace` hasn't caught up with the topic's producers, and has left the topic as it is.
    TopicBusy = row("topic_busy", Precondition).http(409).grpc(FailedPrecondition)
        .hint("stop the topic's producers, and repeat the restore"),
    /// A topic already has this name. `topics restore` needs `--replace` then.
    TopicExists = row("topic_exists", Precondition).http(409).grpc(AlreadyExists)
        .hint("use it, change it, or choose another name")
        .command_hint("`proglog topics set NAME` changes its partitions and settings"),
    /// The topic lacks a partition, but has partitions with higher numbers. See docs/topics.md#holes.
    TopicHasHole = row("topic_has_hole", Precondition).http(409).grpc(FailedPrecondition)
        .hint("create the missing partition's log, or delete the logs behind it, or the topic"),
    /// `topics restore --replace` pauses the topic's appends for up to three seconds. Retry. Kafka's clients get
    /// `NOT_LEADER_OR_FOLLOWER`.
    TopicPaused = row("topic_paused", Failed).http(503).grpc(Unavailable).retry_after(1)
        .hint("retry shortly"),
    /// The topic can't be deleted, or gain or lose a partition, until `topics restore --replace` has finished, or
    /// `--cancel` has ended it. Kafka's clients get `POLICY_VIOLATION`.
    TopicReplacing = row("topic_replacing", Precondition).http(409).grpc(FailedPrecondition)
        .hint("wait for `proglog topics restore`; if it was interrupted, repeat it, or run it with --cancel"),
    /// With `--registry`, only the server appends to `_schemas`. Kafka's clients get `INVALID_TOPIC_EXCEPTION`. See
    /// docs/registry.md.
    TopicReserved = row("topic_reserved", Precondition).http(409).grpc(FailedPrecondition)
        .hint("register schemas over HTTP; to run another registry, start all nodes without --registry"),
    /// The topic's restore is unfinished. Kafka's clients get `UNKNOWN_TOPIC_OR_PARTITION`. See docs/undo.md.
    TopicRestoring = row("topic_restoring", Precondition).http(409).grpc(FailedPrecondition)
        .hint("wait for `proglog topics restore`; if it was interrupted, repeat it, or run it with --cancel"),
    /// The transactional id has no open transaction to abort.
    TransactionNotOpen = row("transaction_not_open", Precondition).http(409).grpc(FailedPrecondition)
        .hint("`proglog transactions list` shows the open transactions")
        .command_hint("`proglog transactions list` shows the open transactions"),
    /// The log has an open transaction. Wait for its end, or abort it with `proglog transactions abort`.
    TransactionOpen = row("transaction_open", Precondition).http(409).grpc(FailedPrecondition)
        .hint("wait until it has ended, or abort it: `proglog transactions list` shows the open ones")
        .command_hint("`proglog transactions list` shows the open transactions; wait until they have ended, or end \
            one with `proglog transactions abort ID`"),
    /// The caller needs a valid password, token or client certificate.
    Unauthenticated = row("unauthenticated", Failed).http(401).grpc(Unauthenticated),
    /// The request needs a newer version of proglog on the leader or on all nodes. See docs/upgrading.md.
    UpgradeNeeded = row("upgrade_needed", Precondition).http(409).grpc(FailedPrecondition)
        .hint("upgrade all nodes, and start those that are down: `proglog cluster status` lists them; a \
            server with --compatible-with counts as an old one"),

    // Errors of HTTP requests.

    /// The value of a header is invalid.
    BadHeader = row("bad_header", Failed).http(400)
        .hint("correct the header, or leave it out"),
    /// The value of a parameter is invalid.
    BadParameter = row("bad_parameter", Failed).http(400)
        .hint("see /openapi.json for its valid values"),
    /// The body ended before it was complete.
    BodyBroken = row("body_broken", Failed).http(400)
        .hint("send it again, with the length that its header announces"),
    /// The body exceeds its limit, which the message names.
    BodyTooLarge = row("body_too_large", Failed).http(413)
        .hint("send fewer records at a time; a single longer record needs a greater --max-record-bytes"),
    /// The body took longer to arrive than `--body-timeout`.
    BodyTooSlow = row("body_too_slow", Failed).http(408)
        .hint("retry, and send it without pauses"),
    /// A server without logins doesn't know the request's host name. See docs/security.md#cors-and-dns-rebinding.
    ForeignHost = row("foreign_host", Failed).http(403)
        .hint("use the server's address or localhost, or start the server with --http-name for this name"),
    /// A browser sent the request from another origin. See docs/security.md#cors-and-dns-rebinding.
    ForeignOrigin = row("foreign_origin", Failed).http(403)
        .hint("leave out `Origin` if the client is no browser, or start the server with --http-origin for this page"),
    /// The body is missing, or doesn't match its Content-Type. The message names the line or record.
    MalformedBody = row("malformed_body", Failed).http(400),
    /// The path doesn't support this method. The header `Allow` lists those that it does.
    MethodNotAllowed = row("method_not_allowed", Failed).http(405),
    /// There is nothing at this path.
    NoSuchPath = row("no_such_path", Failed).http(404)
        .hint("/v1/records appends and reads records, /v1/log describes the log, /openapi.json describes all paths"),
    /// The Accept header allows none of the available formats.
    NotAcceptable = row("not_acceptable", Failed).http(406),
    /// The requested range of bytes begins after the end of the value.
    RangeNotSatisfiable = row("range_not_satisfiable", Failed).http(416)
        .hint("ask for a range within the value"),
    /// A query parameter is unknown.
    UnknownParameter = row("unknown_parameter", Failed).http(400)
        .hint("leave out the query"),
    /// The Content-Type, the charset or the Content-Encoding isn't supported.
    UnsupportedMediaType = row("unsupported_media_type", Failed).http(415),

    // Errors of gRPC calls.

    /// A filter is malformed or too large. See docs/search.md.
    BadFilter = row("bad_filter", Failed).grpc(InvalidArgument),
    /// The header `grpc-timeout` is malformed.
    BadTimeout = row("bad_timeout", Failed).grpc(InvalidArgument),
    /// The membership change or leadership transfer was rejected. The message says why.
    ChangeRefused = row("change_refused", Failed).grpc(FailedPrecondition),
    /// The call's deadline has expired. An append may still have succeeded.
    DeadlineExceeded = row("deadline_exceeded", Failed).grpc(DeadlineExceeded),
    /// The message exceeds the limit of this method, which docs/reliability.md lists.
    MessageTooLong = row("message_too_long", Failed).grpc(ResourceExhausted),
    /// A `ChangeCluster` request names no change.
    MissingChange = row("missing_change", Failed).grpc(InvalidArgument),
    /// The request has no record.
    MissingRecord = row("missing_record", Failed).grpc(InvalidArgument),
    /// `ReadFrames` has met records of transactions, and the client doesn't set `accepts_transactions`. Upgrade it.
    NewerFormat = row("newer_format", Failed).grpc(FailedPrecondition),
    /// `GetCluster` was called on a standalone server.
    NoCluster = row("no_cluster", Failed).grpc(FailedPrecondition),
    /// `timestamp_us` doesn't seem to be in microseconds: it would be a time between 1973 and 2100 if it were in
    /// seconds, milliseconds or nanoseconds. The check is skipped if any record of the request has an `offset` or a
    /// `term`, because such records were read from a log and are being copied.
    TimestampUnit = row("timestamp_unit", Failed).grpc(InvalidArgument),
    /// The call has several messages, although its method takes only one.
    TooManyMessages = row("too_many_messages", Failed).grpc(InvalidArgument),
    /// The connection has as many long-lived streams as `--max-streams` allows. Open another channel.
    TooManyStreams = row("too_many_streams", Failed).grpc(ResourceExhausted),
    /// A `GetLog` request asks for the offsets of too many timestamps.
    TooManyTimes = row("too_many_times", Failed).grpc(InvalidArgument),
    /// The message took longer to arrive than `--body-timeout`.
    TooSlow = row("too_slow", Failed).grpc(DeadlineExceeded),

    // Errors of commands and of the library.

    /// The policy file or its model can't be used, or rules can't be exported or imported. The message names the place.
    Acl = row("acl", Usage),
    /// The backup has several copies of the topic. Choose one of those that the hint lists, with `--id`.
    AmbiguousCopy = row("ambiguous_copy", Precondition),
    /// The CA's key can't be read, or other users may read it.
    AuthorityKey = row("authority_key", Failed),
    /// The source has removed records or delete markers that the backup lacks. Begin a new backup, or add
    /// `--accept-loss`.
    BackupGap = row("backup_gap", NotInLog),
    /// The backup has lost records, or begins later than its source. Keep it, and begin a new one. Restoring,
    /// promoting or continuing it needs `--accept-loss`.
    BackupLacksRecords = row("backup_lacks_records", Damaged),
    /// The backup and the source or the live topic have different histories, so nothing was mixed. The hint names the
    /// way on.
    BackupMismatch = row("backup_mismatch", Precondition),
    /// A server's address isn't of the form `HOST:PORT`.
    BadAddress = row("bad_address", Usage)
        .hint("such as localhost:8400"),
    /// The CA's certificate or key is invalid, or they don't belong together.
    BadAuthority = row("bad_authority", Failed),
    /// A line or a file of the input is invalid. The message says which one, and how many records were appended before
    /// it.
    BadInput = row("bad_input", Failed),
    /// `append --rotate` can't limit a backup, a directory with a bucket, or a compacted log. Nothing was read.
    CannotRotate = row("cannot_rotate", Precondition),
    /// The directory belongs to a node of a cluster. Use `--server`.
    ClusterMember = row("cluster_member", Precondition),
    /// The command that `read` runs for each batch has failed. The cursor stays before that batch.
    CommandFailed = row("command_failed", Failed),
    /// Only in the library: a truncation would remove committed records.
    Committed = row("committed", Precondition),
    /// The configuration file or a setting is invalid. The message names the line or the flag.
    Config = row("config", Usage),
    /// A symbolic link on the way to the log leads nowhere. Mount the volume, or mend the link.
    DanglingLink = row("dangling_link", Failed),
    /// The server hasn't responded in time. Check its load, or allow more time.
    Deadline = row("deadline", Failed)
        .hint("check the server's load, or allow more time"),
    /// A restore of a compacted topic could bring deleted keys back. Follow the hint, or accept that with
    /// `--accept-loss`.
    DeletedKeys = row("deleted_keys", Precondition),
    /// A node's Raft log lacks an entry between two others. Replace the node.
    EntryMissing = row("entry_missing", Failed),
    /// Only in the library: an entry can't be appended to a Raft log.
    EntryRefused = row("entry_refused", Failed),
    /// The record has left the disk, and only the server reads it from its bucket. Add `--server`.
    Evicted = row("evicted", NotInLog)
        .command_hint("only the server reads evicted records: add --server HOST:PORT"),
    /// A certificate or a key exists already, so nothing was written. `--force` replaces it.
    Exists = row("exists", Failed),
    /// Kafka's records are copied, but not the offsets of all groups. Check the caller's permissions, and run the copy
    /// again.
    GroupsUnreadable = row("groups_unreadable", Failed),
    /// `cluster forget` has changed nothing, because the node's cluster has formed.
    HasBegun = row("has_begun", Precondition),
    /// A new node needs an empty directory. To keep the records, convert it with `cluster init`.
    HasRecords = row("has_records", Failed),
    /// A backup, a restore or a promotion is unfinished or lacks records, or the source removes records as fast as they
    /// are copied. Follow the hint, which is usually to run the command again.
    IncompleteCopy = row("incomplete_copy", Damaged),
    /// A search has printed its matches, but couldn't look at some records: they are only in a bucket, weren't decoded,
    /// are lost, or were removed meanwhile. The hint says what to do.
    IncompleteSearch = row("incomplete_search", Failed),
    /// A password or a token would be sent to another machine without TLS. Add `--tls-ca`.
    InsecureToken = row("insecure_token", Usage)
        .hint("give the CA of the server's certificate, with --tls-ca on the command line"),
    /// A signal has stopped the command. The message says how far it had come.
    Interrupted = row("interrupted", Interrupted),
    /// Kafka has rejected a request, or its response can't be understood.
    KafkaProtocol = row("kafka_protocol", Failed),
    /// A key for tokens can't be read or used.
    Key = row("key", Usage),
    /// A file with a node's Raft state is missing or damaged. Replace the node.
    MemberDamaged = row("member_damaged", Damaged),
    /// The backup may have missed an abort, so a restore could bring aborted records back. `--accept-loss` accepts
    /// that.
    MissedAborts = row("missed_aborts", Precondition),
    /// The directory has no CA. `proglog certs init` makes one.
    NoAuthority = row("no_authority", Failed),
    /// The server has no metrics for this log, since only its first 1,000 logs have them. Use `top --server`.
    NoMetrics = row("no_metrics", Failed),
    /// The log has used its highest offset. Begin a new log.
    NoOffsetsLeft = row("no_offsets_left", Failed),
    /// No copy in the backup has the `--id`. Leave the flag out to list the copies.
    NoSuchCopy = row("no_such_copy", Precondition),
    /// Only in the library: a Raft log doesn't have this entry.
    NoSuchEntry = row("no_such_entry", Failed),
    /// None of the rules to remove is stored. `proglog acl list` shows those that are.
    NoSuchRule = row("no_such_rule", Failed),
    /// No segment begins at this offset.
    NoSuchSegment = row("no_such_segment", NotInLog),
    /// The user doesn't exist. `proglog users list` shows those that do.
    NoSuchUser = row("no_such_user", Failed),
    /// The log's path leads to a file. Give `--dir` the directory that holds the segments.
    NotADirectory = row("not_a_directory", Failed),
    /// The directory belongs to no cluster.
    NotAMember = row("not_a_member", Failed),
    /// A restore needs a new or empty directory. Move the old files aside.
    NotEmpty = row("not_empty", Precondition),
    /// `backup --final` has found that Kafka is still in use. Stop the clients that the message names, and repeat it.
    NotFinal = row("not_final", Precondition),
    /// These records weren't sent, because an earlier append has failed. Append them again.
    NotSent = row("not_sent", Failed)
        .hint("fix the earlier failure, then append the rest again"),
    /// The connection was lost after the request was sent, so it may have succeeded. Look at the log before you repeat
    /// it.
    OutcomeUnknown = row("outcome_unknown", Failed)
        .hint("read the end of the log before appending again; an append with an expected offset is safe to retry"),
    /// A thread has panicked while it wrote to the log, which is a bug. Open the log again.
    Panicked = row("panicked", Failed),
    /// A password is missing or invalid, or its file can't be used.
    Password = row("password", Usage),
    /// The directory was promoted, so no backup can continue it. Once it has changed, it can't be promoted again
    /// either.
    Promoted = row("promoted", Precondition),
    /// The server's response can't be understood. Check that the address is that of the right interface.
    Protocol = row("protocol", Failed)
        .hint("check that the address is that of proglog's gRPC interface"),
    /// The server has rejected a request of `bench`.
    Refused = row("refused", Failed),
    /// The source has lost its first records, so the new backup lacks them. Keep your older backups, and follow the
    /// hint.
    SourceLacksRecords = row("source_lacks_records", Damaged),
    /// The bucket has later records of the topic than the state that `--at` has chosen. Give the time that the hint
    /// names, or add `--accept-loss`.
    StateTooEarly = row("state_too_early", Precondition),
    /// The state that `--at` has chosen is from after the mistake. Give an earlier time.
    StateTooLate = row("state_too_late", Precondition),
    /// A certificate or a key for TLS can't be read or used.
    Tls = row("tls", Usage),
    /// A token or its file is invalid.
    Token = row("token", Failed),
    /// The server can't be reached. Check its address, and whether it needs TLS or a client certificate.
    Unavailable = row("unavailable", Failed)
        .hint("check that the server runs and listens there for gRPC, and whether it requires TLS, or a \
            client certificate (--client-cert on the command line)"),
    /// The live topic has records that no copy has, so deleting it would lose them. Restore with `--replace`, or back
    /// it up again.
    UncopiedRecords = row("uncopied_records", Precondition),
    /// The directory is a backup or a restored copy, so nothing may serve it or append to it. Run `promote` on a
    /// restored copy. Restore a backup into a new directory first, unless it is to take over.
    UnpromotedCopy = row("unpromoted_copy", Precondition),
    /// Kafka has a group that proglog can't store. The message says why.
    UnstorableGroup = row("unstorable_group", Precondition),
    /// Kafka has a record that proglog can't store unchanged, so the copy of its partition stops there. The message
    /// says why.
    UnstorableRecord = row("unstorable_record", Failed),
    /// The command line or a variable is wrong. Nothing was done.
    Usage = row("usage", Usage),
    /// The users file can't be read, used or written.
    Users = row("users", Usage),
}
