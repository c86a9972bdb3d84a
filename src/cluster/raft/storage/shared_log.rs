//! The storage that openraft's log store and state machine share: the WAL and the logs of this node.
//!
//! Invariant: disk I/O runs on threads that may block.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use std::{io, mem};

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::{EntryOf, WatchReceiverOf};
use tokio::sync::watch;

use super::entry_cache::EntryCache;
use crate::cluster::raft::types::{Types, entry_id, raft_entry, wal_entry};
use crate::cluster::runtime::machine::{may_sleep, spawn_blocking};
use crate::locks::{Condvar, Mutex, MutexGuard};
use crate::log::node::replica::{Checkpoint, FrameSource, Replica, WalEntry};
use crate::log::node::wal::MemberLog;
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

    /// Notifies when a log grows or is deleted.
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
}

// The disk-full state, in which writes wait for free space. Peers see a stalled disk, and the node resumes by itself;
// after an error, openraft would stop for good.

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the disk is full, and the writes that wait for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskFull(Arc<(Mutex<DiskFullState>, Condvar)>);

#[derive(Debug, Default)]
struct DiskFullState {
    /// The first disk-full error. It stays until a write or a probe succeeds while no other write waits.
    error: Option<LogError>,
    n_waiting: usize,
    /// Whether writes wait. They fail while the node starts, which would otherwise hang, and while it stops.
    may_wait: bool,
    /// Whether the last checkpoint had no space.
    lacks_checkpoint: bool,
}

impl DiskFull {
    fn state(&self) -> MutexGuard<'_, DiskFullState> {
        self.0.0.lock()
    }

    /// The disk-full error, while the disk is full.
    pub(crate) fn error(&self) -> Option<LogError> {
        self.state().error.clone()
    }

    /// Whether a write waits for free space. openraft responds to nothing meanwhile.
    pub(crate) fn is_awaited(&self) -> bool {
        self.state().n_waiting > 0
    }

    /// Updates the state from the result of a write.
    pub(crate) fn note<T>(&self, written: &Result<T, LogError>) {
        let mut state = self.state();
        match written {
            // The waiting writes may need more space.
            Ok(_) if state.n_waiting > 0 => {}
            Ok(_) => {
                if state.error.take().is_some() {
                    tracing::info!("the disk has free space again");
                }
            }
            Err(error) if error.is_full_disk() && state.error.is_none() => {
                tracing::error!("{error}; nothing is written until space is freed");
                state.error = Some(error.clone());
            }
            Err(_) => {}
        }
    }

    /// Logs once that checkpoints have no space. They block nothing, but the WAL grows and trimmed records stay.
    pub(crate) fn note_checkpoint(&self, error: Option<&LogError>) {
        let lacked = std::mem::replace(&mut self.state().lacks_checkpoint, error.is_some());
        if !lacked && let Some(error) = error {
            tracing::error!("{error}; there is no checkpoint until space is freed");
        }
    }

    /// Lets writes wait from now on.
    pub(crate) fn allow_waits(&self) {
        self.state().may_wait = true;
    }

    /// Ends all waits: their writes fail.
    pub(crate) fn abort(&self) {
        self.state().may_wait = false;
        self.0.1.notify_all();
    }

    /// Waits for the retry interval. Returns whether to retry.
    pub(crate) fn wait(&self) -> bool {
        let keeps_waiting = |state: &mut DiskFullState| state.may_wait;
        self.0.1.wait_timeout_while(self.state(), RETRY_INTERVAL, keeps_waiting).may_wait
    }
}

// Detects disk stalls. A stalled disk reports no error, and would block clients indefinitely.

/// The disk operations in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskStalls(Arc<Mutex<Waits>>);

#[derive(Debug, Default)]
struct Waits {
    n_begun: u64,
    /// The number of each call, and when it began. There are few at a time.
    calls: Vec<(u64, Instant)>,
}

impl DiskStalls {
    /// Runs a call that may wait for the disk.
    pub(crate) fn during<T>(&self, call: impl FnOnce() -> T) -> T {
        self.during_steps(|_| call())
    }

    /// Runs a call of many steps. It calls its argument after each, so that only a single step can be a stall.
    pub(crate) fn during_steps<T>(&self, call: impl FnOnce(&dyn Fn()) -> T) -> T {
        let number = {
            let mut waits = self.0.lock();
            waits.n_begun += 1;
            let number = waits.n_begun;
            waits.calls.push((number, Instant::now()));
            number
        };
        let _end = End { waits: self, number };
        call(&|| {
            if let Some((_, begun)) = self.0.lock().calls.iter_mut().find(|call| call.0 == number) {
                *begun = Instant::now();
            }
        })
    }

    /// How long the oldest operation has taken so far.
    pub(crate) fn longest(&self) -> Option<Duration> {
        self.0.lock().calls.iter().map(|(_, begun)| begun.elapsed()).max()
    }
}

/// Ends a call, also if it panics.
struct End<'a> {
    waits: &'a DiskStalls,
    number: u64,
}

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.waits.0.lock().calls.retain(|(number, _)| *number != self.number);
    }
}

/// Retries a write until a full disk has free space. openraft would stop for good after an error.
impl SharedLog {
    /// Runs a write, and retries it while the disk is full: first with less ballast, then each second. `call`
    /// must be able to resume after partial progress.
    pub(crate) fn write<T>(
        &self,
        mut call: impl FnMut(&MemberLog) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let is_full = |written: &Result<T, LogError>| match written {
            Err(error) => error.is_full_disk() && self.wal.lasting_refusal().is_none(),
            Ok(_) => false,
        };
        let mut is_first = true;
        let mut attempt = || {
            if !mem::take(&mut is_first) {
                // There may be space for this write, though not for all that failed.
                self.wal
                    .resume()
                    .or_else(|error| if error.is_full_disk() { Ok(()) } else { Err(error) })?;
            }
            call(&self.wal)
        };

        let mut written = self.replica.ballast().retry(&mut attempt);
        if is_full(&written) && may_sleep() {
            // Counted first, so that no other write clears the disk-full state.
            self.disk_full.state().n_waiting += 1;
            self.disk_full.note(&written);
            self.waits.during(|| {
                while is_full(&written) && self.disk_full.wait() {
                    written = attempt();
                }
            });
            self.disk_full.state().n_waiting -= 1;
        }

        // A small write may succeed while records are still rejected. The log is asked only while the disk is full,
        // since that call waits for the write in progress.
        let is_over = || self.disk_full.error().is_some() && self.wal.refusal().is_none();
        if written.is_ok() && is_over() {
            self.disk_full.note(&written);
        }
        written
    }

    /// Checks whether a full disk has free space again, unless a waiting write does that.
    ///
    /// # Errors
    /// Free space no longer helps: the log has to be reopened.
    pub(crate) async fn probe_free_space(&self) -> io::Result<()> {
        if self.disk_full.is_awaited() || self.disk_full.error().is_none() {
            return Ok(());
        }
        let log = self.clone();
        let looked = blocking(&self.wal, move |member| {
            log.disk_full.note(&member.resume());
            member.lasting_refusal().map_or(Ok(()), Err)
        });
        // While the disk counts as full, appends are rejected before openraft could notice that the log has failed.
        looked.await.inspect_err(|_| self.disk_full.state().error = None)
    }

    /// Like [`SharedLog::write`], on the blocking pool. Raft waits for it and starts no other write meanwhile, so only
    /// this one can show a stall.
    pub(crate) async fn write_blocking<T: Send + 'static>(
        &self,
        call: impl FnMut(&MemberLog) -> Result<T, LogError> + Send + 'static,
    ) -> io::Result<T> {
        let log = self.clone();
        blocking(&self.wal, move |_| log.waits.during(|| log.write(call))).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_that_have_not_returned_count() {
        let waits = DiskStalls::default();
        assert_eq!(waits.longest(), None);
        let longest = waits.during(|| {
            waits.during(|| ());
            waits.longest()
        });
        assert!(longest.is_some());
        assert_eq!(waits.longest(), None);
    }

    #[test]
    fn only_the_current_step_counts() {
        let waits = DiskStalls::default();
        waits.during_steps(|note_step| {
            let before = Instant::now();
            note_step();
            assert!(waits.0.lock().calls[0].1 >= before);
        });
    }
}
