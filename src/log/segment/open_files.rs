//! The open files of segments, and the cache that bounds their number.
//!
//! The active segment keeps its files open. A sealed segment's files are opened when it is read, and closed again after
//! other segments have been read: a log may have any number of segments, but the system limits the open files of a
//! process.
//!
//! All logs of a process share one bound, since the system's limit is for the whole process.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use arc_swap::{ArcSwapOption, Guard};
use rustix::process::{Resource, getrlimit};

use crate::locks::Mutex;
use crate::log::index::Index;
use crate::log::segment::pack::Pack;
use crate::log::system::fs::StorageFile;

/// A quarter of the files that the process may open is for sealed segments that have been read.
const SHARE_OF_LIMIT: u64 = 4;
const FILES_PER_SEGMENT: u64 = 2;

/// Bounds on the number of sealed segments with open files, whatever the system's limit is. The
/// upper one is there because a segment may also take several mappings, of which Linux allows
/// 65,530.
const MIN_OPEN_SEGMENTS: u64 = 4;
const MAX_OPEN_SEGMENTS: u64 = 1024;

/// Slots whose files may be closed, the oldest first.
static CLOSABLE: Mutex<VecDeque<Weak<FileSlot>>> = Mutex::new(VecDeque::new());

/// The open files of one segment. They can be read until this is dropped, even after their names
/// were removed.
#[derive(Debug)]
pub(in crate::log) struct OpenFiles {
    pub(in crate::log) store: Arc<dyn StorageFile>,
    pub(in crate::log) index: Index,
    /// The store as a pack, if it is one. It covers the segment, and may cover its neighbours.
    pub(in crate::log) pack: Option<Arc<Pack>>,
}

impl OpenFiles {
    pub(in crate::log) fn new(store: Arc<dyn StorageFile>, index: Index) -> Self {
        OpenFiles { store, index, pack: None }
    }

    pub(in crate::log) fn of_pack(pack: Pack) -> Self {
        let store = Arc::clone(&pack.store);
        OpenFiles { pack: Some(Arc::new(pack)), ..OpenFiles::new(store, Index::Absent) }
    }
}

/// Holds the files of one segment while they are open.
#[derive(Debug, Default)]
pub(in crate::log) struct FileSlot {
    files: ArcSwapOption<OpenFiles>,
    /// Whether the files were used since this slot was last considered for closing.
    was_used: AtomicBool,
}

impl FileSlot {
    /// A slot whose files stay open until [`FileSlot::let_close`].
    pub(in crate::log) fn keeping(files: Arc<OpenFiles>) -> Arc<FileSlot> {
        Arc::new(FileSlot {
            files: ArcSwapOption::new(Some(files)),
            was_used: AtomicBool::new(true),
        })
    }

    /// The files, if they are open. They stay open until the guard is dropped.
    pub(in crate::log) fn files(&self) -> Guard<Option<Arc<OpenFiles>>> {
        // Usually it is set already. A store would take the cache line away from other readers, a
        // load doesn't.
        if !self.was_used.load(Ordering::Relaxed) {
            self.was_used.store(true, Ordering::Relaxed);
        }
        self.files.load()
    }

    /// Stores files that were just opened.
    pub(in crate::log) fn put(self: &Arc<Self>, files: Arc<OpenFiles>) {
        self.files.store(Some(files));
        self.let_close();
    }

    /// Allows the files to be closed later, to free descriptors for others. If too many are open now, closes the least
    /// recently used ones.
    pub(in crate::log) fn let_close(self: &Arc<Self>) {
        // Dropped after the lock is released: closing the last handle of a removed file may take
        // the system long.
        let mut closed = Vec::new();
        let mut closable = CLOSABLE.lock();
        closable.push_back(Arc::downgrade(self));
        let most = most_open_segments(getrlimit(Resource::Nofile).current);
        // Second-chance (CLOCK) replacement: a recently used slot is spared once, so two turns find enough.
        let mut n_turns = 2 * closable.len();
        while closable.len() > most && n_turns > 0 {
            n_turns -= 1;
            let Some(first) = closable.pop_front() else { break };
            let Some(slot) = first.upgrade() else { continue };
            if slot.was_used.swap(false, Ordering::Relaxed) {
                closable.push_back(first);
            } else {
                closed.push(slot.files.swap(None));
            }
        }
        drop(closable);
    }
}

/// How many sealed segments may keep their files open, if the process may open `limit` files.
fn most_open_segments(limit: Option<u64>) -> usize {
    let share = limit.map_or(u64::MAX, |limit| limit / SHARE_OF_LIMIT / FILES_PER_SEGMENT);
    share.clamp(MIN_OPEN_SEGMENTS, MAX_OPEN_SEGMENTS) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_of_the_files_is_for_sealed_segments() {
        assert_eq!(most_open_segments(Some(1024)), 128);
        assert_eq!(most_open_segments(Some(16)), 4);
        assert_eq!(most_open_segments(Some(1 << 20)), 1024);
        assert_eq!(most_open_segments(None), 1024);
    }
}
