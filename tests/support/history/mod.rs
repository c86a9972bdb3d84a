//! A linearizability checker: compares the requests and responses of clients with the final log.
//!
//! The log explains a history if each response is true and all calls can be put into one order: each takes effect at
//! one moment between its begin and its end. For a log that only grows, that order is the order of its records, so no
//! search is needed. Offsets that the log no longer has aren't judged.
//!
//! Used by several test programs, each with clients and nodes of its own.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// When a call began and ended, on a clock that all clients share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) begun: Duration,
    pub(crate) ended: Duration,
}

/// Records that are appended together. The name occurs once in a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) name: String,
    pub(crate) n_records: u64,
    pub(crate) expected_offset: Option<u64>,
}

impl Batch {
    /// The values of the records: each names its batch and its place in it.
    pub(crate) fn values(&self, n_bytes: usize) -> Vec<Vec<u8>> {
        let value = |number| {
            let mut value = format!("{} {number} {} ", self.name, self.n_records).into_bytes();
            value.resize(n_bytes.max(value.len()), b'.');
            value
        };
        (0..self.n_records).map(value).collect()
    }
}

/// What the client of an append was told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    /// The first record has this offset.
    Appended(u64),
    /// The log ended at this offset instead of the expected one.
    Mismatch(u64),
    /// The batch is in no log.
    Rejected,
    /// The batch may be in the log, now or later.
    Unknown,
}

/// What a client found at an offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    Record(Vec<u8>),
    /// The log ended before.
    Nothing,
}

/// All calls of all clients.
#[derive(Debug, Default)]
pub(crate) struct History {
    appends: Vec<(Batch, Span, Response)>,
    reads: Vec<(u64, Span, Found)>,
}

/// The values of all records by offset, as the nodes had them.
pub(crate) type Records = BTreeMap<u64, Vec<u8>>;

/// How many calls a history has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) n_acknowledged: usize,
    pub(crate) n_rejected: usize,
    pub(crate) n_unknown: usize,
    pub(crate) n_reads: usize,
}

impl std::fmt::Display for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Summary { n_acknowledged, n_rejected, n_unknown, n_reads } = self;
        write!(
            f,
            "{n_acknowledged} batches acknowledged, {n_rejected} rejected, {n_unknown} unknown, {n_reads} reads"
        )
    }
}

impl History {
    pub(crate) fn append(&mut self, batch: Batch, span: Span, response: Response) {
        self.appends.push((batch, span, response));
    }

    pub(crate) fn read(&mut self, offset: u64, span: Span, found: Found) {
        self.reads.push((offset, span, found));
    }

    /// Adds the calls of other clients.
    pub(crate) fn extend(&mut self, others: History) {
        self.appends.extend(others.appends);
        self.reads.extend(others.reads);
    }

    pub(crate) fn summary(&self) -> Summary {
        let n = |is: fn(&Response) -> bool| {
            self.appends.iter().filter(|(_, _, response)| is(response)).count()
        };
        Summary {
            n_acknowledged: n(|response| matches!(response, Response::Appended(_))),
            n_rejected: n(|response| {
                matches!(response, Response::Mismatch(_) | Response::Rejected)
            }),
            n_unknown: n(|response| matches!(response, Response::Unknown)),
            n_reads: self.reads.len(),
        }
    }

    /// Checks whether `records` explain all responses.
    ///
    /// # Errors
    /// The first response that isn't true, or the first record that shouldn't be there, in words.
    pub(crate) fn check(&self, records: &Records) -> Result<Summary, String> {
        let log = Log::new(self, records)?;
        for (batch, span, response) in &self.appends {
            log.check_append(batch, *span, response)?;
        }
        for (offset, span, found) in &self.reads {
            log.check_read(*offset, *span, found)?;
        }
        Ok(self.summary())
    }
}

/// The log in the end, and when each part of it was known to be there.
struct Log<'a> {
    records: &'a Records,
    /// The first offset that is judged.
    first: u64,
    /// The first offset of each batch by name.
    batches: BTreeMap<&'a str, u64>,
    /// The offsets at which batches begin.
    begins: BTreeSet<u64>,
    /// For an offset, when a call ended that showed a record there or behind it.
    known: BTreeMap<u64, Duration>,
}

impl<'a> Log<'a> {
    fn new(history: &'a History, records: &'a Records) -> Result<Log<'a>, String> {
        let appends = history.appends.iter();
        let sent: BTreeMap<&str, &Batch> =
            appends.map(|(batch, _, _)| (&batch.name[..], batch)).collect();
        let first = records.keys().next().copied().unwrap_or(0);
        let mut batches = BTreeMap::new();
        for (offset, name) in whole_batches(records)? {
            let batch = sent.get(name).ok_or_else(|| format!("FOREIGN: nobody has sent {name}"))?;
            if let Some(expected) = batch.expected_offset.filter(|expected| *expected != offset) {
                return Err(format!(
                    "MISPLACED: {name} expected offset {expected}, and is at {offset}"
                ));
            }
            if let Some(earlier) = batches.insert(name, offset) {
                return Err(format!("TWICE: {name} is at offset {earlier} and at {offset}"));
            }
        }
        let begins = batches.values().copied().collect();
        Ok(Log { records, first, batches, begins, known: known(history) })
    }

    /// When it was first known that there is a record at this offset or behind it.
    fn known_since(&self, offset: u64) -> Option<Duration> {
        // Later offsets are known later, so the first one that is known from here on is the earliest.
        self.known.range(offset..).next().map(|(_, since)| *since)
    }

    /// Whether a call that began then must have seen a record at this offset.
    fn was_known(&self, offset: u64, begun: Duration) -> bool {
        self.known_since(offset).is_some_and(|since| since < begun)
    }

    fn check_append(&self, batch: &Batch, span: Span, response: &Response) -> Result<(), String> {
        let name = &batch.name;
        let there = self.batches.get(&name[..]).copied();
        if let Some(offset) = there.filter(|offset| self.was_known(*offset, span.begun)) {
            return Err(format!(
                "OUT OF ORDER: {name} is at offset {offset}, where there was a record before it was sent"
            ));
        }
        match (response, there) {
            (Response::Appended(offset), Some(there)) if *offset == there => Ok(()),
            (Response::Appended(offset), _)
                if batch.expected_offset.is_some_and(|e| e != *offset) =>
            {
                Err(format!(
                    "MISPLACED: {name} was acknowledged at offset {offset}, which it didn't expect"
                ))
            }
            (Response::Appended(offset), None) if offset + batch.n_records <= self.first => Ok(()),
            // Its first records were removed.
            (Response::Appended(offset), None) if *offset < self.first => {
                self.check_rest(batch, *offset)
            }
            (Response::Appended(offset), there) => Err(format!(
                "LOST: {name} was acknowledged at offset {offset}, and is at {there:?}"
            )),
            (Response::Mismatch(_) | Response::Rejected, Some(offset)) => {
                Err(format!("REFUSED: {name} was rejected, and is at offset {offset}"))
            }
            (Response::Mismatch(next), None) => self.check_mismatch(batch, span, *next),
            (Response::Rejected | Response::Unknown, _) => Ok(()),
        }
    }

    /// Checks the records of a batch that the log still has.
    fn check_rest(&self, batch: &Batch, first: u64) -> Result<(), String> {
        for number in self.first - first..batch.n_records {
            let there = self.records.get(&(first + number)).and_then(|value| parse(value));
            if there != Some((&batch.name, number, batch.n_records)) {
                return Err(format!("LOST: record {number} of {} was acknowledged", batch.name));
            }
        }
        Ok(())
    }

    /// Checks that the log ended at `next` at some moment of a call.
    fn check_mismatch(&self, batch: &Batch, span: Span, next: u64) -> Result<(), String> {
        let name = &batch.name;
        let end = self.records.keys().next_back().map_or(0, |last| last + 1);
        let is_end_of_batch = next < self.first || next == end || self.begins.contains(&next);
        if batch.expected_offset == Some(next) {
            return Err(format!("WRONG END: {name} expected offset {next}, and was rejected"));
        }
        if !is_end_of_batch || self.was_known(next, span.begun) {
            return Err(format!(
                "WRONG END: {name} was told that the log ends at offset {next}, which it didn't"
            ));
        }
        Ok(())
    }

    fn check_read(&self, offset: u64, span: Span, found: &Found) -> Result<(), String> {
        match found {
            Found::Nothing if self.was_known(offset, span.begun) => {
                Err(format!("STALE: offset {offset} had a record, and a later read found nothing"))
            }
            Found::Nothing => Ok(()),
            Found::Record(_) if offset < self.first => Ok(()),
            Found::Record(value) if self.records.get(&offset) != Some(value) => {
                Err(format!("CHANGED: offset {offset} had another record once"))
            }
            Found::Record(_) => Ok(()),
        }
    }
}

/// The first offset and the name of each batch. The rest of one whose start was removed is left out.
fn whole_batches(records: &Records) -> Result<Vec<(u64, &str)>, String> {
    let mut batches = Vec::new();
    let lowest = records.keys().next().copied().unwrap_or(0);
    let mut left = None;
    let is_cut = lowest > 0;
    for (next_offset, (&offset, value)) in (lowest..).zip(records) {
        if offset != next_offset {
            return Err(format!("MISSING: there is no record at offset {next_offset}"));
        }
        let (name, number, n_records) =
            parse(value).ok_or_else(|| format!("FOREIGN: nobody has sent offset {offset}"))?;
        let is_next = match left {
            None => number == 0 || (is_cut && batches.is_empty()),
            Some(expected) => (name, number, n_records) == expected,
        };
        if !is_next {
            return Err(format!("HALF A BATCH: {name} {number} is at offset {offset}"));
        }
        if number == 0 {
            batches.push((offset, name));
        }
        left = (number + 1 < n_records).then_some((name, number + 1, n_records));
    }
    match left {
        Some((name, number, _)) => Err(format!("HALF A BATCH: {name} ends before {number}")),
        None => Ok(batches),
    }
}

/// The name of a record's batch, the record's place in it, and the number of its records.
fn parse(value: &[u8]) -> Option<(&str, u64, u64)> {
    let mut words = str::from_utf8(value).ok()?.split(' ');
    Some((words.next()?, words.next()?.parse().ok()?, words.next()?.parse().ok()?))
}

/// For the last offset that each call has shown, when that was known. Those known later than one behind them are left
/// out.
fn known(history: &History) -> BTreeMap<u64, Duration> {
    let appends = history.appends.iter().filter_map(|(batch, span, response)| match response {
        Response::Appended(first) => Some((first + batch.n_records - 1, span.ended)),
        Response::Mismatch(next) => Some((next.checked_sub(1)?, span.ended)),
        Response::Rejected | Response::Unknown => None,
    });
    let reads = history.reads.iter().filter_map(|(offset, span, found)| match found {
        Found::Record(_) => Some((*offset, span.ended)),
        Found::Nothing => None,
    });
    let mut shown: Vec<(u64, Duration)> = appends.chain(reads).collect();
    shown.sort_unstable_by(|one, other| other.cmp(one));
    let mut known = BTreeMap::new();
    let mut earliest = Duration::MAX;
    for (offset, ended) in shown {
        if ended < earliest {
            earliest = ended;
            known.insert(offset, ended);
        }
    }
    known
}
