//! A scan of a target's log that stays open and can wait for more records, and the result of a scan in one call.

use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "program")]
use super::server::ServerScan;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::target::sink::{Gap, ScanRequest, Sink};
use crate::log::{LogError, LogReader, Offset, ReadStop, RecordRef, Scan, VisitEnd, Visitor};

/// How long to wait for a record in a directory before checking whether to go on.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How far a scan has come.
pub(crate) struct Scanned {
    /// The offset at which to continue.
    pub(crate) next: Offset,
    /// May reach beyond `next`.
    pub(crate) gaps: Vec<Gap>,
    /// Why the range can't be read beyond `next`. The directory of a node or of a backup may have transactions that its
    /// catalog doesn't know, and only a scan finds them.
    pub(crate) stop: Option<ReadStop>,
}

/// Gets a record. Returns `false` to end the scan before it.
pub(crate) type Take<'a> = &'a mut dyn FnMut(&RecordRef<'_>) -> bool;

/// A scan that keeps its files or its stream open, and notices if another log takes the place of its own.
#[allow(clippy::large_enum_variant, reason = "a command has one at a time")]
pub(crate) enum OpenScan {
    Files(Arc<LogReader>, Scan),
    #[cfg(feature = "program")]
    Server(ServerScan),
}

/// The sink of `Target::scan`.
pub(super) struct Collector<'a> {
    pub(super) take: Take<'a>,
    pub(super) gaps: Vec<Gap>,
    pub(super) is_full: bool,
}

impl OpenScan {
    /// Reads on up to the end of the request, until the sink stops it, or until no more records are visible. Each call
    /// has to have the filter with which the scan was opened.
    pub(crate) fn read(
        &mut self,
        request: &ScanRequest<'_>,
        sink: &mut impl Sink,
    ) -> Result<(), Failure> {
        match self {
            OpenScan::Files(reader, scan) => {
                read_files(scan, request, sink).map_err(|error| updated(error, reader))
            }
            #[cfg(feature = "program")]
            OpenScan::Server(scan) => scan.read(request.offsets.end, sink),
        }
    }

    /// The offset before which each record was taken, filtered out, or reported as missing.
    pub(crate) fn position(&self) -> Offset {
        match self {
            OpenScan::Files(_, scan) => scan.position(),
            #[cfg(feature = "program")]
            OpenScan::Server(scan) => scan.position,
        }
    }

    /// Where and why reading a directory stops before the end of its log. A server's stream doesn't tell.
    pub(crate) fn stop(&self) -> Option<ReadStop> {
        match self {
            OpenScan::Files(reader, _) => reader.stop(),
            #[cfg(feature = "program")]
            OpenScan::Server(_) => None,
        }
    }

    /// Waits for the offset `next` while `goes_on` allows that, and returns the offset up to which the scan can read
    /// then. Notes it if a transaction is the reason for the wait.
    pub(crate) fn wait(
        &mut self,
        next: Offset,
        context: &Context,
        goes_on: &dyn Fn() -> bool,
    ) -> Result<Option<Offset>, Failure> {
        match self {
            OpenScan::Files(reader, scan) => loop {
                if reader.wait_for(next, CHECK_INTERVAL)? {
                    return Ok(Some(reader.stable_offset()));
                }
                // Only the scan notices that a shorter log has taken the place of its own.
                if reader.stable_offset() < next {
                    scan.next_record().transpose()?;
                }
                note_stop(context, &context.log, reader.stop());
                if !goes_on() {
                    return Ok(None);
                }
            },
            #[cfg(feature = "program")]
            OpenScan::Server(scan) => scan.wait(next, context, goes_on),
        }
    }
}

fn read_files(
    scan: &mut Scan,
    request: &ScanRequest<'_>,
    sink: &mut impl Sink,
) -> Result<(), LogError> {
    loop {
        let visited = scan.visit(request.offsets.end, request.filter, sink);
        for offsets in scan.take_lost() {
            sink.skip(Gap { offsets, damage: None });
        }
        match visited {
            Err(LogError::Corrupt(corruption)) if request.skips_corrupt => {
                let offsets = scan.skip_corrupt()?;
                if offsets.is_empty() {
                    return Err(LogError::Corrupt(corruption));
                }
                sink.skip(Gap { offsets, damage: Some(corruption.to_string()) });
            }
            Err(error) => return Err(error),
            Ok(VisitEnd::Reached | VisitEnd::Stopped | VisitEnd::Paused) => return Ok(()),
        }
    }
}

/// The failure of a scan. If retention has overtaken it, that names the offsets that the log has now, since the reader
/// knows only those that it has found at its start.
pub(super) fn updated(error: LogError, reader: &LogReader) -> Failure {
    match error {
        LogError::OutOfRange { offset, lowest, .. }
            if offset < lowest && reader.refresh().is_ok() =>
        {
            let lowest = lowest.max(reader.first_readable());
            LogError::OutOfRange { offset, lowest, next: reader.append_offset() }.into()
        }
        error => error.into(),
    }
}

impl Visitor for Collector<'_> {
    fn take(&mut self, record: &RecordRef<'_>) -> bool {
        self.is_full = !(self.take)(record);
        !self.is_full
    }
}

impl Sink for Collector<'_> {
    fn skip(&mut self, gap: Gap) {
        self.gaps.push(gap);
    }
}
