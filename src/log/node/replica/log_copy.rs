//! The copy of one log that a node fetches for a snapshot, and how its records and files get into the node's own log.

use std::io::ErrorKind;
use std::ops::Range;
use std::sync::Arc;

use crate::log::copies::receiver::Receiver;
use crate::log::log::Log;
use crate::log::reading::frames::{FrameForm, Frames};
use crate::log::reading::own_times::mark_before;
use crate::log::reading::time_index::TimeEntry;
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

/// The records of one log that are being copied.
#[derive(Debug)]
pub(crate) struct LogCopy {
    pub(super) receiver: Receiver,
    /// The offsets of the log in the snapshot.
    pub(super) offsets: Range<Offset>,
    /// The log's stable offset in the snapshot.
    pub(super) stable: Offset,
    /// What the source has told about the times of the copied records, so that this node needn't read them again.
    pub(super) times: Vec<TimeEntry>,
}

impl LogCopy {
    /// The offsets that remain to be copied.
    pub(crate) fn missing(&self) -> Range<Offset> {
        self.receiver.next()..self.offsets.end
    }

    /// Whether the copy takes batches of lz4 and snappy whole.
    pub(crate) const fn keeps_fast_codecs(&self) -> bool {
        self.receiver.keeps_fast_codecs
    }

    /// Whether the log has to be copied again with `Replica::copy_afresh`, instead of appending these frames.
    pub(crate) fn is_stale_for(&self, frames: &Frames) -> bool {
        let continues_own = self.receiver.log.first_readable() > self.offsets.start;
        continues_own && frames.purged_to > Offset(0) || self.receiver.is_stale_for(frames)
    }

    /// Whether the source has compacted beyond the snapshot's stable offset. It may then have removed records whose
    /// successors can't be read in this snapshot, so the node needs a later one.
    pub(crate) fn needs_later_snapshot(&self) -> bool {
        self.receiver.whole_at() > self.stable
    }

    /// Whether the source had purged delete markers from the copied records.
    pub(super) fn lacks_markers(&self) -> bool {
        self.receiver.log.pack_status().purged_to > Offset(0)
    }

    pub(crate) fn append(&mut self, frames: &Frames) -> Result<(), LogError> {
        debug_assert!(!self.is_stale_for(frames), "the copy would keep keys that are deleted");
        let mut entry = TimeEntry::at(self.receiver.next());
        // The peer's active segment is compressed here, too. The peer will soon pack it, whereas this node packs
        // nothing until all logs are copied.
        if self.receiver.compresses {
            self.receiver.append_packed(frames)?;
        } else {
            self.receiver.append(frames)?;
        }
        if let Some(bounds) = frames.time_bounds {
            entry.add_batch(bounds);
            entry.end = self.receiver.next();
            self.times.push(entry);
        }
        Ok(())
    }

    /// Saves the producer table of the source, after the last frames. Those don't show the producers of records that
    /// were removed, evicted or compacted.
    pub(crate) fn save_producers(&mut self, table: &[u8]) -> Result<(), LogError> {
        self.receiver.save_producers(table)
    }

    /// Syncs and closes the copy. A later call of `Replica::copy` continues from its end.
    pub(crate) fn close(mut self) -> Result<(), LogError> {
        self.receiver.end_pack()?;
        let log = &self.receiver.log;
        // The mark of the last entry vouches for the earlier ones.
        if let Some(last) = self.times.last_mut() {
            last.mark = mark_before(log.view(), last.end);
            log.writer().save_time_index(&self.times, Offset(0));
        }
        log.close()
    }
}

pub(super) fn append_rest(copy: &LogCopy, log: Log) -> Result<(), LogError> {
    let mut own = Receiver::new(Arc::new(log));
    own.layout = copy.receiver.layout;
    while own.next() < copy.offsets.end {
        let rest = own.next()..copy.offsets.end;
        own.append(&copy.receiver.log.read_frames_as(rest, FrameForm::WholeBatches)?)?;
    }
    own.end_pack()?;
    own.log.close()
}

/// Replaces a log's producer table with that of its copy, if the copy has one. This comes before the snapshot's
/// checkpoint, so that no installed log lacks its table. After a crash in between, the table is ahead of the log and is
/// discarded, and the next snapshot brings another.
pub(super) fn move_producers(from: &LogDir, to: &LogDir) -> Result<(), LogError> {
    let new = to.producers_path();
    match to.fs.rename(&from.producers_path(), &new) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(LogError::io("rename to", &new, error)),
        Ok(()) => to.sync(),
    }
}

/// Gives a new log the time index of its copy, if that has one. Any other log may have records which the copy lacks, and
/// which that index would hide.
pub(super) fn move_time_index(from: &LogDir, to: &LogDir) {
    // The index is only a cache, so a failure stops nothing.
    let _ = to.fs.rename(&from.time_index_path(), &to.time_index_path());
}

pub(super) fn move_segments(copy: LogCopy, to: &LogDir) -> Result<(), LogError> {
    let from = copy.receiver.log.dir().clone();
    copy.close()?;
    for base in from.list()?.segments.iter().map(|files| files.base) {
        to.rename(&from.store_path(base), &to.store_path(base))?;
        to.rename(&from.index_path(base), &to.index_path(base))?;
    }
    to.sync()
}
