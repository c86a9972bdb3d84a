//! The segments that a log has on this server's disk, as the server lists them at one moment.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::StableCode;
use crate::log::{CatalogError, LogEntry, LogError, Offset, SegmentInfo};
use crate::service::ServiceError;
use crate::service::backend::LogTable;
use crate::service::health::Finding;

#[derive(Debug, Default)]
pub(super) struct SegmentListing {
    /// Empty if the log was deleted.
    pub(super) segments: Vec<SegmentInfo>,
    /// The records before this offset are deleted or evicted.
    start: Offset,
    /// Whether the log was found damaged when it was opened. Its list then lacks the segments that have lost their store.
    is_damaged: bool,
}

impl SegmentListing {
    pub(super) fn of(table: &dyn LogTable, entry: &LogEntry) -> Result<SegmentListing, LogError> {
        let log = match table.log(entry) {
            Err(LogError::Catalog(
                CatalogError::NoSuchLog { .. } | CatalogError::LogReplaced { .. },
            )) => {
                return Ok(SegmentListing::default());
            }
            log => log?,
        };

        let mut segments = log.segments();
        let mut start = log.first_local().max(log.log_start());
        if let Some(lost) = log.lost_start() {
            // The lost segments are listed as one, whose check finds that its store is missing.
            start = lost.start;
            segments.insert(0, SegmentInfo::new(lost, 0, 0));
        }

        // Each segment has to reach to the next one. It doesn't if a log was opened with a segment missing.
        for number in 1..segments.len() {
            let next_base = segments[number].base_offset;
            let before = &mut segments[number - 1];
            before.next_offset = before.next_offset.max(next_base);
        }
        segments.retain(|segment| segment.base_offset >= start || segment.next_offset > start);

        let is_damaged =
            matches!(log.problem(), Some(ServiceError { code: StableCode::Damaged, .. }));
        if is_damaged && let Some(last) = segments.last_mut() {
            // The log may have lost its last segment.
            last.next_offset = last.next_offset.max(log.offsets().end);
        }
        Ok(SegmentListing { segments, start, is_damaged })
    }

    /// The segment that holds `offset`, or else the first one after it. That may be an empty active segment.
    pub(super) fn at_or_after(&self, offset: Offset) -> Option<&SegmentInfo> {
        self.segments.iter().find(|it| it.base_offset >= offset || it.next_offset > offset)
    }

    pub(super) fn has_segment(&self, base: Offset) -> bool {
        self.at_or_after(base).is_some_and(|segment| segment.base_offset == base)
    }

    /// Whether the log still has what is damaged.
    pub(super) fn has_records_of(&self, finding: &Finding) -> bool {
        let Some(base) = finding.segment.map(Offset) else { return true };
        if self.is_damaged {
            return true;
        }
        self.at_or_after(base).is_some_and(|segment| segment.base_offset <= base)
            && finding.offsets.as_ref().is_none_or(|offsets| offsets.end > self.start.0)
    }
}

/// The log of each finding, by its id. Deleted logs are missing.
pub(super) fn logs_of(
    table: &dyn LogTable,
    findings: &[Finding],
) -> Result<BTreeMap<u64, LogEntry>, LogError> {
    if findings.is_empty() {
        return Ok(BTreeMap::new());
    }
    let ids = BTreeSet::from_iter(findings.iter().map(|finding| finding.log_id));
    let catalog = table.catalog()?;
    let damaged = catalog.logs().filter(|log| ids.contains(&log.id.0));
    Ok(damaged.map(|log| (log.id.0, log.clone())).collect())
}
