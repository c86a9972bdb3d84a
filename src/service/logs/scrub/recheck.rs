//! Checks a segment right after its repair. The scrub's own thread may be hours into another file.

use std::slice;

use super::check;
use super::listing::logs_of;
use super::pacer::Pacer;
use crate::log::Offset;
use crate::service::logs::backend::LogTable;
use crate::service::vitals::{Finding, ScrubState};

/// Reads the segment of a finding on the calling thread, and clears the finding if the segment is sound. If the check
/// has no result, the finding stays.
pub(crate) fn check_again(table: &dyn LogTable, state: &ScrubState, finding: &Finding) {
    let logs = logs_of(table, slice::from_ref(finding)).unwrap_or_default();
    if let Some((log, base)) = logs.get(&finding.log_id).zip(finding.segment) {
        let _ = check::segment(&mut Pacer::new(table, state), log, Offset(base));
    }
}
