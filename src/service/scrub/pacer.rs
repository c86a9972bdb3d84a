//! Keeps the scrub to its rate. While it waits, it saves the state and drops the findings of records that are gone, so
//! that neither has to wait for the end of a large segment.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::slice;
use std::time::{Duration, Instant};

use super::listing::{SegmentListing, logs_of};
use crate::service::backend::LogTable;
use crate::service::health::ScrubState;

/// The bounds of the rate, in bytes a second. The upper one covers 9 TiB in a week.
pub(super) const MIN_RATE: u64 = 256 << 10;
pub(super) const MAX_RATE: u64 = 16 << 20;

/// How often the scrub looks for what was removed.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_secs(1);

const SAVE_INTERVAL: Duration = Duration::from_secs(3600);

/// The time after which a failed save is repeated.
const SAVE_RETRY: Duration = Duration::from_secs(10);

pub(super) struct Pacer<'a> {
    pub(super) table: &'a dyn LogTable,
    pub(super) state: &'a ScrubState,
    /// Bytes a second.
    pub(super) rate: u64,
    /// When the bytes that were read so far are paid for.
    paid_at: Instant,
    look_at: Instant,
    save_at: Instant,
    has_save_failed: bool,
}

impl<'a> Pacer<'a> {
    pub(super) fn new(table: &'a dyn LogTable, state: &'a ScrubState) -> Pacer<'a> {
        let now = Instant::now();
        Pacer {
            table,
            state,
            rate: MAX_RATE,
            paid_at: now,
            look_at: now,
            save_at: now + SAVE_INTERVAL,
            has_save_failed: false,
        }
    }

    /// Waits for the rest of the time that these bytes may take. Lost time isn't made up for, so there are no bursts.
    pub(super) fn pay(&mut self, n_bytes: u64) -> ControlFlow<()> {
        let price = Duration::from_secs_f64(n_bytes as f64 / self.rate as f64);
        self.paid_at = (self.paid_at + price).max(Instant::now());
        self.wait_until(self.paid_at)
    }

    /// Breaks if the server stops.
    pub(super) fn wait_until(&mut self, end: Instant) -> ControlFlow<()> {
        loop {
            let timeout = end.min(self.look_at).saturating_duration_since(Instant::now());
            let has_changed_findings = self.state.wait(timeout)?;
            let now = Instant::now();
            if has_changed_findings || now >= self.save_at {
                self.save();
            }
            if now >= self.look_at {
                self.drop_gone_findings();
                self.look_at = Instant::now() + LOOK_INTERVAL;
            }
            if now >= end {
                return ControlFlow::Continue(());
            }
        }
    }

    /// Saves the state, if it has changed.
    pub(super) fn save(&mut self) {
        let saved = self.state.save();
        if let Err(error) = &saved
            && !self.has_save_failed
        {
            tracing::warn!(%error, "the scrub can't save its state, so a restart would forget what is new in it");
        }
        self.has_save_failed = saved.is_err();
        self.save_at = Instant::now() + if saved.is_ok() { SAVE_INTERVAL } else { SAVE_RETRY };
    }

    /// An error proves nothing, so the findings stay then.
    fn drop_gone_findings(&self) {
        let findings = self.state.findings();
        let Ok(logs) = logs_of(self.table, &findings) else { return };
        let listings = BTreeMap::from_iter(
            logs.iter().map(|(id, log)| (*id, SegmentListing::of(self.table, log))),
        );
        for finding in &findings {
            let is_gone = listings
                .get(&finding.log_id)
                .is_none_or(|listing| listing.as_ref().is_ok_and(|it| !it.has_records_of(finding)));
            if is_gone {
                self.state.replace(slice::from_ref(finding), None);
            }
        }
    }
}
