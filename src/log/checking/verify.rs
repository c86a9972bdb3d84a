//! Verifies a log: reads every record and changes nothing. Works while a writer appends.

use std::path::Path;
use std::sync::Arc;

use super::all_segments::check_all;
use super::entry_order::{EntryOrder, Jump};
use super::finding::{Finding, FindingKind};
use super::repair_plan::{self, RepairStep};
use super::segment_check::{Counts, SegmentCheck};
use super::{losses, outcomes_check, replacement, replica, revived_keys};
use crate::log::catalog::{CatalogFile, Checkpoint, OutcomeWatch};
use crate::log::opening::inventory::{ExpectedEnd, Inventory, Purpose, find_lost_start};
use crate::log::opening::recover::{self, RecoveryPlan};
use crate::log::opening::segment_state::SegmentState;
use crate::log::raft::{ControlLog, NodeIdentity, PendingRemoval, RaftDir, Vote};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{FileSystem, OsFileSystem};
use crate::log::types::{CorruptReason, Corruption, LogError, LogId, Offset, Position, TornTail};

/// The result of [`verify`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Number of segments.
    pub segments: u64,
    /// Number of intact records, including tombstones.
    pub records: u64,
    /// Bytes of their frames. Compressed records count with the frames to which they expand, and an uncompressed batch
    /// with its one frame.
    pub store_bytes: u64,
    /// The first offset still kept.
    pub lowest_offset: Offset,
    /// The offset after the last record.
    pub next_offset: Offset,
    /// Number of records without a checksum, which the Go original wrote.
    pub unchecksummed: u64,
    /// Number of tombstones: records that a repair has discarded.
    pub lost: u64,
    /// Whether a writer had the log open. Records that it hadn't committed yet weren't checked.
    pub live_writer: bool,
    /// The findings, by segment and position. At most some thousands for each segment.
    pub findings: Vec<Finding>,
    /// The number of further findings, which aren't in `findings`.
    pub untold: u64,
}

/// The conclusion from a [`Report`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The log is intact.
    Sound,
    /// No record is damaged, but the log needs recovery: by the next open for writing, or a repair.
    NeedsRecovery,
    /// Records in the log are damaged or missing.
    Damaged,
}

impl Report {
    /// The verdict of the worst finding. A stray file is a finding, but leaves the log intact.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let is_stray = |finding: &Finding| finding.kind == FindingKind::StrayFile;
        if self.findings.iter().any(|finding| finding.kind.is_damage()) {
            Verdict::Damaged
        } else if self.findings.iter().all(is_stray) {
            Verdict::Sound
        } else {
            Verdict::NeedsRecovery
        }
    }
}

/// Verifies all segments, several at a time. Calls `progress` with the number of bytes that were
/// read since the last call.
///
/// # Errors
/// `NoSuchLog`, `NotADirectory`, or an I/O error. Damage is a finding, not an error.
pub fn verify(dir: &Path, progress: &(dyn Fn(u64) + Sync)) -> Result<Report, LogError> {
    verify_on(Arc::new(OsFileSystem), dir, progress)
}

/// Like [`verify`], on any file system.
///
/// # Errors
/// As [`verify`].
pub fn verify_on(
    fs: Arc<dyn FileSystem>,
    dir: &Path,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<Report, LogError> {
    Ok(verify_in(LogDir::open(fs, dir)?, None, progress)?.0)
}

/// Like [`verify`], for a caller that may have read the log's catalog already. If segments are damaged, it also
/// returns the steps that would repair them.
pub(in crate::log) fn verify_in(
    dir: LogDir,
    catalog: Option<&Arc<CatalogFile>>,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<(Report, Vec<RepairStep>), LogError> {
    let mut live_writer = dir.has_writer()?;
    let strays = dir.list()?.strays;
    let expected = ExpectedEnd::load(&dir, Purpose::Check)?;
    let mut checks = check_all(&dir, live_writer, progress)?;
    if dir.has_writer()? != live_writer {
        // A writer has started or ended, and what it changed during the check may look like damage.
        live_writer = !live_writer;
        checks = check_all(&dir, live_writer, progress)?;
    }
    checks.dedup_by(|later, earlier| earlier.examined.shadows(&later.examined));

    let mut findings = findings_between_segments(&dir, &checks);
    let node = node_with_wal(&dir)?;
    let of_node = match node {
        Some(_) => Vec::new(),
        None => entry_findings(&dir, &checks, live_writer)?,
    };

    let counts: Vec<Counts> = checks.iter().map(|check| check.records.counts).collect();
    let sum = |count: fn(&Counts) -> u64| counts.iter().map(count).sum();
    let highest = checks.iter().filter_map(|check| check.records.highest_numbered);
    let highest = highest.rev().max_by_key(|record| record.number);
    let mut untold = 0;
    let mut examined = Vec::new();
    for check in checks {
        findings.extend(check.records.findings);
        untold += check.records.n_unlisted;
        examined.push(check.examined);
    }

    let mut planned = recover::make_plan(&dir, examined);
    let has_lost_open_segment = node.is_none()
        && (!live_writer || expected.holds_beside_writer(&dir, &planned)?)
        && expected.check(&dir, &mut planned)?;
    let mut watch = OutcomeWatch::new(&dir, catalog);
    let lowest_offset = planned.kept.first().map_or(Offset(0), |first| first.base());
    let lost_start = match node {
        Some(_) => None,
        None => find_lost_start(&dir, lowest_offset, watch.deleted_to()?)?,
    };
    let inventory = Inventory::take(&dir, lost_start, &planned.recovery);
    findings.extend(inventory.damage(Purpose::Check).map(damage));
    if let Some(lost_end) = findings.last_mut().filter(|_| has_lost_open_segment) {
        lost_end.message += ". The log wasn't closed, so later records may be missing, too";
    }
    findings.extend(planned_findings(&dir, &planned));
    if !live_writer && are_being_removed(&dir)? {
        findings.retain(|finding| !finding.kind.is_damage());
    }
    findings.extend(of_node);

    if let Some((root, id)) = &node {
        compare_with_checkpoint(root, (&dir, *id), catalog, &mut findings)?;
    }
    findings.extend(revived_keys::findings(&dir, &planned.kept, &mut watch, node.as_ref())?);
    findings.extend(outcomes_check::finding(&dir, watch, highest, lowest_offset)?);
    findings.extend(strays.iter().map(|name| stray(&dir, name, lowest_offset)));
    findings.extend(incomplete_copy(&dir, lowest_offset));
    findings.sort_by_key(|finding| (finding.segment, finding.position, finding.offset));

    let is_damaged = !planned.recovery.damage.is_empty();
    let steps = if is_damaged { repair_plan::plan(&planned) } else { Vec::new() };
    let report = Report {
        segments: counts.len() as u64,
        records: sum(|counts| counts.n_records),
        store_bytes: sum(|counts| counts.n_bytes),
        lowest_offset,
        next_offset: planned.stored_end().unwrap_or(lowest_offset),
        unchecksummed: sum(|counts| counts.n_unchecksummed),
        lost: sum(|counts| counts.n_lost),
        live_writer,
        findings,
        untold: untold + planned.recovery.damage_untold,
    };
    Ok((report, steps))
}

/// The finding for every log of a copy that hasn't finished.
fn incomplete_copy(dir: &LogDir, lowest_offset: Offset) -> Option<Finding> {
    let marked = [dir.root(), dir.clone()].into_iter().find(LogDir::is_marked_incomplete)?;
    let path = marked.path.display();
    let message = if marked.is_half_promoted() {
        format!("the promotion of {path} hasn't finished")
    } else {
        format!("the copy into {path} hasn't finished: records, logs and cursors may be missing")
    };
    Some(Finding::of_whole(FindingKind::IncompleteCopy, lowest_offset, message))
}

/// The directory of the node that applies entries to this log, and the log's id.
fn node_with_wal(dir: &LogDir) -> Result<Option<(LogDir, LogId)>, LogError> {
    let (root, id) = dir.as_named().unwrap_or((dir.clone(), LogId::default()));
    let raft = RaftDir::of(&root);
    let has_wal = raft.has_wal().or_else(|_| raft.has_checkpoint())?;
    Ok(has_wal.then_some((root, id)))
}

/// Adds what a node has lost of a log, and with the default log what is wrong with its WAL. Ignores damage outside
/// the checkpoint, because the next start discards those records.
fn compare_with_checkpoint(
    root: &LogDir,
    (dir, id): (&LogDir, LogId),
    catalog: Option<&Arc<CatalogFile>>,
    findings: &mut Vec<Finding>,
) -> Result<(), LogError> {
    let raft = RaftDir::of(root);
    let wal = root.wal();
    let mut compare = || {
        raft.has_wal()?;
        let load = || Checkpoint::load(&raft).map(Arc::new);
        let checkpoint = catalog.map_or_else(load, |catalog| catalog.checkpoint())?;
        let runs = wal.has_writer().unwrap_or(false);
        if let Some(log) = checkpoint.logs.get(&id).filter(|_| !runs) {
            let offsets = log.extent.first_local..log.extent.append_offset;
            findings.retain(|found| !found.kind.is_damage() || offsets.contains(&found.offset));
            let staged = replacement::find(dir, &checkpoint)?;
            replica::check_log(root, staged.as_ref().unwrap_or(dir), log)?;
        }

        if id != LogId::default() {
            return Ok(());
        }
        if !runs {
            replica::check_wal(root, &checkpoint)?;
        }
        let found = verify_on(Arc::clone(&wal.fs), &wal.path, &|_| {})?.findings.into_iter();
        let damage = found.filter(|found| found.kind.is_damage());
        findings
            .extend(damage.map(|found| losses::of_file(&format!("in the WAL, {}", found.message))));
        Ok(())
    };

    match compare() {
        Err(LogError::NodeDamaged { finding, .. }) => {
            findings.push(Finding::of_whole(FindingKind::MissingEntry, Offset(0), finding));
        }
        Err(error @ LogError::MemberDamaged { .. }) => {
            findings.push(losses::of_file(&error.to_string()))
        }
        compared => compared?,
    }
    Ok(())
}

/// Findings for segments whose first timestamp is below the last one of an earlier segment.
pub(super) fn findings_between_segments(dir: &LogDir, checks: &[SegmentCheck]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut last = None;
    for check in checks {
        let base = check.examined.base();
        if let (Some(previous), Some(found)) = (last, check.records.first_timestamp_us)
            && found < previous
        {
            let reason = CorruptReason::TimeWentBack { found, previous };
            findings.push(damage(&Corruption::at_start(base, reason, dir.store_path(base))));
        }
        last = check.records.last_timestamp_us.or(last);
    }
    findings
}

/// The findings that recovery mends, from looking at all segments together, as opening does.
fn planned_findings(dir: &LogDir, planned: &RecoveryPlan) -> Vec<Finding> {
    let torn_tails = planned.recovery.torn_tails.iter();
    let mut findings = Vec::from_iter(torn_tails.map(|tail| torn_tail(dir, tail)));
    findings.extend(planned.leftovers.iter().map(|files| {
        let path = dir.store_path(files.base);
        let message = format!("an empty segment that a crash has left, {}", path.display());
        Finding::of_whole(FindingKind::EmptyLeftover, files.base, message)
    }));

    for segment in &planned.kept {
        let mut path = dir.index_path(segment.base());
        let (kind, what) = if let SegmentState::StalePack { has_intact_outline: false } =
            segment.state
        {
            path = dir.store_path(segment.base());
            (FindingKind::StaleIndex, "a head or the table of the pack is damaged, but no record")
        } else if !segment.needs_only_index() {
            continue;
        } else if !segment.files.has_index {
            (FindingKind::MissingIndex, "the index is missing and has to be rebuilt")
        } else {
            (FindingKind::StaleIndex, "the segment was not closed or its index is stale")
        };
        findings.push(Finding {
            kind,
            segment: segment.base(),
            offset: segment.next(),
            position: Position(segment.extent.end),
            message: format!("{what}: {}", path.display()),
        });
    }
    findings
}

fn damage(corruption: &Corruption) -> Finding {
    let kind = match corruption.reason {
        CorruptReason::Missing { .. } => FindingKind::MissingRecords,
        CorruptReason::Overlap => FindingKind::Overlap,
        CorruptReason::NoStore => FindingKind::MissingStore,
        CorruptReason::TimeWentBack { .. } => FindingKind::TimeWentBack,
        _ => FindingKind::CorruptRecord,
    };
    let &Corruption { segment, offset, position, .. } = corruption;
    let message = format!("{}; the file is {}", corruption.reason, corruption.path.display());
    Finding { kind, segment, offset, position, message }
}

fn torn_tail(dir: &LogDir, tail: &TornTail) -> Finding {
    let &TornTail { segment, offset, position, bytes, .. } = tail;
    let message = format!(
        "{bytes} bytes after the last whole record, never acknowledged as durable, in {}",
        dir.store_path(segment).display()
    );
    Finding { kind: FindingKind::TornTail, segment, offset, position, message }
}

fn stray(dir: &LogDir, name: &str, lowest_offset: Offset) -> Finding {
    let message = format!("{} isn't a file of the log", dir.path.join(name).display());
    Finding::of_whole(FindingKind::StrayFile, lowest_offset, message)
}

// Checks a cluster node's log as a whole: the files in `raft/`, and that batches and control entries form one sequence
// without gaps.

/// Findings about a node's Raft files and the order of its entries.
///
/// Order and losses aren't checked while a writer is running, since it may be truncating the tail.
fn entry_findings(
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
            findings.push(losses::of_file(&error.to_string()));
            Ok(())
        }
        error => Err(error),
    };

    NodeIdentity::load(&raft).map(drop).or_else(&mut note)?;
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
fn are_being_removed(dir: &LogDir) -> Result<bool, LogError> {
    let raft = RaftDir::of(dir);
    let controls = if raft.is_member()? { ControlLog::load(&raft).ok() } else { None };
    Ok(controls.is_some_and(|controls| controls.pending() == Some(PendingRemoval::Wipe)))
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
