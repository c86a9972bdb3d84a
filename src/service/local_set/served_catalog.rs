//! A standalone server's catalog: lookups from memory, and changes with group commit.
//!
//! One thread makes all changes. The allocator keeps freed memory for each thread, so changes on many threads would
//! pile it up.

use std::sync::{Arc, mpsc};
use std::{io, iter, thread};

use tokio::sync::oneshot;

use crate::log::{Catalog, CatalogFile, Change, Changed, LogError};

/// The catalog of a directory, for its server.
#[derive(Debug)]
pub(super) struct ServedCatalog {
    file: Arc<CatalogFile>,
    requests: mpsc::Sender<Request>,
}

/// A request to the thread that writes.
#[derive(Debug)]
enum Request {
    Commit(Vec<Change>, oneshot::Sender<Vec<Changed>>),
    /// The sender is dropped when the file is final.
    Close(mpsc::Sender<()>),
}

impl ServedCatalog {
    /// Reads the catalog, and starts the thread. A damaged catalog is no error here.
    pub(super) fn start(file: Arc<CatalogFile>) -> io::Result<ServedCatalog> {
        // A killed server may have left a change that isn't durable. Its retry would seem to change nothing.
        fold(&file);
        let (requests, waiting) = mpsc::channel();
        let written = Arc::clone(&file);
        let thread = thread::Builder::new().name("proglog-catalog".to_owned());
        thread.spawn(move || write_until_closed(&written, waiting))?;
        Ok(ServedCatalog { file, requests })
    }

    /// The catalog in memory; `None` if reading it has failed. Never blocks.
    pub(super) fn cached(&self) -> Option<Arc<Catalog>> {
        self.file.cached()
    }

    /// The catalog with the cursors that other processes have set. The file is read only if they have changed it.
    pub(super) fn latest(&self) -> Result<Arc<Catalog>, LogError> {
        self.file.load()
    }

    /// Applies a change durably. All changes that wait together share one write.
    pub(super) async fn commit(&self, change: Change) -> Changed {
        let results = self.submit(vec![change]).await;
        results.unwrap_or_default().pop().unwrap_or(Err(LogError::Closed))
    }

    /// Applies independent changes in order, with one write. Returns a result for each. Blocks.
    pub(super) fn commit_all(&self, changes: Vec<Change>) -> Vec<Changed> {
        let n_changes = changes.len();
        let results = self.submit(changes).blocking_recv();
        results.unwrap_or_else(|_| vec![Err(LogError::Closed); n_changes])
    }

    /// Once the catalog is closed, the channel closes without a result.
    fn submit(&self, changes: Vec<Change>) -> oneshot::Receiver<Vec<Changed>> {
        let (sender, results) = oneshot::channel();
        let _ = self.requests.send(Request::Commit(changes, sender));
        results
    }

    /// Finishes the changes that wait, and leaves a file without a tail. Blocks.
    pub(super) fn close(&self) {
        let (sender, closed) = mpsc::channel();
        let _ = self.requests.send(Request::Close(sender));
        let _ = closed.recv();
    }
}

fn write_until_closed(file: &CatalogFile, waiting: mpsc::Receiver<Request>) {
    while let Ok(first) = waiting.recv() {
        let mut changes = Vec::new();
        let mut callers = Vec::new();
        let mut closers = Vec::new();
        for request in iter::once(first).chain(waiting.try_iter()) {
            match request {
                Request::Commit(own, sender) => {
                    callers.push((own.len(), sender));
                    changes.extend(own);
                }
                Request::Close(sender) => closers.push(sender),
            }
        }
        let mut results = write(file, &changes).into_iter();
        for (n_changes, sender) in callers {
            // The caller may have gone.
            let _ = sender.send(results.by_ref().take(n_changes).collect());
        }
        if !closers.is_empty() {
            return fold(file);
        }
    }
}

fn write(file: &CatalogFile, changes: &[Change]) -> Vec<Changed> {
    if changes.is_empty() {
        return Vec::new();
    }
    file.append_all(changes).unwrap_or_else(|error| {
        // The file may have been replaced all the same.
        let _ = file.load();
        vec![Err(error); changes.len()]
    })
}

fn fold(file: &CatalogFile) {
    match file.fold() {
        // Each call that needs the catalog reports these.
        Ok(()) | Err(LogError::Catalog(_) | LogError::NewerFormat { .. }) => {}
        Err(error) => {
            tracing::warn!(%error, "the catalog keeps its appended changes, which version 0.1.1 can't read");
        }
    }
}
