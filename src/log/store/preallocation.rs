//! Preallocation: prepares space after the content of the active store, which makes later writes and syncs cheaper.
//!
//! - Blocks are reserved with `fallocate`, without changing the length of the file. Writes to reserved blocks are
//!   faster.
//! - Where each write is synced, now or soon, the space is also zero-filled. An `fdatasync` is faster if the file has
//!   no new blocks and the same length, since no metadata changes.
//!
//! Errors are ignored here: if something is wrong, the write that needs the space reports it.

use crate::log::system::fs::{self, StorageFile};
use crate::log::system::quota::{Quota, Share};

/// No blocks are reserved until this store has got so many bytes since the log was opened.
const MIN_RESERVING_BYTES: u64 = 1 << 20;

/// A call reserves as many bytes as the store has got since then, up to this number.
const MAX_RESERVED_BYTES: u64 = 32 << 20;

/// A call reserves at most one in this many of the disk's free bytes, so that several busy logs don't fill it.
const FREE_SPACE_DIVISOR: u64 = 64;

/// The bytes that all logs of the process reserve ahead of their records.
static RESERVED_BYTES: Quota = Quota::new(1 << 30);

/// A node's WAL has a quota of its own, since idle logs keep their shares, and every append waits for the WAL.
static WAL_RESERVED_BYTES: Quota = Quota::new(1 << 30);

/// A call takes at most one in this many of the bytes that are left of that quota. Each gives its log's last share back
/// first, so the shares of busy logs become equal.
const QUOTA_DIVISOR: u64 = 16;

/// A smaller share isn't worth the system calls.
const MIN_SHARE_BYTES: u64 = 64 << 10;

/// Zeros are written only after this many writes that are synced, since they don't pay for a writer that syncs
/// rarely.
const WRITES_BEFORE_ZEROS: u32 = 4;

/// Zeros cover this many writes of the last write's size, within the bounds below. The sync after them takes longer: the
/// upper bound keeps that near a millisecond, and with short writes fewer than one in a hundred waits for it. Writing
/// zeros on another thread doesn't help, since the next sync waits for them just as long.
const WRITES_PER_ZEROING: u64 = 128;
const MIN_ZEROED_BYTES: u64 = 128 << 10;
const MAX_ZEROED_BYTES: u64 = 256 << 10;

/// There are no more zeros than the log has written since it was opened, so that a quiet log takes little space. A new
/// one gets this many.
const FIRST_ZEROED_BYTES: u64 = 4 << 10;

/// For larger writes no zeros are written: the disk has to write them as well, which costs as much as they save.
const MAX_ZEROED_WRITE_BYTES: u64 = MAX_ZEROED_BYTES / 8;

/// How far the active store is preallocated.
#[derive(Debug)]
pub(super) struct Preallocation {
    /// The end of the zeros. Not above the content if there are none.
    zeroed: u64,
    /// The end of the reserved blocks; `u64::MAX` if no more are to be reserved in this segment.
    reserved: u64,
    n_synced_writes: u32,
    /// The bytes of all writes since the log was opened.
    n_written_bytes: u64,
    /// The bytes that the last call has reserved beyond its write.
    share: Share,
}

impl Preallocation {
    /// A store whose file and blocks end at `position`.
    pub(super) fn none(position: u64, is_wal: bool) -> Self {
        let quota = if is_wal { &WAL_RESERVED_BYTES } else { &RESERVED_BYTES };
        Preallocation {
            zeroed: position,
            reserved: position,
            n_synced_writes: 0,
            n_written_bytes: 0,
            share: quota.share(),
        }
    }

    /// Notes that the file and its blocks end at `position` now.
    pub(super) fn reset(&mut self, position: u64) {
        self.zeroed = position;
        self.reserved = position;
        self.share.clear();
    }

    /// Whether the file or its blocks may reach past `position`.
    pub(super) fn reaches_past(&self, position: u64) -> bool {
        self.zeroed > position || self.reserved > position
    }

    /// Counts a write of `n_bytes` at `position`, and reserves blocks for it and for later ones, unless it has some.
    /// Reserves none after `end`, where the segment is full.
    pub(super) fn reserve(
        &mut self,
        store: &dyn StorageFile,
        position: u64,
        n_bytes: u64,
        end: u64,
    ) {
        let needed = position + n_bytes;
        let n_before = self.n_written_bytes.min(position);
        self.n_written_bytes = self.n_written_bytes.saturating_add(n_bytes);
        if n_before < MIN_RESERVING_BYTES || needed <= self.reserved || needed > end {
            return;
        }

        self.share.clear();
        let share_bytes = self.share.available() / QUOTA_DIVISOR;
        if share_bytes < MIN_SHARE_BYTES || store.keeps_unused_blocks() {
            return;
        }

        let spare_bytes = store.available_bytes().unwrap_or(u64::MAX) / FREE_SPACE_DIVISOR;
        let ahead_bytes = n_before.min(MAX_RESERVED_BYTES).min(spare_bytes).min(share_bytes);
        let to = (needed + ahead_bytes).min(end);
        self.reserved = to;
        self.share.add(to - needed);
        if store.reserve_ahead(to).is_err() {
            // The call may have taken the last free blocks of the disk. No more are reserved in this
            // segment.
            self.release(store, position);
        }
    }

    /// Frees the zeros and the reserved blocks after `position`, since something else needs the space, and reserves no
    /// more in this segment. Returns whether there may be more free space now. Each later call truncates the store
    /// again, since an earlier truncation may have failed.
    pub(super) fn release(&mut self, store: &dyn StorageFile, position: u64) -> bool {
        let is_truncated = self.reaches_past(position) && store.set_len(position).is_ok();
        if is_truncated {
            self.zeroed = position;
        }
        self.reserved = u64::MAX;
        self.share.clear();
        is_truncated
    }

    /// Writes zeros after `position` if they pay, but none after `end`, where the segment is full. The `n_just_written`
    /// bytes before `position` are about to be synced, and the zeros are synced with them.
    pub(super) fn zero_fill(
        &mut self,
        store: &dyn StorageFile,
        position: u64,
        n_just_written: u64,
        end: u64,
    ) {
        self.n_synced_writes = self.n_synced_writes.saturating_add(1);
        let is_worthwhile = self.n_synced_writes > WRITES_BEFORE_ZEROS
            && n_just_written < MAX_ZEROED_WRITE_BYTES
            && self.zeroed < position + n_just_written
            && position + n_just_written <= end;
        if !is_worthwhile || store.keeps_unused_blocks() {
            return;
        }
        let n_bytes =
            (n_just_written * WRITES_PER_ZEROING).clamp(MIN_ZEROED_BYTES, MAX_ZEROED_BYTES);
        let to = (position + n_bytes.min(self.n_written_bytes.max(FIRST_ZEROED_BYTES))).min(end);
        if fs::write_zeros(store, position.max(self.zeroed), to).is_ok() {
            self.zeroed = to;
        } else if store.set_len(position).is_ok() {
            self.reset(position);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_logs_together_reserve_no_more_than_the_quota() {
        const LIMIT: u64 = 8 << 20;
        static QUOTA: Quota = Quota::new(LIMIT);
        let store = fs::testing::file_of(&[]);
        // A system that can't reserve blocks, such as macOS, needs no quota.
        if store.reserve_ahead(1).is_err() {
            return;
        }
        let busy_log = || {
            let mut log = Preallocation::none(0, false);
            log.share = QUOTA.share();
            for position in [0, MIN_RESERVING_BYTES] {
                log.reserve(&*store, position, MIN_RESERVING_BYTES, u64::MAX);
            }
            log
        };
        let ahead_bytes =
            |log: &Preallocation| log.reserved.saturating_sub(2 * MIN_RESERVING_BYTES);

        let mut logs = Vec::from_iter((0..10_000).map(|_| busy_log()));
        let first_bytes = ahead_bytes(&logs[0]);
        assert!(logs.iter().map(ahead_bytes).sum::<u64>() <= LIMIT);

        // Logs that are closed or begin a segment leave their share to others.
        logs.truncate(1);
        logs[0].reset(0);
        assert_eq!(ahead_bytes(&busy_log()), first_bytes);
    }
}
