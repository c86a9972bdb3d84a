//! Finds out whether the directory of a stopped node has lost entries or votes, although each of its files is valid.
//! Opening and `verify` share these rules. They change nothing, and read only the ends of segments.

use super::finding::{Finding, FindingKind};
use crate::log::format::record::RecordRef;
use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::frames::frame_error::FrameError;
use crate::log::opening::examine::{self, OtherWriter};
use crate::log::opening::recover;
use crate::log::raft::{ControlLog, NodeIdentity, PendingRemoval, RaftDir, Vote, Watermark};
use crate::log::reading::view::View;
use crate::log::segment::pack::Pack;
use crate::log::segment::{Lookup, read_frame_at};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::Access;
use crate::log::types::{EntryId, LogError, Offset, Position};

/// More than the frame of any record that a cluster accepts.
const MAX_FRAME_BYTES: u64 = 16 << 20;

pub(in crate::log) const OLD_VOTE: &str = "raft/vote is older than the node's last vote";

/// Fails with `NodeDamaged` if [`find`] finds a loss.
pub(in crate::log) fn check(dir: &LogDir) -> Result<(), LogError> {
    let damaged =
        |loss: Finding| LogError::NodeDamaged { dir: dir.path.clone(), finding: loss.message };
    find(dir)?.map(damaged).map_or(Ok(()), Err)
}

/// The first loss. Damaged records are not reported here.
pub(super) fn find(dir: &LogDir) -> Result<Option<Finding>, LogError> {
    let raft = RaftDir::of(dir);
    if !raft.is_member()? {
        let message = "raft/id is missing, but a node of a cluster wrote the newest records";
        let is_lost = has_used_wal(dir) || ends_with_cluster_record(dir)?;
        return Ok(is_lost.then(|| of_file(message)));
    }
    let identity = NodeIdentity::load(&raft)?;
    let vote = Vote::load(&raft)?;
    let controls = ControlLog::load(&raft)?;
    let watermark = Watermark::load(&raft, identity)?;
    Ok(if identity.n_starts < watermark.n_starts {
        Some(of_file("raft/id is older than the node's last start"))
    } else if vote.map_or(0, |vote| vote.term) < watermark.vote_term {
        Some(of_file(OLD_VOTE))
    } else if !watermark.is_reached_by(controls.newest()) {
        Some(of_file("raft/control has lost entries that the node had acknowledged"))
    } else {
        Records::of(dir, &controls)?
            .and_then(|records| records.loss(identity, &controls, watermark))
    })
}

/// Whether there is a WAL of a node that has taken part in a cluster, and not only what a crash has left of a new one.
fn has_used_wal(dir: &LogDir) -> bool {
    let raft = RaftDir::of(&dir.wal());
    let has_entries = || ControlLog::load(&raft).is_ok_and(|controls| controls.newest().is_some());
    matches!(Vote::load(&raft), Ok(Some(_))) && has_entries()
}

/// The index after the last entry of a node's Raft log; `None` if damage hides it.
pub(super) fn next_index(dir: &LogDir, controls: &ControlLog) -> Result<Option<u64>, LogError> {
    let Some(Records { lowest, next, last_batch, .. }) = Records::of(dir, controls)? else {
        return Ok(None);
    };
    let newest = last_batch.into_iter().chain(controls.newest()).map(|id| id.index + 1).max();
    Ok((last_batch.is_some() || next <= lowest).then_some(newest.unwrap_or(0)))
}

pub(super) fn of_file(message: &str) -> Finding {
    Finding::of_whole(FindingKind::MemberFile, Offset(0), message.to_owned())
}

/// A summary of the records in the segments.
struct Records {
    lowest: Offset,
    next: Offset,
    last_batch: Option<EntryId>,
    has_no_segment: bool,
}

impl Records {
    /// `None` if damage hides where they end.
    fn of(dir: &LogDir, controls: &ControlLog) -> Result<Option<Records>, LogError> {
        let start = controls.snapshot().next_offset;
        let empty = Records { lowest: start, next: start, last_batch: None, has_no_segment: false };
        if controls.pending() == Some(PendingRemoval::Wipe) {
            return Ok(Some(empty));
        }
        let view = match view(dir) {
            Err(LogError::Corrupt(_)) => return Ok(None),
            view => view?,
        };
        if view.segments().last().is_none() {
            return Ok(Some(Records { has_no_segment: true, ..empty }));
        }
        let last_batch = last_batch(&view)?;
        Ok(Some(Records {
            lowest: view.first_local(),
            next: view.append_offset(),
            last_batch,
            ..empty
        }))
    }

    fn loss(
        &self,
        identity: NodeIdentity,
        controls: &ControlLog,
        watermark: Watermark,
    ) -> Option<Finding> {
        let Records { lowest, next, .. } = *self;
        let start = controls.snapshot().next_offset;
        let before_control =
            controls.entries().last_key_value().map(|(_, entry)| entry.next_offset);
        let end = before_control.unwrap_or(start).max(watermark.next_offset);

        let is_overwritten = |batch: EntryId| {
            let before = controls.entries().range(..=batch.index).next_back();
            before.is_some_and(|(_, entry)| entry.id.term > batch.term)
        };
        let missing = |from: Offset, to: Offset| {
            let last = to.0 - 1;
            (from, format!("records {from} to {last} are missing, which the node had acknowledged"))
        };

        let (offset, message) = if next < end {
            missing(next, end)
        } else if lowest > start {
            missing(start, lowest)
        } else if self.has_no_segment && identity.n_starts > 0 {
            (start, "all segments are missing".to_owned())
        } else if self.last_batch.is_some_and(is_overwritten) {
            (next, "the newest store is an old copy, with records that were truncated".to_owned())
        } else {
            return None;
        };
        Some(Finding::of_whole(FindingKind::MissingEntry, offset, message))
    }
}

/// All whole batches that are on the disk. `Corrupt` if opening would find damage.
pub(in crate::log) fn view(dir: &LogDir) -> Result<View, LogError> {
    let examine = |files| examine::examine(dir, files, OtherWriter::None, &mut |_, _| {});
    let examined = dir.list()?.segments.into_iter().map(examine).collect::<Result<_, _>>()?;
    let mut plan = recover::make_plan(dir, examined);
    if !plan.recovery.damage.is_empty() {
        return Err(LogError::Corrupt(plan.recovery.damage.swap_remove(0)));
    }
    Ok(plan.into_view(dir, || Lookup::Read))
}

/// The entry of the last record, if that can be read.
fn last_batch(view: &View) -> Result<Option<EntryId>, LogError> {
    if view.append_offset() <= view.first_local() {
        return Ok(None);
    }
    let id =
        |record: &RecordRef<'_>| EntryId { index: record.batch().raft_index, term: record.term };
    match view.with_record(Offset(view.append_offset().0 - 1), id) {
        Err(LogError::Corrupt(_) | LogError::Lost { .. } | LogError::Compacted { .. }) => Ok(None),
        id => id.map(Some),
    }
}

/// Whether the last record has a Raft index. For a standalone log that takes one frame to find out.
fn ends_with_cluster_record(dir: &LogDir) -> Result<bool, LogError> {
    // The newest segment may be empty.
    for files in dir.list()?.segments.iter().rev().filter(|files| files.has_store).take(2) {
        let path = dir.store_path(files.base);
        let failed = |error| LogError::io("read", &path, error);
        let store = dir.open_file(&path, Access::Read)?;
        let end = store.len().map_err(failed)?.min(MAX_FRAME_BYTES);
        let first = RecordPosition { offset: files.base, position: Position(0) };
        let pack = Pack::open(&store, files.base).map_err(failed)?;
        let is_standalone = match pack {
            Some(_) => Ok(false),
            None => read_frame_at(&store, first, end).map(|frame| frame.batch.raft_index == 0),
        };
        match is_standalone {
            Err(FrameError::Corrupt(_)) => {}
            Err(FrameError::Io(error)) => return Err(failed(error)),
            Ok(true) => break,
            Ok(false) => {
                return match view(dir) {
                    // Standalone logs and backups have packs, too, so a pack alone proves nothing.
                    Err(LogError::Corrupt(_)) => Ok(pack.is_none()),
                    view => Ok(last_batch(&view?)?.is_some_and(|id| id.index > 0)),
                };
            }
        }
    }
    Ok(false)
}
