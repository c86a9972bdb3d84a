//! Checks a segment right after its repair. The scrub's own thread may be hours into another file.

use std::slice;

use super::check::{self, Halt};
use super::listing::logs_of;
use super::pacer::Pacer;
use crate::log::{LogError, Offset};
use crate::service::logs::backend::LogTable;
use crate::service::vitals::{Finding, ScrubState};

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
