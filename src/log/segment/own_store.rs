//! Tells the store that a server has written or opened from another segment that has taken its place.
//!
//! No frame says which log it belongs to, so the segment of another partition may be intact and have the right offsets.
//! A server therefore remembers the checksum of each store's first frame. A store is *foreign* only if it begins with an
//! intact frame that has another checksum. So a flipped bit in that frame never costs the whole segment.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::log::format::frame::{self, PREFIX_BYTES, TAG_CRC};
use crate::log::frames::long_frame;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{Access, StorageFile, read_full};
use crate::log::types::{CorruptReason, Offset};

/// A frame ends with a tag and its checksum.
const TAIL_BYTES: usize = 5;

/// The first frames of a log's stores, by the base offsets of their segments.
pub(crate) type FirstFrames = BTreeMap<Offset, FirstFrame>;

/// The length and the checksum of a store's first frame. That of a pack is its head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FirstFrame {
    n_bytes: u32,
    checksum: u32,
}

impl FirstFrame {
    /// The frame at the start of `bytes`. `None` if it has no checksum.
    pub(in crate::log) fn of(bytes: &[u8]) -> Option<FirstFrame> {
        let n_bytes = u32::try_from(frame::frame_len(*bytes.first_chunk()?).ok()?).ok()?;
        let checksum = checksum_in(*bytes.get(..n_bytes as usize)?.last_chunk()?)?;
        Some(FirstFrame { n_bytes, checksum })
    }

    /// Reads only the two ends of the frame, and doesn't verify it.
    fn read(store: &dyn StorageFile) -> Option<FirstFrame> {
        let mut prefix = [0; PREFIX_BYTES as usize];
        read_full(store, &mut prefix, 0).ok()?;
        let n_bytes = u32::try_from(frame::frame_len(prefix).ok()?).ok()?;
        let checksum = read_checksum(store, n_bytes)?;
        Some(FirstFrame { n_bytes, checksum })
    }

    /// The first frame of the segment at `base`; `None` if it can't be read.
    pub(in crate::log) fn in_dir(dir: &LogDir, base: Offset) -> Option<FirstFrame> {
        FirstFrame::read(&*dir.open_file(&dir.store_path(base), Access::Read).ok()?)
    }

    /// The first frames of those of the segments at `bases` that have one.
    pub(in crate::log) fn of_all(dir: &LogDir, bases: impl Iterator<Item = Offset>) -> FirstFrames {
        bases.filter_map(|base| Some((base, FirstFrame::in_dir(dir, base)?))).collect()
    }

    /// If this is the frame that was `found` in a foreign store: the frame that belongs there. Its length is unknown,
    /// which only makes checks slower.
    pub(in crate::log) fn disowned(self, expected: u32, found: u32) -> Option<FirstFrame> {
        (self.checksum == found).then_some(FirstFrame { n_bytes: 0, checksum: expected })
    }
}

fn checksum_in([tag, checksum @ ..]: [u8; TAIL_BYTES]) -> Option<u32> {
    (tag == TAG_CRC).then_some(u32::from_le_bytes(checksum))
}

/// The checksum of a first frame that takes `n_bytes`.
fn read_checksum(store: &dyn StorageFile, n_bytes: u32) -> Option<u32> {
    let position = u64::from(n_bytes).checked_sub(TAIL_BYTES as u64)?;
    let mut tail = [0; TAIL_BYTES];
    read_full(store, &mut tail, position).ok().filter(|n_read| *n_read == TAIL_BYTES)?;
    checksum_in(tail)
}

/// What a segment's store has to begin with. By default that is unknown, and every store passes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OwnStore {
    pub(in crate::log) first: Option<FirstFrame>,
    /// The head of the pack that is taking the store's place.
    pub(in crate::log) successor: Option<FirstFrame>,
}

impl OwnStore {
    /// Whether one short read shows that the store passes.
    pub(in crate::log) fn is_confirmed(self, store: &dyn StorageFile) -> bool {
        self.first.is_none_or(|it| read_checksum(store, it.n_bytes) == Some(it.checksum))
    }

    /// Says so if the store is foreign. A failed read proves nothing.
    pub(in crate::log) fn find_foreign(self, store: &dyn StorageFile) -> Option<CorruptReason> {
        let first = self.first?;
        if self.is_confirmed(store) {
            return None;
        }
        let found = FirstFrame::read(store)?;
        if found.checksum == first.checksum || Some(found) == self.successor {
            return None;
        }
        long_frame::prove(store, 0, found.n_bytes.into(), &mut 0).ok()?;
        Some(CorruptReason::Foreign { expected: first.checksum, found: found.checksum })
    }
}

/// An optional [`FirstFrame`] that readers load without a lock.
#[derive(Debug, Default)]
pub(in crate::log) struct FirstFrameCell(AtomicU64);

impl FirstFrameCell {
    pub(in crate::log) fn get(&self) -> Option<FirstFrame> {
        let bits = self.0.load(Ordering::SeqCst);
        (bits != 0).then_some(FirstFrame { n_bytes: (bits >> 32) as u32, checksum: bits as u32 })
    }

    pub(in crate::log) fn set(&self, frame: Option<FirstFrame>) {
        let bits = frame.map_or(0, |it| (u64::from(it.n_bytes) << 32) | u64::from(it.checksum));
        self.0.store(bits, Ordering::SeqCst);
    }
}
