//! Decides what the scrub checks next: the known findings after a start and every hour, and all logs once per interval.

use std::mem;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use super::check::{self, Halt, SEGMENT_COST_BYTES};
use super::listing::{SegmentListing, logs_of};
use super::pacer::{LOOK_INTERVAL, MAX_RATE, MIN_RATE, Pacer};
use crate::log::{CatalogError, FileDamage, LogEntry, LogError, Offset};
use crate::service::backend::LogTable;
use crate::service::health::{Finding, ScrubPosition, ScrubState};
use crate::text::time::now_us;

/// A server that has just started has clients and peers to catch up with. A short interval shortens this delay.
const START_DELAY: Duration = Duration::from_secs(5 * 60);

const RECHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// The server's own files are checked at the end of each pass, and also this often, because most don't last for a week.
const FILES_INTERVAL: Duration = Duration::from_secs(3600);

/// An operator waits for the end of a fault to restart the server.
const FILES_INTERVAL_WITH_FAULTS: Duration = Duration::from_secs(10);

/// Runs until the server stops.
pub(super) fn run(table: &dyn LogTable, state: &ScrubState) {
    let files_due_at = state.interval.map(|interval| Instant::now() + start_delay(interval));
    let pacer = Pacer::new(table, state);
    let mut scrub = Scrub { pacer, files_due_at, recheck_at: Instant::now() };
    let _stopping = scrub.run();
    scrub.pacer.save();
}

struct Scrub<'a> {
    pacer: Pacer<'a>,
    /// `None` if the scrub is off.
    files_due_at: Option<Instant>,
    recheck_at: Instant,
}

impl Scrub<'_> {
    fn run(&mut self) -> ControlFlow<()> {
        let state = self.pacer.state;
        let started = Instant::now();
        loop {
            self.recheck_if_due()?;
            if let Some(interval) = state.interval
                && started.elapsed() >= start_delay(interval)
                && is_due(state, interval)
                // A damaged catalog has its own report.
                && let Ok(logs) = self.pacer.table.catalog().map(|it| Vec::from_iter(it.logs().map(without_cursors)))
            {
                self.pass(&logs, interval)?;
            } else {
                self.pacer.wait_until(Instant::now() + LOOK_INTERVAL)?;
            }
        }
    }

    /// Checks the server's own files, and those of all findings again. Logs the findings that remain.
    fn recheck_if_due(&mut self) -> ControlFlow<()> {
        if self.files_due_at.is_some_and(|due_at| due_at <= Instant::now()) {
            self.check_files()?;
        }
        if Instant::now() < self.recheck_at {
            return ControlFlow::Continue(());
        }
        let state = self.pacer.state;
        let findings = state.findings();
        let logs = logs_of(self.pacer.table, &findings).unwrap_or_default();
        let rate = mem::replace(&mut self.pacer.rate, MAX_RATE);
        for finding in &findings {
            let Some(log) = logs.get(&finding.log_id) else { continue };
            let checked = match finding.segment {
                Some(base) => check::segment(&mut self.pacer, log, Offset(base)).map(drop),
                None => check::outcomes(&self.pacer, log),
            };
            conclude(log, checked)?;
            if let Some(lasting) = state.findings().iter().find(|it| it.is_in_same_file(finding)) {
                state.log_again(lasting);
            }
        }
        self.pacer.rate = rate;
        self.recheck_at = Instant::now() + RECHECK_INTERVAL;
        ControlFlow::Continue(())
    }

    /// Begins a pass, or continues the one that a restart has interrupted.
    fn pass(&mut self, logs: &[LogEntry], interval: Duration) -> ControlFlow<()> {
        let state = self.pacer.state;
        let start = state.progress().position.unwrap_or_else(|| {
            state.update_progress(|progress| {
                progress.begun_us = Some(now_us());
                progress.position = Some(ScrubPosition::default());
                progress.has_skipped = false;
            });
            ScrubPosition::default()
        });

        self.pacer.rate = rate(logs.iter().map(|log| self.cost_bytes(log)).sum(), interval);
        for log in logs.iter().filter(|log| log.name.as_str() >= start.log.as_str()) {
            let from = if log.name.as_str() == start.log { start.offset } else { 0 };
            if !conclude(log, self.check_log(log, Offset(from)))? {
                state.update_progress(|progress| progress.has_skipped = true);
            }
        }
        let has_checked_files = self.check_files()?;

        state.update_progress(|progress| {
            progress.position = None;
            progress.has_skipped |= !has_checked_files;
            if !progress.has_skipped {
                progress.completed_us = Some(now_us());
            }
        });
        self.pacer.save();

        if state.progress().has_skipped {
            tracing::warn!("the scrub has ended a pass without checking all files");
        } else {
            tracing::info!("the scrub has finished a pass");
        }
        ControlFlow::Continue(())
    }

    /// Checks the files that the next start needs, apart from the segments of the logs. Continues with whether the
    /// check has had a result, and breaks if the server stops.
    fn check_files(&mut self) -> ControlFlow<(), bool> {
        let pacer = &mut self.pacer;
        let state = pacer.state;
        let table = pacer.table;
        let rate = mem::replace(&mut pacer.rate, MAX_RATE);
        let checked = table.scrub_files(&mut |n_bytes| {
            state.count_read(n_bytes);
            pacer.pay(n_bytes)
        });
        pacer.rate = rate;
        // A stop may have cancelled the check.
        pacer.pay(0)?;
        let has_result = checked.is_ok();
        match checked {
            Ok(faults) => state.replace_file_faults(faults),
            Err(error) => tracing::warn!(%error, "the scrub can't check the server's own files"),
        }
        let is_sound = state.file_faults().is_empty();
        let pause = if is_sound { FILES_INTERVAL } else { FILES_INTERVAL_WITH_FAULTS };
        self.files_due_at = state.interval.map(|interval| Instant::now() + pause.min(interval));
        ControlFlow::Continue(has_result)
    }

    fn cost_bytes(&self, log: &LogEntry) -> u64 {
        let segments = SegmentListing::of(self.pacer.table, log).unwrap_or_default().segments;
        segments.iter().map(|segment| segment.store_bytes + SEGMENT_COST_BYTES).sum()
    }

    /// Checks a log up to the end that it has now, since it may grow faster than the scrub reads.
    fn check_log(&mut self, log: &LogEntry, mut offset: Offset) -> Result<(), Halt> {
        let listed = SegmentListing::of(self.pacer.table, log);
        if let Err(missing @ LogError::Catalog(CatalogError::LogMissing { .. })) = &listed {
            let reason = missing.to_string();
            let damage =
                FileDamage { segment: Some(Offset(0)), offsets: None, reason, foreign: None };
            self.pacer.state.replace(&[], Some(Finding::new(log.id, log.name.to_string(), damage)));
        }
        let Some(last) = listed?.segments.pop() else { return Ok(()) };
        loop {
            let position = ScrubPosition { log: log.name.to_string(), offset: offset.0 };
            self.pacer.state.update_progress(|progress| progress.position = Some(position));
            if self.recheck_if_due().is_break() {
                return Err(Halt::Stopping);
            }
            match check::segment(&mut self.pacer, log, offset)? {
                Some(end) if offset < end && end < last.next_offset => offset = end,
                _ => return check::outcomes(&self.pacer, log),
            }
        }
    }
}

fn start_delay(interval: Duration) -> Duration {
    START_DELAY.min(interval / 10)
}

/// A pass lasts for days, and shouldn't keep an old version of all cursors in memory.
fn without_cursors(log: &LogEntry) -> LogEntry {
    LogEntry::new(log.name.clone(), log.id, log.settings)
}

/// Whether a pass is unfinished, or the last one began long enough ago. A start in the future means that the clock was
/// wrong, which must not postpone the next pass.
fn is_due(state: &ScrubState, interval: Duration) -> bool {
    let progress = state.progress();
    let elapsed_us = progress.begun_us.and_then(|begun_us| now_us().checked_sub(begun_us));
    progress.position.is_some()
        || elapsed_us.is_none_or(|elapsed_us| Duration::from_micros(elapsed_us) >= interval)
}

/// The rate at which a pass takes half of the interval, which leaves time for growth and for downtime.
fn rate(n_bytes: u64, interval: Duration) -> u64 {
    (n_bytes.saturating_mul(2) / interval.as_secs().max(1)).clamp(MIN_RATE, MAX_RATE)
}

/// Logs a failure. Continues with whether the check has had a result.
fn conclude(log: &LogEntry, checked: Result<(), Halt>) -> ControlFlow<(), bool> {
    match checked {
        Ok(()) => ControlFlow::Continue(true),
        Err(Halt::Stopping) => ControlFlow::Break(()),
        Err(Halt::Failed(error)) => {
            tracing::warn!(log = log.name.as_str(), %error, "the scrub can't check this log");
            ControlFlow::Continue(false)
        }
    }
}
