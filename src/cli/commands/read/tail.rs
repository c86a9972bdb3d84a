//! `read --tail`: searches backwards for the offsets at which the last matches begin. It prints and reports nothing,
//! since an ordinary read from those offsets follows.

use std::collections::VecDeque;
use std::ops::Range;

use super::args::ReadArgs;
use crate::cli::reporting::failure::Failure;
use crate::cli::target::{ScanRequest, Scanner};
use crate::error::StableCode;
use crate::log::{Offset, RecordRef};
use crate::records::filter::RecordFilter;
use crate::text::read_range::ReadRange;

/// The bytes that a server sends at a time.
const CHUNK_BYTES: u32 = 1 << 20;

/// Finds the last matches of one log, or of all partitions of a topic.
pub(super) struct TailSearch<'a> {
    args: &'a ReadArgs,
    filter: Option<RecordFilter>,
    n_wanted: usize,
    logs: Vec<Searched>,
    /// The newest matches of the logs so far, in the order in which they are printed.
    newest: Vec<Match>,
}

/// The fields are in the order by which a topic's records are merged.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Match {
    timestamp_us: u64,
    /// An index into [`TailSearch::logs`].
    log: usize,
    offset: Offset,
}

/// What the search of one log has found, apart from the matches that are printed.
struct Searched {
    /// The end of the records that can be read.
    end: Offset,
    /// The first record that may be a match, but is damaged, lost, or can't be decoded. The read has to report it.
    first_doubt: Option<Offset>,
    /// The offset after the newest match that is too old to be printed.
    after_older: Offset,
}

/// Narrows the range of a single log, whose records end before `end`, to what `--tail` asks for.
pub(super) fn narrow(
    args: &ReadArgs,
    scanner: Scanner<'_>,
    range: ReadRange,
    end: Offset,
) -> Result<ReadRange, Failure> {
    let Some(mut search) = TailSearch::new(args) else { return Ok(range) };
    let end = range.to.map_or(end, |to| to.min(end)).max(range.from);
    search.add_log(scanner, range.from..end)?;
    Ok(ReadRange { from: search.starts().pop().unwrap_or(end), ..range })
}

impl<'a> TailSearch<'a> {
    /// `None` without `--tail`.
    pub(super) fn new(args: &'a ReadArgs) -> Option<TailSearch<'a>> {
        let n_wanted = usize::try_from(args.range.n_last()?).unwrap_or(usize::MAX);
        let filter = args.filter.to_filter();
        Some(TailSearch { args, filter, n_wanted, logs: Vec::new(), newest: Vec::new() })
    }

    /// Searches a log from its end, in windows that double, until it has enough matches.
    pub(super) fn add_log(
        &mut self,
        scanner: Scanner<'_>,
        mut unsearched: Range<Offset>,
    ) -> Result<(), Failure> {
        let mut log = Searched { end: unsearched.end, first_doubt: None, after_older: Offset(0) };
        let mut matches = VecDeque::new();
        let mut n_offsets = self.n_wanted as u64;
        while matches.len() < self.n_wanted && !unsearched.is_empty() {
            let start = Offset(unsearched.end.0.saturating_sub(n_offsets)).max(unsearched.start);
            let older = match self.scan(scanner, start..unsearched.end, &mut log) {
                Ok(older) => older,
                // Retention may remove the oldest records during the search.
                Err(failure) => {
                    unsearched.start = raised_start(&failure, start).ok_or(failure)?;
                    continue;
                }
            };
            if log.end < unsearched.end {
                matches.clear();
            }
            older.into_iter().rev().for_each(|found| matches.push_front(found));
            unsearched.end = start;
            n_offsets = n_offsets.saturating_mul(2);
        }

        let is_first = self.logs.is_empty();
        self.logs.push(log);
        self.newest.extend(matches);
        if !is_first {
            self.newest.sort();
        }
        for older in self.newest.drain(..self.newest.len().saturating_sub(self.n_wanted)) {
            let log = &mut self.logs[older.log];
            log.after_older = log.after_older.max(older.offset.next());
        }
        Ok(())
    }

    /// Returns the last matches of a window, at most as many as are wanted.
    fn scan(
        &self,
        scanner: Scanner<'_>,
        offsets: Range<Offset>,
        log: &mut Searched,
    ) -> Result<VecDeque<Match>, Failure> {
        let filter = self.filter.as_ref();
        let mut request =
            ScanRequest { offsets, filter, skips_corrupt: true, max_bytes: CHUNK_BYTES };
        let mut matches = VecDeque::new();
        let mut first_doubt = None;
        while !request.offsets.is_empty() {
            let mut failure = None;
            let scanned = scanner(&request, &mut |record| {
                match self.is_match(record) {
                    Ok(Some(true)) => {
                        let timestamp_us = record.timestamp_us.unwrap_or(0);
                        matches.push_back(Match {
                            timestamp_us,
                            log: self.logs.len(),
                            offset: record.offset,
                        });
                        if matches.len() > self.n_wanted {
                            matches.pop_front();
                        }
                    }
                    Ok(Some(false)) => {}
                    Ok(None) => first_doubt = first_doubt.or(Some(record.offset)),
                    Err(error) => failure = Some(error),
                }
                failure.is_none()
            })?;
            failure.map_or(Ok(()), Err)?;

            let gaps = scanned.gaps.iter().map(|gap| gap.offsets.start.max(request.offsets.start));
            first_doubt = gaps.chain(first_doubt).min();
            request.offsets.start = scanned.next;
            if scanned.stop.is_some() {
                // The log can't be read beyond a transaction that only this scan has found.
                log.end = scanned.next;
                break;
            }
        }
        log.first_doubt = first_doubt.into_iter().chain(log.first_doubt).min();
        Ok(matches)
    }

    /// Whether a record that has passed the scan's filter is printed. `None` if it isn't, but only because it can't be
    /// decoded.
    fn is_match(&self, record: &RecordRef<'_>) -> Result<Option<bool>, Failure> {
        self.args.decoder.as_ref().map_or(Ok(Some(true)), |decoder| decoder.is_match(record))
    }

    /// The offset from which each log is to be read, in the order in which they were added.
    pub(super) fn starts(self) -> Vec<Offset> {
        let mut starts = Vec::from_iter(self.logs.iter().map(|log| log.end));
        let mut n_matches = vec![0; self.logs.len()];
        for found in &self.newest {
            starts[found.log] = starts[found.log].min(found.offset);
            n_matches[found.log] += 1;
        }
        // A doubtful record matters unless it is older than a match that is left out, or than all that are wanted.
        for ((start, log), n_matches) in starts.iter_mut().zip(&self.logs).zip(n_matches) {
            if let Some(doubt) = log.first_doubt
                && n_matches < self.n_wanted
            {
                *start = doubt.max(log.after_older).min(*start);
            }
        }
        starts
    }
}

/// The log's new start, if a scan from `start` has failed because the log no longer has its first records.
fn raised_start(failure: &Failure, start: Offset) -> Option<Offset> {
    let lowest = Offset(failure.fields.get("lowest")?.as_u64()?);
    (failure.code == StableCode::OffsetOutOfRange && lowest > start).then_some(lowest)
}
