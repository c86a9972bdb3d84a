//! Disk watermarks. A node whose disk is nearly full doesn't lead, and accepts replicated records only within a
//! reserve. So its storage never runs out of space, votes can still be written, and the other nodes continue.
//!
//! If no quorum has free space, the leader rejects appends. The reserve then holds the entries in flight, so that all
//! nodes can still learn which old records to remove.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::service::{DiskLevel, DiskUse, DiskWatch, ServiceError, Watermarks};

/// This node's disk usage at the last measurement.
#[derive(Debug, Default)]
pub(crate) struct Disk(Mutex<DiskState>);

#[derive(Debug, Default)]
struct DiskState {
    level: DiskLevel,
    /// How many bytes of replicated records it still accepts until the next measurement.
    spare_bytes: u64,
    /// Set if no quorum has free space.
    quorum_rejection: Option<ServiceError>,
}

impl Disk {
    fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn usage(&self) -> Option<DiskUse> {
        self.state().level.usage
    }

    pub(crate) fn rejection(&self) -> Option<ServiceError> {
        self.state().level.rejection.clone()
    }

    /// Why this node would reject appends as the leader.
    pub(crate) fn rejection_as_leader(&self) -> Option<ServiceError> {
        let state = self.state();
        state.level.rejection.clone().or_else(|| state.quorum_rejection.clone())
    }

    /// Reserves space for replicated records. Their size is asked for only on a nearly full disk.
    ///
    /// # Errors
    /// The reserve is used up.
    pub(crate) fn reserve(&self, bytes: impl FnOnce() -> u64) -> Result<(), ServiceError> {
        let mut state = self.state();
        let Some(rejection) = &state.level.rejection else { return Ok(()) };
        let left = state.spare_bytes.checked_sub(bytes()).ok_or_else(|| rejection.clone())?;
        state.spare_bytes = left;
        Ok(())
    }

    /// Records, for each voter, whether its disk makes it reject records.
    pub(crate) fn note_voters(&self, rejections: &[Option<ServiceError>]) {
        let n_with_space = rejections.iter().filter(|rejection| rejection.is_none()).count();
        let full =
            rejections.iter().flatten().next().filter(|_| n_with_space <= rejections.len() / 2);
        let mut state = self.state();
        match (&state.quorum_rejection, full) {
            (None, Some(_)) => {
                tracing::warn!("no quorum has free disk space: appends are rejected");
            }
            (Some(_), None) => {
                tracing::info!("a quorum has free disk space: appends are accepted again");
            }
            _ => {}
        }
        state.quorum_rejection = full.cloned();
    }

    /// Measures the disk once.
    pub(crate) fn measure(&self, watch: &DiskWatch) {
        // Without a measurement nothing changes.
        if let Ok(usage) = (watch.gauge)() {
            self.note_use(usage, watch.watermarks);
        }
    }

    /// Applies the watermarks to a measurement.
    pub(crate) fn note_use(&self, usage: DiskUse, watermarks: Option<Watermarks>) {
        let mut state = self.state();
        state.level.note(usage, watermarks);
        state.spare_bytes = watermarks.map_or(0, |watermarks| watermarks.spare_bytes(usage));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use super::*;

    #[test]
    fn records_are_rejected_between_the_watermarks_until_there_is_space() {
        let percent = Arc::new(AtomicU64::new(0));
        let gauge = Arc::clone(&percent);
        let watch = DiskWatch {
            gauge: Box::new(move || {
                let used_bytes = gauge.load(Ordering::Relaxed);
                let available_bytes = 100 - used_bytes;
                Ok(DiskUse { used_bytes, available_bytes, size_bytes: 100 })
            }),
            watermarks: Watermarks::new(95, 90).ok(),
            pause: Duration::from_secs(1),
        };
        let disk = Disk::default();
        for (used, is_rejected) in [(94, false), (95, true), (91, true), (89, false)] {
            percent.store(used, Ordering::Relaxed);
            disk.measure(&watch);
            assert_eq!(disk.rejection().is_some(), is_rejected, "{used}");
        }
    }

    #[test]
    fn a_nearly_full_disk_has_space_for_what_is_in_flight() {
        let watch = |used_bytes| DiskWatch {
            gauge: Box::new(move || {
                let available_bytes = 1000 - used_bytes;
                Ok(DiskUse { used_bytes, available_bytes, size_bytes: 1000 })
            }),
            watermarks: Watermarks::new(90, 80).ok(),
            pause: Duration::from_secs(1),
        };
        let disk = Disk::default();
        disk.measure(&watch(500));
        disk.reserve(|| 10_000).expect("nothing is counted yet");
        disk.measure(&watch(900));
        disk.reserve(|| 30).expect("some space");
        let rejected = disk.reserve(|| 30).expect_err("it is used up");
        assert_eq!(rejected.code(), "disk_nearly_full");
        disk.reserve(|| 0).expect("entries without records");
    }

    #[test]
    fn the_leader_needs_a_quorum_with_space() {
        let full = Some(ServiceError::DiskNearlyFull { used_percent: 96, low_percent: 90 });
        let disk = Disk::default();
        for (rejections, is_rejected) in [
            (vec![None, None, full.clone()], false),
            (vec![None, full.clone(), full.clone()], true),
            (vec![None, None, full.clone(), full.clone()], true),
            (vec![None], false),
            (vec![], false),
        ] {
            disk.note_voters(&rejections);
            assert_eq!(disk.rejection_as_leader().is_some(), is_rejected, "{rejections:?}");
            assert!(disk.rejection().is_none());
        }
    }
}
