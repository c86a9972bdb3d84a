//! Swaps staged logs for the live ones of their topics, on a standalone server.
//!
//! 1. Close the gates of the live and the staged logs, and wait for the groups that are being written.
//! 2. Compare the ends of the live logs with those that were copied, and commit the change.
//! 3. Open the gates of the logs that the catalog now lists, once it is known to be durable.
//!
//! Invariant: no append is acknowledged by a log that a restart could find deleted or hidden.

use std::sync::Arc;

use crate::log::copies::restore::{CopiedLog, Swap};
use crate::log::{CatalogError, Change, LogEntry, LogError};
use crate::standalone::local::slot::Slot;
use crate::standalone::local_set::slots::Slots;

/// The staged logs have to be durable. The caller keeps all other changes of logs out.
pub(super) fn swap(slots: &Slots, request: &Swap) -> Result<(), LogError> {
    let catalog = slots.directory.catalog()?;
    let change = request.change();
    let entries = Vec::from_iter(request.successors.iter().map(|log| &log.entry));
    if catalog.has_published(&entries) {
        return slots.directory.commit(change);
    }
    // No append is rejected for a swap that the catalog's rules forbid anyway.
    catalog.edits_of(&change)?;
    let slot_of = |log: &LogEntry| slots.get(catalog.find_stored(&log.name, Some(log.id))?);
    let live = request.live.iter().map(|log| slot_of(&log.entry)).collect::<Result<Vec<_>, _>>()?;
    let staged = entries.iter().copied().map(slot_of).collect::<Result<Vec<_>, _>>()?;

    for slot in live.iter().chain(&staged) {
        slot.gate.close(CatalogError::TopicPaused { name: slot.name.topic().to_owned() }.into());
    }
    let compared = live.iter().zip(&request.live).try_for_each(|(slot, log)| compare(slot, log));
    let swapped = compared.and_then(|()| slots.directory.commit(change));
    if request.may_pause
        && matches!(swapped, Err(LogError::Catalog(CatalogError::TopicBusy { .. })))
    {
        live.iter().for_each(|slot| slot.gate.pause());
    }

    match settle(slots).and_then(|()| slots.directory.catalog()) {
        Ok(catalog) if catalog.has_published(&entries) => {
            staged.iter().for_each(|slot| slot.gate.open());
            retire(slots, &live)
        }
        Ok(_) => {
            live.iter().for_each(|slot| slot.gate.open());
            swapped
        }
        Err(error) => {
            tracing::error!(
                %error,
                "it is unknown whether a topic was replaced, so it rejects appends until the server is restarted"
            );
            let rejection = LogError::Failed { cause: Box::new(error.clone()) };
            live.iter().chain(&staged).for_each(|slot| slot.gate.close(rejection.clone()));
            Err(error)
        }
    }
}

/// Fails unless a live log, whose gate is closed, has only the records that were copied.
fn compare(slot: &Arc<Slot>, copied: &CopiedLog) -> Result<(), LogError> {
    copied.check_end(slot.append_offset())?;
    slot.with_log(|log| {
        // A damaged log may have acknowledged records behind the end that it shows.
        log.refusal().map_or(Ok(()), Err)?;
        Ok(copied.check_tag(log.read_frames(copied.end..copied.end)?.previous_tag)?)
    })
}

/// Makes the catalog in memory the durable one. After a failed write, a power cut could bring back either version.
fn settle(slots: &Slots) -> Result<(), LogError> {
    if slots.directory.served.is_durable() {
        return Ok(());
    }
    slots.directory.commit(Change::All(Vec::new()))
}

/// Closes the replaced logs, and removes their files.
fn retire(slots: &Slots, replaced: &[Arc<Slot>]) -> Result<(), LogError> {
    let mut deletions = Vec::new();
    for slot in replaced {
        // A Kafka batch that has just found this log needs a transient error, so that the next can't overtake it.
        slot.gate.pause();
        slot.gate.close(CatalogError::LogReplaced { name: slot.name.to_string() }.into());
        deletions.push(Change::Delete { name: slot.name.clone(), id: slot.id });
    }
    slots.directory.logs.note_deletions(&deletions);
    slots.finish(&deletions)
}
