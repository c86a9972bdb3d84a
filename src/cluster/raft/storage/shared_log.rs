//! The storage that openraft's log store and state machine share: the WAL and the logs of this node.
//!
//! Invariants
//! - The commit index that openraft reads back is never ahead of the WAL.
//! - Disk I/O runs on threads that may block.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::{EntryOf, WatchReceiverOf};
use tokio::sync::watch;

use super::disk_full::DiskFull;
use super::disk_stalls::DiskStalls;
use super::entry_cache::EntryCache;
use crate::cluster::raft::types::{Types, entry_id, raft_entry, wal_entry};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::locks::Mutex;
use crate::log::node::replica::{Checkpoint, FrameSource, Replica, WalEntry};
use crate::log::node::wal::{EntryId, MemberLog};
use crate::log::{LogError, LogId, Offset};

/// The read size for one replication request or one step of the applier, counted without compression. A larger entry is
/// read alone.
const MESSAGE_BYTES: usize = 1 << 20;

/// Runs disk I/O on the blocking pool.
pub(crate) async fn blocking<S: Send + Sync + 'static, T: Send + 'static>(
    storage: &Arc<S>,
    call: impl FnOnce(&S) -> Result<T, LogError> + Send + 'static,
) -> io::Result<T> {
    let storage = Arc::clone(storage);
    let called = spawn_blocking(move || call(&storage)).await;
    called.map_err(io::Error::other)?.map_err(io::Error::other)
}

/// The error for an entry that openraft counts on.
pub(super) fn missing(index: u64) -> io::Error {
    io::Error::other(format!("entry {index} isn't in the WAL"))
}

fn read_message(wal: &MemberLog, range: Range<u64>) -> Result<Vec<EntryOf<Types>>, LogError> {
    let entries = wal.entries_counting(range, MESSAGE_BYTES as u64, WalEntry::saved_bytes_of)?;
    let entries = entries.into_iter().map(raft_entry);
    let newer = |_| LogError::NewerFormat { path: wal.path().to_owned() };
    entries.collect::<io::Result<_>>().map_err(newer)
}

/// How far the entries are applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Visible {
    /// One past the index of the last applied entry.
    pub(crate) next_index: u64,
    /// The next offset of the default log.
    pub(crate) next_offset: Offset,
}

/// A node's storage, and the publisher of what it has applied.
#[derive(Clone)]
pub(crate) struct SharedLog {
    pub(crate) replica: Arc<Replica>,
    pub(crate) wal: Arc<MemberLog>,
    pub(crate) cache: Arc<EntryCache>,
    /// The disk operations that block all appends.
    pub(crate) waits: DiskStalls,
    pub(crate) disk_full: DiskFull,
    /// Notifies at the end of each sync of the WAL.
    pub(crate) syncs: Arc<watch::Sender<()>>,
    visible: Arc<watch::Sender<Visible>>,
    /// The logs that readers wait for.
    watched: Arc<Mutex<BTreeMap<LogId, watch::Sender<()>>>>,
    /// Role and membership, once openraft has started.
    metrics: Arc<OnceLock<WatchReceiverOf<Types, RaftServerMetrics<Types>>>>,
}

impl SharedLog {
    pub(crate) fn new(replica: Arc<Replica>) -> SharedLog {
        let cache = Arc::default();
        let waits = DiskStalls::default();
        let disk_full = DiskFull::default();
        let syncs = Arc::default();
        let visible = Arc::default();
        let watched = Arc::default();
        let metrics = Arc::default();
        let wal = Arc::clone(replica.wal());
        let log =
            SharedLog { replica, wal, cache, waits, disk_full, syncs, visible, watched, metrics };
        log.publish(None);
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

    /// The applied index, if this is the only node: then a read index needs no quorum, and reads work while openraft
    /// waits for free space.
    pub(crate) fn read_index_if_alone(&self) -> Option<u64> {
        if !self.is_sole_member() {
            return None;
        }
        let applied = self.replica.applied()?;
        let metrics = self.metrics.get()?.borrow_watched();
        // After a restart, acknowledged entries may be unapplied until an entry of the new term is committed.
        let knows_all =
            metrics.state == ServerState::Leader && metrics.vote.leader_id.term == applied.term;
        knows_all.then_some(applied.index)
    }

    /// The term in which this node leads, if it does. No leader continues its term after a restart, so this process
    /// has encoded all entries of that term.
    fn led_term(&self) -> Option<u64> {
        let metrics = self.metrics.get()?.borrow_watched();
        (metrics.state == ServerState::Leader).then_some(metrics.vote.leader_id.term)
    }

    /// Applies committed entries, and returns for each whether it was executed. Waits while the disk is full.
    pub(crate) async fn apply(&self, entries: Vec<EntryOf<Types>>) -> io::Result<Vec<bool>> {
        let log = self.clone();
        let led_term = self.led_term();
        let applied = blocking(&self.replica, move |replica| {
            let mut executed = Vec::with_capacity(entries.len());
            let mut changed = Vec::new();
            // After a full disk, the write is retried, and continues with the entry that has failed.
            let mut apply_rest = |wal: &MemberLog, note_step: &dyn Fn()| {
                entries.last().map_or(Ok(()), |last| wal.commit(last.log_id.index))?;
                entries[executed.len()..].iter().try_for_each(|entry| {
                    let id = entry_id(entry.log_id);
                    let entry = wal_entry(entry)?;
                    // The checksums of the frames are what shows that decompression has restored them.
                    let is_own =
                        led_term == Some(id.term) && !entry.is_some_and(WalEntry::is_compressed);
                    let source = if is_own { FrameSource::Own } else { FrameSource::Foreign };
                    let is_executed = replica.apply_from(id, entry, source, &mut |log| {
                        changed.push(log);
                        note_step();
                    });
                    // A reader may wait for what was applied before.
                    executed.push(is_executed.inspect_err(|_| log.publish(None))?);
                    Ok(())
                })
            };

            log.waits.during_steps(|note_step| log.write(|wal| apply_rest(wal, note_step)))?;
            Ok((executed, changed))
        });

        let (executed, changed) = applied.await?;
        self.publish(Some(&changed));
        Ok(executed)
    }

    pub(crate) async fn install(&self, checkpoint: Arc<Checkpoint>) -> io::Result<()> {
        self.cache.clear();
        let next_index = checkpoint.next_index();
        let n_logs = checkpoint.logs.len();
        blocking(&self.replica, move |replica| replica.install(&checkpoint)).await?;
        tracing::info!(next_index, n_logs, "a snapshot was installed");
        self.publish(None);
        Ok(())
    }

    pub(crate) fn visible(&self) -> watch::Receiver<Visible> {
        self.visible.subscribe()
    }

    pub(crate) fn watch(&self, id: LogId) -> watch::Receiver<()> {
        self.watched.lock().entry(id).or_default().subscribe()
    }

    /// Publishes the applied index, and wakes the readers of the logs that have `changed`, or else of all.
    fn publish(&self, changed: Option<&[LogId]>) {
        let next_index = self.replica.applied().map_or(0, |applied| applied.index + 1);
        let next_offset = self.replica.default_log().extent().append_offset;
        self.visible.send_replace(Visible { next_index, next_offset });
        // Sending fails if nobody waits any more.
        let mut watched = self.watched.lock();
        let Some(changed) = changed else {
            return watched.retain(|_, readers| readers.send(()).is_ok());
        };
        for id in changed {
            if watched.get(id).is_some_and(|readers| readers.send(()).is_err()) {
                watched.remove(id);
            }
        }
    }

    /// Like [`SharedLog::read`], if that needs no disk read.
    pub(crate) fn cached(&self, range: &Range<u64>) -> Option<Vec<EntryOf<Types>>> {
        self.cache.get(range, MESSAGE_BYTES)
    }

    /// Reads what fits into one replication request, at least one entry.
    pub(crate) async fn read(&self, range: Range<u64>) -> Result<Vec<EntryOf<Types>>, LogError> {
        if let Some(cache) = self.cached(&range) {
            return Ok(cache);
        }
        let wal = Arc::clone(&self.wal);
        let read = spawn_blocking(move || read_message(&wal, range));
        read.await.map_err(|_| LogError::Panicked)?
    }

    /// Truncates the tail after this entry.
    pub(crate) async fn truncate_after(&self, last: Option<u64>) -> io::Result<()> {
        self.cache.clear();
        self.write_blocking(move |member| member.undo_after(last)).await
    }

    /// Notes that an entry is committed, for the next start. Does nothing if the WAL doesn't have it yet.
    pub(crate) async fn commit(&self, id: EntryId) -> io::Result<()> {
        let commit = move |wal: &MemberLog| match wal.id_at(id.index)? == Some(id) {
            true => wal.commit(id.index),
            false => Ok(()),
        };
        // Only old entries need disk I/O.
        match self.wal.remembers(id.index) {
            true => commit(&self.wal).map_err(io::Error::other),
            false => blocking(&self.wal, commit).await,
        }
    }
}
