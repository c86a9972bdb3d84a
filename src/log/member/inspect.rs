//! Inspects a node's directory without changing it.

use std::path::Path;
use std::sync::Arc;

use super::MemberLog;
use super::open::lock_member;
use super::read::entry_id;
use super::summary::{Seat, Summary};
use crate::log::checking::losses::{self, view};
use crate::log::raft::{ControlLog, FreshStart, Identity, Pending, RaftDir};
use crate::log::reading::view::View;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::OsFileSystem;
use crate::log::types::{LogError, Offset};

impl MemberLog {
    /// The identity and membership of the node in `dir`; `None` if it belongs to no cluster. The node may be running.
    ///
    /// # Errors
    /// `MemberDamaged`; `NodeDamaged`, if a node has lost its folder `raft`; or an I/O error.
    pub fn seat(dir: &Path) -> Result<Option<Seat>, LogError> {
        let dir = match LogDir::open(Arc::new(OsFileSystem), dir) {
            Err(LogError::NoSuchLog { .. }) => return Ok(None),
            dir => dir?,
        };
        let raft = RaftDir::of(&dir);
        if !raft.is_member()? {
            return losses::check(&dir).map(|()| None);
        }
        seat(&raft, &ControlLog::load(&raft)?).map(Some)
    }

    /// What the log in `dir` holds. Changes nothing.
    ///
    /// # Errors
    /// `NotAMember`; `InUse`, if the node is running; `MemberDamaged`, `NodeDamaged`, `Corrupt`, or an I/O error.
    pub fn summary(dir: &Path) -> Result<Summary, LogError> {
        let (dir, _lock) = lock_member(Arc::new(OsFileSystem), dir)?;
        summary(&dir)
    }

    /// Whether the stopped node in `dir` has lost data that it had acknowledged, or has a damaged Raft file. Takes no
    /// lock, so the result is meaningless while the node runs.
    #[cfg(feature = "directory")]
    pub(crate) fn has_lost_data(dir: &Path) -> Result<bool, LogError> {
        match losses::check(&LogDir::open(Arc::new(OsFileSystem), dir)?) {
            Err(
                LogError::NodeDamaged { .. }
                | LogError::MemberDamaged { .. }
                | LogError::Corrupt(_),
            ) => Ok(true),
            checked => checked.map(|()| false),
        }
    }
}

fn seat(raft: &RaftDir, controls: &ControlLog) -> Result<Seat, LogError> {
    let identity = Identity::load(raft)?;
    if let Some(FreshStart { node, cluster, members }) = FreshStart::load(raft)? {
        let identity = Identity { node, cluster, n_starts: 0 };
        return Ok(Seat { identity, members: Some(members) });
    }
    let members = controls.membership_at(u64::MAX).map(|(_, members)| members.to_vec());
    Ok(Seat { identity, members })
}

/// Inspects a directory whose lock the caller holds.
pub(super) fn summary(dir: &LogDir) -> Result<Summary, LogError> {
    let raft = RaftDir::of(dir);
    losses::check(dir)?;
    let controls = ControlLog::load(&raft)?;
    let seat = seat(&raft, &controls)?;
    let snapshot = controls.snapshot();
    let view = view(dir)?;
    let start = snapshot.next_offset.max(view.lowest());
    let next_offset = match controls.pending() {
        None => view.next().max(start),
        Some(Pending::Truncate { after }) => end_of(&view, start, after)?,
        Some(Pending::Wipe) => snapshot.next_offset,
    };
    let last_batch = match next_offset > start {
        true => Some(view.with_record(Offset(next_offset.0 - 1), entry_id)?),
        false => None,
    };
    let last_control = controls.entries().last_key_value().map(|(_, entry)| entry.id);
    let last = [snapshot.last, last_control, last_batch].into_iter().flatten();
    let last = last.max_by_key(|id| id.index);
    let lowest_offset = controls.log_start_at(u64::MAX).max(view.lowest()).min(next_offset);
    Ok(Summary { seat, last, lowest_offset, next_offset })
}

/// The offset after the last record that survives the pending truncation of the entries after `after`.
fn end_of(view: &View, start: Offset, after: Option<u64>) -> Result<Offset, LogError> {
    let (mut from, mut to) = (start, view.next().max(start));
    while from < to {
        let middle = Offset(from.0.midpoint(to.0));
        match Some(view.with_record(middle, entry_id)?.index) <= after {
            true => from = middle.next(),
            false => to = middle,
        }
    }
    Ok(from)
}
