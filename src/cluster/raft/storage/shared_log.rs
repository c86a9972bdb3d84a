//! The log that openraft's log store and state machine share: both are the same records.
//!
//! Invariants
//! - The commit index that openraft reads back is never ahead of the log.
//! - Disk I/O runs on threads that may block.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::{EntryOf, WatchReceiverOf};
use tokio::sync::watch;

use super::disk_full::DiskFull;
use super::disk_stalls::DiskStalls;
use super::entry_cache::EntryCache;
use crate::cluster::raft::types::{Types, raft_entry};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::member::{Boundary, EntryId, MemberLog};
use crate::log::{LogError, Offset};

/// The read size for one replication request. A larger batch is sent alone.
const MESSAGE_BYTES: usize = 1 << 20;

/// Runs disk I/O on the blocking pool.
pub(crate) async fn blocking<T: Send + 'static>(
    member: &Arc<MemberLog>,
    call: impl FnOnce(&MemberLog) -> Result<T, LogError> + Send + 'static,
) -> io::Result<T> {
    let member = Arc::clone(member);
    let called = spawn_blocking(move || call(&member)).await;
    called.map_err(io::Error::other)?.map_err(io::Error::other)
}

/// Looks up metadata of the entries from `index` on. Only old entries need disk I/O, and with it the blocking pool.
pub(crate) async fn look_up<T: Send + 'static>(
    member: &Arc<MemberLog>,
    index: u64,
    call: impl FnOnce(&MemberLog) -> Result<T, LogError> + Send + 'static,
) -> io::Result<T> {
    match member.remembers(index) {
        true => call(member).map_err(io::Error::other),
        false => blocking(member, call).await,
    }
}

fn read_message(member: &MemberLog, range: Range<u64>) -> Result<Vec<EntryOf<Types>>, LogError> {
    let entries = member.entries(range, MESSAGE_BYTES as u64)?.into_iter().map(raft_entry);
    entries.collect::<io::Result<_>>().map_err(|_| LogError::Panicked)
}

/// How far the log is visible to clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Visible {
    /// One past the index of the last visible entry.
    pub(crate) next_index: u64,
    /// The offset after its last record.
    pub(crate) next_offset: Offset,
}

/// A node's log, and the publisher of its visible end.
#[derive(Clone)]
pub(crate) struct SharedLog {
    pub(crate) member: Arc<MemberLog>,
    cache: Arc<EntryCache>,
    /// The disk operations that block all appends.
    pub(crate) waits: DiskStalls,
    pub(crate) disk_full: DiskFull,
    visible: Arc<watch::Sender<Visible>>,
    /// The first entry that openraft still replicates. Older ones may stay in the log while they are in use.
    planned_start: Arc<AtomicU64>,
    /// Role and membership, once openraft has started.
    metrics: Arc<OnceLock<WatchReceiverOf<Types, RaftServerMetrics<Types>>>>,
}

impl SharedLog {
    pub(crate) fn new(member: Arc<MemberLog>) -> SharedLog {
        let (waits, visible, metrics) = (DiskStalls::default(), Arc::default(), Arc::default());
        let (cache, disk_full, planned_start) =
            (Arc::default(), DiskFull::default(), Arc::default());
        let log = SharedLog { member, cache, waits, disk_full, visible, planned_start, metrics };
        log.publish();
        log
    }

    pub(crate) fn watch_metrics(&self, metrics: WatchReceiverOf<Types, RaftServerMetrics<Types>>) {
        let _ = self.metrics.set(metrics);
    }

    /// Whether this node is the only voter.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.metrics.get().is_some_and(|metrics| {
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().voter_ids().eq([metrics.id])
        })
    }

    /// Whether the cluster has no other node. A new one starts as a learner, so it can't lead before this node knows of
    /// it.
    fn is_sole_member(&self) -> bool {
        self.metrics.get().is_some_and(|metrics| {
            let metrics = metrics.borrow_watched();
            metrics.membership_config.nodes().map(|(id, _)| *id).eq([metrics.id])
        })
    }

    /// The commit index, if this is the only node: then a read index needs no quorum, and reads work while openraft
    /// waits for free space.
    pub(crate) fn commit_index_if_alone(&self) -> Option<u64> {
        if !self.is_sole_member() {
            return None;
        }
        let committed = self.member.committed()?;
        let metrics = self.metrics.get()?.borrow_watched();
        // After a restart, the saved commit index may be stale until an entry of the new term is committed.
        let knows_all =
            metrics.state == ServerState::Leader && metrics.vote.leader_id.term == committed.term;
        knows_all.then_some(committed.index)
    }

    /// To be called before openraft is asked to remove the entries up to this one.
    pub(crate) fn plan_purge(&self, last: u64) {
        self.planned_start.fetch_max(last + 1, Ordering::Relaxed);
    }

    /// The snapshot at which the log starts, or will start after the planned purge.
    pub(crate) async fn planned_snapshot(&self) -> io::Result<Boundary> {
        let planned_start = self.planned_start.load(Ordering::Relaxed);
        let boundary = blocking(&self.member, move |member| {
            let boundary = member.boundary();
            let start = boundary.last.map_or(0, |last| last.index + 1);
            match planned_start.checked_sub(1).filter(|_| planned_start > start) {
                Some(last) => match member.id_at(last)? {
                    Some(id) => match member.boundary_after(id) {
                        // The log begins later by now.
                        Err(LogError::NoSuchEntry { .. }) => Ok(member.boundary()),
                        boundary => boundary,
                    },
                    None => Ok(member.boundary()),
                },
                None => Ok(boundary),
            }
        });
        boundary.await
    }

    /// Installs a snapshot: the log restarts after it.
    pub(crate) async fn install(&self, boundary: Boundary) -> io::Result<()> {
        self.cache.clear();
        self.write_blocking(move |member| member.install(&boundary)).await?;
        self.publish();
        Ok(())
    }

    pub(crate) fn visible(&self) -> watch::Receiver<Visible> {
        self.visible.subscribe()
    }

    fn publish(&self) {
        let next_index = self.member.committed().map_or(0, |committed| committed.index + 1);
        let visible = Visible { next_index, next_offset: self.member.records().next_offset() };
        self.visible.send_if_modified(|now| {
            // Another call may have published a later state.
            let is_newer = visible.next_index > now.next_index;
            *now = if is_newer { visible } else { *now };
            is_newer
        });
    }

    /// Reads what fits into one replication request, at least one entry.
    pub(crate) async fn read(&self, range: Range<u64>) -> Result<Vec<EntryOf<Types>>, LogError> {
        if let Some(cache) = self.cache.get(&range, MESSAGE_BYTES) {
            return Ok(cache);
        }
        let member = Arc::clone(&self.member);
        let read = spawn_blocking(move || read_message(&member, range));
        read.await.map_err(|_| LogError::Panicked)?
    }

    /// Caches entries that were just written, so that replication needn't wait for a read.
    pub(crate) fn remember(&self, range: Range<u64>) {
        // A later read of a damaged entry reports the error.
        if let Ok(entries) = read_message(&self.member, range) {
            self.cache.add(entries);
        }
    }

    /// Truncates the tail after this entry.
    pub(crate) async fn truncate_after(&self, last: Option<u64>) -> io::Result<()> {
        self.cache.clear();
        self.write_blocking(move |member| member.undo_after(last)).await
    }

    /// Makes the records up to this entry visible. Does nothing if the log doesn't have the entry yet.
    pub(crate) async fn commit(&self, id: EntryId) -> io::Result<()> {
        let committed = look_up(&self.member, id.index, move |member| {
            match member.id_at(id.index)? == Some(id) {
                true => member.commit(id.index),
                false => Ok(()),
            }
        });
        committed.await?;
        self.publish();
        Ok(())
    }
}
