//! Checks a log's file `outcomes` against the catalog, and both against the numbers in the frames.

use super::catalog_entry::CatalogEntry;
use super::finding::{Finding, FindingKind};
use super::replacement;
use crate::log::catalog::{Checkpoint, OutcomeWatch};
use crate::log::format::record::RecordRef;
use crate::log::raft::RaftDir;
use crate::log::reading::outcome_sources::OutcomeSources;
use crate::log::system::dir::LogDir;
use crate::log::transactions::{OUTCOMES_FILE, Outcomes};
use crate::log::types::{LogError, Offset, Position};

/// A record of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct NumberedRecord {
    pub(in crate::log) number: u64,
    segment: Offset,
    offset: Offset,
    position: Position,
}

impl NumberedRecord {
    /// Keeps the first record with the highest number.
    #[inline(always)]
    pub(super) fn note_highest(highest: &mut Option<NumberedRecord>, record: &RecordRef<'_>) {
        let number = record.transaction();
        if number > highest.map_or(0, |highest| highest.number) {
            let &RecordRef { segment, offset, position, .. } = record;
            *highest = Some(NumberedRecord { number, segment, offset, position });
        }
    }
}

/// The finding about the log's outcomes, if there is one. `highest` is from frames that were read before this call.
pub(super) fn finding(
    dir: &LogDir,
    mut watch: OutcomeWatch,
    highest: Option<NumberedRecord>,
    lowest_offset: Offset,
) -> Result<Option<Finding>, LogError> {
    let sources = watch.look()?;
    let path = dir.path.join(OUTCOMES_FILE);
    let kind = FindingKind::UnknownOutcomes;

    if let Some(reason) = sources.damage() {
        let message = format!("{} can't be used, since {reason}", path.display());
        let finding = Finding::of_whole(kind, lowest_offset, message);
        return Ok((!is_being_replaced(dir)?).then_some(finding));
    }

    if let Some((number, offset)) = find_ownerless(dir, &sources)? {
        let message = format!(
            "transaction {number} of this log is open, but has no transactional id that could end it: the catalog \
             seems to be that of a backup"
        );
        return Ok(Some(Finding::of_whole(kind, offset, message)));
    }

    let Some(NumberedRecord { number, segment, offset, position }) = highest else {
        return Ok(None);
    };
    // A node's logs are ahead of its checkpoint.
    if number < next_number(&sources) || watch.is_on_node()? {
        return Ok(None);
    }
    let message = format!(
        "the record belongs to transaction {number} of this log, which neither the catalog nor {} knows",
        path.display()
    );
    Ok(Some(Finding { kind, segment, offset, position, message }))
}

/// Finds an open transaction that no producer can end. A backup may have one, since a restore aborts it.
fn find_ownerless(
    dir: &LogDir,
    sources: &OutcomeSources,
) -> Result<Option<(u64, Offset)>, LogError> {
    if sources.stable_limit().is_none() || sources.file.as_ref().is_some_and(Outcomes::is_backup) {
        return Ok(None);
    }
    Ok(CatalogEntry::find(dir)?.and_then(|log| log.find_ownerless()))
}

/// The first number that no frame may have. A backup's file is newer than its catalog. Without a catalog, frames may be
/// newer than the file, but there has to be one.
fn next_number(sources: &OutcomeSources) -> u64 {
    let of_file = sources.file.as_ref().map(Outcomes::numbers).map(|numbers| numbers.next());
    match &sources.catalog {
        Some(catalog) => catalog.next().max(of_file.unwrap_or(0)),
        None => of_file.map_or(0, |_| u64::MAX),
    }
}

/// Whether a node was stopped while it installed a snapshot. The next start puts another directory in this one's place.
fn is_being_replaced(dir: &LogDir) -> Result<bool, LogError> {
    let raft = RaftDir::of(&dir.root());
    match raft.has_checkpoint()?.then(|| Checkpoint::load(&raft)) {
        Some(Ok(checkpoint)) => Ok(replacement::find(dir, &checkpoint)?.is_some()),
        _ => Ok(false),
    }
}
