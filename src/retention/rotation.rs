//! Rotation: keeps one log within its limits without a server, for `append --rotate`.
//!
//! A *round* does what a server's packer and its retention do, one after the other, and by the same rules. Unlike a
//! server it stores nothing about its limits, so a default log needs a catalog only to mark its packs.

use std::mem;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Retention;
use super::enforcer::{KeepFrom, RetainedLog, RetentionEnforcer, timestamps_of_open};
use super::legacy::{Legacy, followed};
use super::size::SizeRule;
use crate::log::{
    Catalog, CatalogReader, Log, LogEntry, LogError, LogName, MAX_ACTIVE_BYTES, Offset,
    PackOptions, RemovalFacts, RemovalKind, SegmentInfo, Waiting, counted_for_hold,
    max_segment_bytes,
};

/// The time after which a failed compression is tried again, unless there is a new segment or a full disk.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// What the command line says about rotation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RotationConfig {
    /// The limits of the default log.
    pub(crate) limits: Retention,
    /// Whether a log without a setting of its own is compressed.
    pub(crate) compresses: bool,
    pub(crate) hold_bytes: u64,
    /// The size of segments for a log without a setting of its own, before a limit lowers it.
    pub(crate) segment_bytes: u64,
}

/// Why a log must not be rotated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error("the directory is a backup, which keeps older records on purpose")]
    Backup,
    #[error("the directory has a bucket, which may still lack the oldest records")]
    Bucket,
    #[error("the log is compacted, so its oldest records may be the only ones of their keys")]
    Compacted,
    #[error(
        "the directory is that of a named log, whose limits and holds are in the catalog above it"
    )]
    NamedLog,
}

impl Obstacle {
    pub(crate) fn find(
        reader: &CatalogReader,
        catalog: &Catalog,
        log: &LogEntry,
    ) -> Option<Obstacle> {
        let has_bucket = catalog.bucket.as_ref().is_some_and(|bucket| !bucket.url.is_empty());
        if reader.is_of_named_log() {
            Some(Obstacle::NamedLog)
        } else if reader.is_backup() {
            Some(Obstacle::Backup)
        } else if has_bucket || log.eviction.has_records() {
            Some(Obstacle::Bucket)
        } else if log.settings.compact {
            Some(Obstacle::Compacted)
        } else {
            None
        }
    }
}

/// What a round has to know of the thread that appends.
pub(crate) trait Appender {
    /// Whether a signal has asked the command to stop.
    fn is_stopping(&self) -> bool;

    /// Whether a batch waits for space on the disk.
    fn lacks_space(&self) -> bool;

    fn warn(&self, text: &str);
}

/// The state of one log between its rounds.
pub(crate) struct Rotation<'a> {
    files: RotatedFiles<'a>,
    appender: &'a dyn Appender,
    enforcer: RetentionEnforcer,
    /// The base offset of the active segment at the last pass, and the time of its end if it has failed.
    last_pass: Option<(Offset, Option<Instant>)>,
    /// The warnings that last from round to round. Each is printed once, when it begins.
    is_blocked: bool,
    has_failed_pass: bool,
    has_warned_of_segment: bool,
    has_warned_of_legacy: bool,
}

/// The open log with its catalog.
struct RotatedFiles<'a> {
    log: &'a Log,
    name: LogName,
    reader: CatalogReader,
    config: RotationConfig,
}

/// What the catalog and the flags ask for at one moment.
struct RotationPlan {
    catalog: Arc<Catalog>,
    entry: LogEntry,
    retention: Retention,
    /// The segments that begin below this offset are to be compressed.
    compress_to: Offset,
}

impl<'a> Rotation<'a> {
    /// `reader` is that of the directory which has the log under this name.
    pub(crate) fn new(
        log: &'a Log,
        name: LogName,
        reader: CatalogReader,
        config: RotationConfig,
        appender: &'a dyn Appender,
    ) -> Rotation<'a> {
        Rotation {
            files: RotatedFiles { log, name, reader, config },
            appender,
            enforcer: RetentionEnforcer::default(),
            last_pass: None,
            is_blocked: false,
            has_failed_pass: false,
            has_warned_of_segment: false,
            has_warned_of_legacy: false,
        }
    }

    /// Compresses and removes what is due. A failure is only a warning, since the service has to go on.
    pub(crate) fn run_round(&mut self) {
        let Some(plan) = self.plan() else { return };
        self.files.reader.reserve_for_hold(&self.files.name);
        if self.appender.lacks_space() {
            // A hold may have moved, and the service is waiting.
            self.enforcer.end_pause();
        }
        self.limit_active_segment(&plan);
        // What has expired needn't be compressed, and its space may be needed for the rest.
        self.remove(&plan, false);

        if self.is_pass_due(&plan) {
            let is_stuck = self.compress(&plan);
            // Compressing takes time, in which the limits may have changed.
            let Some(plan) = self.plan() else { return };
            self.remove(&plan, is_stuck);
        }
        self.warn_of_large_segment(&plan);
    }

    /// Says why a log that has filled its disk stays above its limit, if it was written without that limit.
    fn warn_of_large_segment(&mut self, plan: &RotationPlan) {
        let Some(limit_bytes) = plan.retention.max_bytes else { return };
        let log = self.files.log;
        if self.has_warned_of_segment
            || !self.appender.lacks_space()
            || log.size_bytes() <= limit_bytes
        {
            return;
        }
        if let [oldest, _, ..] = &log.segments()[..]
            && oldest.store_bytes / 2 > max_segment_bytes(Some(limit_bytes))
        {
            self.has_warned_of_segment = true;
            self.appender.warn(&format!(
                "the log exceeds its limit, but only whole segments are removed, and the oldest one is so large that \
                 it also has records that must stay. Free some space; or stop this pipe, and give up all records of \
                 that segment with `proglog truncate --before {}`",
                oldest.next_offset
            ));
        }
    }

    fn warn_of_legacy(&mut self, rule: &SizeRule) {
        let Some(Legacy { baseline, segment_bytes }) = &rule.legacy else { return };
        let Some(limit_bytes) = baseline.legacy_limit else { return };
        if !mem::replace(&mut self.has_warned_of_legacy, true) {
            self.appender.warn(&format!(
                "this log's size limit is old: a server has found records there that an older version had packed. So \
                 the log keeps at least {segment_bytes} bytes of uncompressed records. If you lower its --retain-bytes \
                 below {limit_bytes}, the limit applies as given"
            ));
        }
    }

    fn plan(&mut self) -> Option<RotationPlan> {
        let plan = self.files.plan();
        if let Err(reason) = &plan
            && !self.is_blocked
        {
            self.appender.warn(&format!("no records are removed for now, because {reason}"));
        }
        self.is_blocked = plan.is_err();
        plan.ok()
    }

    /// Keeps segments small, since only sealed ones are compressed, and only whole ones are removed.
    fn limit_active_segment(&self, plan: &RotationPlan) {
        let log = self.files.log;
        let mut max_bytes = max_segment_bytes(plan.retention.max_bytes);
        if plan.compress_to == Waiting::NO_END {
            max_bytes = max_bytes.min(MAX_ACTIVE_BYTES);
        }
        log.lower_segment_bytes(max_bytes);

        if log.segments().last().is_some_and(|active| active.store_bytes > max_bytes) {
            // After a failure the log rejects the next append, which reports it or waits for space.
            let _ = log.seal_to_pack();
        }
    }

    fn is_pass_due(&self, plan: &RotationPlan) -> bool {
        let log = self.files.log;
        let active = log.active_base();
        let is_new = match self.last_pass {
            Some((base, None)) => base != active,
            Some((base, Some(failed_at))) => {
                base != active || failed_at.elapsed() >= RETRY_PAUSE || self.appender.lacks_space()
            }
            None => true,
        };
        let end = active.min(plan.compress_to);
        is_new
            && !self.appender.is_stopping()
            && log.segment_sizes().iter().any(|it| it.offsets.start < end && !it.is_compressed)
    }

    /// Compresses the sealed segments. Returns whether the disk has room neither for that nor for new records.
    fn compress(&mut self, plan: &RotationPlan) -> bool {
        let RotatedFiles { log, config, .. } = self.files;
        let RotationPlan { catalog, entry, .. } = plan;
        let options = PackOptions {
            compress_to: plan.compress_to,
            free_bytes: log.available_bytes(),
            keeps_fast_codecs: catalog.keeps_fast_codecs(
                entry,
                config.compresses,
                config.limits.max_bytes,
            ),
            layout: catalog.pack_layout(entry),
            ..PackOptions::default()
        };
        let active = log.active_base();
        let appender = self.appender;
        let packed = log.pack_with(&options, &mut |_| {
            if appender.is_stopping() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        // The pass has compressed all segments but the damaged ones, which no retry can help.
        let has_met_damage = matches!(packed, Err(LogError::Corrupt(_)));
        self.last_pass = Some((active, (packed.is_err() && !has_met_damage).then(Instant::now)));

        if let Err(error) = &packed
            && !self.has_failed_pass
        {
            let outcome = if has_met_damage {
                "a damaged segment stays uncompressed"
            } else {
                "compression has failed, and will be retried"
            };
            appender.warn(&format!("{outcome}: {error}"));
        }
        self.has_failed_pass = packed.is_err();
        packed.is_err_and(|error| error.is_full_disk()) && appender.lacks_space()
    }

    /// Removes the segments beyond the limits. If the log `is_stuck`, those that wait for compression count in full.
    /// Otherwise a log that has filled its disk would count nothing, and block its service forever.
    fn remove(&mut self, plan: &RotationPlan, is_stuck: bool) {
        if plan.retention.keeps_all() {
            return;
        }
        let log = self.files.log;
        let mut usual = Offset(0);
        let mut for_size = Offset(0);
        if let Some(mut rule) = self.files.size_rule(plan) {
            self.warn_of_legacy(&rule);
            let sizes = log.segment_sizes();
            usual = rule.keep_from(&sizes);
            if is_stuck {
                rule.pending.compresses_before = Offset(0);
            }
            for_size = usual.max(rule.keep_from(&sizes));
        }

        let start = log.first_local();
        let keep_from = KeepFrom { for_size, stable: log.stable_offset() };
        self.enforcer.tick(&self.files, plan.retention, keep_from);
        if for_size > usual && log.first_local() > start {
            self.appender.warn(&format!(
                "the disk is full and the log can't be compressed, so its size limit has counted uncompressed records \
                 in full: those before offset {} are removed, although they might have fitted",
                log.first_local()
            ));
        }
    }
}

impl RotatedFiles<'_> {
    /// Reads the catalog. The error says why nothing may be removed.
    fn plan(&self) -> Result<RotationPlan, String> {
        let unreadable = |error: LogError| format!("the catalog can't be read: {error}");
        let catalog = self.reader.load().map_err(unreadable)?;
        let entry = catalog.get(&self.name).map_err(|error| unreadable(error.into()))?.clone();
        if let Some(obstacle) = Obstacle::find(&self.reader, &catalog, &entry) {
            return Err(obstacle.to_string());
        }

        let retention = self.config.limits.with(&entry.settings);
        let compress_to = if catalog.is_compressed(&entry, self.config.compresses) {
            Waiting::NO_END
        } else if retention.max_bytes.is_some() {
            // The size limit doesn't count what a server was about to compress.
            catalog.waiting(entry.id).compress_to
        } else {
            Offset(0)
        };
        Ok(RotationPlan { catalog, entry, retention, compress_to })
    }

    fn size_rule(&self, plan: &RotationPlan) -> Option<SizeRule> {
        let RotationPlan { catalog, entry, retention, .. } = plan;
        let RotationConfig { limits, compresses, segment_bytes, .. } = self.config;
        let waiting = catalog.waiting(entry.id);
        let mut rule = SizeRule::of(catalog, entry, retention.max_bytes?, waiting, compresses);

        if let Some(baseline) = catalog.baselines.as_ref().and_then(|all| all.get(entry.id)) {
            let baseline = followed(baseline, &entry.settings, limits.max_bytes);
            let segment_bytes = entry.settings.segment_bytes.unwrap_or(segment_bytes);
            rule.legacy = Some(Legacy { baseline, segment_bytes });
        }
        Some(rule)
    }
}

impl RetainedLog for RotatedFiles<'_> {
    /// A sealed segment that has lost all records has no age and no size, so it goes with the next one.
    fn segments(&self) -> Vec<SegmentInfo> {
        let mut segments = self.log.segments();
        let active = segments.pop();
        segments.retain(|sealed| sealed.base_offset < sealed.next_offset);
        segments.extend(active);
        segments
    }

    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError> {
        timestamps_of_open(self.log, offsets)
    }

    /// Also seals while a batch waits for space, which the expired records may be taking.
    fn seal(&self) -> Result<(), LogError> {
        self.log.seal_to_pack()
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        let RotatedFiles { log, name, reader, config } = self;
        let catalog = reader.load()?;
        let segments =
            counted_for_hold(log.segments(), config.hold_bytes, || Ok(log.segment_sizes()))?;
        let facts = RemovalFacts {
            entry: catalog.get(name)?,
            segments: &segments,
            first_local: log.first_local(),
            stable_offset: log.stable_offset(),
            append_offset: log.append_offset(),
            hold_bytes: config.hold_bytes,
        };
        let plan = facts.plan(RemovalKind::Retention, offset)?;
        plan.warn_if_unread();
        log.truncate_before(plan.before).inspect(|start| log.drop_times_before(*start))
    }
}

#[cfg(test)]
mod tests;
