//! Disk watermarks, and admission by free space. A node whose disk is nearly full doesn't lead, and if no quorum has
//! free space, the leader rejects appends.
//!
//! Much can arrive between two measurements, so records and new logs also reserve their space. The leader leaves half
//! of the headroom above the high watermark free, and a follower a quarter. So followers with equal disks store all
//! that the leader accepts, and every node has space for votes, deletions and checkpoints.

use std::collections::BTreeMap;
use std::ops::{Add, Sub};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::cluster::runtime::machine::spawn_blocking;
use crate::locks::Mutex;
use crate::log::node::replica::{Growth, Replica};
use crate::service::{
    DiskCheck, DiskLevel, DiskUse, DiskWatch, ServiceError, TemporaryBytes, Usage, Watermarks,
};

const MAX_BALLAST_BYTES: u64 = 16 << 20;

/// How long a reservation waits for a measurement of a disk that may hang.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(1);

/// For how long a follower counts as out of space after it has rejected entries. The leader retries more often.
const OUT_OF_SPACE_TIME: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Space {
    pub(crate) n_bytes: u64,
    pub(crate) n_inodes: u64,
}

impl Space {
    /// A new log: its directory, a store and an index.
    pub(crate) const LOG: Space = Space { n_bytes: 16 << 10, n_inodes: 3 };
}

impl From<Growth> for Space {
    /// Records are written twice: to the WAL, and to their log.
    fn from(Growth { frame_bytes, index_bytes, n_logs }: Growth) -> Space {
        let n_bytes = 2 * frame_bytes + index_bytes + n_logs * Space::LOG.n_bytes;
        Space { n_bytes, n_inodes: n_logs * Space::LOG.n_inodes }
    }
}

impl Add for Space {
    type Output = Space;

    fn add(self, other: Space) -> Space {
        Space { n_bytes: self.n_bytes + other.n_bytes, n_inodes: self.n_inodes + other.n_inodes }
    }
}

impl Sub for Space {
    type Output = Space;

    fn sub(self, other: Space) -> Space {
        Space { n_bytes: self.n_bytes - other.n_bytes, n_inodes: self.n_inodes - other.n_inodes }
    }
}

/// Who reserves space, and so how much of the headroom stays free.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Claimant {
    Leader,
    Follower,
    /// A snapshot reserves like a follower, but may take all inodes: only installing it frees the inodes of deleted
    /// logs.
    Snapshot,
}

/// This node's disk usage at the last measurement, and the reservations since.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    dir: PathBuf,
    /// The logs, which give back their preallocated space before the disk counts as nearly full.
    replica: Weak<Replica>,
    pub(crate) temporary: TemporaryBytes,
    /// Held during a measurement, which may block.
    check: Mutex<Option<DiskCheck>>,
    state: Arc<Mutex<DiskState>>,
    /// The reservations of replicated entries that aren't applied yet, by index.
    entries: Mutex<BTreeMap<u64, Reservation>>,
}

#[derive(Debug, Default)]
struct DiskState {
    level: DiskLevel,
    /// The packer's temporary file. The level leaves it out, but no reservation may count on its space.
    temporary: Space,
    /// Reserved, and not written yet.
    pending: Space,
    /// Written since the last measurement began.
    written: Space,
    /// Reserved since the last measurement.
    unmeasured_bytes: u64,
    /// Set if no quorum has free space.
    quorum_rejection: Option<ServiceError>,
    /// When replicated entries were last rejected.
    rejected_at: Option<Instant>,
}

/// Space that is about to be written. Drop it once a measurement would show it.
#[derive(Debug)]
pub(crate) struct Reservation {
    state: Arc<Mutex<DiskState>>,
    space: Space,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        state.pending = state.pending - self.space;
        state.written = state.written + self.space;
    }
}

impl DiskState {
    fn ballast_bytes(&self) -> Option<u64> {
        let headroom = self.level.watermarks?.headroom(self.level.usage?.bytes());
        Some((headroom / 4).min(MAX_BALLAST_BYTES))
    }

    /// Whether the last measurement is too old for a reservation. Another program may have filled the disk since, and
    /// the ballast has to cover what is written until a measurement shows that. Inodes can all be taken at once.
    fn needs_measurement(&self, space: Space) -> bool {
        let n_bytes = self.unmeasured_bytes + space.n_bytes;
        space.n_inodes > 0 || self.ballast_bytes().is_some_and(|ballast| n_bytes > ballast / 2)
    }

    /// Rejects space that doesn't fit beside the other reservations.
    fn check(&self, space: Space, claimant: Claimant) -> Result<(), ServiceError> {
        let Some((marks, usage)) = self.level.watermarks.zip(self.level.usage) else {
            return Ok(());
        };
        let divisor = match claimant {
            Claimant::Leader => 2,
            Claimant::Follower | Claimant::Snapshot => 4,
        };
        let spare = |usage: Usage| usage.available.saturating_sub(marks.headroom(usage) / divisor);
        let needed = space + self.pending + self.written + self.temporary;
        let has_inodes = self.level.inodes.is_none_or(|inodes| match claimant {
            Claimant::Snapshot => needed.n_inodes <= inodes.available,
            // Records need inodes, too, for the next segment.
            Claimant::Leader | Claimant::Follower => needed.n_inodes < spare(inodes),
        });
        if space == Space::default() || has_inodes && needed.n_bytes <= spare(usage.bytes()) {
            return Ok(());
        }
        Err(marks.rejection(self.level.used_percent().unwrap_or_default()))
    }
}

impl Disk {
    pub(crate) fn new(
        dir: PathBuf,
        watermarks: Option<Watermarks>,
        replica: &Arc<Replica>,
    ) -> Disk {
        let disk = Disk { dir, replica: Arc::downgrade(replica), ..Disk::default() };
        disk.set_watch(DiskWatch::of_dir(disk.dir.clone(), watermarks));
        disk
    }

    pub(crate) fn set_watch(&self, watch: DiskWatch) {
        *self.check.lock() = Some(DiskCheck::new(watch, self.dir.clone(), self.temporary.clone()));
    }

    pub(crate) fn usage(&self) -> Option<DiskUse> {
        self.state.lock().level.usage
    }

    /// See [`DiskUse::room_for_restore`].
    pub(crate) fn room_for_restore(&self) -> Option<i64> {
        let state = self.state.lock();
        Some(state.level.usage?.room_for_restore(state.level.watermarks))
    }

    /// The used share of the bytes or of the inodes, whichever is higher.
    pub(crate) fn used_percent(&self) -> Option<u8> {
        self.state.lock().level.used_percent()
    }

    pub(crate) fn rejection(&self) -> Option<ServiceError> {
        self.state.lock().level.rejection.clone()
    }

    /// Why this node would reject appends as the leader.
    pub(crate) fn rejection_as_leader(&self) -> Option<ServiceError> {
        let state = self.state.lock();
        state.level.rejection.clone().or_else(|| state.quorum_rejection.clone())
    }

    /// The free space below which this node would reject records as the leader.
    pub(crate) fn min_free_bytes(&self) -> u64 {
        let state = self.state.lock();
        let marks = state.level.watermarks.zip(state.level.usage);
        marks.map_or(0, |(marks, usage)| marks.headroom(usage.bytes()) / 2)
    }

    /// Whether this node rejects the leader's entries for lack of space.
    pub(crate) fn is_out_of_space(&self) -> bool {
        self.state.lock().rejected_at.is_some_and(|at| at.elapsed() < OUT_OF_SPACE_TIME)
    }

    /// The size of the ballast, if there are watermarks and space for it.
    pub(crate) fn ballast_bytes(&self) -> Option<u64> {
        let state = self.state.lock();
        let n_bytes = state.ballast_bytes()?;
        state.check(Space { n_bytes, n_inodes: 0 }, Claimant::Leader).is_ok().then_some(n_bytes)
    }

    fn try_reserve(&self, space: Space, claimant: Claimant) -> Result<Reservation, ServiceError> {
        let mut state = self.state.lock();
        state.check(space, claimant)?;
        state.pending = state.pending + space;
        state.unmeasured_bytes += space.n_bytes;
        Ok(Reservation { state: Arc::clone(&self.state), space })
    }

    /// Reserves space for records or logs.
    ///
    /// # Errors
    /// The space isn't free, also by a new measurement.
    pub(crate) async fn reserve(
        self: &Arc<Disk>,
        space: Space,
        claimant: Claimant,
    ) -> Result<Reservation, ServiceError> {
        let needs_measurement = self.state.lock().needs_measurement(space);
        if !needs_measurement && let Ok(reservation) = self.try_reserve(space, claimant) {
            return Ok(reservation);
        }
        let disk = Arc::clone(self);
        // Without a result, the last measurement decides.
        let _ = timeout(MEASURE_TIMEOUT, spawn_blocking(move || disk.measure())).await;
        self.try_reserve(space, claimant)
    }

    /// Reserves space for a replicated entry, until it is applied. An entry that is sent again counts once.
    pub(crate) async fn reserve_entry(
        self: &Arc<Disk>,
        index: u64,
        space: Space,
    ) -> Result<(), ServiceError> {
        self.entries.lock().remove(&index);
        let reserved = self.reserve(space, Claimant::Follower).await;
        let reservation =
            reserved.inspect_err(|_| self.state.lock().rejected_at = Some(Instant::now()))?;
        self.entries.lock().insert(index, reservation);
        Ok(())
    }

    /// Ends the reservations of the entries before this one.
    pub(crate) fn release_entries(&self, next_index: u64) {
        let mut entries = self.entries.lock();
        while let Some(first) = entries.first_entry().filter(|first| *first.key() < next_index) {
            first.remove();
        }
    }

    /// Records, for each voter, whether its disk makes it reject records.
    pub(crate) fn note_voters(&self, rejections: &[Option<ServiceError>]) {
        let n_with_space = rejections.iter().filter(|rejection| rejection.is_none()).count();
        let full =
            rejections.iter().flatten().next().filter(|_| n_with_space <= rejections.len() / 2);
        let mut state = self.state.lock();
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

    /// Measures the disk once, and returns the time until the next measurement. Blocks.
    pub(crate) fn measure(&self) -> Option<Duration> {
        let mut check = self.check.lock();
        let check = check.as_mut()?;
        let (written, unmeasured_bytes) = {
            let state = self.state.lock();
            (state.written, state.unmeasured_bytes)
        };
        let release = || {
            if let Some(replica) = self.replica.upgrade() {
                replica.release_preallocation();
            }
        };
        if let Some((usage, inodes)) = check.measure_needed(release) {
            let mut state = self.state.lock();
            state.level.note(usage, inodes, check.watch.watermarks);
            state.temporary.n_bytes = check.temporary_bytes;
            state.written = state.written - written;
            state.unmeasured_bytes -= unmeasured_bytes;
        }
        Some(check.watch.pause)
    }
}

#[cfg(test)]
mod tests;
