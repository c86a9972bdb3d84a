//! `read --tail`: searches backwards for the offsets at which the last matches begin. It prints and reports nothing,
//! since an ordinary read from those offsets follows.

use std::collections::VecDeque;
use std::ops::Range;

use super::decoding::Decoder;
use super::filter_args::FilterVerdict;
use super::source::{MergePlace, ReadSource, raised_start};
use crate::cli::reporting::failure::Failure;
use crate::cli::target::ScanRequest;
use crate::log::{LogEntry, Offset};
use crate::records::filter::RecordFilter;

/// Finds the last matches of all partitions.
pub(super) struct TailSearch<'a> {
    source: &'a ReadSource<'a>,
    filter: Option<&'a RecordFilter>,
    n_wanted: usize,
    logs: Vec<Searched>,
    /// The newest matches of the logs so far, in the order in which they are printed.
    newest: Vec<MergePlace>,
}

/// What the search of one log has found, apart from the matches that are printed.
struct Searched {
    offsets: Range<Offset>,
    /// The first record that may be a match, but is damaged, lost, or can't be decoded. The read has to report it.
    first_doubt: Option<Offset>,
    /// The offset after the newest match that is too old to be printed.
    after_older: Offset,
    /// Whether records were removed before the search got to them.
    is_overtaken: bool,
}

/// Where the read of one log begins.
pub(super) struct TailStart {
    pub(super) offset: Offset,
    /// A match that is wanted can't be before this offset, unless the search was overtaken.
    pub(super) searched_from: Offset,
    /// Whether records that may have been wanted were removed during the search.
    pub(super) is_overtaken: bool,
}

/// The offset at which the last `n_records` of a range begin. Only the span of time selects among them.
pub(super) fn start_of_last(
    source: &ReadSource<'_>,
    log: &LogEntry,
    offsets: Range<Offset>,
    n_records: u64,
) -> Result<Offset, Failure> {
    let span = source.args.filter.span();
    let end = offsets.end;
    let mut search = TailSearch::new(source, span.as_ref(), n_records);
    search.add_log(log, offsets, None)?;
    Ok(search.starts().pop().map_or(end, |start| start.offset))
}

impl<'a> TailSearch<'a> {
    pub(super) fn new(
        source: &'a ReadSource<'a>,
        filter: Option<&'a RecordFilter>,
        n_wanted: u64,
    ) -> TailSearch<'a> {
        let n_wanted = usize::try_from(n_wanted).unwrap_or(usize::MAX);
        TailSearch { source, filter, n_wanted, logs: Vec::new(), newest: Vec::new() }
    }

    /// Searches a log from its end, in windows that double, until it has enough matches.
    pub(super) fn add_log(
        &mut self,
        log: &LogEntry,
        offsets: Range<Offset>,
        decoder: Option<&Decoder>,
    ) -> Result<(), Failure> {
        let mut searched = Searched {
            offsets: offsets.start..offsets.end.max(offsets.start),
            first_doubt: None,
            after_older: Offset(0),
            is_overtaken: false,
        };
        let mut matches = VecDeque::new();
        let mut end = searched.offsets.end;
        let mut n_offsets = self.n_wanted as u64;
        while matches.len() < self.n_wanted && searched.offsets.start < end {
            let start = Offset(end.0.saturating_sub(n_offsets)).max(searched.offsets.start);
            let older = match self.scan(log, start..end, decoder, &mut searched) {
                Ok(older) => older,
                // Retention may remove the oldest records during the search.
                Err(failure) => {
                    searched.offsets.start = raised_start(&failure, start).ok_or(failure)?;
                    searched.is_overtaken = true;
                    continue;
                }
            };
            if searched.offsets.end < end {
                matches.clear();
            }
            older.into_iter().rev().for_each(|found| matches.push_front(found));
            end = start;
            n_offsets = n_offsets.saturating_mul(2);
        }

        let is_first = self.logs.is_empty();
        self.logs.push(searched);
        self.newest.extend(matches);
        if !is_first {
            self.newest.sort();
        }
        for older in self.newest.drain(..self.newest.len().saturating_sub(self.n_wanted)) {
            let log = &mut self.logs[older.index];
            log.after_older = log.after_older.max(older.offset.next());
        }
        Ok(())
    }

    /// Returns the last matches of a window, at most as many as are wanted.
    fn scan(
        &self,
        log: &LogEntry,
        offsets: Range<Offset>,
        decoder: Option<&Decoder>,
        searched: &mut Searched,
    ) -> Result<VecDeque<MergePlace>, Failure> {
        let mut request =
            ScanRequest { offsets, filter: self.filter, skips_corrupt: true, max_bytes: 0 };
        let mut matches = VecDeque::new();
        let mut first_doubt = None;
        while !request.offsets.is_empty() {
            let mut verdict = Ok(FilterVerdict::MATCH);
            let scanned = self.source.scan(log, &request, &mut |record| {
                verdict = decoder.map_or(Ok(FilterVerdict::MATCH), |decoder| decoder.judge(record));
                if verdict.as_ref().is_ok_and(|it| it.is_match) {
                    let time_us = record.timestamp_us.unwrap_or(0);
                    let index = self.logs.len();
                    matches.push_back(MergePlace { time_us, index, offset: record.offset });
                    if matches.len() > self.n_wanted {
                        matches.pop_front();
                    }
                } else if verdict.as_ref().is_ok_and(|it| it.is_undecoded) {
                    first_doubt = first_doubt.or(Some(record.offset));
                }
                verdict.is_ok()
            })?;
            verdict.map_err(|failure| self.source.in_log(log, failure))?;

            let gaps = scanned.gaps.iter().map(|gap| gap.offsets.start.max(request.offsets.start));
            first_doubt = gaps.chain(first_doubt).min();
            request.offsets.start = scanned.next;
            if scanned.stop.is_some() {
                // The log can't be read beyond a transaction that only this scan has found.
                searched.offsets.end = scanned.next;
                break;
            }
        }
        searched.first_doubt = first_doubt.into_iter().chain(searched.first_doubt).min();
        Ok(matches)
    }

    /// No record before this place could be one of the last matches.
    pub(super) fn first_wanted(&self) -> MergePlace {
        if self.newest.len() < self.n_wanted {
            return MergePlace::default();
        }
        self.newest.first().copied().unwrap_or(MergePlace::LAST)
    }

    /// Where each log is to be read from, in the order in which they were added.
    pub(super) fn starts(self) -> Vec<TailStart> {
        let mut firsts = Vec::from_iter(self.logs.iter().map(|log| log.offsets.end));
        let mut n_matches = vec![0; self.logs.len()];
        for found in &self.newest {
            firsts[found.index] = firsts[found.index].min(found.offset);
            n_matches[found.index] += 1;
        }
        let start = |((log, first), n_matches): ((&Searched, Offset), usize)| {
            if n_matches == self.n_wanted {
                return TailStart { offset: first, searched_from: first, is_overtaken: false };
            }
            // A doubtful record matters unless it is older than a match that is left out.
            let searched_from = log.offsets.start.max(log.after_older);
            TailStart {
                offset: log.first_doubt.map_or(first, |doubt| doubt.max(searched_from).min(first)),
                searched_from,
                is_overtaken: log.is_overtaken && log.after_older == Offset(0),
            }
        };
        self.logs.iter().zip(firsts).zip(n_matches).map(start).collect()
    }
}
