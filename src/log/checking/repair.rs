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
use super::catalog_entry::CatalogEntry;
use super::finding::{Finding, FindingKind};
use super::outcomes_check::{self, NumberedRecord};
use super::quarantine::Quarantine;
use super::repair_plan::{RepairPlan, RepairStep, plan};
use super::verify::findings_between_segments;
use super::{revived_keys, rewrite};
use crate::log::catalog::{
    CatalogFile, Change, EvictionWatch, LogsFolder, OutcomeWatch, TransactionChange,
};
use crate::log::opening::inventory::{ExpectedEnd, Purpose, find_lost_start};
use crate::log::opening::recover::{self, RecoveryPlan};
use crate::log::raft::RaftDir;
use crate::log::reading::view::LogStart;
use crate::log::segment::bounds::LogBounds;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{FileSystem, OsFileSystem};
use crate::log::system::writer_lock::WriterLock;
use crate::log::transactions::{NumberEdit, Numbers, OUTCOMES_FILE, Outcomes, TransactionOutcome};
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
    catalog: Option<&Arc<CatalogFile>>,
) -> Result<(RepairPlan, Vec<Finding>), LogError> {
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
    Ok((RepairPlan { steps }, unrepairable))
}

fn lost_start(
    dir: &LogDir,
    catalog: Option<&Arc<CatalogFile>>,
) -> Result<Option<Range<Offset>>, LogError> {
    let oldest = dir.list()?.segments.first().map_or(Offset(0), |oldest| oldest.base);
    find_lost_start(dir, oldest, OutcomeWatch::new(dir, catalog).deleted_to()?)
}

/// The directories that are marked as unfinished copies: those of the named logs, and then `dir` itself.
fn incomplete_copies(dir: &LogDir) -> Result<Vec<LogDir>, LogError> {
    let named = LogsFolder::of(dir).list()?.into_iter().map(|(_, path)| dir.at(path));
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
    catalog: Option<&Arc<CatalogFile>>,
    consent: Consent,
    quarantine: Option<&Path>,
) -> Result<(Repaired, Vec<Finding>), LogError> {
    let mut lock = RaftDir::lock_unless_member(&dir)?;

    let (mut repaired, unrepairable) =
        repair_segments(&dir, catalog, &mut lock, consent, quarantine)?;

    if let Some(offsets) = lost_start(&dir, catalog)? {
        match consent {
            Consent::Lossless => repaired.left.push(RepairStep::AcceptLostStart { offsets }),
            Consent::AcceptLoss => {
                if let Some(bounds) = LogBounds::load(&dir)? {
                    LogBounds { first: offsets.end, ..bounds }.save_durably(&dir)?;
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
    catalog: Option<&Arc<CatalogFile>>,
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
        accept_unknown(dir, highest, offsets, &mut quarantine)?;
    }
    if lossy.iter().any(|step| matches!(step, RepairStep::AbortTransactions { .. })) {
        abort_open(dir)?;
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
fn check(dir: &LogDir, catalog: Option<&Arc<CatalogFile>>) -> Result<Checked, LogError> {
    let checks = check_locked(dir)?;
    let highest = checks.iter().filter_map(|check| check.records.highest_numbered);
    let highest = highest.max_by_key(|record| record.number);
    let mut unrepairable = findings_between_segments(dir, &checks);
    let findings = checks.iter().flat_map(|check| &check.records.findings);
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
    let mut steps = plan_outcomes(dir, watch, highest, &of_segments)?;
    steps.extend(of_segments);
    // A backup gets its gap when it is promoted. Until then, a gap would keep it from being continued.
    let is_backup = matches!(
        LogsFolder::of(&dir.root()).check_promoted(),
        Err(LogError::UnpromotedCopy { is_backup: true, .. })
    );
    if !is_backup && let Some(offsets) = expected.gap_after_lost_end(&planned) {
        steps.push(RepairStep::LeaveGap { offsets });
    }
    Ok(Checked { planned, highest, steps, unrepairable })
}

// The part of a repair that concerns transactions.
//
// - A transaction must not commit without some of its records. So before a record from the stable offset on is
//   discarded, the log's open transactions are aborted, in all their logs.
// - If the file `outcomes` or the catalog is lost, nobody knows which transactions were aborted. They are taken for
//   commits, because the opposite would hide committed records. New numbers continue above those in the frames.

/// The steps that have to come before those that repair the segments.
fn plan_outcomes(
    dir: &LogDir,
    watch: OutcomeWatch,
    highest: Option<NumberedRecord>,
    of_segments: &[RepairStep],
) -> Result<Vec<RepairStep>, LogError> {
    let is_lost = outcomes_check::finding(dir, watch, highest, Offset(0))?.is_some();
    let mut steps = Vec::from_iter(is_lost.then_some(RepairStep::AcceptUnknownOutcomes));
    // Reading the catalog again for each of thousands of intact logs would take long.
    if !of_segments.iter().any(RepairStep::loses_data) {
        return Ok(steps);
    }
    let owners = CatalogEntry::find(dir)?.filter(|log| !log.owners.is_empty());
    if let Some(offset) = owners.and_then(|log| log.entry.numbers.stable_limit())
        && of_segments.iter().any(|step| may_discard_from(step, offset))
    {
        steps.push(RepairStep::AbortTransactions { offset });
    }
    Ok(steps)
}

fn may_discard_from(step: &RepairStep, offset: Offset) -> bool {
    match step {
        RepairStep::GiveUp { offsets, .. } => offsets.end > offset,
        // The offsets of these records aren't known.
        RepairStep::GiveUpMore { .. } => true,
        _ => false,
    }
}

/// Aborts the open transactions that the log has joined, and fences their producers.
fn abort_open(dir: &LogDir) -> Result<(), LogError> {
    let Some(log) = CatalogEntry::find(dir)? else { return Ok(()) };
    let abort = |(id, _)| Change::Transaction(id, TransactionChange::abort_any());
    log.file.change(Change::All(log.owners.into_iter().map(abort).collect())).map(drop)
}

/// Makes the catalog and the file agree with each other and with the frames, for a log with these offsets.
fn accept_unknown(
    dir: &LogDir,
    highest: Option<NumberedRecord>,
    offsets: Range<Offset>,
    quarantine: &mut Quarantine,
) -> Result<(), LogError> {
    match quarantine.keep(&dir.path.join(OUTCOMES_FILE)) {
        Err(error) if error.is_not_found() => {}
        kept => kept?,
    }

    let mut watch = OutcomeWatch::new(dir, None);
    let sources = watch.look()?;
    let mut file = sources.file.unwrap_or_default();
    file.deleted_to = file.deleted_to.max(sources.deleted_to);
    let mut numbers = sources.catalog.unwrap_or_default();

    // A node's checkpoint is older than its files, and stays as it is.
    if !watch.is_on_node()? {
        let log = CatalogEntry::find(dir)?;
        let owners = log.as_ref().map_or(&[][..], |log| &log.owners);
        let highest = highest.map_or(0, |record| record.number);
        if log.as_ref().is_some_and(|log| log.is_backup) {
            // A backup's frames may be newer than its catalog. Their transactions count as open, and so get aborted.
            let newer = numbers.next()..=highest;
            newer.for_each(|number| numbers.apply(&NumberEdit::Join { number, end: offsets.end }));
        }
        numbers = renumber(numbers, &file, highest, owners);
        if let Some(CatalogEntry { file, entry, .. }) = &log {
            file.update(|catalog| catalog.put_numbers(&entry.name, numbers.clone()))?;
        }
    }

    let offsets = EvictionWatch::new(dir, None).log_start(offsets.start)?..offsets.end;
    Outcomes { is_backup: false, ..file.following(&numbers).folded(offsets) }.save(dir)
}

/// The catalog's numbers after the repair. `highest` is the highest number in the frames.
fn renumber(
    mut catalog: Numbers,
    file: &Outcomes,
    highest: u64,
    owners: &[(String, u64)],
) -> Numbers {
    if file.is_newer_than(&catalog) || highest >= catalog.next() {
        // The catalog is outdated, so what it calls open may have been committed since.
        let next = catalog.next().max(file.numbers().next()).max(highest.saturating_add(1));
        let n_aborts = catalog.n_aborts().max(file.numbers().n_aborts());
        let aborts = catalog.unsaved_aborts().filter(|number| !file.has_committed(*number));
        return Numbers::new(next, [], aborts, n_aborts);
    }
    // No producer can end a transaction that has no id, as in a backup.
    let open = catalog.open().map(|(number, _)| number);
    for number in Vec::from_iter(open.filter(|open| owners.iter().all(|(_, owned)| owned != open)))
    {
        catalog.apply(&NumberEdit::Close { number, outcome: TransactionOutcome::Abort });
    }
    catalog
}
