//! What `verify` has found in one log.

use std::path::Path;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::readable_records::ReadableRecords;
use crate::log::{Finding, FindingKind, LogError, Offset, Position, Report};

/// The result of one log's check.
pub(super) struct Checked {
    pub(super) report: Report,
    /// The intact records that a repair would discard.
    pub(super) readable: Option<ReadableRecords>,
    /// The failure if the log's directory is missing, or has no segment. Its hint takes the place of the advice.
    pub(super) missing: Option<Failure>,
}

impl Checked {
    /// The result for a log that the catalog lists, but that has no segment.
    pub(super) fn of_missing(error: &LogError, dir: &Path) -> Checked {
        let finding = Finding {
            kind: FindingKind::MissingRecords,
            segment: Offset(0),
            offset: Offset(0),
            position: Position(0),
            message: format!("all segments are missing from {}", dir.display()),
        };
        let report = Report {
            segments: 0,
            records: 0,
            store_bytes: 0,
            lowest_offset: Offset(0),
            next_offset: Offset(0),
            unchecksummed: 0,
            lost: 0,
            live_writer: false,
            findings: vec![finding],
            untold: 0,
        };
        Checked { report, readable: None, missing: Some(error.into()) }
    }

    /// Reports the failure of a log without segments.
    pub(super) fn report_missing(&self, context: &Context) {
        if let Some(failure) = &self.missing {
            context.report(failure.clone());
        }
    }
}
