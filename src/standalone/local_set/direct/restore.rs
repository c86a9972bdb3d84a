//! The steps of a restore on a standalone server, which `log/copies/restore` explains.
//!
//! Each step excludes all other changes of logs. So no chunk overlaps with its own retry, or arrives after publishing.

use super::{Direct, swap};
use crate::log::copies::restore::{Chunk, RestoreStep, RestoredLog};
use crate::log::{CatalogError, Log, LogError, LogId, LogName};
use crate::service::{DiskLevel, DiskUse, ServiceError};
use crate::standalone::local_set::slots::Slots;
use crate::wire::v1::RestoreDisk;

impl Direct {
    pub(super) async fn take_restore_step(&self, step: RestoreStep) -> Result<(), ServiceError> {
        if step.needs_space() {
            self.check_disk()?;
        }
        let level = self.storage.disk.borrow().clone();
        self.alter(move |slots| match step {
            RestoreStep::Begin(logs) => begin(slots, &logs),
            RestoreStep::Append(name, id, chunk) => {
                let n_bytes = chunk.frames().len() as u64;
                disk(slots, &level).map_or(Ok(()), |disk| disk.check(n_bytes))?;
                append(slots, &name, id, chunk)
            }
            RestoreStep::Publish(logs) => publish(slots, &logs),
            RestoreStep::Swap(request) => {
                finish_all(slots, &request.restored())?;
                swap::swap(slots, &request)
            }
            RestoreStep::Cancel(topics) => {
                slots.execute(&slots.directory.catalog()?.plan_cancellation(&topics))
            }
        })
        .await
    }
}

/// Measures the disk anew, since a restore can write much between two checks of its `level`. `None` if the server
/// doesn't watch its disk.
pub(super) fn disk(slots: &Slots, level: &DiskLevel) -> Option<RestoreDisk> {
    let last = level.usage?;
    let dir = slots.default.if_open(|log| log.path().to_owned())?;
    let room_bytes = DiskUse::measure(&dir).unwrap_or(last).room_for_restore(level.watermarks);
    Some(RestoreDisk { room_bytes, ..RestoreDisk::default() })
}

fn begin(slots: &Slots, logs: &[RestoredLog]) -> Result<(), LogError> {
    let catalog = slots.directory.catalog()?;
    slots.execute(
        &catalog.plan_staging(&RestoredLog::entries(logs), slots.directory.config.max_logs)?,
    )
}

fn append(slots: &Slots, name: &LogName, id: LogId, chunk: Chunk) -> Result<(), LogError> {
    let catalog = slots.directory.catalog()?;
    let entry = catalog.find_staged(name, id)?;
    let max_record_bytes = slots.directory.log_config.max_record_bytes;
    slots
        .get(entry)?
        .changing(|log| log.append_chunk(chunk, catalog.pack_layout(entry), max_record_bytes))
}

fn publish(slots: &Slots, logs: &[RestoredLog]) -> Result<(), LogError> {
    finish_all(slots, logs)?;
    slots.directory.commit(RestoredLog::change_to_publish(logs))
}

fn finish_all(slots: &Slots, logs: &[RestoredLog]) -> Result<(), LogError> {
    let catalog = slots.directory.catalog()?;
    if !catalog.has_published(&RestoredLog::entries(logs)) {
        for log in logs {
            let slot = slots.get(catalog.find_staged(&log.entry.name, log.entry.id)?)?;
            slot.changing(|files| finish(files, log))?;
        }
    }
    Ok(())
}

/// Makes a staged log durable, and removes the gap before its start.
fn finish(files: &Log, log: &RestoredLog) -> Result<(), LogError> {
    files.resume()?;
    log.check_end(files.append_offset())?;
    files.sync()?;
    let start = log.offsets.start;
    files.truncate_before(start)?;
    if files.first_local() != start {
        let reason =
            format!("the first chunk of {} doesn't end at its start, {start}", log.entry.name);
        return Err(CatalogError::bad_restore(reason).into());
    }
    Ok(())
}
