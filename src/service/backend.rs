//! What the `Logs` service needs of a standalone server or of a cluster node.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::backlog::Backlogs;
use super::broker_state::BrokerWatch;
use super::bucket::served::{BucketAction, ServedBucket};
use super::log_copy::{LogCopy, Reply};
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::copies::restore::RestoreStep;
use crate::log::directory::open_logs::LogFiles;
use crate::log::{
    Catalog, Change, CursorStatus, FileFault, Log, LogEntry, LogError, LogId, LogName, LogSettings,
    Offset, PackOptions, PackStatus, Packed, PassControl, ProducerEpoch, Release, SegmentSize,
    StoredFeature, TopicChange, TransactionChange,
};
use crate::service::health::Wait;
use crate::service::{
    BrokerInfo, ClusterChange, ClusterInfo, Meter, RetainedLog, Retention, ServiceError,
    TransactionCoordinator,
};
use crate::text::bucket_status::BucketStatus;
use crate::wire::peers::ProducersResponse;
use crate::wire::v1::{RestoreDisk, ServerHealth};

/// A log by name and id, so that a request never reaches one that was created again.
pub(crate) type LogRef = (LogName, LogId);

/// A way to commit: directly to a directory, or through Raft. The defaults are those of a standalone server.
pub(crate) trait Backend: Send + Sync {
    fn table(&self) -> Arc<dyn LogTable>;

    fn coordinator(&self) -> &Arc<TransactionCoordinator>;

    fn limits(&self) -> Limits;

    /// The retention of logs without settings of their own.
    fn default_retention(&self) -> Retention;

    /// How long delete markers stay in logs without a setting of their own.
    fn default_retain_deletes(&self) -> Option<Duration>;

    /// Whether other servers create and delete logs, too, so that the cached catalog may name the wrong ones.
    fn is_replicated(&self) -> bool {
        false
    }

    /// The catalog in memory, whose cursors may be stale; `None` if it is damaged. Never waits.
    fn cached_catalog(&self) -> Option<Arc<Catalog>>;

    /// Whether the catalog in memory is the durable one, so that a change which repeats it needs no write.
    fn is_catalog_durable(&self) -> bool {
        true
    }

    /// Waits until this server knows all that was acknowledged before the call, and returns the catalog.
    fn read_barrier(&self) -> Reply<'_, Arc<Catalog>>;

    /// A log of the catalog, which submits batches and trims in this backend's way.
    fn log(self: Arc<Self>, name: &LogName, id: LogId) -> Reply<'_, Arc<dyn LogCopy>>;

    /// Applies a change durably, and returns the cursors that it has set. None may point beyond the end of its log.
    fn commit(&self, change: Change) -> Reply<'_, Vec<CursorStatus>>;

    /// Applies a change of a topic durably, to all of its logs or to none.
    fn change_topic(&self, change: TopicChange) -> Reply<'_, ()>;

    /// Applies a change of rules or users durably, and returns an outcome for each of its entries.
    fn commit_access(&self, change: AccessChange) -> Reply<'_, Vec<AccessOutcome>>;

    /// Takes one step of a restore. A chunk may not be durable before its log is published.
    fn restore(&self, step: RestoreStep) -> Reply<'_, ()>;

    /// The disks that a restore has to fit on, as far as they are known.
    fn restore_disks(&self) -> Reply<'_, Vec<RestoreDisk>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// The Kafka connections that have appended to these topics, if another server leads. `None` if this one does.
    fn producers_at_leader<'a>(
        &'a self,
        _topics: &'a [LogName],
    ) -> Reply<'a, Option<ProducersResponse>> {
        Box::pin(async { Ok(None) })
    }

    /// Stores a group, or cursors, which may point beyond their logs. Fails with `no_leader` unless this server still
    /// leads in `term`, so a deposed coordinator never overwrites what its successor has stored.
    fn commit_as_leader(&self, term: u64, change: Change) -> Reply<'_, ()>;

    /// Applies a change of a transactional id durably, shows it to this server's readers, and returns the id's producer
    /// after it. With a `term`, it fails with `no_leader` unless this server still leads in that term. Without one, it
    /// is routed to the leader.
    fn change_transaction(
        &self,
        term: Option<u64>,
        id: String,
        change: TransactionChange,
    ) -> Reply<'_, Option<ProducerEpoch>>;

    /// Makes the records before `offset` durable, so that no power cut leaves a cursor there beyond the end of its log.
    fn sync_before<'a>(&'a self, name: &'a LogName, id: LogId, offset: Offset) -> Reply<'a, ()>;

    /// Raises a log's start offset to `before` durably, as far as holds and open transactions allow, and returns the
    /// new one. Needs this server to lead.
    fn delete_records<'a>(&'a self, log: &'a LogRef, before: Offset) -> Reply<'a, Offset>;

    /// Evicts the segments that lie wholly below an offset, whatever cursors hold. The catalog gets the log's start
    /// first. Fails with `no_leader` unless this server still leads in `term`.
    fn evict<'a>(&'a self, term: u64, log: &'a LogRef, before: Offset) -> Reply<'a, ()>;

    /// The usage of the fullest disk among the voters, in percent. Never waits.
    fn disk_percent(&self) -> Option<u8>;

    /// Whether appends are rejected because disks are nearly full. Never waits.
    fn rejects_appends(&self) -> bool {
        self.table().lacks_space()
    }

    /// Passes an operator's request to the writer of the bucket.
    fn ask_bucket(&self, action: BucketAction) -> Reply<'_, BucketStatus>;

    /// Runs disk I/O on a thread that may block.
    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Reply<'_, ()>;

    /// Counts work on the disk as a client's wait, until the result is dropped.
    fn begin_wait(&self) -> Option<Wait> {
        None
    }

    /// The term in which this server leads, as far as it knows. Never waits.
    fn leading_term(&self) -> Option<u64> {
        Some(0)
    }

    /// Notifies of later changes, such as the end of that term.
    fn watch_state(&self) -> BrokerWatch {
        BrokerWatch::default()
    }

    /// The term in which this server follows a leader that it hears from. Never waits.
    fn following_term(&self) -> Option<u64> {
        None
    }

    /// What the nodes of the cluster have last reported about their health. Never waits.
    fn health_of_nodes(&self) -> Vec<ServerHealth> {
        Vec::new()
    }

    /// Why clients should fail over. That is so while the default log rejects appends. A named log's trouble is no
    /// reason, since the others still work. A node may have other reasons, and ignore a transient rejection that
    /// requests wait out. Never waits.
    fn unready(&self) -> Option<ServiceError>;

    /// Waits until the server is ready, or else until it isn't.
    fn wait_for_readiness(&self, is_ready: bool) -> BoxFuture<'_, ()>;

    /// The cluster, as this node knows it; `None` if the server is standalone. Never waits.
    fn cluster(&self) -> Option<ClusterInfo> {
        None
    }

    /// Changes the membership or the leader, and returns once that is done. The error says why it can't be done.
    fn change_cluster(&self, _change: ClusterChange) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Err("the log isn't replicated: only this server has it".to_owned()) })
    }

    /// The id and the nodes of the cluster.
    fn brokers(&self) -> Option<(u64, Vec<BrokerInfo>)> {
        None
    }
}

/// The limits of a server that requests are checked against.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) max_record_bytes: u64,
    pub(crate) max_logs: u64,
    pub(crate) hold_bytes: u64,
}

/// This server's copies of the logs. Its methods may block. Unlike a [`Backend`] it owns no thread, so background
/// threads can hold it.
pub(crate) trait LogTable: Send + Sync {
    /// The catalog with all logs of this server, but maybe with old cursors.
    fn catalog(&self) -> Result<Arc<Catalog>, LogError>;

    /// The catalog with the cursors that other processes have set, too.
    fn refresh_catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.catalog()
    }

    /// Like [`LogTable::catalog`], but never with only a part of a change of a topic.
    fn whole_catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.catalog()
    }

    /// Fails with `no_such_log` if the log has just been deleted.
    fn log(&self, entry: &LogEntry) -> Result<Box<dyn ServedLog + '_>, LogError>;

    /// Checks the files that the next start needs, apart from the segments of the logs. Writes those anew whose content
    /// is in memory, and returns the damage that remains. `on_read` may wait or cancel after each read of the WAL.
    fn scrub_files(
        &self,
        on_read: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Vec<FileFault>, LogError>;

    /// Returns the `ids` of the logs that a user has deleted, as far as this server has recorded that.
    fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, LogError>;

    /// The offsets that a standalone log has lost at its start since it was opened, as far as its directory shows that.
    fn newly_lost_start(&self, _entry: &LogEntry, _log: &dyn ServedLog) -> Option<Range<Offset>> {
        None
    }

    /// The server's bucket, if it runs with one. Never blocks.
    fn bucket(&self) -> Option<&Arc<ServedBucket>>;

    /// This server's `--compatible-with`.
    fn compatible_with(&self) -> Option<Release>;

    /// Whether data may be written that needs this release. It may not while this server or another member of its
    /// cluster stays compatible with an older release, or while a member may run one. Never blocks.
    fn may_write_formats_of(&self, release: Release) -> bool {
        self.compatible_with().is_none_or(|older| release <= older)
    }

    /// Whether a feature has no gate, or its gate is open.
    fn may_store(&self, feature: StoredFeature) -> bool {
        feature.gate().is_none_or(|gate| self.may_write_formats_of(gate.since))
    }

    /// The number of named logs whose files are open.
    fn n_open(&self) -> usize;

    /// The memory that the producer tables take.
    fn producer_table_bytes(&self) -> u64;

    /// Whether appends are accepted, unless their log has a problem of its own.
    fn accepts_appends(&self) -> bool;

    /// Whether this server's own disk is too full for more records. A node without a leader never says so.
    fn lacks_space(&self) -> bool;

    /// The free space below which appends are rejected, even if the watermarks would allow them.
    fn min_free_bytes(&self) -> u64 {
        0
    }

    /// Whether logs without a setting of their own are compressed.
    fn compresses(&self) -> bool;

    /// Whether any member of the cluster compresses those logs. For a log with a size limit, all members then do so, or
    /// the limit would depend on who leads. Never blocks.
    fn does_any_member_compress(&self) -> bool {
        self.compresses()
    }

    /// Whether every member has reported its `--compress`. Never blocks.
    fn is_compression_known(&self) -> bool {
        true
    }

    /// The size limit of logs without a setting of their own.
    fn default_size_limit(&self) -> Option<u64>;

    /// The segment size that is configured for a log with these settings. A size limit may make it roll earlier.
    fn segment_bytes(&self, settings: &LogSettings) -> u64;

    fn backlogs(&self) -> &Backlogs;

    /// See [`Backend::leading_term`]. Only the leader decides which segments are removed.
    fn leading_term(&self) -> Option<u64>;

    /// Whether no log had any record when this term began. A standalone server's term begins at its start.
    fn was_empty_in(&self, term: u64) -> bool;

    /// Like [`Backend::commit_as_leader`], but blocks.
    fn commit_as_leader(&self, term: u64, change: Change) -> Result<(), ServiceError>;
}

/// This server's copy of one log, open or not.
pub(crate) trait ServedLog: RetainedLog + Sync {
    /// The offsets that the disk or the bucket holds, including deleted records and those behind an open transaction.
    fn offsets(&self) -> Range<Offset>;

    /// The log start offset, as clients see it: the first of those offsets that isn't deleted.
    fn log_start(&self) -> Offset;

    /// The first offset on the disk. Eviction raises it above the log start offset, and DeleteRecords leaves it below.
    fn first_local(&self) -> Offset;

    /// Where the oldest open transaction begins, or else the end.
    fn stable_offset(&self) -> Offset;

    fn meter(&self) -> Meter;

    /// The log's files, which know what their stores have to begin with.
    fn files(&self) -> &LogFiles;

    /// Why this log rejects appends while others accept them.
    fn problem(&self) -> Option<ServiceError>;

    /// The offsets that a standalone log has lost before its oldest segment.
    fn lost_start(&self) -> Option<Range<Offset>> {
        None
    }

    /// What is packed, and what is left to pack. Reads the files of a closed log.
    fn pack_status(&self) -> Result<PackStatus, LogError>;

    /// See [`Log::segment_sizes`]. Reads the files of a closed log.
    fn segment_sizes(&self) -> Result<Vec<SegmentSize>, LogError>;

    /// Whether a peer's repair has asked for a compaction of this log since the last call.
    fn take_compaction_request(&self) -> bool {
        false
    }

    /// Seals the active segment for a pass.
    fn seal_to_pack(&self) -> Result<(), LogError> {
        self.seal()
    }

    /// The offset up to which sealed segments may be rewritten without another checkpoint.
    fn pass_limit(&self) -> Offset {
        Offset(u64::MAX)
    }

    /// Makes durable what a pass with these options relies on, and returns the offset up to which it may rewrite sealed
    /// segments. On a node that may fall short of `options.before`, unless `may_checkpoint` is set. A checkpoint
    /// clears that flag.
    fn prepare_pass(
        &self,
        options: &PackOptions,
        may_checkpoint: &mut bool,
    ) -> Result<Offset, LogError>;

    /// Calls `work` with the open log, which isn't closed meanwhile.
    fn with_files(
        &self,
        work: &mut dyn FnMut(&Log) -> Result<(), LogError>,
    ) -> Result<(), LogError>;

    /// Runs a pass on the `files` of [`ServedLog::with_files`].
    fn pack(
        &self,
        files: &Log,
        options: &PackOptions,
        control: &mut dyn PassControl,
    ) -> Result<Packed, LogError> {
        files.run_pass(options, control)
    }

    /// Whether a pass has to stop, because the log is to be closed, reconfigured or deleted.
    fn is_pass_in_the_way(&self) -> bool;
}
