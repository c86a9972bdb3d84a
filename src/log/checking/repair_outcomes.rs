//! The part of a repair that concerns transactions.
//!
//! - A transaction must not commit without some of its records. So before a record from the stable offset on is
//!   discarded, the log's open transactions are aborted, in all their logs.
//! - If the file `outcomes` or the catalog is lost, nobody knows which transactions were aborted. They are taken for
//!   commits, because the opposite would hide committed records. New numbers continue above those in the frames.

use std::ops::Range;

use super::catalog_entry::CatalogEntry;
use super::outcomes_check::{self, NumberedRecord};
use super::quarantine::Quarantine;
use super::repair_plan::RepairStep;
use crate::log::catalog::{Change, EvictionWatch, OutcomeWatch, TransactionChange};
use crate::log::reading::view::LogStart;
use crate::log::system::dir::LogDir;
use crate::log::transactions::{NumberEdit, Numbers, OUTCOMES_FILE, Outcomes, TransactionOutcome};
use crate::log::types::{LogError, Offset};

/// The steps that have to come before those that repair the segments.
pub(super) fn plan(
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
pub(super) fn abort_open(dir: &LogDir) -> Result<(), LogError> {
    let Some(log) = CatalogEntry::find(dir)? else { return Ok(()) };
    let abort = |(id, _)| Change::Transaction(id, TransactionChange::abort_any());
    log.file.change(Change::All(log.owners.into_iter().map(abort).collect())).map(drop)
}

/// Makes the catalog and the file agree with each other and with the frames, for a log with these offsets.
pub(super) fn accept_unknown(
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
