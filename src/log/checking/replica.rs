//! Checks the directory of a node with a WAL against its checkpoint. The start and `verify` share these rules. They
//! change nothing, and read only the ends of segments.

use std::io;
use std::sync::Arc;

use super::losses;
use crate::log::catalog::{Checkpoint, StoredLog};
use crate::log::frames::frame_cursor::{FrameCursor, RecordPosition};
use crate::log::frames::frame_error::FrameError;
use crate::log::index::{self, ENTRY_BYTES};
use crate::log::opening::examine::{self, OtherWriter};
use crate::log::opening::recover;
use crate::log::raft::{ControlLog, RaftDir};
use crate::log::reading::view::SegmentInfo;
use crate::log::segment::read_frame_at;
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::system::fs::{Access, StorageFile};
use crate::log::types::{LogError, Offset, Position};

impl StoredLog {
    /// Whether all records of a segment are trimmed, and a later one follows.
    pub(in crate::log) fn has_trimmed(&self, files: &SegmentFiles) -> bool {
        let is_followed = files.next_base.is_some_and(|next| next <= self.extent.first_local);
        files.base < self.segment && is_followed
    }

    pub(in crate::log) fn last_segment(&self) -> SegmentInfo {
        info(self.segment, self.extent.append_offset, self.position)
    }

    /// Whether the last store in `dir` ends at this position, and with an intact record.
    pub(in crate::log) fn has_intact_end(&self, dir: &LogDir) -> bool {
        let identified = dir.fs.identify(&dir.store_path(self.segment));
        identified.is_ok_and(|(_, len)| len == self.position)
            && reaches_its_end(dir, self).unwrap_or(false)
    }
}

pub(in crate::log) fn damaged(root: &LogDir, finding: String) -> LogError {
    LogError::NodeDamaged { dir: root.path.clone(), finding }
}

/// Checks that the WAL has lost nothing, and reaches from the checkpoint on.
pub(in crate::log) fn check_wal(root: &LogDir, checkpoint: &Checkpoint) -> Result<(), LogError> {
    let wal = root.wal();
    if !RaftDir::of(&wal).is_member()? {
        return Err(damaged(root, "its WAL is missing".to_owned()));
    }
    if let Some(loss) = losses::find(&wal)? {
        return Err(damaged(root, format!("in its WAL, {}", loss.message)));
    }
    let controls = ControlLog::load(&RaftDir::of(&wal))?;
    if controls.snapshot().last.is_some_and(|purged| purged.index >= checkpoint.next_index()) {
        return Err(damaged(root, "raft/checkpoint is older than its WAL".to_owned()));
    }
    let next_index = losses::next_index(&wal, &controls)?;
    if next_index.is_some_and(|next| next < checkpoint.next_index()) && !checkpoint.is_installed {
        return Err(damaged(root, "its WAL is older than raft/checkpoint".to_owned()));
    }
    Ok(())
}

/// Checks that a log has the records that the checkpoint lists, and returns their segments.
pub(in crate::log) fn check_log(
    root: &LogDir,
    dir: &LogDir,
    log: &StoredLog,
) -> Result<Vec<SegmentInfo>, LogError> {
    let missing = |from: Offset, to: Offset| {
        let dir = dir.path.display();
        let finding = match to.0.checked_sub(1).filter(|_| from < to) {
            Some(last) => format!("records {from} to {last} in {dir} are missing or damaged"),
            None => format!("the newest segment in {dir} is missing"),
        };
        damaged(root, format!("{finding}, which the node had acknowledged"))
    };

    let listed = match dir.list() {
        Err(LogError::NoSuchLog { .. }) => Vec::new(),
        listed => listed?.segments,
    };
    let sealed = listed.iter().filter(|files| files.base < log.segment && !log.has_trimmed(files));
    let examine =
        |files: &SegmentFiles| examine::examine(dir, *files, OtherWriter::None, &mut |_, _| {});
    let plan = recover::make_plan(dir, sealed.map(examine).collect::<Result<_, _>>()?);
    if let Some(damage) = plan.recovery.damage.first() {
        return Err(damaged(root, damage.to_string()));
    }

    let mut segments = Vec::from_iter(plan.kept.iter().map(|kept| {
        let plain = info(kept.base(), kept.next(), kept.extent.end);
        match &kept.pack {
            Some(head) => SegmentInfo { index_bytes: ENTRY_BYTES, is_gap: head.is_gap(), ..plain },
            None => plain,
        }
    }));

    let has_last = listed.iter().any(|files| files.base == log.segment && files.has_store);
    let first = segments.first().map_or(log.segment, |first| first.base_offset);
    let sealed_end = segments.last().map_or(log.segment, |last| last.next_offset);
    if first > log.extent.first_local {
        return Err(missing(log.extent.first_local, first));
    } else if sealed_end != log.segment {
        return Err(missing(sealed_end, log.segment));
    } else if !has_last || !reaches_its_end(dir, log)? {
        return Err(missing(log.segment, log.extent.append_offset));
    }

    segments.push(log.last_segment());
    Ok(segments)
}

fn info(base_offset: Offset, next_offset: Offset, store_bytes: u64) -> SegmentInfo {
    let index_bytes = next_offset.since(base_offset) * ENTRY_BYTES;
    SegmentInfo::new(base_offset..next_offset, store_bytes, index_bytes)
}

/// Whether the log's last record is intact, and ends where the checkpoint says.
fn reaches_its_end(dir: &LogDir, log: &StoredLog) -> Result<bool, LogError> {
    let Some(last) = log.extent.append_offset.since(log.segment).checked_sub(1) else {
        return Ok(true);
    };
    let path = dir.store_path(log.segment);
    let store = dir.open_file(&path, Access::Read)?;
    let index = dir.open_file(&dir.index_path(log.segment), Access::Read).ok();
    let entry = index.and_then(|index| index::read_entry(&*index, last).ok().flatten());
    let indexed = entry.map(|entry| (log.segment.plus(last), entry.position));
    // Without a usable index, all of the segment is read.
    for (offset, position) in indexed.into_iter().chain([(log.segment, Position(0))]) {
        let reached = reads_to_the_end(&store, log, RecordPosition { offset, position });
        if reached.map_err(|error| LogError::io("read", &path, error))? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn reads_to_the_end(
    store: &Arc<dyn StorageFile>,
    log: &StoredLog,
    start: RecordPosition,
) -> io::Result<bool> {
    if store.len()? < log.position || start.position.0 >= log.position {
        return Ok(false);
    }
    // An index entry may lead into the middle of a stored batch.
    let offset = match read_frame_at(store, start, log.position) {
        Ok(frame) => frame.offsets.start,
        Err(FrameError::Corrupt(_)) => return Ok(false),
        Err(FrameError::Io(error)) => return Err(error),
    };
    let mut cursor =
        FrameCursor::new(Arc::clone(store), log.segment, RecordPosition { offset, ..start });
    while cursor.expected() < log.extent.append_offset {
        match cursor.advance_towards(log.extent.append_offset, log.position) {
            Ok(()) => {}
            Err(FrameError::Corrupt(_)) => return Ok(false),
            Err(FrameError::Io(error)) => return Err(error),
        }
    }
    Ok(cursor.position() == log.position)
}
