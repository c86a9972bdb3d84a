//! Reads a log's frames from the disk, and makes a pack of them. All of this blocks.
//!
//! An existing copy is continued only by frames of which compaction has removed none. Otherwise it could keep a value
//! whose delete marker it never gets. A compacted log is copied anew, by the two rules of `log/copies/receiver.rs`.

use std::ops::Range;

use super::evicted::lost_start_error;
use crate::log::copies::bucket::{BucketCopy, PackBuilder, PackInfo, PackReader};
use crate::log::{
    CommittedLog, Frames, GapList, LogEntry, LogError, LogName, ONLY_GAPS, Offset, PackLayout,
    SegmentInfo,
};
use crate::service::backend::{LogTable, ServedLog};
use crate::text::time::now_us;

/// What the writer has to know about a log before it uploads anything.
#[derive(Debug)]
pub(super) struct UploadSurvey {
    pub(super) start: Offset,
    pub(super) first_local: Offset,
    /// The offsets that the disk has lost, if the copy has some of them. Like evicted ones, they lie between `start`
    /// and `first_local`.
    pub(super) lost: Option<Range<Offset>>,
    pub(super) compacted_to: Offset,
    /// The size of the frames up to the cut's end that no pack has.
    pub(super) unpacked_bytes: u64,
    pub(super) gaps: GapList,
}

/// How far a log's copy reaches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Copied {
    start: Offset,
    packed_to: Offset,
    end: Offset,
    last_tag: Option<u64>,
}

impl Copied {
    pub(super) fn of(copy: &BucketCopy) -> Copied {
        Copied {
            start: copy.start,
            packed_to: copy.packed_to(),
            end: copy.end,
            last_tag: copy.last_tag,
        }
    }
}

/// The pack that is to be built.
#[derive(Debug)]
pub(super) struct PlannedPack {
    /// The offsets that are read from the disk, as far as they fit.
    pub(super) offsets: Range<Offset>,
    pub(super) max_bytes: u64,
    /// The packs whose records come first.
    pub(super) absorbed: Vec<PackReader>,
    /// The first offset of the new pack.
    pub(super) base: Offset,
    /// Set if the pack belongs to the new copy of a compacted log.
    pub(super) replacing: Option<Replacing>,
}

/// What limits the new copy of a compacted log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replacing {
    /// The `clean_to` of its packs so far.
    pub(super) clean_to: Option<Offset>,
}

/// A pack that is ready for its upload.
#[derive(Debug)]
pub(super) struct Built {
    pub(super) info: PackInfo,
    pub(super) bytes: Vec<u8>,
    pub(super) last_tag: Option<u64>,
    pub(super) compacted_to: Offset,
    pub(super) clean_to: Option<Offset>,
}

fn with_records<T>(
    log: &dyn ServedLog,
    read: impl Fn(&CommittedLog) -> Result<T, LogError>,
) -> Result<T, LogError> {
    let mut result = None;
    log.with_files(&mut |files| read(&files.committed()).map(|it| result = Some(it)))?;
    result.ok_or(LogError::Closed)
}

/// Looks at a log, and fails unless it continues its copy.
pub(super) fn survey(
    table: &dyn LogTable,
    entry: &LogEntry,
    copied: Copied,
    end: Offset,
) -> Result<UploadSurvey, LogError> {
    let log = table.log(entry)?;
    let Copied { start: copied_from, packed_to, end: copied, last_tag: tag } = copied;
    let survey = with_records(&*log, |records| {
        let first_local = records.first_local();
        let is_other =
            |found: Frames| found.previous_tag.zip(tag).is_some_and(|(found, tag)| found != tag);
        if copied > records.append_offset()
            || copied > first_local && is_other(records.frames(copied..copied)?)
        {
            let reason = format!(
                "the bucket has other records before offset {copied} than the log: `truncate` the log up to \
                 there, or restore it"
            );
            return Err(LogError::BucketRejected { reason });
        }

        let unpacked_bytes = records.frame_bytes(packed_to.max(first_local)..end)?;
        Ok(UploadSurvey {
            start: first_local,
            first_local,
            lost: None,
            compacted_to: records.pack_status().compacted_to,
            unpacked_bytes,
            gaps: SegmentInfo::gaps_in(&records.segments()),
        })
    })?;

    let start = log.offsets().start;
    let is_copied = |lost: &Range<Offset>| lost.start.max(copied_from) < lost.end.min(copied);
    Ok(match log.lost_start() {
        Some(lost) if lost.end == start && is_copied(&lost) => {
            UploadSurvey { start: lost.start, lost: Some(lost), ..survey }
        }
        _ => UploadSurvey { start, ..survey },
    })
}

/// Builds a pack. Returns `None` if compaction keeps the very first frames from continuing the copy.
pub(super) fn build(
    table: &dyn LogTable,
    entry: &LogEntry,
    layout: PackLayout,
    plan: &PlannedPack,
) -> Result<Option<Built>, LogError> {
    let log = table.log(entry)?;
    let mut pack = PackBuilder::new(plan.base, layout, now_us());
    for older in &plan.absorbed {
        older.for_each(pack.end()..plan.offsets.start, |frames| pack.add(&frames))?;
    }

    while pack.end() < plan.offsets.end {
        let frames = read(&*log, pack.end()..plan.offsets.end)?;
        match admit(frames, &pack, plan.replacing) {
            Some(frames)
                if pack.end() == plan.offsets.start
                    || pack.has_room_for(&frames, plan.max_bytes) =>
            {
                pack.add(&frames)?
            }
            _ => break,
        }
    }

    let end = pack.end();
    if end == plan.offsets.start {
        return Ok(None);
    }
    let last_tag = read(&*log, end..end)?.previous_tag;
    let compacted_to = pack.compacted_to();
    let clean_to = pack.clean_to();
    let (info, bytes) = pack.finish()?;
    Ok(Some(Built { info, bytes, last_tag, compacted_to, clean_to }))
}

fn read(log: &dyn ServedLog, range: Range<Offset>) -> Result<Frames, LogError> {
    with_records(log, |records| {
        let frames = records.frames(range.clone())?;
        // A node's packs leave out the records that its cluster has just truncated.
        records.frames(range.start..range.start).map(|_| frames)
    })
}

/// Returns the frames as a pack stores them, or `None` if they must not follow those in `pack`.
fn admit(frames: Frames, pack: &PackBuilder, replacing: Option<Replacing>) -> Option<Frames> {
    let Some(Replacing { clean_to }) = replacing else {
        let is_dense = frames.compacted_to <= pack.end().max(ONLY_GAPS);
        return is_dense.then(|| Frames {
            compacted_to: frames.compacted_to.min(ONLY_GAPS),
            purged_to: Offset(0),
            ..frames
        });
    };
    let is_stale =
        clean_to.into_iter().chain(pack.clean_to()).any(|clean_to| frames.purged_to > clean_to);
    // One `compacted_to` has to hold for all records of a pack.
    (!is_stale && (pack.is_empty() || frames.compacted_to == pack.compacted_to())).then_some(frames)
}

impl PlannedPack {
    /// A pack of the records after a copy's packs, or after all its records.
    pub(super) const fn of(offsets: Range<Offset>, max_bytes: u64) -> PlannedPack {
        let base = offsets.start;
        PlannedPack { absorbed: Vec::new(), base, offsets, max_bytes, replacing: None }
    }
}

/// Fails unless the frames after a copy's packs can still be read from the disk. Lost ones may stay in increments.
pub(super) fn check_local(
    log: &LogName,
    copy: &BucketCopy,
    survey: &UploadSurvey,
) -> Result<(), LogError> {
    if let Some(lost) = &survey.lost {
        return if copy.end >= lost.end { Ok(()) } else { Err(lost_start_error(log, lost)) };
    }
    if copy.packed_to().max(survey.start) >= survey.first_local {
        return Ok(());
    }
    let reason = format!(
        "the offsets from {} up to {} are neither on the disk nor in a pack: `proglog truncate --before {1} --log \
         {2}` gives them up",
        copy.packed_to(),
        survey.first_local,
        log.alone()
    );
    Err(LogError::BucketRejected { reason })
}
