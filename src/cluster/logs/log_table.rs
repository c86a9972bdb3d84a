//! A node's copies of the logs, for lists, metrics and retention. The leader chooses the segments to remove by its own,
//! and replicates the new lowest offset.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::cluster::health::monitor::Health;
use crate::cluster::member::local_member::Member;
use crate::cluster::runtime::machine::{may_sleep, now_us};
use crate::locks::Mutex;
use crate::log::directory::open_logs::LogFiles;
use crate::log::node::replica::{AppliedLog, Replica};
use crate::log::{
    Catalog, CatalogError, Change, FileFault, Log, LogEntry, LogError, LogId, LogName, LogSettings,
    Offset, PackOptions, PackStatus, Packed, PassControl, Release, RemovalKind, SegmentInfo,
    SegmentSize,
};
use crate::service::{
    Backlogs, LogTable, Meter, RetainedLog, ServedBucket, ServedLog, ServiceError,
    timestamps_of_open,
};

pub(super) struct NodeLogs {
    member: Member,
    health: watch::Receiver<Health>,
    runtime: Handle,
    bucket: Option<Arc<ServedBucket>>,
    backlogs: Backlogs,
    default_meter: Meter,
    /// The meters of the named logs that have been used.
    meters: Mutex<BTreeMap<LogId, Meter>>,
}

impl NodeLogs {
    pub(super) fn new(
        member: Member,
        health: watch::Receiver<Health>,
        meter: Meter,
        bucket: Option<Arc<ServedBucket>>,
    ) -> NodeLogs {
        NodeLogs {
            member,
            health,
            runtime: Handle::current(),
            bucket,
            backlogs: Backlogs::default(),
            default_meter: meter,
            meters: Mutex::default(),
        }
    }

    fn replica(&self) -> &Replica {
        self.member.consensus.replica()
    }

    /// The `--compress` of each other member. It is unknown until the member gossips.
    fn compress_flags_of_peers(&self) -> Vec<Option<bool>> {
        let flag_of = |id| self.member.links.peer_table.gossip(id)?.retention?.compress;
        self.member.others().map(|other| flag_of(other.id)).collect()
    }

    /// Blocks until a request has its result. A simulation can't block, so there the response is lost.
    fn wait_for<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, ServiceError>> + Send + 'static,
    ) -> Result<T, ServiceError> {
        if may_sleep() {
            return self.runtime.block_on(request);
        }
        self.runtime.spawn(request);
        Err(ServiceError::answer_lost())
    }

    pub(super) fn applied(&self, name: &LogName, id: LogId) -> Result<Arc<AppliedLog>, LogError> {
        let missing = || CatalogError::NoSuchLog { name: name.to_string() };
        Ok(self.replica().log(id).ok_or_else(missing)?)
    }

    pub(super) fn meter(&self, id: LogId) -> Meter {
        if id == LogId::default() {
            return self.default_meter.clone();
        }
        let mut meters = self.meters.lock();
        if !meters.contains_key(&id) && meters.len() as u64 > 2 * self.replica().catalog().n_named()
        {
            meters.retain(|id, _| self.replica().log(*id).is_some());
        }
        meters.entry(id).or_insert_with(|| self.default_meter.for_named_log()).clone()
    }
}

impl LogTable for NodeLogs {
    fn catalog(&self) -> Result<Arc<Catalog>, LogError> {
        Ok(self.replica().catalog())
    }

    fn whole_catalog(&self) -> Result<Arc<Catalog>, LogError> {
        Ok(self.replica().whole_catalog())
    }

    fn log(&self, entry: &LogEntry) -> Result<Box<dyn ServedLog + '_>, LogError> {
        Ok(Box::new(NodeLog { table: self, log: self.applied(&entry.name, entry.id)? }))
    }

    fn scrub_files(
        &self,
        on_read: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Vec<FileFault>, LogError> {
        self.replica().scrub(on_read)
    }

    fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, LogError> {
        self.replica().deleted_among(ids)
    }

    fn bucket(&self) -> Option<&Arc<ServedBucket>> {
        self.bucket.as_ref()
    }

    fn compatible_with(&self) -> Option<Release> {
        self.member.links.peer_table.compatible_with
    }

    fn may_write_formats_of(&self, release: Release) -> bool {
        let consensus = &self.member.consensus;
        let members = consensus.status().members;
        // A node that has just joined isn't among the members that it knows.
        let mut ids = members.iter().map(|member| member.id).chain([consensus.id()]);
        ids.all(|id| consensus.speaks(id, release.protocol()))
    }

    fn n_open(&self) -> usize {
        self.replica().n_open()
    }

    fn producer_table_bytes(&self) -> u64 {
        self.replica().producer_budget().used_bytes()
    }

    fn accepts_appends(&self) -> bool {
        self.health.borrow().rejection.is_none()
    }

    fn lacks_space(&self) -> bool {
        let Member { disk, consensus, .. } = &self.member;
        (disk.rejection().is_some() || disk.is_out_of_space()) && consensus.leader().is_some()
    }

    fn min_free_bytes(&self) -> u64 {
        self.member.disk.min_free_bytes()
    }

    fn compresses(&self) -> bool {
        self.replica().compresses()
    }

    fn does_any_member_compress(&self) -> bool {
        self.compresses() || self.compress_flags_of_peers().contains(&Some(true))
    }

    fn is_compression_known(&self) -> bool {
        !self.compress_flags_of_peers().contains(&None)
    }

    fn default_size_limit(&self) -> Option<u64> {
        self.replica().size_limit()
    }

    fn segment_bytes(&self, settings: &LogSettings) -> u64 {
        self.replica().segment_bytes(settings)
    }

    fn backlogs(&self) -> &Backlogs {
        &self.backlogs
    }

    fn leading_term(&self) -> Option<u64> {
        self.member.consensus.leading_term()
    }

    fn was_empty_in(&self, term: u64) -> bool {
        self.replica().was_empty_in(term)
    }

    fn commit_as_leader(&self, term: u64, change: Change) -> Result<(), ServiceError> {
        let member = self.member.clone();
        self.wait_for(async move { member.commit_as_leader(term, change).await })
    }
}

struct NodeLog<'a> {
    table: &'a NodeLogs,
    log: Arc<AppliedLog>,
}

impl ServedLog for NodeLog<'_> {
    fn offsets(&self) -> Range<Offset> {
        let extent = self.log.extent();
        self.table.replica().first_retained(&self.log.name, extent.first_local)
            ..extent.append_offset
    }

    fn log_start(&self) -> Offset {
        self.table.replica().log_start(&self.log)
    }

    fn first_local(&self) -> Offset {
        self.log.extent().first_local
    }

    fn stable_offset(&self) -> Offset {
        self.log.stable_offset()
    }

    fn meter(&self) -> Meter {
        self.table.meter(self.log.id)
    }

    fn files(&self) -> &LogFiles {
        AppliedLog::as_ref(&self.log)
    }

    /// A node fails as a whole, never in one log.
    fn problem(&self) -> Option<ServiceError> {
        None
    }

    fn pack_status(&self) -> Result<PackStatus, LogError> {
        self.table.replica().with_log(&self.log, |log| Ok(log.pack_status()))
    }

    fn segment_sizes(&self) -> Result<Vec<SegmentSize>, LogError> {
        self.table.replica().with_log(&self.log, |log| Ok(log.segment_sizes()))
    }

    fn take_compaction_request(&self) -> bool {
        self.log.take_compaction_request()
    }

    fn pass_limit(&self) -> Offset {
        self.table.replica().pass_limit(&self.log)
    }

    fn prepare_pass(
        &self,
        options: &PackOptions,
        may_checkpoint: &mut bool,
    ) -> Result<Offset, LogError> {
        let replica = self.table.replica();
        let covered = replica.prepare_pass(&self.log, options.before, may_checkpoint, now_us())?;
        match options.compact {
            true => replica.prepare_compaction(&self.log, covered, may_checkpoint, now_us()),
            false => Ok(covered),
        }
    }

    fn pack(
        &self,
        files: &Log,
        options: &PackOptions,
        control: &mut dyn PassControl,
    ) -> Result<Packed, LogError> {
        let replica = self.table.replica();
        let packed = replica.pack((&self.log, files), options, now_us(), control);
        packed.inspect_err(|error| replica.note_damage(&self.log, error))
    }

    fn with_files(
        &self,
        work: &mut dyn FnMut(&Log) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        self.table.replica().with_log(&self.log, work)
    }

    fn is_pass_in_the_way(&self) -> bool {
        AsRef::<LogFiles>::as_ref(&*self.log).lock.has_writer()
    }
}

impl RetainedLog for NodeLog<'_> {
    fn segments(&self) -> Vec<SegmentInfo> {
        self.log.segments()
    }

    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError> {
        let read = |log: &Log| timestamps_of_open(log, offsets);
        self.table.replica().with_log(&self.log, read)
    }

    fn seal(&self) -> Result<(), LogError> {
        self.table.replica().seal(&self.log)
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        let log = (self.log.name.clone(), self.log.id);
        let member = self.table.member.clone();
        let removal =
            async move { member.truncate_before(log, RemovalKind::Retention, offset).await };
        let lowest = self.table.wait_for(removal);
        // An error without a cause means that the outcome is unknown, as after a change of the leader.
        lowest.map_err(|error| error.cause().cloned().unwrap_or(LogError::NoLeader))
    }
}
