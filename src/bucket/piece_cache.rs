//! Downloads packs in pieces, and keeps those in an LRU cache.
//!
//! - A pack's last piece has only its table and its head, which every read needs. All others have 256 KiB. A small pack
//!   is one piece.
//! - A piece that is still unread is *kept* for 10 s, so that many readers don't displace each other's pieces before
//!   they have used them. A download has to wait while the cache is full of kept pieces.
//! - One pack at a time may exceed the limit, so that a block which is larger than the cache is read all the same.
//! - A sequential reader gets as many pieces ahead as it has behind it, so its read-ahead doubles up to 8 MiB.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::client::Bucket;
use super::pending_download::{FAILURE_TIME, PendingDownload};
use crate::locks::Mutex;
use crate::log::LogError;
use crate::log::copies::bucket::{ObjectKey, PackInfo};

const PIECE_BYTES: u64 = 256 << 10;
pub(super) const MAX_READ_AHEAD_PIECES: u64 = 32;
const MAX_REQUESTS: usize = 32;
const KEEP_TIME: Duration = Duration::from_secs(10);

/// The least that a piece counts for, so that small packs can't make the list of pieces long.
const MIN_WEIGHT: u64 = 16 << 10;

/// A pack, and how it is divided into pieces.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub(super) key: ObjectKey,
    pub(super) n_bytes: u64,
    /// An upper bound on the size of the table and the head, unless the pack has lost blocks.
    pub(super) table_bytes: u64,
}

/// The pieces of all packs that a server reads.
#[derive(Debug)]
pub(crate) struct PieceCache {
    pub(super) bucket: Arc<Bucket>,
    max_bytes: u64,
    requests: Semaphore,
    state: Mutex<PieceCacheState>,
}

#[derive(Debug, Default)]
struct PieceCacheState {
    /// By pack and number.
    pieces: HashMap<(ObjectKey, u64), Piece>,
    n_bytes: u64,
    n_uses: u64,
    /// The pack that may exceed the limit.
    oversized: Option<ObjectKey>,
}

#[derive(Debug)]
struct Piece {
    content: PieceContent,
    weight: u64,
    last_use: u64,
    kept_until: Instant,
}

#[derive(Debug)]
enum PieceContent {
    Loading(PendingDownload),
    Ready(Bytes),
    Failed(LogError),
}

impl Layout {
    pub(super) const fn of(key: ObjectKey, info: &PackInfo) -> Layout {
        // The table has 16 bytes for each block of at least 32 KiB.
        Layout { key, n_bytes: info.n_bytes, table_bytes: info.frame_bytes / 2048 + 512 }
    }

    const fn last_start(&self) -> u64 {
        if self.n_bytes <= PIECE_BYTES { 0 } else { self.n_bytes.saturating_sub(self.table_bytes) }
    }

    /// The number of the last piece.
    pub(super) const fn last(&self) -> u64 {
        self.last_start().div_ceil(PIECE_BYTES)
    }

    pub(super) const fn number_at(&self, position: u64) -> u64 {
        if position >= self.last_start() { self.last() } else { position / PIECE_BYTES }
    }

    /// The positions of a piece in the pack.
    pub(super) fn range(&self, number: u64) -> Range<u64> {
        let start = |number: u64| (number * PIECE_BYTES).min(self.last_start());
        start(number)..if number == self.last() { self.n_bytes } else { start(number + 1) }
    }
}

impl Piece {
    fn is_kept(&self, now: Instant) -> bool {
        matches!(self.content, PieceContent::Loading(_)) || now < self.kept_until
    }
}

impl PieceCacheState {
    /// Removes the least recently used pieces that aren't kept, until the cache has at most `max_bytes`.
    fn shrink_to(&mut self, max_bytes: u64) {
        if self.n_bytes <= max_bytes {
            return;
        }
        let now = Instant::now();
        let unkept = self.pieces.iter().filter(|(_, piece)| !piece.is_kept(now));
        let mut unkept = Vec::from_iter(unkept.map(|(key, piece)| (piece.last_use, *key)));
        unkept.sort_unstable();
        for (_, key) in unkept {
            if self.n_bytes <= max_bytes {
                break;
            }
            self.remove(key);
        }
    }

    fn remove(&mut self, key: (ObjectKey, u64)) {
        self.n_bytes -= self.pieces.remove(&key).map_or(0, |piece| piece.weight);
    }

    fn kept_bytes(&self) -> u64 {
        let now = Instant::now();
        self.pieces.values().filter(|piece| piece.is_kept(now)).map(|piece| piece.weight).sum()
    }

    /// The first run of these pieces that are neither there nor being loaded.
    fn first_absent(&self, key: ObjectKey, numbers: Range<u64>) -> Range<u64> {
        let is_there = |number: &u64| self.pieces.contains_key(&(key, *number));
        let start = numbers.clone().find(|number| !is_there(number)).unwrap_or(numbers.end);
        start..(start..numbers.end).find(is_there).unwrap_or(numbers.end)
    }
}

impl PieceCache {
    pub(crate) fn new(bucket: Arc<Bucket>, max_bytes: u64) -> Arc<PieceCache> {
        Arc::new(PieceCache {
            bucket,
            max_bytes,
            requests: Semaphore::new(MAX_REQUESTS),
            state: Mutex::default(),
        })
    }

    /// The bytes of a piece, if it is in memory.
    pub(super) fn get(&self, key: ObjectKey, number: u64) -> Option<Bytes> {
        let state = &mut *self.state.lock();
        let piece = state.pieces.get_mut(&(key, number))?;
        let PieceContent::Ready(bytes) = &piece.content else { return None };
        state.n_uses += 1;
        piece.last_use = state.n_uses;
        Some(bytes.clone())
    }

    /// Keeps pieces for another while, or lets them be displaced.
    pub(super) fn set_kept(
        &self,
        key: ObjectKey,
        numbers: impl Iterator<Item = u64>,
        is_kept: bool,
    ) {
        let kept_until = Instant::now() + if is_kept { KEEP_TIME } else { Duration::ZERO };
        let mut state = self.state.lock();
        for number in numbers {
            state.pieces.entry((key, number)).and_modify(|piece| piece.kept_until = kept_until);
        }
    }

    /// Whether this pack may exceed the cache's limit.
    pub(super) fn is_oversized(&self, key: ObjectKey) -> bool {
        self.state.lock().oversized == Some(key)
    }

    /// Begins to download pieces that a read needs, and returns what to wait for. Fails if a download has just failed.
    pub(super) fn load(
        self: &Arc<Self>,
        layout: Layout,
        numbers: Range<u64>,
    ) -> Result<PendingDownload, LogError> {
        let mut state = self.state.lock();
        let mut loading = None;
        for key in numbers.clone().map(|number| (layout.key, number)) {
            match state.pieces.get(&key).map(|piece| (&piece.content, piece.kept_until)) {
                Some((PieceContent::Failed(failure), until)) if Instant::now() < until => {
                    return Err(failure.clone());
                }
                Some((PieceContent::Failed(_), _)) => state.remove(key),
                Some((PieceContent::Loading(pending), _)) => loading = Some(pending.clone()),
                Some((PieceContent::Ready(_), _)) | None => {}
            }
        }
        let absent = state.first_absent(layout.key, numbers);
        if absent.is_empty() {
            // Without a download, the pieces have just arrived. Dropping the new guard says so.
            return Ok(loading.unwrap_or_else(|| PendingDownload::new().0));
        }
        if state.kept_bytes() > self.max_bytes && state.oversized != Some(layout.key) {
            return Ok(PendingDownload::LATER);
        }
        let pending = self.start(&mut state, layout, absent);
        state.oversized = (state.n_bytes > self.max_bytes).then_some(layout.key);
        Ok(pending)
    }

    /// Downloads the pieces after the one that a sequential reader is at, while half of the cache is free for them.
    pub(super) fn read_ahead(self: &Arc<Self>, layout: Layout, number: u64) {
        let mut state = self.state.lock();
        let behind = (0..=number).rev().take(MAX_READ_AHEAD_PIECES as usize);
        let is_there = |number: &u64| state.pieces.contains_key(&(layout.key, *number));
        let n_ahead = behind.take_while(is_there).count() as u64;
        let absent =
            state.first_absent(layout.key, number + 1..layout.last().min(number + 1 + n_ahead));
        // Waiting until half of the window is used up makes the requests few and large.
        if absent.is_empty() || absent.start > number + 1 + n_ahead / 2 {
            return;
        }
        // The reader's present piece isn't kept, but its own read-ahead must leave room for it.
        let needed_bytes = state.kept_bytes() + PIECE_BYTES;
        let n_free = (self.max_bytes / 2).saturating_sub(needed_bytes) / PIECE_BYTES;
        if n_free > 0 {
            self.start(&mut state, layout, absent.start..absent.end.min(absent.start + n_free));
        }
    }

    /// Downloads adjacent pieces with one request.
    fn start(
        self: &Arc<Self>,
        state: &mut PieceCacheState,
        layout: Layout,
        numbers: Range<u64>,
    ) -> PendingDownload {
        let (pending, guard) = PendingDownload::new();
        for number in numbers.clone() {
            let range = layout.range(number);
            let weight = (range.end - range.start).max(MIN_WEIGHT);
            let content = PieceContent::Loading(pending.clone());
            state.n_bytes += weight;
            let piece =
                Piece { content, weight, last_use: state.n_uses, kept_until: Instant::now() };
            state.pieces.insert((layout.key, number), piece);
        }
        state.shrink_to(self.max_bytes);
        let cache = Arc::clone(self);
        tokio::spawn(async move {
            cache.download(layout, numbers).await;
            drop(guard);
        });
        pending
    }

    async fn download(&self, layout: Layout, numbers: Range<u64>) {
        let range = layout.range(numbers.start).start..layout.range(numbers.end - 1).end;
        let permit = self.requests.acquire().await;
        let downloaded = self.bucket.get(layout.key, Some(range.clone())).await;
        drop(permit);
        for number in numbers {
            let own = layout.range(number);
            let own = (own.start - range.start) as usize..(own.end - range.start) as usize;
            // Each piece gets a copy, so that displacing it frees its memory.
            let (content, time) = match &downloaded {
                Ok(bytes) => (PieceContent::Ready(Bytes::copy_from_slice(&bytes[own])), KEEP_TIME),
                Err(failure) => (PieceContent::Failed(failure.clone()), FAILURE_TIME),
            };
            if let Some(piece) = self.state.lock().pieces.get_mut(&(layout.key, number)) {
                piece.content = content;
                piece.kept_until = Instant::now() + time;
            }
        }
    }

    #[cfg(test)]
    pub(super) fn n_bytes(&self) -> u64 {
        self.state.lock().n_bytes
    }
}
