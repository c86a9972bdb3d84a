//! Opens a damaged log on a node that has peers. The damage becomes findings, as if reads had met it.
//!
//! Raft's safety doesn't rest on segments, but on the WAL, the vote and the checkpoint. The checkpoint says which
//! offsets a log has, and the peers have its records. `opening/survey.rs` decides about the sealed segments.
//!
//! Invariant: the log continues at the end that the node knows, so no offset is used twice.

use super::Replica;
use super::applied_log::AppliedLog;
use super::config::{ReplicaConfig, unsynced};
use super::cut_back::roll_back;
use crate::log::catalog::{Extent, StoredLog};
use crate::log::checking::replica::check_log;
use crate::log::log::Log;
use crate::log::node::wal::MemberLog;
use crate::log::opening::segment_state::SegmentReport;
use crate::log::opening::survey::{ends_at, examine_if_readable};
use crate::log::reading::view::SegmentInfo;
use crate::log::system::dir::{LogDir, QUARANTINE_DIR, SegmentFiles};
use crate::log::types::{LogError, Offset};

/// Whether the newest membership in the WAL has other nodes. This reads files, so it is only for a damaged log.
pub(super) fn has_peers(root: &LogDir, config: &ReplicaConfig) -> bool {
    let members = MemberLog::seat_in(&root.wal()).ok().and_then(|seat| seat.members);
    members.is_some_and(|members| (config.lists_peers)(&members))
}

/// Checks a closed log, and returns its segments. `None` if they are damaged, but the node can open the log all the
/// same. Only that shows which segments it has.
pub(super) fn check_segments(
    root: &LogDir,
    dir: &LogDir,
    stored: &StoredLog,
    config: &ReplicaConfig,
) -> Result<Option<Vec<SegmentInfo>>, LogError> {
    // The caller has decided whether a missing directory may be created.
    let is_usable = || matches!(dir.list(), Ok(_) | Err(LogError::NoSuchLog { .. }));
    match check_log(root, dir, stored) {
        Err(_) if is_usable() && has_peers(root, config) => Ok(None),
        checked => checked.map(Some),
    }
}

impl Replica {
    /// Opens a closed log that has to end as `stored` says, and reports its damage.
    pub(super) fn open_damaged(
        &self,
        log: &AppliedLog,
        stored: StoredLog,
    ) -> Result<Log, LogError> {
        let Extent { first_local, append_offset, last_timestamp_us } = stored.extent;
        self.ensure_intact_end(&log.dir, stored)?;
        let config = unsynced(self.config_of(log, append_offset));
        let (opened, survey) = Log::recover_around_damage(&log.dir, config, first_local)?;
        opened.writer().raise_timestamp(last_timestamp_us);

        for damage in survey.damage {
            self.note_damage(log, &LogError::Corrupt(damage));
        }
        self.adopt_candidates(log, &opened, survey.candidates);
        Ok(opened)
    }

    /// Starts a new segment at the log's end, unless the last one can take appends.
    fn ensure_intact_end(&self, dir: &LogDir, stored: StoredLog) -> Result<(), LogError> {
        // Trimmed segments have to stay until a checkpoint says that they are trimmed.
        let untrimmed = Extent { first_local: Offset(0), ..stored.extent };
        roll_back(dir, &StoredLog { extent: untrimmed, ..stored })?;
        let end = stored.extent.append_offset;
        let has_stored_end = |report: &SegmentReport| {
            report.pack.is_none() && report.next() == end && report.extent.end == stored.position
        };

        if let Some(last) = dir.list()?.segments.pop().filter(|last| last.base == stored.segment) {
            let as_active = examine_if_readable(dir, last)?;
            if as_active.is_some_and(|it| it.damage().is_none() && has_stored_end(&it)) {
                return Ok(());
            }
            // Only now is the store's true length known. Once it is sealed, the right number of records would pass.
            let as_sealed =
                examine_if_readable(dir, SegmentFiles { next_base: Some(end), ..last })?;
            if last.base < end
                && as_sealed.is_some_and(|it| ends_at(&it, end) && !has_stored_end(&it))
            {
                self.set_aside(dir, last.base)?;
            }
        }

        for path in [dir.store_path(end), dir.index_path(end)] {
            dir.replace_file(&path, |_| Ok(()))?;
        }
        Ok(())
    }

    /// Moves a store that isn't the node's own out of its log, durably. It may be the only copy of another log's
    /// records.
    fn set_aside(&self, dir: &LogDir, base: Offset) -> Result<(), LogError> {
        let quarantine = LogDir { path: dir.path.join(QUARANTINE_DIR), ..dir.clone() };
        self.folder.create(&quarantine)?;
        let from = dir.store_path(base);
        let to = quarantine.store_path(base);
        dir.fs.rename(&from, &to).map_err(|error| LogError::io("rename to", &to, error))?;
        tracing::warn!(
            "{} wasn't written by this node for this log, so it is now {}; delete it if nobody needs it",
            from.display(),
            to.display()
        );
        quarantine.sync()?;
        dir.sync()
    }
}
