//! The writer thread and the fsync thread. The next entries are written during an fsync, and the Raft thread never
//! blocks on either.

use std::io;

use openraft::storage::IOFlushed;
use openraft::type_config::alias::EntryOf;
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::sync::oneshot;

use super::shared_log::SharedLog;
use crate::cluster::raft::types::{self, Types};
use crate::cluster::runtime::machine::start_worker;
use crate::log::node::wal::{Evicted, MemberLog};

/// Entries to be written.
struct Write {
    entries: Vec<EntryOf<Types>>,
    /// Notified when they are durable.
    flushed: IOFlushed<Types>,
    /// Notified when they are readable.
    written: oneshot::Sender<io::Result<()>>,
}

/// The threads end when this is dropped.
pub(crate) struct DiskThreads {
    writes: UnboundedSender<Write>,
}

impl DiskThreads {
    pub(crate) fn start(log: &SharedLog) -> io::Result<DiskThreads> {
        let (appended, unsynced) = mpsc::unbounded_channel();
        let synced = log.clone();
        let mut evicted = Evicted::default();
        start_worker("proglog-sync", unsynced, move |appends| {
            sync(&synced, appends);
            synced.wal.evict_old_pages(&mut evicted);
        })?;
        let (writes, waiting) = mpsc::unbounded_channel();
        let log = log.clone();
        start_worker("proglog-write", waiting, move |writes| {
            for Write { entries, flushed, written } in writes {
                // The fsync begins before Raft has learned of the write.
                let done = write(&log, &entries).and_then(|()| {
                    let is_taken = appended.send(flushed).is_ok();
                    is_taken.then_some(()).ok_or_else(|| io::Error::other("nothing is synced"))
                });
                if done.is_ok() {
                    log.cache.add(entries);
                }
                let _ = written.send(done);
            }
        })?;
        Ok(DiskThreads { writes })
    }

    /// Appends entries. Returns once they can be read.
    pub(crate) async fn append(
        &self,
        entries: Vec<EntryOf<Types>>,
        flushed: IOFlushed<Types>,
    ) -> io::Result<()> {
        let (written, done) = oneshot::channel();
        // If the thread has ended, the other end is dropped as well.
        let _ = self.writes.send(Write { entries, flushed, written });
        done.await.unwrap_or_else(|_| Err(io::Error::other("the thread that writes has ended")))
    }
}

fn write(log: &SharedLog, entries: &[EntryOf<Types>]) -> io::Result<()> {
    let mut missing = entries;
    let write_missing = |member: &MemberLog| {
        let written = types::append(member, missing);
        if written.is_err() {
            // Some entries may have been written before the disk filled up.
            let next_index = member.last().map_or(0, |last| last.index + 1);
            let n_written = missing.partition_point(|entry| entry.log_id.index < next_index);
            missing = &missing[n_written..];
        }
        written
    };
    log.waits.during(|| log.write(write_missing)).map_err(io::Error::other)
}

/// Syncs, and reports the appends as durable. Those that arrive during an fsync share the next one.
fn sync(log: &SharedLog, appends: Vec<IOFlushed<Types>>) {
    let synced = log.waits.during(|| log.write(MemberLog::sync));
    log.syncs.send_replace(());
    for append in appends {
        append.io_completed(synced.as_ref().map(|_| ()).map_err(|e| io::Error::other(e.clone())));
    }
}
