//! Repairs a log: carries out the steps of a plan that the user has consented to.
//!
//! Invariants
//! - Without [`Consent::AcceptLoss`] nothing is removed that was ever acknowledged.
//! - With it, the files of all segments that have to be rewritten are first copied to the quarantine folder, and synced
//!   there. Lost records keep their offsets, so that none is used twice.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::all_segments::check_locked;
use super::finding::{Finding, FindingKind};
use super::outcomes_check::NumberedRecord;
use super::quarantine::Quarantine;
use super::repair_plan::{Plan, RepairStep, plan};
use super::verify::findings_between_segments;
use super::{repair_outcomes, revived_keys, rewrite};
use crate::log::catalog::{LogsFolder, OutcomeWatch, SharedCatalog};
use crate::log::opening::inventory::{ExpectedEnd, Purpose, find_lost_start};
use crate::log::opening::recover::{self, RecoveryPlan};
use crate::log::raft::RaftDir;
use crate::log::segment::bounds::Bounds;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{FileSystem, OsFileSystem};
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{LogError, Offset};

/// The changes that the user allows a repair to make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    /// Only steps that lose no data.
    Lossless,
    /// Also steps that discard damaged records.
    AcceptLoss,
}

/// The result of [`repair`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// The steps that were carried out.
    pub done: Vec<RepairStep>,
    /// The steps that are left: those that lose data, unless the user has allowed them.
    pub left: Vec<RepairStep>,
    /// The folder with copies of the files that had damage, if any were rewritten.
    pub quarantine: Option<PathBuf>,
}

/// Plans a repair, and changes nothing. The caller may have read the log's catalog already. This also returns the damage
/// that no step repairs.
pub(in crate::log) fn plan_in(
    dir: LogDir,
    catalog: Option<&Arc<SharedCatalog>>,
) -> Result<(Plan, Vec<Finding>), LogError> {
    RaftDir::reject_member(&dir)?;
    if dir.has_writer()? {
        return Err(LogError::InUse { dir: dir.path });
    }
    let Checked { mut steps, unrepairable, .. } = check(&dir, catalog)?;
    let lost = lost_start(&dir, catalog)?;
    steps.extend(lost.map(|offsets| RepairStep::AcceptLostStart { offsets }));
    if !incomplete_copies(&dir)?.is_empty() {
        steps.push(RepairStep::AcceptIncompleteCopy);
    }
    Ok((Plan { steps }, unrepairable))
}

fn lost_start(
    dir: &LogDir,
    catalog: Option<&Arc<SharedCatalog>>,
) -> Result<Option<Range<Offset>>, LogError> {
    let oldest = dir.list()?.segments.first().map_or(Offset(0), |oldest| oldest.base);
    find_lost_start(dir, oldest, OutcomeWatch::new(dir, catalog).deleted_to()?)
}

/// The directories that are marked as unfinished copies: those of the named logs, and then `dir` itself.
fn incomplete_copies(dir: &LogDir) -> Result<Vec<LogDir>, LogError> {
    let named = LogsFolder::of(dir).list()?.into_iter();
    let named = named.map(|(_, path)| LogDir { path, ..dir.clone() });
    let is_copy = |dir: &LogDir| dir.is_marked_incomplete() && !dir.is_half_promoted();
    Ok(named.chain([dir.clone()]).filter(is_copy).collect())
}

/// Repairs a log by the steps that `consent` allows. Files with damage are first copied to a numbered folder in
/// `DIR.quarantine`; in `DIR/quarantine` if `DIR` is a mount point or nothing may be created next to it.
///
/// # Errors
/// `InUse` if a writer has the log; `ClusterMember`, since a node's log must not differ from the others; `NoSuchLog`,
/// `NotADirectory`, or an I/O error. That leaves no more damage than there was, so the repair can be run again.
pub fn repair(dir: &Path, consent: Consent) -> Result<Repaired, LogError> {
    repair_on(Arc::new(OsFileSystem), dir, consent)
}

/// Like [`repair`], on any file system.
///
/// # Errors
/// As [`repair`].
pub fn repair_on(
    fs: Arc<dyn FileSystem>,
    dir: &Path,
    consent: Consent,
) -> Result<Repaired, LogError> {
    Ok(carry_out(LogDir::open(fs, dir)?, None, consent, None)?.0)
}

/// Like [`repair`], for a caller that may have read the log's catalog already. It also returns the damage that no step
/// repairs.
pub(in crate::log) fn carry_out(
    dir: LogDir,
    catalog: Option<&Arc<SharedCatalog>>,
    consent: Consent,
    quarantine: Option<&Path>,
) -> Result<(Repaired, Vec<Finding>), LogError> {
    RaftDir::reject_member(&dir)?;
    let mut lock = WriterLock::take(&dir)?;
    // Again, since a node may have been created while this waited for the lock.
    RaftDir::reject_member(&dir)?;

    let (mut repaired, unrepairable) =
        repair_segments(&dir, catalog, &mut lock, consent, quarantine)?;

    if let Some(offsets) = lost_start(&dir, catalog)? {
        match consent {
            Consent::Lossless => repaired.left.push(RepairStep::AcceptLostStart { offsets }),
            Consent::AcceptLoss => {
                if let Some(bounds) = Bounds::load(&dir)? {
                    Bounds { first: offsets.end, ..bounds }.save_durably(&dir)?;
                }
                repaired.done.push(RepairStep::AcceptLostStart { offsets });
            }
        }
    }

    let incomplete = incomplete_copies(&dir)?;
    if !incomplete.is_empty() {
        match consent {
            Consent::Lossless => repaired.left.push(RepairStep::AcceptIncompleteCopy),
            Consent::AcceptLoss => {
                incomplete.iter().try_for_each(LogDir::mark_complete)?;
                repaired.done.push(RepairStep::AcceptIncompleteCopy);
            }
        }
    }
    Ok((repaired, unrepairable))
}

fn repair_segments(
    dir: &LogDir,
    catalog: Option<&Arc<SharedCatalog>>,
    lock: &mut WriterLock,
    consent: Consent,
    quarantine: Option<&Path>,
) -> Result<(Repaired, Vec<Finding>), LogError> {
    let Checked { mut planned, highest, steps, unrepairable } = check(dir, catalog)?;
    let mut repaired = Repaired::default();
    let (lossy, lossless): (Vec<_>, Vec<_>) = steps.into_iter().partition(RepairStep::loses_data);
    if consent == Consent::Lossless || lossy.is_empty() {
        // Segments with damage stay as they are.
        recover::apply(dir, &mut planned)?;
        repaired.done = lossless;
        repaired.left = lossy;
        return Ok((repaired, unrepairable));
    }

    let mut quarantine = Quarantine::create(dir, quarantine)?;
    if lossy.contains(&RepairStep::AcceptUnknownOutcomes) {
        let lowest = planned.kept.first().map_or(Offset(0), |first| first.base());
        let end = planned.kept.iter().map(|kept| kept.next()).chain(planned.lost_end).max();
        let offsets = lowest..end.unwrap_or(lowest);
        repair_outcomes::accept_unknown(dir, highest, offsets, &mut quarantine)?;
    }
    if lossy.iter().any(|step| matches!(step, RepairStep::AbortTransactions { .. })) {
        repair_outcomes::abort_open(dir)?;
    }

    // The table may list records that are about to be discarded.
    dir.remove_producers()?;
    recover::remove_shadowed(dir, &mut planned)?;
    // Empty segments go before anything is rewritten: after a tombstone they would look as if records were missing.
    for files in planned.leftovers.drain(..) {
        dir.remove_segment(files)?;
    }
    // The gap comes first, because the rewritten segments no longer show that their end was unknown.
    if let Some(RepairStep::LeaveGap { offsets }) = lossy.last() {
        rewrite::write_gap(dir, offsets.clone())?;
    }
    rewrite::rewrite_damaged(dir, &planned, &mut quarantine)?;
    lock.cover(dir)?;
    repaired.quarantine = Some(quarantine.into_path());

    // Rewritten segments have no index yet, and those that weren't closed still need recovery.
    let Checked { mut planned, unrepairable, .. } = check(dir, catalog)?;
    recover::apply(dir, &mut planned)?;
    repaired.done = lossless;
    repaired.left = plan(&planned);
    repaired.done.extend(lossy);
    Ok((repaired, unrepairable))
}

/// What a check has found, and the steps that would repair it.
struct Checked {
    planned: RecoveryPlan,
    /// The record with the highest number of a transaction.
    highest: Option<NumberedRecord>,
    steps: Vec<RepairStep>,
    /// The damage that no step repairs, since each record is intact by itself.
    unrepairable: Vec<Finding>,
}

/// Checks every record. Opening reads only the end of a clean segment, but a repair has to know all
/// damage.
fn check(dir: &LogDir, catalog: Option<&Arc<SharedCatalog>>) -> Result<Checked, LogError> {
    let checks = check_locked(dir)?;
    let highest = checks.iter().filter_map(|check| check.highest_numbered);
    let highest = highest.max_by_key(|record| record.number);
    let mut unrepairable = findings_between_segments(dir, &checks);
    let findings = checks.iter().flat_map(|check| &check.findings);
    let has_no_step = |finding: &&Finding| {
        matches!(finding.kind, FindingKind::TimeWentBack | FindingKind::ImpossibleBatch)
    };
    unrepairable.extend(findings.filter(has_no_step).cloned());

    let examined = checks.into_iter().map(|check| check.examined).collect();
    let mut planned = recover::make_plan(dir, examined);
    let expected = ExpectedEnd::load(dir, Purpose::Check)?;
    expected.check(dir, &mut planned)?;
    let mut watch = OutcomeWatch::new(dir, catalog);
    unrepairable.extend(revived_keys::findings(dir, &planned.kept, &mut watch, None)?);

    let of_segments = plan(&planned);
    let mut steps = repair_outcomes::plan(dir, watch, highest, &of_segments)?;
    steps.extend(of_segments);
    let gap = expected.gap_after_lost_end(&planned);
    steps.extend(gap.map(|offsets| RepairStep::LeaveGap { offsets }));
    Ok(Checked { planned, highest, steps, unrepairable })
}
