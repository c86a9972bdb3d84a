//! The packer: one thread that compresses and compacts the sealed segments of all logs of a server, log after log.

mod schedule;

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::panic;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use self::schedule::{Policy, Schedule, Step};
use super::backend::{LogTable, ServedLog};
use crate::log::{
    CatalogError, DEFAULT_COMPACT_MEMORY_BYTES, Log, LogEntry, LogError, LogId, LogSettings,
    Offset, PackOptions, Packed, held_before,
};
use crate::platform;
use crate::service::Background;
use crate::telemetry::PackFigures;
use crate::text::time::now_us;

/// The pause between two looks at all logs.
const TICK: Duration = Duration::from_secs(1);

/// Lets requests go before a pass, which still gets a tenth of a busy core.
const PASS_NICENESS: i32 = 10;

/// How a server packs its logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Packing {
    /// Whether the default log is compressed, and named logs without a setting of their own. Default false.
    pub compress: bool,
    /// How long delete markers stay in compacted logs without a setting of their own. By default for good.
    pub retain_deletes: Option<Duration>,
    /// The time between sealing a segment and compacting it, in which retries are recognized. Default 10 minutes.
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
}

/// Starts the thread. It has its own, so that a long pass doesn't hold up retention.
pub(crate) fn start_packer(
    table: Arc<dyn LogTable>,
    config: Packing,
    hold_bytes: u64,
    background: &Background,
) -> io::Result<()> {
    let packer = Packer { table, config, hold_bytes };
    let mut schedules = BTreeMap::new();
    background.start("proglog-pack", TICK, move || packer.tick(&mut schedules))
}

impl Packer {
    fn tick(&self, schedules: &mut BTreeMap<LogId, Schedule>) {
        // Without the catalog, settings and holds are unknown.
        let Ok(catalog) = self.table.catalog() else { return };
        let mut previous = std::mem::take(schedules);
        for entry in catalog.logs() {
            let is_packed = self.policy(&entry.settings).is_some();
            let known = previous.remove(&entry.id);
            if !is_packed && known.is_none() {
                continue;
            }
            let mut schedule = known.unwrap_or_default();
            // Requests for a log report why it can't be opened.
            if let Ok(log) = self.table.log(entry) {
                self.visit(entry, &*log, &mut schedule);
            }
            schedules.extend(is_packed.then_some((entry.id, schedule)));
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
    fn visit(&self, entry: &LogEntry, log: &dyn ServedLog, schedule: &mut Schedule) {
        let policy = self.policy(&entry.settings);
        if let Some(policy) = policy.filter(|_| schedule.may_try(Instant::now()))
            && let Err(error) = self.step(entry, log, policy, schedule)
        {
            let is_gone = matches!(
                error,
                LogError::Closed | LogError::Catalog(CatalogError::NoSuchLog { .. })
            );
            if !is_gone {
                let pause = schedule.failed(Instant::now());
                let log = entry.name.as_str();
                tracing::error!(log, %error, ?pause, "packing failed, and will be retried");
            }
        }
        if let Some(metrics) = log.meter().metrics() {
            let status = &schedule.status;
            metrics.set_packing(policy.map(|policy| PackFigures {
                dirty_bytes: if policy.compact {
                    status.dirty_bytes
                } else {
                    status.uncompressed_bytes
                },
                saved_bytes: status.saved_bytes(),
                last_pass_us: status.last_pass_us,
                n_failures: schedule.n_failures,
            }));
        }
    }

    fn step(
        &self,
        entry: &LogEntry,
        log: &dyn ServedLog,
        policy: Policy,
        schedule: &mut Schedule,
    ) -> Result<(), LogError> {
        // A log that hasn't changed isn't opened.
        let shape = (log.offsets(), log.segments().len());
        if schedule.shape.as_ref() != Some(&shape) {
            schedule.status = log.pack_status()?;
            schedule.shape = Some(shape);
        }
        if !self.table.accepts_appends() || log.problem().is_some() {
            return Ok(());
        }
        let next = log.offsets().end;
        match schedule.next_step(policy, next, Instant::now()) {
            Step::Wait => {}
            Step::Seal => log.seal()?,
            Step::SealForCompaction => {
                log.seal()?;
                schedule.sealed(next, Instant::now());
            }
            Step::Pass { compact_before } => {
                let packed = self.pass(entry, log, compact_before)?;
                schedule.status = log.pack_status()?;
                schedule.passed(compact_before, &packed, Instant::now());
            }
        }
        Ok(())
    }

    /// Runs a pass, which keeps the log open. Without `compact_before`, it only compresses.
    fn pass(
        &self,
        entry: &LogEntry,
        log: &dyn ServedLog,
        compact_before: Option<Offset>,
    ) -> Result<Packed, LogError> {
        let mut options = self.options(&entry.settings);
        options.compact = compact_before.is_some();
        options.before = log.prepare_pass()?;
        // Passes of other logs may have taken long since `entry` was read.
        let catalog = self.table.refresh_catalog()?;
        let current = catalog.find(&entry.name, Some(entry.id))?;
        let mut packed = Packed { is_stopped: true, ..Packed::default() };
        if current.settings != entry.settings {
            return Ok(packed);
        }
        let mut progress = |_| match log.is_pass_in_the_way() || !self.table.accepts_appends() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        };
        log.with_files(&mut |files| {
            if let Some(limit) = compact_before {
                options.keep_from = self.lowered(files, current, limit)?;
            }
            let space = rustix::fs::statvfs(files.path());
            options.free_bytes =
                space.map_or(u64::MAX, |it| it.f_bavail.saturating_mul(it.f_frsize));
            packed = with_low_priority(|| log.pack(files, &options, &mut progress))
                .map_err(|error| LogError::io("start a thread to pack", files.path(), error))??;
            Ok(())
        })?;
        report(entry, &packed);
        Ok(packed)
    }

    /// Lowers the limit of a pass for the minimum lag, and for a holding cursor by at most `hold_bytes`.
    fn lowered(&self, log: &Log, entry: &LogEntry, limit: Offset) -> Result<Offset, LogError> {
        let limit = limit.min(entry.settings.first_within_lag(log, now_us())?);
        let Some(hold) = entry.hold().filter(|hold| *hold < limit) else { return Ok(limit) };
        // The limit may lie within a segment, whose records before it count as held, too.
        let mut segments = log.segments();
        segments.retain(|segment| segment.base_offset < limit);
        segments
            .iter_mut()
            .for_each(|segment| segment.next_offset = segment.next_offset.min(limit));
        Ok(held_before(&segments, limit, Some(hold), self.hold_bytes).max(hold))
    }
}

/// Runs `work` on a thread of its own, since a priority can't be raised again, and new threads inherit it.
fn with_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let worker =
            thread::Builder::new().name("proglog-pass".to_owned()).spawn_scoped(scope, || {
                // A sandbox may forbid this, which only costs requests some CPU time.
                let _ = platform::lower_thread_priority(PASS_NICENESS);
                work()
            })?;
        Ok(worker.join().unwrap_or_else(|payload| panic::resume_unwind(payload)))
    })
}

fn report(entry: &LogEntry, packed: &Packed) {
    if packed.n_segments > 0 {
        tracing::info!(
            log = entry.name.as_str(),
            segments = packed.n_segments,
            removed = packed.n_removed,
            bytes_before = packed.bytes_before,
            bytes_after = packed.bytes_after,
            "packed sealed segments"
        );
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn only_the_pass_gets_a_lower_priority() {
        let niceness = || rustix::process::getpriority_process(None).expect("a nice value");
        let own = niceness();
        assert_eq!(with_low_priority(niceness).expect("a thread"), (own + PASS_NICENESS).min(19));
        assert_eq!(niceness(), own);
    }
}
