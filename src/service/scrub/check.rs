//! Checks one file of a log that the server may change meanwhile, and updates the findings.

use std::ops::ControlFlow;
use std::time::Instant;

use super::listing::SegmentListing;
use super::pacer::{LOOK_INTERVAL, Pacer};
use crate::log::{
    CheckDepth, Log, LogEntry, LogError, Offset, OwnStore, SegmentInfo, SegmentVerdict,
};
use crate::service::health::Finding;

/// What a segment counts towards the rate besides its bytes. It bounds the CPU time for thousands of small logs.
pub(super) const SEGMENT_COST_BYTES: u64 = 64 << 10;

/// Why a check has no result.
pub(super) enum Halt {
    Stopping,
    Failed(LogError),
}

impl From<LogError> for Halt {
    fn from(error: LogError) -> Halt {
        Halt::Failed(error)
    }
}

/// Checks the segment that holds `offset`, or else the first one after it. Returns its end, or `None` if there is none.
pub(super) fn segment(
    pacer: &mut Pacer<'_>,
    log: &LogEntry,
    offset: Offset,
) -> Result<Option<Offset>, Halt> {
    let mut suspect = None;
    loop {
        if pacer.pay(SEGMENT_COST_BYTES).is_break() {
            return Err(Halt::Stopping);
        }
        let Some(segment) = SegmentListing::of(pacer.table, log)?.at_or_after(offset).cloned()
        else {
            return Ok(None);
        };

        let base = segment.base_offset;
        let bases = base.0..segment.next_offset.max(base.next()).0;
        let mut known = pacer.state.findings();
        known.retain(|it| {
            it.log_id == log.id.0 && it.segment.is_some_and(|base| bases.contains(&base))
        });
        // Decompressing everything would delay requests. But a read may have found what no checksum shows.
        let depth = if known.is_empty() { CheckDepth::Checksums } else { CheckDepth::Records };

        let n_repaired = pacer.state.repairs.n_repaired();
        let own = own_store(pacer, log, base);
        let verdict = match pacer.state.dir.check_own(log, &segment, own) {
            // The server may have replaced the store itself meanwhile.
            Some(_) if own_store(pacer, log, base) != own => continue,
            Some(foreign) => SegmentVerdict::Damaged(foreign),
            None => read(pacer, log, &segment, depth)?,
        };

        let found = match verdict {
            SegmentVerdict::Sound => None,
            SegmentVerdict::Cancelled => continue,
            // A repair may have replaced the file with one of the same size.
            SegmentVerdict::Damaged(_) if pacer.state.repairs.n_repaired() > n_repaired => continue,
            SegmentVerdict::Damaged(damage) => {
                let after = SegmentListing::of(pacer.table, log)?;
                let is_unchanged = after.at_or_after(base) == Some(&segment);
                // A segment that has changed may have been replaced, or has only grown. A second check tells which.
                let is_repeated = suspect.replace(base) == Some(base) && after.has_segment(base);
                if !is_unchanged && !is_repeated {
                    continue;
                }
                Some(Finding::new(log.id, log.name.to_string(), damage))
                    .filter(|it| after.has_records_of(it))
            }
        };

        pacer.state.replace(&known, found);
        return Ok(Some(segment.next_offset));
    }
}

fn own_store(pacer: &Pacer<'_>, log: &LogEntry, base: Offset) -> OwnStore {
    pacer.table.log(log).map(|log| log.files().own_store(base)).unwrap_or_default()
}

/// Reads at the pacer's rate. Cancels once the segment is removed, because an open file keeps its disk space.
fn read(
    pacer: &mut Pacer<'_>,
    log: &LogEntry,
    segment: &SegmentInfo,
    depth: CheckDepth,
) -> Result<SegmentVerdict, LogError> {
    let mut listed_at = Instant::now();
    let state = pacer.state;
    state.dir.check_segment(log, segment, depth, &mut |n_bytes| {
        state.count_read(n_bytes);
        pacer.pay(n_bytes)?;
        if listed_at.elapsed() >= LOOK_INTERVAL {
            listed_at = Instant::now();
            let Ok(listing) = SegmentListing::of(pacer.table, log) else {
                return ControlFlow::Break(());
            };
            let is_replaced = listing.at_or_after(segment.base_offset).is_none_or(|now| {
                now.base_offset != segment.base_offset || now.store_bytes < segment.store_bytes
            });
            if is_replaced {
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    })
}

/// Checks the file with the outcomes of the log's transactions.
pub(super) fn outcomes(pacer: &Pacer<'_>, log: &LogEntry) -> Result<(), Halt> {
    let mut known = pacer.state.findings();
    known.retain(|finding| finding.log_id == log.id.0 && finding.segment.is_none());
    let damage = pacer.state.dir.check_outcomes(log)?;
    if damage.is_none() && !known.is_empty() {
        // Only opening the log shows that the file is missing, or doesn't fit the catalog.
        let refusal = &mut |open: &Log| open.refusal().map_or(Ok(()), Err);
        if pacer.table.log(log)?.with_files(refusal).is_err_and(|it| is_damaged(&it)) {
            return Ok(());
        }
    }
    let found = damage.map(|damage| Finding::new(log.id, log.name.to_string(), damage));
    pacer.state.replace(&known, found);
    Ok(())
}

const fn is_damaged(error: &LogError) -> bool {
    matches!(error, LogError::OutcomesDamaged { .. } | LogError::NodeDamaged { .. })
}
