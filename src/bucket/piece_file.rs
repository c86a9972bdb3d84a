//! One attempt to read a pack from the pieces in the cache. It fails at the first bytes that are missing, and then says
//! what to wait for before the next attempt. So no thread ever waits for the bucket.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::pending_download::PendingDownload;
use super::piece_cache::{Layout, MAX_READ_AHEAD_PIECES, PieceCache};
use crate::locks::Mutex;
use crate::log::copies::bucket::{PackBytes, PackInfo, PackReader, StoredPack};
use crate::log::{LogError, LogId};

/// Whether a reader is likely to continue where it has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadPattern {
    Random,
    Sequential,
}

/// A pack as far as the cache has it.
#[derive(Debug)]
pub(crate) struct PieceFile {
    cache: Arc<PieceCache>,
    layout: Layout,
    info: PackInfo,
    reads: Mutex<Reads>,
}

/// What an attempt has asked for.
#[derive(Debug, Default)]
struct Reads {
    /// The numbers of the pieces that it has read.
    used: BTreeSet<u64>,
    /// The position after the last bytes that it has asked for.
    end: u64,
    /// The numbers of the first pieces that it has missed.
    missed: Option<Range<u64>>,
}

impl PieceFile {
    pub(crate) fn new(cache: &Arc<PieceCache>, log: LogId, pack: &StoredPack) -> Arc<PieceFile> {
        let layout = Layout::of(pack.key(log), &pack.info);
        Arc::new(PieceFile {
            cache: Arc::clone(cache),
            layout,
            info: pack.info,
            reads: Mutex::default(),
        })
    }

    pub(crate) fn open(self: &Arc<Self>) -> Result<PackReader, LogError> {
        let path = self.layout.key.path(&self.cache.bucket.url);
        PackReader::open(path, &self.info, Arc::clone(self) as _)
    }

    /// Ends an attempt that has failed. If that was for missing bytes, this begins to download them, and returns what
    /// to wait for. Otherwise it returns the `error`, or that of the download.
    pub(crate) fn after_failure(&self, error: LogError) -> Result<PendingDownload, LogError> {
        let Reads { used, missed, .. } = &*self.reads.lock();
        let key = self.layout.key;
        let missed = missed.clone().ok_or(error)?;
        if self.cache.is_oversized(key) {
            self.cache.set_kept(key, used.iter().copied(), true);
        }
        // A long block is checked in small reads. Doubling the download avoids an attempt for each of its pieces.
        let behind = (0..missed.start).rev().take(MAX_READ_AHEAD_PIECES as usize);
        let n_behind = behind.take_while(|number| used.contains(number)).count() as u64;
        let end = (missed.start + n_behind).min(self.layout.last()).max(missed.end);
        self.cache.load(self.layout, missed.start..end)
    }

    /// Ends an attempt that has succeeded. Its pieces may be displaced, since the reader may never come back.
    pub(crate) fn after_success(&self, access: ReadPattern) {
        let Reads { used, end, .. } = &*self.reads.lock();
        let Layout { key, n_bytes, table_bytes } = self.layout;
        self.cache.set_kept(key, used.iter().copied(), false);
        if access == ReadPattern::Sequential && *end + table_bytes < n_bytes {
            let number = self.layout.number_at(end.saturating_sub(1));
            // If the attempt has missed its last piece, the read-ahead has to begin with that.
            let last_used = used.range(..=number).next_back().copied().unwrap_or(number);
            self.cache.read_ahead(self.layout, last_used);
        }
    }
}

impl PackBytes for PieceFile {
    fn n_bytes(&self) -> u64 {
        self.layout.n_bytes
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let end = position.saturating_add(buffer.len() as u64).min(self.layout.n_bytes);
        if position >= end {
            return Ok(0);
        }
        let number = self.layout.number_at(position);
        let mut reads = self.reads.lock();
        reads.end = end;
        let Some(piece) = self.cache.get(self.layout.key, number) else {
            reads.missed.get_or_insert(number..self.layout.number_at(end - 1) + 1);
            return Err(io::Error::other("these bytes haven't been downloaded yet"));
        };
        reads.used.insert(number);
        io::Read::read(&mut &piece[(position - self.layout.range(number).start) as usize..], buffer)
    }
}
