//! The packer: one thread that compresses and compacts the sealed segments of all logs of a server, log after log.
//! `schedule` decides what is due, and `run` runs one pass. `log/packing` explains the pass itself.
//!
//! Four things decide which records a log keeps and how much disk it takes, each on a thread of its own: the packer,
//! retention, the disk watermarks and holding cursors. This table says what each may do while another is at work.
//! `tests/engine/packer_pairs.rs` tests each pair, and `tests/disks/compaction.py` those with the disk on a real small one.
//!
//! | pair | rules |
//! | --- | --- |
//! | packer, retention | The packer's seal gives a size limit nothing more to remove: the limit leaves a packed log at least `segment_bytes`. |
//! | | Retention may remove the inputs of a running pass. The pass then starts again with what is left. |
//! | | A pass leaves out the records that a cluster has truncated, and merges no more than a quarter of a limit. |
//! | packer, watermarks | The temporary file of a pass doesn't count towards the watermarks. |
//! | | While appends are accepted, a pass leaves some free space for them. If it can't, it fails and is retried. |
//! | | While appends are rejected for lack of space, all new records are compacted at once, if the output fits. |
//! | packer, holds | A pass keeps the records from a hold on, up to `hold_bytes`. |
//! | | A pass starts again if a hold is added or moved back while it runs, or if the log's settings change. |
//! | | The records that a hold or the minimum lag has kept from a pass are compacted once they are released. |
//! | retention, watermarks | Retention continues on a full disk. A full disk never makes it remove more. |
//! | retention, holds | Retention keeps the segments from a hold on, up to `hold_bytes`. |
//! | watermarks, holds | A full disk doesn't override a hold. Cursors can still be moved and deleted, which frees the space. |

mod keep_from;
mod run;
mod schedule;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::keep_from::KeepFrom;
use self::run::PassRun;
use self::schedule::{Policy, Schedule, Situation, Step};
use super::backend::{LogTable, ServedLog};
use crate::log::{
    CatalogError, DEFAULT_COMPACT_MEMORY_BYTES, LogEntry, LogError, LogId, LogSettings, Offset,
    PackOptions,
};
use crate::service::{Background, ServiceError, TemporaryBytes};
use crate::telemetry::PackFigures;

/// The pause between two checks of all logs.
const TICK: Duration = Duration::from_secs(1);

/// A node's checkpoint syncs all logs that were written. After one for a pass, the next has to wait this many times as
/// long as that one took, and at least one tick. The passes that fall due meanwhile share it.
const CHECKPOINT_PAUSE_FACTOR: u32 = 10;

/// How a server packs its logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Packing {
    /// Whether the default log is compressed, and named logs without a setting of their own. Default false.
    pub compress: bool,
    /// How long delete markers stay in compacted logs without a setting of their own. By default for good.
    pub retain_deletes: Option<Duration>,
    /// The time between sealing a segment and compacting it, unless the disk is full. Default 10 minutes.
    pub delay: Duration,
    /// The memory for the keys of a pass. Default 100 MiB.
    pub memory_bytes: u64,
}

impl Default for Packing {
    fn default() -> Packing {
        Packing {
            compress: false,
            retain_deletes: None,
            delay: Duration::from_secs(600),
            memory_bytes: DEFAULT_COMPACT_MEMORY_BYTES,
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
}

/// What the packer remembers of one log.
#[derive(Default)]
struct LogState {
    schedule: Schedule,
    keep_from: KeepFrom,
}

/// Starts the thread. It has its own, so that a long pass doesn't hold up retention.
pub(crate) fn start_packer(
    table: Arc<dyn LogTable>,
    config: Packing,
    hold_bytes: u64,
    temporary: TemporaryBytes,
    background: &Background,
) -> io::Result<()> {
    let next_checkpoint = Instant::now();
    let mut packer = Packer { table, config, hold_bytes, temporary, next_checkpoint };
    let mut states = BTreeMap::new();
    background.start("proglog-pack", TICK, move || packer.tick(&mut states))
}

impl Packer {
    fn tick(&mut self, states: &mut BTreeMap<LogId, LogState>) {
        // Without the catalog, settings and holds are unknown.
        let Ok(catalog) = self.table.refresh_catalog() else { return };
        let table = Arc::clone(&self.table);
        let mut previous = std::mem::take(states);
        for entry in catalog.logs() {
            let is_packed = self.policy(&entry.settings).is_some();
            let known = previous.remove(&entry.id);
            if !is_packed && known.is_none() {
                continue;
            }
            let mut state = known.unwrap_or_default();
            // Requests for a log report why it can't be opened.
            if let Ok(log) = table.log(entry) {
                self.visit(entry, &*log, &mut state);
            }
            states.extend(is_packed.then_some((entry.id, state)));
        }
    }

    fn options(&self, settings: &LogSettings) -> PackOptions {
        let Packing { compress, retain_deletes, memory_bytes, .. } = self.config;
        settings.pack_options(compress, retain_deletes, memory_bytes)
    }

    /// `None` if the log isn't packed.
    fn policy(&self, settings: &LogSettings) -> Option<Policy> {
        let PackOptions { compress, compact, retain_deletes, .. } = self.options(settings);
        let max_lag = settings.max_lag(retain_deletes);
        let purges = retain_deletes.is_some();
        let delay = self.config.delay;
        (compress || compact).then_some(Policy { compress, compact, purges, max_lag, delay })
    }

    /// Does what is due in a log, and publishes its figures.
    fn visit(&mut self, entry: &LogEntry, log: &dyn ServedLog, state: &mut LogState) {
        let policy = self.policy(&entry.settings);
        if let Some(policy) = policy
            && let Err(error) = self.step(entry, log, policy, state)
        {
            let is_gone = matches!(
                error,
                LogError::Closed | LogError::Catalog(CatalogError::NoSuchLog { .. })
            );
            if !is_gone {
                let pause = state.schedule.failed(error.is_full_disk(), Instant::now());
                let log = entry.name.as_str();
                tracing::error!(log, %error, ?pause, "packing failed, and will be retried");
            }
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
                n_failures: state.schedule.n_failures,
            }));
        }
    }

    fn step(
        &mut self,
        entry: &LogEntry,
        log: &dyn ServedLog,
        policy: Policy,
        LogState { schedule, keep_from }: &mut LogState,
    ) -> Result<(), LogError> {
        let lacks_space = run::lacks_space(&*self.table, log);
        if !schedule.may_try(lacks_space, Instant::now()) {
            return Ok(());
        }
        // A log that hasn't changed isn't opened.
        let shape = (log.offsets(), log.segments().len());
        if schedule.shape.as_ref() != Some(&shape) {
            schedule.status = log.pack_status()?;
            schedule.shape = Some(shape);
        }
        let is_broken = log.problem().is_some_and(|it| !matches!(it, ServiceError::DiskFull(_)));
        if !run::may_pack(&*self.table) || is_broken {
            return Ok(());
        }
        let next = log.offsets().end;
        let situation = Situation { next, lacks_space, now: Instant::now() };
        let mut lower_limit = |limit| keep_from.estimate(log, entry, limit, self.hold_bytes);
        match schedule.next_step(policy, situation, &mut lower_limit)? {
            Step::Wait => {}
            Step::Seal => log.seal_to_pack()?,
            Step::SealForCompaction => {
                log.seal_to_pack()?;
                schedule.sealed(next, Instant::now());
            }
            Step::Pass { compact_before } => self.pass(entry, log, compact_before, schedule)?,
        }
        Ok(())
    }

    /// Runs a pass, and tells the schedule how far it has come. Without `compact_before`, it only compresses.
    fn pass(
        &mut self,
        entry: &LogEntry,
        log: &dyn ServedLog,
        compact_before: Option<Offset>,
        schedule: &mut Schedule,
    ) -> Result<(), LogError> {
        let mut options = self.options(&entry.settings);
        options.compact = compact_before.is_some();
        let active = || log.segments().last().map_or(Offset(0), |active| active.base_offset);
        let wanted = compact_before.unwrap_or_else(active);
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
        // Compacting a part now would rewrite the older records twice.
        if options.compact && options.before < wanted && !is_allowed {
            return Ok(());
        }
        // The passes of other logs may have taken long since `entry` was read.
        let catalog = self.table.refresh_catalog()?;
        let current = catalog.find(&entry.name, Some(entry.id))?;
        if current.settings != entry.settings {
            return Ok(());
        }
        let run = PassRun::new(&*self.table, log, current, &self.temporary);
        let mut packed = run.run(&mut options, compact_before, self.hold_bytes)?;
        // The rest has to wait for a node's next checkpoint.
        packed.is_stopped |= options.before < wanted;
        schedule.status = log.pack_status()?;
        schedule.passed(compact_before, options.keep_from, &packed, Instant::now());
        Ok(())
    }
}
