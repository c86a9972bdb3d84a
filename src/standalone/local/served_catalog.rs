//! A standalone server's catalog: lookups from memory, and changes with group commit.
//!
//! One thread makes all changes. The allocator keeps freed memory for each thread, so changes on many threads would
//! pile it up.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::{io, iter, thread};

use tokio::sync::oneshot;

use crate::log::{Ballast, CatalogFile, Change, Changed, LogError, TransactionChange};
use crate::service::health::DiskWaits;

/// The catalog of a directory, for its server.
#[derive(Debug)]
pub(crate) struct ServedCatalog {
    requests: mpsc::Sender<CatalogRequest>,
    /// Cleared by a failed write, and set by the next one that succeeds.
    is_durable: Arc<AtomicBool>,
}

/// A request to the thread that writes.
#[derive(Debug)]
enum CatalogRequest {
    Commit(Vec<Change>, oneshot::Sender<Vec<Changed>>),
    /// The sender is dropped when the file is final.
    Close(mpsc::Sender<()>),
}

impl ServedCatalog {
    /// Reads the catalog, and starts the thread. A damaged catalog is no error here.
    pub(crate) fn start(file: Arc<CatalogFile>, waits: DiskWaits) -> io::Result<ServedCatalog> {
        file.is_served.store(true, Ordering::Relaxed);
        // A killed server may have left a change that isn't durable. Its retry would seem to change nothing.
        let is_durable = Arc::new(AtomicBool::new(fold(&file)));
        let noted = Arc::clone(&is_durable);
        let (requests, waiting) = mpsc::channel();
        let thread = thread::Builder::new().name("proglog-catalog".to_owned());
        thread.spawn(move || write_until_closed(&file, &noted, &waits, waiting))?;
        Ok(ServedCatalog { requests, is_durable })
    }

    /// Whether the catalog in memory is known to be the durable one.
    pub(crate) fn is_durable(&self) -> bool {
        self.is_durable.load(Ordering::Acquire)
    }

    /// Applies a change durably. All changes that wait together share one write.
    pub(crate) async fn commit(&self, change: Change) -> Changed {
        let results = self.submit(vec![change]).await;
        results.unwrap_or_default().pop().unwrap_or(Err(LogError::Closed))
    }

    /// Applies independent changes in order, with one write. Returns a result for each. Blocks.
    pub(crate) fn commit_all(&self, changes: Vec<Change>) -> Vec<Changed> {
        let n_changes = changes.len();
        let results = self.submit(changes).blocking_recv();
        results.unwrap_or_else(|_| vec![Err(LogError::Closed); n_changes])
    }

    /// Queues changes, and never blocks. Once the catalog is closed, the channel closes without a result.
    pub(crate) fn submit(&self, changes: Vec<Change>) -> oneshot::Receiver<Vec<Changed>> {
        let (sender, results) = oneshot::channel();
        let _ = self.requests.send(CatalogRequest::Commit(changes, sender));
        results
    }

    /// Finishes the changes that wait, and leaves a file without a tail. Blocks.
    pub(crate) fn close(&self) {
        let (sender, closed) = mpsc::channel();
        let _ = self.requests.send(CatalogRequest::Close(sender));
        let _ = closed.recv();
    }
}

fn write_until_closed(
    file: &Arc<CatalogFile>,
    is_durable: &AtomicBool,
    waits: &DiskWaits,
    waiting: mpsc::Receiver<CatalogRequest>,
) {
    let mut ballast = CatalogBallast::of(Arc::clone(file));
    while let Ok(first) = waiting.recv() {
        let _wait = waits.begin();
        let mut changes = Vec::new();
        let mut callers = Vec::new();
        let mut closers = Vec::new();
        for request in iter::once(first).chain(waiting.try_iter()) {
            match request {
                CatalogRequest::Commit(own, sender) => {
                    callers.push((own.len(), sender));
                    changes.extend(own);
                }
                CatalogRequest::Close(sender) => closers.push(sender),
            }
        }

        let mut results = write(&ballast, is_durable, &changes).into_iter();
        // This comes before the results, so that no transaction is open without the ballast.
        ballast.fill();
        for (n_changes, sender) in callers {
            // The caller may have gone.
            let _ = sender.send(results.by_ref().take(n_changes).collect());
        }

        if !closers.is_empty() {
            fold(file);
            return;
        }
    }
}

fn write(ballast: &CatalogBallast, is_durable: &AtomicBool, changes: &[Change]) -> Vec<Changed> {
    if changes.is_empty() {
        return Vec::new();
    }
    let written = ballast.append_all(changes);
    // Rejected changes write nothing.
    if written.as_ref().is_ok_and(|results| results.iter().any(Result::is_ok)) {
        is_durable.store(true, Ordering::Release);
    }
    written.unwrap_or_else(|error| {
        is_durable.store(false, Ordering::Release);
        // The file may have the changes all the same.
        let _ = ballast.file.load();
        vec![Err(error); changes.len()]
    })
}

/// Returns whether it has succeeded.
fn fold(file: &CatalogFile) -> bool {
    match file.fold() {
        Ok(()) => true,
        // Each call that needs the catalog reports these.
        Err(LogError::Catalog(_) | LogError::NewerFormat { .. }) => false,
        Err(error) => {
            tracing::warn!(%error, "the catalog keeps its appended changes, which older versions may not be able to read");
            false
        }
    }
}

// Disk space that a standalone server reserves for its catalog, so that a full disk can still be freed.
//
// An open transaction stops retention in its logs, so a disk that is full might otherwise stay so for good. An
// eviction needs changes of the catalog, too, and a revocation must not wait for free space. The ballast is the folder
// `logs/ballast`, which a server creates only once it has had a transactional id or stored access, or evicts.

/// The catalog's file, and the space that is reserved for it.
#[derive(Debug)]
pub(super) struct CatalogBallast {
    file: Arc<CatalogFile>,
    ballast: Ballast,
    n_bytes: u64,
}

impl CatalogBallast {
    pub(super) fn of(file: Arc<CatalogFile>) -> CatalogBallast {
        CatalogBallast { ballast: Ballast::of_catalog(&file), file, n_bytes: 0 }
    }

    /// Writes changes. If the disk is full and one of them can't wait for free space, the ballast makes room for them.
    pub(super) fn append_all(&self, changes: &[Change]) -> Result<Vec<Changed>, LogError> {
        let write = || self.file.append_all(changes);
        if changes.iter().any(|change| self.is_urgent(change)) {
            self.ballast.retry_keeping(0, write)
        } else {
            write()
        }
    }

    fn is_urgent(&self, change: &Change) -> bool {
        match change {
            Change::Access(_)
            | Change::SetBucket(_)
            | Change::SetEviction(..)
            | Change::DeleteRecords(..)
            | Change::ForgetSwap(..) => true,
            Change::Transaction(
                _,
                TransactionChange::End { .. } | TransactionChange::Abort { .. },
            ) => true,
            Change::Transaction(id, TransactionChange::Init { .. }) => {
                let catalog = self.file.cached().unwrap_or_default();
                catalog.transaction(id).is_some_and(|state| state.open.is_some())
            }
            _ => false,
        }
    }

    /// Restores the ballast, or grows it with the catalog. Does no I/O if it is complete.
    pub(super) fn fill(&mut self) {
        let Some(catalog) = self.file.cached() else { return };
        if catalog.n_transactional_ids() == 0 && !catalog.evicts() && catalog.access().is_empty() {
            return;
        }
        let n_bytes = Ballast::bytes_for(&catalog);
        if n_bytes > self.n_bytes {
            *self = CatalogBallast { n_bytes, ..CatalogBallast::of(Arc::clone(&self.file)) };
        }
        if let Err(error) = self.ballast.fill(self.n_bytes) {
            tracing::debug!(%error, "the ballast is incomplete");
        }
    }
}
