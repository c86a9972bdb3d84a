//! Inspects a node's directory without changing it.

use super::MemberLog;
use super::read::entry_id;
use super::summary::{Seat, Summary};
use crate::log::checking::losses::{self, view};
use crate::log::raft::{ControlLog, FreshStart, Identity, Pending, RaftDir};
use crate::log::reading::view::View;
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

impl MemberLog {
    pub(in crate::log) fn seat_in(dir: &LogDir) -> Result<Seat, LogError> {
        let raft = RaftDir::of(dir);
        seat(&raft, &ControlLog::load(&raft)?)
    }

    /// Inspects a directory whose lock the caller holds.
    pub(in crate::log) fn summary_of(dir: &LogDir) -> Result<Summary, LogError> {
        let raft = RaftDir::of(dir);
        losses::check(dir)?;
        let controls = ControlLog::load(&raft)?;
        let seat = seat(&raft, &controls)?;
        let snapshot = controls.snapshot();
        let view = view(dir)?;
        let start = snapshot.next_offset.max(view.first_local());
        let next_offset = match controls.pending() {
            None => view.append_offset().max(start),
            Some(Pending::Truncate { after }) => MemberLog::end_of(&view, start, after)?,
            Some(Pending::Wipe) => snapshot.next_offset,
        };
        let last_batch = match next_offset > start {
            true => Some(view.with_record(Offset(next_offset.0 - 1), entry_id)?),
            false => None,
        };
        let last_control = controls.entries().last_key_value().map(|(_, entry)| entry.id);
        let last = [snapshot.last, last_control, last_batch].into_iter().flatten();
        let last = last.max_by_key(|id| id.index);
        let lowest_offset =
            controls.log_start_at(u64::MAX).max(view.first_local()).min(next_offset);
        Ok(Summary { seat, last, lowest_offset, next_offset })
    }

    /// The offset after the last record of the entries up to `after`.
    pub(in crate::log) fn end_of(
        view: &View,
        start: Offset,
        after: Option<u64>,
    ) -> Result<Offset, LogError> {
        let mut from = start;
        let mut to = view.append_offset().max(start);
        while from < to {
            let middle = Offset(from.0.midpoint(to.0));
            match Some(view.with_record(middle, entry_id)?.index) <= after {
                true => from = middle.next(),
                false => to = middle,
            }
        }
        Ok(from)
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
