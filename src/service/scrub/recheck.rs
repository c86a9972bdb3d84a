//! What can't wait for the scrub's own thread, which may be hours into another file: checking a segment right after its
//! repair, and applying the findings of an earlier run.

use std::slice;

use super::check::{self, Halt};
use super::listing::logs_of;
use super::pacer::Pacer;
use crate::log::{LogError, Offset};
use crate::service::backend::LogTable;
use crate::service::health::{Finding, ScrubState};

/// Reads the segment of a finding on the calling thread, and clears the finding if the segment is sound.
pub(crate) fn check_again(
    table: &dyn LogTable,
    state: &ScrubState,
    finding: &Finding,
) -> Result<(), LogError> {
    let logs = logs_of(table, slice::from_ref(finding))?;
    let Some((log, base)) = logs.get(&finding.log_id).zip(finding.segment) else { return Ok(()) };
    match check::segment(&mut Pacer::new(table, state), log, Offset(base)) {
        Ok(_) => Ok(()),
        Err(Halt::Stopping) => Err(LogError::Closed),
        Err(Halt::Failed(error)) => Err(error),
    }
}

/// Tells the logs which of their stores an earlier run has found foreign. They would otherwise take them for their own.
pub(crate) fn disown_foreign_stores(table: &dyn LogTable, state: &ScrubState) {
    let findings = state.findings();
    // Without the catalog, no named log is served.
    let logs = logs_of(table, &findings).unwrap_or_default();
    for finding in &findings {
        if let Some((base, checksums)) = finding.segment.map(Offset).zip(finding.foreign)
            && let Some(entry) = logs.get(&finding.log_id)
            && let Some(own) = state.dir.displaced_frame(entry, base, checksums)
            && let Ok(log) = table.log(entry)
        {
            log.files().disown_store(base, own);
        }
    }
}
