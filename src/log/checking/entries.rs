//! Checks a cluster node's log as a whole: the files in `raft/`, and that batches and control entries form one sequence
//! without gaps.

use super::entry_order::{EntryOrder, Jump};
use super::finding::{Finding, FindingKind};
use super::losses;
use super::segment_check::SegmentCheck;
use crate::log::raft::{ControlLog, Identity, Pending, RaftDir, Vote};
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, Offset};

/// Findings about a node's Raft files and the order of its entries.
///
/// Order and losses aren't checked while a writer is running, since it may be truncating the tail.
pub(super) fn findings(
    dir: &LogDir,
    checks: &[SegmentCheck],
    live_writer: bool,
) -> Result<Vec<Finding>, LogError> {
    let raft = RaftDir::of(dir);
    if !raft.is_member()? {
        return Ok(if live_writer { Vec::new() } else { Vec::from_iter(losses::find(dir)?) });
    }

    let mut findings = Vec::new();
    let mut note = |error: LogError| match error {
        LogError::MemberDamaged { .. } => {
            findings.push(Finding::of_node(FindingKind::MemberFile, Offset(0), error.to_string()));
            Ok(())
        }
        error => Err(error),
    };

    Identity::load(&raft).map(drop).or_else(&mut note)?;
    Vote::load(&raft).map(drop).or_else(&mut note)?;
    match ControlLog::load(&raft) {
        // The next start removes the rest of what was being removed.
        Ok(controls) if !live_writer && controls.pending().is_none() => {
            findings.extend(missing_entries(dir, &controls, checks));
        }
        Ok(_) => {}
        Err(error) => note(error)?,
    }

    if !live_writer && findings.iter().all(|finding| finding.kind != FindingKind::MemberFile) {
        findings.extend(losses::find(dir)?.or(old_vote(&raft, checks)?));
    }
    Ok(findings)
}

/// A vote that is older than the newest entry.
fn old_vote(raft: &RaftDir, checks: &[SegmentCheck]) -> Result<Option<Finding>, LogError> {
    let Some(vote) = Vote::load(raft)? else { return Ok(None) };
    let last_batch = checks.iter().rev().find_map(|check| check.raft_entries.last);
    let mut newest =
        last_batch.map(|(id, _)| id).into_iter().chain(ControlLog::load(raft)?.newest());
    Ok(newest.any(|entry| vote.is_older_than(entry)).then(|| losses::of_file(losses::OLD_VOTE)))
}

/// Whether the node stopped while wiping its log. The next start finishes the wipe, so nothing left in it is damage.
pub(super) fn are_being_removed(dir: &LogDir) -> Result<bool, LogError> {
    let raft = RaftDir::of(dir);
    let controls = if raft.is_member()? { ControlLog::load(&raft).ok() } else { None };
    Ok(controls.is_some_and(|controls| controls.pending() == Some(Pending::Wipe)))
}

/// Gaps in the sequence of entries that no control entries fill.
fn missing_entries(dir: &LogDir, controls: &ControlLog, checks: &[SegmentCheck]) -> Vec<Finding> {
    let snapshot = controls.snapshot().last;
    let mut jumps: Vec<Jump> = Vec::new();
    let mut last = None;
    for EntryOrder { first, last: its_last, jumps: inside } in
        checks.iter().map(|check| &check.raft_entries)
    {
        jumps.extend(first.map(|to| Jump { from: last, to }));
        jumps.extend(inside);
        last = its_last.map(|(id, _)| id).or(last);
    }

    let is_missing = |jump: &&Jump| {
        let id = jump.to.id;
        if snapshot.is_some_and(|snapshot| id.index <= snapshot.index) {
            return false;
        }
        let from = jump.from.into_iter().chain(snapshot).max_by_key(|id| id.index);
        let next = from.map_or(0, |from| from.index.saturating_add(1));
        from.is_some_and(|from| from.term > id.term) || !controls.fills(next, id.index)
    };

    let finding = |jump: &Jump| Finding {
        kind: FindingKind::MissingEntry,
        segment: jump.to.segment,
        offset: jump.to.offset,
        position: jump.to.position,
        message: format!(
            "entry {} of the cluster's log doesn't follow the one before it; the file is {}",
            jump.to.id,
            dir.store_path(jump.to.segment).display()
        ),
    };
    jumps.iter().filter(is_missing).map(finding).collect()
}
