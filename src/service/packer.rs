//! The packer: one thread that compresses and compacts the sealed segments of all logs of a server, one log at a time.
//! `schedule` decides what is due, and `run` runs one pass. `log/packing` explains the pass itself.
//! A size limit can make a pass due at once (`urgency`). The same thread merges the small packs of restored logs
//! (`chunk_merger`), and completes the logs' time indexes (`time_indexer`).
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

mod chunk_merger;
mod keep_from;
mod run;
mod schedule;
mod time_indexer;
mod urgency;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::chunk_merger::ChunkMerger;
use self::run::PassRun;
use self::schedule::{PackerStep, Policy, Schedule, Shape, Situation};
use self::time_indexer::TimeIndexer;
use self::urgency::Urgency;
use super::backend::{LogTable, ServedLog};
use super::bucket::retention::WholeLog;
use crate::error::StableCode;
use crate::log::{
    Catalog, CatalogError, Change, DEFAULT_COMPACT_MEMORY_BYTES, LogEntry, LogError, LogId,
    LogSettings, Offset, PackOptions, PackStatus, StoredFeature, Waiting, max_segment_bytes,
};
use crate::retention::enforcer::RetainedLog;
use crate::service::{Background, TemporaryBytes};
use crate::telemetry::PackFigures;

pub(super) use self::keep_from::KeepFrom;
pub(crate) use self::keep_from::{compactable_to, of_pass as limit_of_compaction};
pub(crate) use self::run::{bytes_to_free_for_pack, free_bytes_for_pack, lacks_space};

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
            let PackStatus { dirty_bytes, uncompressed_bytes, .. } = *status;
            metrics.set_packing(policy.map(|policy| PackFigures {
                dirty_bytes: if policy.compact { dirty_bytes } else { uncompressed_bytes },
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
