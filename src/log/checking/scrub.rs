//! The file operations of a server's scrub: it checks one file at a time without opening its log, and stores its state.

use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::log::catalog::{LogEntry, LogsFolder};
use crate::log::opening::examine::{CheckDepth, examine_known};
use crate::log::opening::segment_state::{SegmentReport, SegmentState};
use crate::log::reading::view::SegmentInfo;
use crate::log::segment::SegmentExtent;
use crate::log::segment::own_store::{FirstFrame, OwnStore};
use crate::log::system::dir::{LogDir, read_start};
use crate::log::system::fs::direct::DirectFile;
use crate::log::system::fs::{Access, OsFileSystem};
use crate::log::transactions::Outcomes;
use crate::log::types::{CorruptReason, Corruption, LogError, LogId, LogName, Offset};

/// The file in `logs/` with the scrub's state.
const STATE_FILE: &str = "scrub.json";

/// No more of the state's file is read. That is enough for 100,000 damaged segments.
const MAX_STATE_BYTES: u64 = 64 << 20;

/// The damage in one file of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileDamage {
    /// The base offset of the segment; `None` for the file `outcomes`.
    pub(crate) segment: Option<Offset>,
    /// From the first damaged record to the last one, if they are known.
    pub(crate) offsets: Option<Range<Offset>>,
    pub(crate) reason: String,
    /// If the store is foreign: the checksum of its own first frame, and of the one that it has now.
    pub(crate) foreign: Option<(u32, u32)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SegmentVerdict {
    Sound,
    Damaged(FileDamage),
    Cancelled,
}

/// The directory of a server.
#[derive(Debug)]
pub(crate) struct ScrubbedDir {
    folder: LogsFolder,
}

impl ScrubbedDir {
    pub(crate) fn new(path: &Path) -> ScrubbedDir {
        let root = LogDir { fs: Arc::new(OsFileSystem), path: path.to_owned() };
        ScrubbedDir { folder: LogsFolder::of(&root) }
    }

    /// Reads a segment's records from the disk. A store that is missing counts as damaged, so the caller has to rule
    /// out that it was removed on purpose. `on_read` gets the number of bytes after each read, and may wait or cancel.
    pub(crate) fn check_segment(
        &self,
        log: &LogEntry,
        segment: &SegmentInfo,
        depth: CheckDepth,
        on_read: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<SegmentVerdict, LogError> {
        check_store(&self.folder.log_dir(&log.name, log.id), segment, depth, on_read)
    }

    /// The damage of a segment whose store is foreign. An error proves nothing here.
    pub(crate) fn check_own(
        &self,
        log: &LogEntry,
        segment: &SegmentInfo,
        own: OwnStore,
    ) -> Option<FileDamage> {
        let dir = self.folder.log_dir(&log.name, log.id);
        let base = segment.base_offset;
        let path = dir.store_path(base);
        let reason = own.find_foreign(&*dir.open_file(&path, Access::Read).ok()?)?;
        let found = Corruption::at_start(base, reason, path);
        let (_, _, damage) = self.locate(&LogError::Corrupt(found))?;
        Some(FileDamage { offsets: Some(base..segment.next_offset), ..damage })
    }

    /// If a store still is the foreign one that [`FileDamage::foreign`] describes: the first frame that belongs there.
    pub(crate) fn displaced_frame(
        &self,
        log: &LogEntry,
        base: Offset,
        (expected, found): (u32, u32),
    ) -> Option<FirstFrame> {
        FirstFrame::in_dir(&self.folder.log_dir(&log.name, log.id), base)?.disowned(expected, found)
    }

    /// Checks the file with the outcomes of a log's transactions, if there is one.
    pub(crate) fn check_outcomes(&self, log: &LogEntry) -> Result<Option<FileDamage>, LogError> {
        let Err(error) = Outcomes::load(&self.folder.log_dir(&log.name, log.id)) else {
            return Ok(None);
        };
        if !matches!(error, LogError::OutcomesDamaged { .. }) && !error.is_disk_fault() {
            return Err(error);
        }
        let reason = error.to_string();
        Ok(Some(FileDamage { segment: None, offsets: None, reason, foreign: None }))
    }

    /// The id and the name of the log in whose segment a read has failed, and the damage. `None` for any other error.
    pub(crate) fn locate(&self, error: &LogError) -> Option<(LogId, String, FileDamage)> {
        let (path, offsets) = match error {
            LogError::Corrupt(Corruption { reason, offset, path, .. }) => match reason {
                // The record itself is intact then.
                CorruptReason::UnknownOutcome => return None,
                CorruptReason::Missing { next } => (path, Some(*offset..*next)),
                CorruptReason::NoStore => (path, None),
                _ => (path, Some(*offset..offset.next())),
            },
            LogError::StoreLost { path, offsets } => {
                (path, Some(offsets.clone()).filter(|it| !it.is_empty()))
            }
            LogError::Io { action: "read", path, .. } if error.is_disk_fault() => (path, None),
            _ => return None,
        };
        let base = path.file_name()?.to_str()?.strip_suffix(".store")?.parse().ok()?;

        let foreign = match error {
            LogError::Corrupt(Corruption {
                reason: CorruptReason::Foreign { expected, found },
                ..
            }) => Some((*expected, *found)),
            _ => None,
        };
        let reason = error.to_string();
        let damage = FileDamage { segment: Some(Offset(base)), offsets, reason, foreign };

        let dir = self.folder.root.at(path.parent()?);
        if dir.path == self.folder.root.path {
            return Some((LogId::default(), LogName::default().to_string(), damage));
        }
        let (_, id) = dir.as_named()?;
        Some((id, dir.name()?.to_owned(), damage))
    }

    /// The directory with the segments of a log.
    pub(crate) fn path_of(&self, name: &LogName, id: LogId) -> PathBuf {
        self.folder.log_dir(name, id).path
    }

    pub(crate) fn state_path(&self) -> PathBuf {
        self.folder.dir.path.join(STATE_FILE)
    }

    /// The state that was last saved.
    pub(crate) fn load_state(&self) -> Result<Option<Vec<u8>>, LogError> {
        let path = self.state_path();
        match self.folder.dir.open_file(&path, Access::Read) {
            Err(error) if error.is_not_found() || !self.folder.exists()? => Ok(None),
            file => read_start(&*file?, &path, MAX_STATE_BYTES).map(Some),
        }
    }

    /// Replaces the state, atomically and durably.
    pub(crate) fn save_state(&self, bytes: &[u8]) -> Result<(), LogError> {
        self.folder.replace_file(STATE_FILE, bytes)
    }
}

/// Like [`ScrubbedDir::check_segment`], for a segment in any directory.
pub(in crate::log) fn check_store(
    dir: &LogDir,
    segment: &SegmentInfo,
    depth: CheckDepth,
    on_read: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<SegmentVerdict, LogError> {
    let base = segment.base_offset;
    let path = dir.store_path(base);
    let extent =
        SegmentExtent { n_records: segment.next_offset.since(base), end: segment.store_bytes };
    let checked = DirectFile::open(&path).map(Arc::new).and_then(|store| {
        if segment.is_withheld() {
            let reason = format!(
                "{} doesn't end where it should, so none of its records is used",
                path.display()
            );
            return Ok(damaged(base, base..segment.next_offset, reason));
        }

        let file = Arc::clone(&store);
        let report = examine_known(dir, base, extent, file, depth, &mut || {
            let n_bytes = store.take_read_bytes();
            if n_bytes > 0 && on_read(n_bytes).is_break() {
                store.cancel();
            }
        });
        if store.is_cancelled() {
            return Ok(SegmentVerdict::Cancelled);
        }
        Ok(judge(&report?, segment, &path))
    });

    match checked.map_err(|error| LogError::io("read", &path, error)) {
        Err(error) if error.is_not_found() || error.is_disk_fault() => {
            Ok(damaged(base, base..segment.next_offset, error.to_string()))
        }
        checked => checked,
    }
}

fn judge(report: &SegmentReport, segment: &SegmentInfo, path: &Path) -> SegmentVerdict {
    let SegmentInfo { base_offset, next_offset, .. } = *segment;
    if let Some(damage) = report.damage()
        && let Some((first, last)) = damage.ranges().first().zip(damage.ranges().last())
    {
        let end = if damage.is_full() { next_offset } else { last.offsets.end };
        return damaged(base_offset, first.offsets.start..end, first.first.to_string());
    }
    if report.next() < next_offset {
        let reason = format!("{} lacks these records", path.display());
        return damaged(base_offset, report.next()..next_offset, reason);
    }
    if let SegmentState::StalePack { has_intact_outline: false } = report.state {
        let reason =
            format!("a head or the table of the pack {} is damaged, but no record", path.display());
        return damaged(base_offset, base_offset..base_offset, reason);
    }
    SegmentVerdict::Sound
}

fn damaged(base: Offset, offsets: Range<Offset>, reason: String) -> SegmentVerdict {
    let offsets = (!offsets.is_empty()).then_some(offsets);
    SegmentVerdict::Damaged(FileDamage { segment: Some(base), offsets, reason, foreign: None })
}
