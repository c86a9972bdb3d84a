//! Reads a part of a target's log, for a caller that takes turns between many. Nothing stays open between two calls.

use std::ops::Range;

use super::Target;
use crate::cli::reporting::failure::Failure;
#[cfg(feature = "program")]
use crate::cli::system::blocking_client::BlockingClient;
#[cfg(feature = "program")]
use crate::client::{Client, ClientError, RecordsOptions};
use crate::log::{LogEntry, LogError, LogReader, Offset, ReadStop, RecordRef, Scan, VisitEnd};
use crate::records::filter::RecordFilter;

/// The records to read.
pub(crate) struct ScanRequest<'a> {
    pub(crate) offsets: Range<Offset>,
    pub(crate) filter: Option<&'a RecordFilter>,
    pub(crate) skips_corrupt: bool,
    /// About how many bytes the caller takes, so that a server sends no more at a time.
    pub(crate) max_bytes: u32,
}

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

/// Records that can't be read any more.
pub(crate) struct Gap {
    pub(crate) offsets: Range<Offset>,
    /// The damage that was skipped; `None` if a repair has discarded the records.
    pub(crate) damage: Option<String>,
}

/// Gets a record. Returns `false` to end the scan before it.
pub(crate) type Take<'a> = &'a mut dyn FnMut(&RecordRef<'_>) -> bool;

/// Scans a certain log, as [`Target::scan`] does.
pub(crate) type Scanner<'a> = &'a dyn Fn(&ScanRequest<'_>, Take<'_>) -> Result<Scanned, Failure>;

impl Target {
    /// Offers `take` the matching records of a range. A failure behind some records is left to the next call.
    pub(crate) fn scan(
        &self,
        log: &LogEntry,
        request: &ScanRequest<'_>,
        take: Take<'_>,
    ) -> Result<Scanned, Failure> {
        match self {
            Target::Directory(dir) => request.run_on_files(&*dir.reader(log)?, take),
            #[cfg(feature = "program")]
            Target::Server(server) => request.run_on_server(server, server.of(log), take),
        }
    }
}

impl ScanRequest<'_> {
    /// Like [`Target::scan`], for a log that is open already.
    pub(crate) fn run_on_files(
        &self,
        reader: &LogReader,
        take: Take<'_>,
    ) -> Result<Scanned, Failure> {
        let mut scanned = Scanned { next: self.offsets.start, gaps: Vec::new(), stop: None };
        let mut scan = reader.scan(self.offsets.start)?;
        let ended = scan_files(&mut scan, self, take, &mut scanned);
        let lost = scan.take_lost().into_iter();
        scanned.gaps.extend(lost.map(|offsets| Gap { offsets, damage: None }));

        let ends_early = |stop: &ReadStop| ended.as_ref().is_ok_and(|next| stop.offset() < *next);
        scanned.stop = reader.stop().filter(ends_early);
        let stop = scanned.stop.map(|stop| stop.offset().max(self.offsets.start));
        self.finish(ended.map(|next| stop.unwrap_or(next)).map_err(Failure::from), scanned)
    }

    /// Like [`Target::scan`], for the log of a client.
    #[cfg(feature = "program")]
    pub(crate) fn run_on_server(
        &self,
        server: &BlockingClient,
        client: Client,
        take: Take<'_>,
    ) -> Result<Scanned, Failure> {
        let mut scanned = Scanned { next: self.offsets.start, gaps: Vec::new(), stop: None };
        let ended = server.call(scan_server(client, self, take, &mut scanned));
        self.finish(ended, scanned)
    }

    fn finish(&self, ended: Result<Offset, Failure>, scanned: Scanned) -> Result<Scanned, Failure> {
        match ended {
            Ok(next) => Ok(Scanned { next, ..scanned }),
            Err(failure) if scanned.next == self.offsets.start => Err(failure),
            Err(_) => Ok(scanned),
        }
    }
}

/// Returns the offset at which to continue. `scanned` has that of the last record that was taken.
fn scan_files(
    scan: &mut Scan,
    request: &ScanRequest<'_>,
    take: Take<'_>,
    scanned: &mut Scanned,
) -> Result<Offset, LogError> {
    let end = request.offsets.end;
    loop {
        let mut offer = |record: &RecordRef<'_>| {
            let is_taken = take(record);
            if is_taken {
                scanned.next = record.offset.next();
            }
            is_taken
        };
        match scan.visit(end, request.filter, &mut offer) {
            Ok(VisitEnd::Stopped) => return Ok(scan.position()),
            Ok(VisitEnd::Reached | VisitEnd::Paused) => return Ok(end),
            Err(LogError::Corrupt(corruption)) if request.skips_corrupt => {
                let offsets = scan.skip_corrupt()?;
                if offsets.is_empty() {
                    return Err(LogError::Corrupt(corruption));
                }
                scanned.gaps.push(Gap { offsets, damage: Some(corruption.to_string()) });
            }
            Err(error) => return Err(error),
        }
    }
}

/// Like [`scan_files`].
#[cfg(feature = "program")]
async fn scan_server(
    client: Client,
    request: &ScanRequest<'_>,
    take: Take<'_>,
    scanned: &mut Scanned,
) -> Result<Offset, ClientError> {
    let options = RecordsOptions {
        end: Some(request.offsets.end),
        max_bytes: request.max_bytes,
        skip_corrupt: request.skips_corrupt,
        ..RecordsOptions::default()
    };
    let records = client.records(request.offsets.start, options);
    let mut records = records.matching(request.filter.cloned().unwrap_or_default());
    while let Some(chunk) = records.next_chunk().await? {
        scanned.gaps.extend(chunk.missing.into_iter().map(|missing| Gap {
            offsets: missing.offsets,
            damage: (!missing.is_lost).then_some(missing.reason),
        }));
        for record in &chunk.records {
            if !take(&record.borrowed()) {
                return Ok(record.offset);
            }
            scanned.next = record.offset.next();
        }
    }
    Ok(request.offsets.end)
}
