//! The packer: one thread that compresses and compacts the sealed segments of all logs of a server, one log at a time.
//! `schedule` decides what is due, and `run` runs one pass. `log/packing` explains the pass itself.
//! A size limit can make a pass due at once. The same thread merges the small packs of restored logs, and completes the
//! logs' time indexes.
//!
//! Four things decide which records a log keeps and how much disk it takes: the packer, retention, the disk watermarks
//! and holding cursors. They act concurrently, so each pair of them has rules. `tests/engine/packer_pairs.rs` tests
//! each pair, and `tests/system/disks/compaction.py` tests the pairs that involve the watermarks on a real, small disk.
//!
//! The packer and retention:
//! - A size limit must not remove records that would fit once they are packed. So the records that wait for a pass don't
//!   count, and a log above its limit is packed at once. `retention/size.rs` has the whole rule.
//! - Retention may remove the inputs of a running pass. The pass then starts again with the remaining segments.
//! - A pass leaves out the records that a cluster has truncated.
//! - Retention removes only whole packs, so a pass merges segments only up to a small part of the log's limits.
//!
//! The packer and the watermarks:
//! - The temporary file of a pass doesn't count towards the watermarks.
//! - While appends are accepted, a pass leaves some free space for them. If it can't, it fails and is retried.
//! - While appends are rejected for lack of space, the packer doesn't wait for [`Packing::delay`]. It compacts the log
//!   at once, if the new packs fit.
//!
//! The packer and holds:
//! - A pass keeps the records from a holding cursor on, up to `hold_bytes` of them.
//! - A pass starts again if a hold is added or moved back while it runs, or if the log's settings change.
//! - If a hold or the minimum lag has protected records from a pass, another pass compacts them once they are released.
//!
//! The packer and open transactions:
//! - Compaction stays below the stable offset. The records from there on count as held, so another pass compacts them
//!   once their transactions have ended. Compression doesn't wait.
//!
//! The packer and the bucket:
//! - No compaction begins while a cut or the new copy of a compacted log is being uploaded, unless the disk is full.
//!
//! The other pairs:
//! - Retention continues on a full disk, and removes more only from an uncompacted log whose pass fails there.
//! - Retention keeps the segments from a holding cursor on, up to `hold_bytes` of them.
//! - A full disk doesn't override a hold. Cursors can still be moved and deleted, which frees the space.
//!
//! A cluster node has one more rule. After a crash, it resets its logs to its last checkpoint, and applies the later
//! commands from its WAL again. A pack can't be reset like that, so a pass takes only segments that a checkpoint
//! covers. If newer segments are due, the packer first asks the node for a new checkpoint.

mod keep_from;
mod run;
mod schedule;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::run::PassRun;
use self::schedule::{PackerStep, Policy, Schedule, Shape, Situation};
use super::backend::{LogTable, ServedLog};
use super::bucket::retention::WholeLog;
use crate::error::StableCode;
use crate::log::{
    Catalog, CatalogError, Change, DEFAULT_COMPACT_MEMORY_BYTES, LogEntry, LogError, LogId,
    LogName, LogSettings, MAX_ACTIVE_BYTES, MAX_SMALL_SEGMENTS, MIN_TIME_INDEXED_BYTES, Offset,
    PackOptions, PackStatus, SegmentInfo, StoredFeature, Waiting, max_segment_bytes, share,
};
use crate::retention::enforcer::RetainedLog;
use crate::service::{Background, DiskUse, TemporaryBytes};
use crate::telemetry::PackFigures;
use run::{may_pack, with_low_priority};
use schedule::LowerLimit;

pub(super) use self::keep_from::KeepFrom;
pub(crate) use self::keep_from::compactable_to;
pub(crate) use self::keep_from::of_pass as limit_of_compaction;
pub(crate) use self::run::lacks_space;
pub(crate) use self::run::{bytes_to_free_for_pack, free_bytes_for_pack};

/// The pause between two checks of all logs.
const TICK: Duration = Duration::from_secs(1);

/// Limits how often passes make a cluster node take a checkpoint, which is costly because it syncs all logs that were
/// written. After such a checkpoint has finished, the packer pauses before it asks for another. The pause is this many
/// times as long as the checkpoint took, but at least one [`TICK`]. All passes that become due during the pause share
/// the next checkpoint.
const CHECKPOINT_PAUSE_FACTOR: u32 = 10;

/// For how many ticks the first pass of a log with a size limit waits for the leader to store the baselines. Before
/// that, its new packs would hide that an older version has packed those records. The wait is bounded, since
/// a leader may never store them.
const MAX_TICKS_FOR_BASELINES: u32 = 3;

/// How a server packs its logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packing {
    /// Whether to compress the default log, and the named logs that have no setting of their own. Default false.
    pub compress: bool,
    /// How long delete markers stay in compacted logs that have no setting of their own. By default they stay forever.
    pub retain_deletes: Option<Duration>,
    /// The time between sealing a segment and compacting it, unless the disk is full or the log exceeds its size limit.
    /// Default 10 minutes.
    pub delay: Duration,
    /// The memory for the keys of a pass. Default 100 MiB.
    pub memory_bytes: u64,
    /// Whether a topic's own settings can shorten `delay`, as a test of compaction needs.
    pub(crate) is_eager: bool,
}

impl Default for Packing {
    fn default() -> Packing {
        Packing {
            compress: false,
            retain_deletes: None,
            delay: Duration::from_secs(600),
            memory_bytes: DEFAULT_COMPACT_MEMORY_BYTES,
            is_eager: false,
        }
    }
}

struct Packer {
    table: Arc<dyn LogTable>,
    config: Packing,
    hold_bytes: u64,
    temporary: TemporaryBytes,
    /// The earliest time at which a node may take another checkpoint for a pass.
    next_checkpoint: Instant,
    /// Whether the catalog had baselines at the start of this tick.
    has_baselines: bool,
}

/// What the packer remembers of one log.
#[derive(Default)]
struct LogState {
    schedule: Schedule,
    urgency: Urgency,
    keep_from: KeepFrom,
    /// Whether the last failure was damage. Urgent passes then go on, since they still pack the newer segments.
    has_met_damage: bool,
    n_waited_ticks: u32,
}

/// Starts the packer. It gets a thread of its own, so that a long pass doesn't delay retention.
pub(crate) fn start_packer(
    table: Arc<dyn LogTable>,
    config: Packing,
    hold_bytes: u64,
    temporary: TemporaryBytes,
    background: &Background,
) -> io::Result<()> {
    let next_checkpoint = Instant::now();
    let mut packer =
        Packer { table, config, hold_bytes, temporary, next_checkpoint, has_baselines: false };
    let mut states = BTreeMap::new();
    let mut merger = ChunkMerger::default();
    let mut indexer = TimeIndexer::default();
    background.start("proglog-pack", TICK, move || {
        packer.tick(&mut states);
        merger.tick(&*packer.table);
        indexer.tick(&*packer.table);
    })
}

impl Packer {
    fn tick(&mut self, states: &mut BTreeMap<LogId, LogState>) {
        // Without the catalog, the logs' settings and holds are unknown, so nothing can be packed safely.
        let Ok(catalog) = self.table.refresh_catalog() else { return };
        if let Some(served) = self.table.bucket() {
            served.removals.note(&catalog);
        }
        let table = Arc::clone(&self.table);
        self.has_baselines = catalog.baselines.is_some();
        let does_any_compress = table.does_any_member_compress();
        self.mark_columns(&catalog, does_any_compress);
        let mut previous = std::mem::take(states);
        for entry in catalog.logs() {
            let policy = self.policy(&catalog, entry, does_any_compress);
            let is_packed = policy.compress || policy.compact;
            let is_known = is_packed || policy.compress_to > Offset(0);
            let known = previous.remove(&entry.id);
            if !is_known && known.is_none() {
                continue;
            }
            let mut state = known.unwrap_or_default();
            // A log that can't be opened is skipped silently. Clients' requests for that log report the reason.
            if let Ok(log) = table.log(entry) {
                let has_work =
                    is_packed || state.urgency.has_left_over(policy.compress_to, &log.offsets());
                self.visit(entry, &*log, has_work.then_some(policy), &mut state);
            }
            states.extend(is_known.then_some((entry.id, state)));
        }
        table.backlogs().retain(|log| states.contains_key(log));
    }

    /// Lets the leader put blocks in columns into use, once records are to be compressed. It does so before its own
    /// first pass, since a follower's pass may come earlier, and a pack keeps the format that it was written in.
    fn mark_columns(&self, catalog: &Catalog, does_any_compress: bool) {
        let table = &self.table;
        let feature = StoredFeature::ColumnBlocks;
        if !catalog.uses(feature)
            && let Some(term) = table.leading_term()
            && table.may_store(feature)
            && catalog.logs().any(|log| catalog.is_compressed(log, does_any_compress))
            && let Err(error) = table.commit_as_leader(term, Change::Use(feature))
        {
            tracing::debug!(%error, "records aren't compressed in columns yet");
        }
    }

    fn options(&self, settings: &LogSettings, compress: bool) -> PackOptions {
        let Packing { retain_deletes, memory_bytes, .. } = self.config;
        settings.pack_options(compress, retain_deletes, memory_bytes)
    }

    /// The packing settings that apply to a log.
    fn policy(&self, catalog: &Catalog, entry: &LogEntry, does_any_compress: bool) -> Policy {
        let settings = &entry.settings;
        let size_limit = settings.size_limit(self.table.default_size_limit());
        let by_default = self.config.compress || (does_any_compress && size_limit.is_some());
        // Without a size limit, each node follows only its own `--compress`.
        let compress_to = match size_limit {
            Some(_) => self.table.backlogs().baselines(catalog).waiting(entry.id).compress_to,
            None => Offset(0),
        };
        let compress = catalog.is_compressed(entry, by_default) || compress_to == Waiting::NO_END;
        let PackOptions { compact, retain_deletes, .. } = self.options(settings, compress);
        let requested =
            if self.config.is_eager { requested_lag(catalog, entry) } else { Duration::MAX };
        let max_lag = settings.max_lag(retain_deletes).min(requested);
        let purges = retain_deletes.is_some();
        let delay = self.config.delay.min(requested);
        let segment_bytes = self.table.segment_bytes(settings).min(max_segment_bytes(size_limit));
        Policy { compress, compress_to, compact, purges, max_lag, delay, size_limit, segment_bytes }
    }

    /// Seals or packs a log if that is due, and updates the log's packing metrics.
    fn visit(
        &mut self,
        entry: &LogEntry,
        log: &dyn ServedLog,
        policy: Option<Policy>,
        state: &mut LogState,
    ) {
        if let Some(policy) = policy
            && let Err(error) = self.step(entry, log, policy, state)
        {
            self.note_failure(entry, policy, &error, state);
        }
        if let Some(metrics) = log.meter().metrics() {
            let status = &state.schedule.status;
            metrics.set_packing(policy.map(|policy| PackFigures {
                dirty_bytes: if policy.compact {
                    status.dirty_bytes
                } else {
                    status.uncompressed_bytes
                },
                saved_bytes: status.saved_bytes(),
                last_pass_us: status.last_pass_us,
                backlog_bytes: self.table.backlogs().get(entry.id).large_bytes,
                n_failures: state.schedule.n_failures,
            }));
        }
    }

    /// Reports a failure, and pauses the log's passes.
    fn note_failure(
        &self,
        entry: &LogEntry,
        policy: Policy,
        error: &LogError,
        state: &mut LogState,
    ) {
        if matches!(error, LogError::Closed | LogError::Catalog(CatalogError::NoSuchLog { .. })) {
            return;
        }
        let LogState { schedule, urgency, has_met_damage, .. } = state;
        let now = Instant::now();
        self.note_pass(entry, Some(error.to_string()), schedule.lacked_space);
        *has_met_damage = matches!(error, LogError::Corrupt(_));
        if *has_met_damage {
            urgency.finish();
            schedule.shape = None;
            if schedule.is_paused(now) {
                return;
            }
        }
        urgency.abandon();
        let mut pause = schedule.failed(error.is_full_disk() || *has_met_damage, now);
        if !policy.compact && *has_met_damage {
            pause = schedule.skipped_damage(now);
        }
        let log = entry.name.as_str();
        tracing::error!(log, %error, ?pause, "packing failed, and will be retried");
    }

    /// Tells retention how a pass has ended.
    fn note_pass(&self, entry: &LogEntry, failure: Option<String>, lacked_space: bool) {
        self.table.backlogs().update(entry.id, |backlog| {
            backlog.n_passes += 1;
            backlog.is_stuck = failure.is_some() && lacked_space;
            backlog.failure = failure;
        });
    }

    fn step(
        &mut self,
        entry: &LogEntry,
        log: &dyn ServedLog,
        policy: Policy,
        state: &mut LogState,
    ) -> Result<(), LogError> {
        let LogState { schedule, urgency, keep_from, has_met_damage, n_waited_ticks } = state;
        let lacks_space = run::lacks_space(&*self.table, log);
        if schedule.lacked_space && !lacks_space {
            self.table.backlogs().update(entry.id, |backlog| backlog.is_stuck = false);
        }
        if log.take_compaction_request() {
            schedule.make_compaction_due();
        }
        schedule.note_space(lacks_space);
        let is_paused = schedule.is_paused(Instant::now());
        if is_paused && !*has_met_damage {
            return Ok(());
        }

        refresh_status(log, policy, schedule)?;
        let is_broken = log.problem().is_some_and(|it| it.code != StableCode::DiskFull);
        if !run::may_pack(&*self.table) || is_broken {
            return Ok(());
        }
        if policy.size_limit.is_some()
            && !self.has_baselines
            && *n_waited_ticks < MAX_TICKS_FOR_BASELINES
        {
            *n_waited_ticks += 1;
            return Ok(());
        }

        let next = log.offsets().end;
        let situation = Situation { next, lacks_space, now: Instant::now() };
        schedule.note_active_size(situation.now);
        let mut lower_limit = |limit: Offset| {
            keep_from.estimate(log, entry, limit.min(compactable_to(log)), self.hold_bytes)
        };

        // A size limit includes the evicted records.
        let bucket = policy.size_limit.and(self.table.bucket());
        let manifest = bucket.and_then(|served| served.manifests.loaded());
        let segments = WholeLog::new(log, entry.id, manifest.as_deref()).segments();
        if let Some(due) =
            urgency.next_pass(policy, &schedule.status, &segments, &mut lower_limit)?
        {
            if segments.last().is_some_and(|active| active.base_offset < due.end) {
                log.seal_to_pack()?;
            }
            if self.pass((entry, policy), log, due.compacts.then_some(due.end), schedule)? {
                urgency.finish();
            }
            return Ok(());
        }

        if is_paused {
            return Ok(());
        }
        match schedule.next_step(policy, situation, &mut lower_limit)? {
            PackerStep::Wait => {}
            PackerStep::Seal => log.seal_to_pack()?,
            PackerStep::SealForCompaction => {
                log.seal_to_pack()?;
                schedule.sealed(next, Instant::now());
            }
            PackerStep::Pass { compact_before } => {
                self.pass((entry, policy), log, compact_before, schedule)?;
            }
        }
        Ok(())
    }

    /// Runs a pass, and tells the schedule how far the pass got. Without `compact_before`, the pass only compresses.
    /// Returns whether it has finished.
    fn pass(
        &mut self,
        (entry, policy): (&LogEntry, Policy),
        log: &dyn ServedLog,
        compact_before: Option<Offset>,
        schedule: &mut Schedule,
    ) -> Result<bool, LogError> {
        let mut options = self.options(&entry.settings, policy.compress);
        options.compact = compact_before.is_some();
        options.compress_to = policy.compress_to;
        let active = || log.segments().last().map_or(Offset(0), |active| active.base_offset);
        let stable_before = compact_before.map(|limit| limit.min(compactable_to(log)));
        // This is asked after the stable offset was read, so a cut that begins later has decided all below that.
        let is_paused = self.table.bucket().is_some_and(|served| served.is_compaction_paused());
        if options.compact && is_paused && !run::lacks_space(&*self.table, log) {
            return Ok(false);
        }

        let wanted = stable_before.unwrap_or_else(active);
        options.before = wanted;
        let started = Instant::now();
        let is_allowed = started >= self.next_checkpoint;
        let mut may_checkpoint = is_allowed;
        let covered = log.prepare_pass(&options, &mut may_checkpoint);
        if is_allowed && !may_checkpoint {
            self.next_checkpoint =
                Instant::now() + TICK.max(started.elapsed() * CHECKPOINT_PAUSE_FACTOR);
        }
        options.before = covered?;
        // The node's last checkpoint covers only some of the segments, and it is too early to ask for a new one. Put
        // off the whole compaction, because compacting in two parts would rewrite the older records twice.
        if options.compact && options.before < wanted && !is_allowed {
            return Ok(false);
        }

        // Read the log's settings and holds again, because the passes of other logs may have taken a long time since
        // `entry` was read.
        let catalog = self.table.refresh_catalog()?;
        let current = catalog.find(&entry.name, Some(entry.id))?;
        if current.settings != entry.settings {
            return Ok(false);
        }
        options.layout = catalog.pack_layout(current);
        options.keeps_fast_codecs = catalog.keeps_fast_codecs(
            current,
            self.config.compress,
            self.table.default_size_limit(),
        );

        let run = PassRun::new(&*self.table, log, current, &self.temporary);
        let mut packed = run.run(&mut options, stable_before, self.hold_bytes)?;
        self.note_pass(entry, None, schedule.lacked_space);

        // If the checkpoint covered only some of the wanted segments, the pass counts as stopped, so that it stays due
        // and packs the others later. That happens to a pass that only compresses, since it doesn't wait for a new
        // checkpoint. It also happens to any pass if even the new checkpoint doesn't cover all segments.
        packed.is_stopped |= options.before < wanted;
        schedule.status = log.pack_status()?;
        Ok(schedule.passed(compact_before, options.keep_from, &packed, Instant::now()))
    }
}

/// The time after which Kafka would roll this log's active segment, and so could compact it.
fn requested_lag(catalog: &Catalog, entry: &LogEntry) -> Duration {
    // Partition 0 has the topic's definition.
    let first = catalog.get(&entry.name.topic_name()).unwrap_or(entry);
    let segment_ms = first.definition.text("segment.ms").and_then(|text| text.parse().ok());
    let roll = segment_ms.map_or(Duration::MAX, Duration::from_millis);
    roll.min(entry.settings.compact_max_lag.unwrap_or(Duration::MAX))
}

/// Updates the status in a log's schedule. Reading a status opens the log, so that is done only if the log has changed.
/// If the log isn't compacted, only its sealed segments count for that, and a log without any is never opened.
fn refresh_status(
    log: &dyn ServedLog,
    policy: Policy,
    schedule: &mut Schedule,
) -> Result<(), LogError> {
    let offsets = log.offsets();
    let segments = log.segments();
    let active = segments.last();
    let shape = Shape {
        lowest: offsets.start,
        n_segments: segments.len(),
        active: active.map(|active| active.base_offset),
        next: policy.compact.then_some(offsets.end),
    };
    if schedule.shape != Some(shape) {
        let is_needed = policy.compact || segments.len() > 1;
        schedule.status = if is_needed { log.pack_status()? } else { PackStatus::default() };
        schedule.shape = Some(shape);
    }
    schedule.status.active_bytes = active.map_or(0, |it| it.store_bytes + it.index_bytes);
    Ok(())
}

// Decides when a pass can't wait for the schedule, because the records that it would take count nothing towards the
// log's size limit. Such a pass includes the active segment, and runs without a delay. This code does no I/O.

/// Less than this is never worth an urgent compaction, or a tiny limit would cause one for each append.
const MIN_DIRTY_BYTES: u64 = 64 << 10;

/// A pass that is due at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct UrgentPass {
    /// The records below this offset have to be sealed first.
    end: Offset,
    /// Whether the pass compacts. If not, it only compresses.
    compacts: bool,
    /// The offset up to which holds and the minimum lag let the pass go.
    released_to: Offset,
}

/// The urgent passes of one log.
///
/// A pass may have to leave records waiting, for example damaged ones. Only newer ones make the next pass due, so a
/// log that stays above its limit isn't packed again for each append.
#[derive(Debug, Default)]
struct Urgency {
    /// The pass that is due, until it has ended. A node may have to put it off, and needn't seal again then.
    due: Option<UrgentPass>,
    /// How far the last pass of each kind was to go.
    compacted_to: Offset,
    compressed_to: Offset,
}

impl Urgency {
    /// Whether some of the records that a log had when its compression was turned off may still be uncompressed.
    fn has_left_over(&self, compress_to: Offset, offsets: &Range<Offset>) -> bool {
        offsets.start.max(self.compressed_to) < compress_to.min(offsets.end)
    }

    /// The pass that is due at once, if there is one.
    fn next_pass(
        &mut self,
        policy: Policy,
        status: &PackStatus,
        segments: &[SegmentInfo],
        lower_limit: LowerLimit<'_>,
    ) -> Result<Option<UrgentPass>, LogError> {
        if self.due.is_none_or(|due| due.compacts && !policy.compact) {
            self.due = self.find_pass(policy, status, segments, lower_limit)?;
        }
        Ok(self.due)
    }

    fn find_pass(
        &self,
        policy: Policy,
        status: &PackStatus,
        segments: &[SegmentInfo],
        lower_limit: LowerLimit<'_>,
    ) -> Result<Option<UrgentPass>, LogError> {
        let start = segments.first().map_or(Offset(0), |first| first.base_offset);
        let end = segments.last().map_or(Offset(0), |active| active.next_offset);
        let compression = |end| Some(UrgentPass { end, compacts: false, released_to: end });
        if !policy.compress && self.has_left_over(policy.compress_to, &(start..end)) {
            return Ok(compression(policy.compress_to.min(end)));
        }

        let Some(limit) = policy.size_limit else { return Ok(None) };
        if bytes_within(segments, start..end) <= limit {
            return Ok(None);
        }

        let dirty_from = status.clean_to.max(self.compacted_to);
        // A pass rewrites the older records, too. Under a legacy limit, those may be far more than the limit.
        let min_bytes = (limit.max(status.clean_bytes) / 4).max(MIN_DIRTY_BYTES);
        let is_enough = |to| bytes_within(segments, dirty_from..to) >= min_bytes;
        // Finding the released records may read files, so that comes last.
        if policy.compact && is_enough(end) {
            let released_to = lower_limit(end)?;
            if is_enough(released_to) {
                return Ok(Some(UrgentPass { end, compacts: true, released_to }));
            }
        }

        let uncompressed_bytes = (status.uncompressed_bytes + status.active_bytes)
            .min(bytes_within(segments, self.compressed_to..end));
        let is_due = policy.compress && uncompressed_bytes >= policy.segment_bytes;
        Ok(if is_due { compression(end) } else { None })
    }

    /// Notes that the pass has taken all that it could.
    fn finish(&mut self) {
        match self.due.take() {
            Some(pass) if pass.compacts => self.compacted_to = pass.released_to,
            Some(pass) => self.compressed_to = pass.released_to,
            None => {}
        }
    }

    /// Notes that the pass has failed. The next attempt includes the records that arrive meanwhile.
    const fn abandon(&mut self) {
        self.due = None;
    }
}

/// About the size of the records at these offsets.
fn bytes_within(segments: &[SegmentInfo], offsets: Range<Offset>) -> u64 {
    let part = |it: &SegmentInfo| {
        let n_within = it.next_offset.min(offsets.end).since(it.base_offset.max(offsets.start));
        share(it.store_bytes + it.index_bytes, n_within, it.next_offset.since(it.base_offset))
    };
    segments.iter().map(part).sum()
}

// Merges the small packs of restored logs, which get one for each chunk that is compressed or has gaps.
//
// A restore may be faster than the merging, which therefore goes on after a log is published. A restart ends it
// there, and that only leaves more files.

/// How long the merges of one tick may keep the packer from the other logs.
const MAX_TURN: Duration = Duration::from_secs(2);

/// A merge needs space for its new pack, and must not take the last of it from appends.
const MIN_FREE_BYTES: u64 = 4 * MAX_ACTIVE_BYTES;

/// The logs that have been staged, and may still have packs to merge.
#[derive(Default)]
struct ChunkMerger(BTreeMap<LogId, Restored>);

struct Restored {
    name: LogName,
    /// Where the sealed segments ended when the log was first seen published.
    end: Option<Offset>,
    /// Nothing is left to merge below this offset.
    merged_to: Offset,
}

impl ChunkMerger {
    fn tick(&mut self, table: &dyn LogTable) {
        let Ok(catalog) = table.catalog() else { return };
        for log in catalog.staged_logs() {
            self.0.entry(log.id).or_insert_with(|| Restored {
                name: log.name.clone(),
                end: None,
                merged_to: Offset(0),
            });
        }
        let deadline = Instant::now() + MAX_TURN;
        self.0.retain(|id, restored| {
            let Ok(entry) = catalog.find_stored(&restored.name, Some(*id)) else { return false };
            match restored.merge(table, &catalog, entry, deadline) {
                // The log has been deleted or closed meanwhile.
                Ok(()) | Err(LogError::Catalog(_) | LogError::Closed) => {}
                Err(error) => {
                    tracing::warn!(log = entry.name.as_str(), %error, "small packs weren't merged")
                }
            }
            restored.end.is_none_or(|end| restored.merged_to < end)
        });
    }
}

impl Restored {
    fn merge(
        &mut self,
        table: &dyn LogTable,
        catalog: &Catalog,
        entry: &LogEntry,
        deadline: Instant,
    ) -> Result<(), LogError> {
        let log = table.log(entry)?;
        let segments = log.segments();
        let sealed_end = segments.last().map_or(Offset(0), |active| active.base_offset);
        if !catalog.is_staged(&entry.name, entry.id) {
            self.end.get_or_insert(sealed_end);
        }
        let before = self.end.unwrap_or(sealed_end).min(log.pass_limit());
        if segments.len() <= MAX_SMALL_SEGMENTS {
            self.merged_to = before;
        }

        let may_merge =
            || may_pack(table) && !lacks_space(table, &*log) && !log.is_pass_in_the_way();
        while self.merged_to < before && Instant::now() < deadline && may_merge() {
            let mut has_merged = false;
            let merged = log.with_files(&mut |files| {
                let needed_bytes = table.min_free_bytes() + MIN_FREE_BYTES;
                if DiskUse::measure(files.path())
                    .is_ok_and(|disk| disk.available_bytes < needed_bytes)
                {
                    return Ok(());
                }
                has_merged =
                    with_low_priority(|| files.merge_chunks(before, catalog.pack_layout(entry)))
                        .map_err(|error| {
                        LogError::io("start a thread to pack", files.path(), error)
                    })??;
                Ok(())
            });

            // Don't retry a failed merge until the log has a new segment.
            if !has_merged {
                self.merged_to = before;
            }
            merged?;
        }
        Ok(())
    }
}

// Keeps the time indexes of a server's logs complete. That is mostly cheap, but old records and stored batches have to
// be read, so the work gets only a small share of each tick.

/// The time for all logs in one tick.
const BUDGET: Duration = Duration::from_millis(50);

/// The pause before a complete index takes up new records.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
struct TimeIndexer {
    visits: BTreeMap<LogId, Visit>,
}

/// The last visit of a log.
#[derive(Clone, Copy)]
struct Visit {
    at: Instant,
    /// The end of the log then, unless work was left.
    completed_to: Option<Offset>,
}

impl TimeIndexer {
    /// Visits the logs that are due, beginning with the one that has waited longest.
    fn tick(&mut self, table: &dyn LogTable) {
        let Ok(catalog) = table.catalog() else { return };
        let previous = std::mem::take(&mut self.visits);
        let mut due = Vec::new();
        for entry in catalog.logs() {
            let last = previous.get(&entry.id).copied();
            self.visits.extend(last.map(|last| (entry.id, last)));
            if table.log(entry).is_ok_and(|log| is_due(&*log, last)) {
                due.push((last.map(|last| last.at), entry));
            }
        }
        due.sort_by_key(|(last_at, _)| *last_at);

        let started = Instant::now();
        for (_, entry) in due {
            let Some(budget) = BUDGET.checked_sub(started.elapsed()) else { break };
            let Ok(log) = table.log(entry) else { continue };
            let offsets = log.offsets();
            let mut is_complete = true;
            // Skip a log that can't be opened. Its clients get that error.
            let _ = log.with_files(&mut |files| {
                is_complete = files.index_times(offsets.clone(), budget);
                Ok(())
            });
            let completed_to = is_complete.then_some(offsets.end);
            self.visits.insert(entry.id, Visit { at: Instant::now(), completed_to });
        }
    }
}

fn is_due(log: &dyn ServedLog, last: Option<Visit>) -> bool {
    match last {
        Some(Visit { completed_to: None, .. }) => true,
        Some(Visit { completed_to: Some(end), at }) => {
            at.elapsed() >= PAUSE && end != log.offsets().end
        }
        None => {
            let sizes = log.segments().into_iter().map(|it| it.store_bytes + it.index_bytes);
            sizes.sum::<u64>() >= MIN_TIME_INDEXED_BYTES
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const COMPACT: Policy = Policy {
        compress: false,
        compress_to: Offset(0),
        compact: true,
        purges: false,
        max_lag: Duration::MAX,
        delay: Duration::MAX,
        size_limit: Some(1_000_000),
        segment_bytes: 100_000,
    };
    const NO_HOLD: u64 = u64::MAX;

    /// The end of the pass that is due in a log of `n_records`, which take 10 kB each. The first 80 are packed.
    fn due(urgency: &mut Urgency, policy: Policy, n_records: u64, hold: u64) -> Option<u64> {
        let segments = [SegmentInfo::new(Offset(0)..Offset(n_records), 10_000 * n_records, 0)];
        let active_bytes = 10_000 * (n_records - 80);
        let status = PackStatus { clean_to: Offset(80), active_bytes, ..PackStatus::default() };
        let lower_limit = &mut |limit: Offset| Ok(limit.min(Offset(hold)));
        let pass = urgency.next_pass(policy, &status, &segments, lower_limit).expect("a result");
        pass.map(|pass| pass.end.0)
    }

    #[test]
    fn compaction_is_due_above_the_limit_once_a_quarter_of_it_is_released() {
        let urgency = &mut Urgency::default();
        assert_eq!(due(urgency, Policy { size_limit: None, ..COMPACT }, 500, NO_HOLD), None);
        assert_eq!(
            due(urgency, Policy { size_limit: Some(1_100_000), ..COMPACT }, 110, NO_HOLD),
            None
        );
        assert_eq!(due(urgency, COMPACT, 104, NO_HOLD), None);
        assert_eq!(due(urgency, Policy { size_limit: Some(1), ..COMPACT }, 86, NO_HOLD), None);
        assert_eq!(due(urgency, COMPACT, 500, 104), None);
        assert_eq!(due(urgency, COMPACT, 500, 105), Some(500));
        assert_eq!(due(urgency, Policy { compact: false, ..COMPACT }, 500, NO_HOLD), None);
    }

    #[test]
    fn records_that_a_pass_had_to_leave_do_not_make_the_next_one_due() {
        let compress = Policy { compress: true, compact: false, ..COMPACT };
        for (policy, n_new) in [(COMPACT, 25), (compress, 10)] {
            let urgency = &mut Urgency::default();
            assert_eq!(due(urgency, policy, 500, NO_HOLD), Some(500));
            assert_eq!(due(urgency, policy, 501, NO_HOLD), Some(500), "it would seal again");
            urgency.finish();
            assert_eq!(due(urgency, policy, 499 + n_new, NO_HOLD), None);
            assert_eq!(due(urgency, policy, 500 + n_new, NO_HOLD), Some(500 + n_new));
        }
    }
}
