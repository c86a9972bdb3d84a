//! Reads the records for a response chunk by chunk, so that a response of any length needs little memory.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::chunk::undecoded_field;
use super::tag::Tag;
use crate::records::filter::RecordFilter;
use crate::server::connection::peer::Peer;
use crate::server::limits::response_budget::ResponseBudget;
use crate::service::{
    Chunk, Decoder, FoundRecords, LogHandle, Offset, ScanLimits, ServiceError, end_at_time,
    end_of_search, search_decoded,
};
use crate::text::time::now_us;

/// The size of a chunk. It is large enough that the costs for each read, such as the switch to another thread, matter
/// little.
const CHUNK_BYTES: u64 = 256 << 10;
const CHUNK_RECORDS: u64 = 4096;

/// The range and the number of records that a reader may still get.
#[derive(Clone, Debug)]
pub(super) struct ReadLimits {
    pub(super) from: Offset,
    /// The start, if it is a time that no record has reached yet, in Unix microseconds. Older records may still be
    /// appended, so its offset is known only when one has.
    pub(super) start_time_us: Option<u64>,
    /// The offset after the last record, if there is a limit.
    pub(super) end: Option<Offset>,
    /// The end, if it is a time in the future, in Unix microseconds. Its offset is known only at that time.
    pub(super) end_time_us: Option<u64>,
    pub(super) max_records: u64,
    /// The most bytes of values, keys and headers together. A first record that is larger is still returned.
    pub(super) max_bytes: u64,
    pub(super) skips_corrupt: bool,
    /// Whether records are written with their tags.
    pub(super) has_tags: bool,
    pub(super) filter: Option<Arc<RecordFilter>>,
    /// Whether the client has named a filter, and so expects a response that may end early, and says where. A closed
    /// span in `offset` needs a filter, too, but is read like any other range.
    pub(super) is_search: bool,
    pub(super) decoder: Option<Decoder>,
    /// The most steps of a search with that filter.
    pub(super) max_steps: usize,
    /// The client whose disconnect ends that search.
    pub(super) client: Option<SearchClient>,
}

/// The client of a search. Without a match nothing is written, so no write would tell that it has gone.
#[derive(Clone, Debug)]
pub(super) struct SearchClient {
    peer: Peer,
    since: Instant,
}

impl SearchClient {
    /// How long a search continues for a client that has hung up. It may only have half-closed (`nc -N`).
    const GRACE: Duration = Duration::from_secs(1);

    pub(super) fn new(peer: Peer) -> SearchClient {
        SearchClient { peer, since: Instant::now() }
    }

    fn has_gone(&self) -> bool {
        self.since.elapsed() >= Self::GRACE && self.peer.has_hung_up()
    }
}

impl ReadLimits {
    /// Skips the records before [`ReadLimits::start_time_us`], and returns whether a record has reached it. Timestamps
    /// never decrease, so all later ones have, too.
    pub(super) async fn seek_start(&mut self, log: &LogHandle) -> Result<bool, ServiceError> {
        let Some(time_us) = self.start_time_us else { return Ok(true) };
        // Before the lookup: afterwards an older record may be at the offset that it returns.
        let next = log.info().next;
        let start = log.offset_at_time(time_us).await?;
        self.from = self.from.max(start);
        if start < next {
            self.start_time_us = None;
        }
        Ok(start < next)
    }
}

/// The position of a reader in the log.
#[derive(Clone, Debug)]
pub(super) struct RangeReader {
    log: LogHandle,
    /// The remaining limits of the read.
    left: ReadLimits,
    has_started: bool,
    is_full: bool,
    /// The last position that [`RangeReader::progress`] has returned.
    reported: Offset,
    /// How many records the search couldn't decode so far.
    n_undecoded: usize,
}

impl RangeReader {
    pub(super) fn new(log: &LogHandle, limits: ReadLimits) -> RangeReader {
        let reported = limits.from;
        RangeReader {
            log: log.clone(),
            left: limits,
            has_started: false,
            is_full: false,
            reported,
            n_undecoded: 0,
        }
    }

    /// The offset of the next record.
    pub(super) const fn at(&self) -> Offset {
        self.left.from
    }

    /// Whether all that was asked for has been read.
    pub(super) fn is_done(&self) -> bool {
        let ReadLimits { from, end, max_records, max_bytes, max_steps, .. } = self.left;
        let is_spent = max_records == 0 || max_bytes == 0 || max_steps == 0;
        self.is_full || is_spent || end.is_some_and(|end| from >= end)
    }

    pub(super) const fn is_search(&self) -> bool {
        self.left.is_search
    }

    /// Takes back the records of the last chunk from `next` on, for a response that ends there.
    pub(super) fn end_at(&mut self, next: Offset, last: &FoundRecords) {
        self.n_undecoded -= last.undecoded.len() - last.n_undecoded_before(next);
    }

    /// The fields that end the response to a search: where to continue, what is left of its range, and what it couldn't
    /// decode.
    pub(super) fn end_of_search(&self, next: Offset) -> Option<String> {
        let undecoded = undecoded_field(self.n_undecoded);
        self.left.filter.as_ref().map(|_| match self.left.end.filter(|end| next < *end) {
            Some(end) => {
                format!(r#""next_offset":{next},"more":true,"end_offset":{end}{undecoded}"#)
            }
            None => format!(r#""next_offset":{next},"more":false{undecoded}"#),
        })
    }

    /// If a search has moved on since the last call: the last offset that it has scanned, and its tag if tags are wanted.
    pub(super) async fn progress(&mut self) -> Result<Option<(Offset, Option<Tag>)>, ServiceError> {
        if !self.left.is_search || self.left.start_time_us.is_some() || self.reported == self.at() {
            return Ok(None);
        }
        let last = Offset(self.at().0 - 1);
        let tag = if self.left.has_tags { Tag::at(&self.log, last).await? } else { None };
        self.reported = self.at();
        Ok(Some((last, tag)))
    }

    /// Reads the next chunk. `None` if all that was asked for has been read. The chunk is empty at the current end of
    /// the log, and after a step of a search without a match. `room` is what the budget has for its text.
    pub(super) async fn next(&mut self, room: usize) -> Result<Option<FoundRecords>, ServiceError> {
        let is_at_start = self.left.seek_start(&self.log).await?;
        if self.time_left() == Some(Duration::ZERO)
            && let Some(time_us) = self.left.end_time_us.take()
        {
            let position = end_at_time(&self.log, time_us).await?;
            let end = end_of_search(&self.log, position, time_us).await?;
            self.left.end = Some(self.left.end.map_or(end, |earlier| earlier.min(end)));
        }

        if self.is_done() {
            return Ok(None);
        }
        if !is_at_start {
            let chunk = Chunk { next: self.left.from, ..Chunk::default() };
            return Ok(Some(FoundRecords { chunk, ..FoundRecords::default() }));
        }

        let scan_limits = ScanLimits {
            end: self.left.end,
            max_records: self.left.max_records.min(CHUNK_RECORDS) as usize,
            // The text is usually less than twice as long as its records.
            max_bytes: (self.left.max_bytes.min(CHUNK_BYTES) as usize).min(room / 2),
            skips_corrupt: self.left.skips_corrupt,
        };
        let ReadLimits { from, filter, decoder, .. } = &self.left;
        let mut found =
            search_decoded(&self.log, *from, scan_limits, filter.as_ref(), decoder.as_ref())
                .await?;

        self.left.max_steps -= usize::from(self.left.filter.is_some());
        if self.left.client.as_ref().is_some_and(SearchClient::has_gone) {
            self.left.max_steps = 0;
        }
        self.subtract(&mut found.chunk);
        found.undecoded.truncate(found.n_undecoded_before(found.chunk.next));
        self.n_undecoded += found.undecoded.len();
        Ok(Some(found))
    }

    /// Reads like [`RangeReader::next`], and returns what `write` makes of the chunk. Its memory is reserved until it is
    /// sent: that is known only now, since JSON may be six times as long as its records.
    pub(super) async fn next_text(
        &mut self,
        budget: &ResponseBudget,
        write: fn(&FoundRecords, bool) -> Result<Vec<u8>, ServiceError>,
    ) -> Result<Option<Bytes>, ServiceError> {
        // If there is no memory, the chunk is dropped and read again.
        let read = || async {
            let mut ahead = self.clone();
            let found = ahead.next(budget.room()).await?;
            let text = found.map(|found| write(&found, self.left.has_tags)).transpose()?;
            Ok((ahead, text))
        };
        let ((ahead, text), reservation) =
            budget.read(None, read, |(_, text)| text.as_ref().map_or(0, Vec::len)).await?;
        *self = ahead;
        Ok(text.map(|text| reservation.attach_to(text)))
    }

    /// Whether the start is a time that neither the clock nor a record has reached.
    pub(super) fn starts_in_future(&self) -> bool {
        self.left.start_time_us.is_some_and(|time_us| time_us > now_us())
    }

    /// Waits until the log has the next record.
    pub(super) async fn wait(&self) -> Result<(), ServiceError> {
        self.log.wait_for(self.left.from).await
    }

    /// The time left until [`ReadLimits::end_time_us`], if there is one.
    pub(super) fn time_left(&self) -> Option<Duration> {
        let end_time_us = self.left.end_time_us?;
        Some(Duration::from_micros(end_time_us.saturating_sub(now_us())))
    }

    /// Subtracts a chunk from the limits, and removes records from it that exceed them.
    fn subtract(&mut self, chunk: &mut Chunk) {
        for at in 0..chunk.records.len() {
            let record = &chunk.records[at];
            let n_bytes = record.content_bytes();
            if self.has_started && n_bytes > self.left.max_bytes {
                self.is_full = true;
                chunk.next = record.offset;
                chunk.records.truncate(at);
                chunk.missing.retain(|missing| missing.offsets.start < chunk.next);
                break;
            }
            self.has_started = true;
            self.left.max_bytes = self.left.max_bytes.saturating_sub(n_bytes);
        }
        self.left.max_records -= (chunk.records.len() as u64).min(self.left.max_records);
        self.left.from = chunk.next;
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::server::connection::peer::PeerStream;
    use crate::server::limits::testing::LargeLogs;
    use crate::service::search;

    /// Searches without a match, and returns whether that has reached the end of the log.
    async fn completes(log: &LogHandle, peer: &Peer, since: Instant) -> bool {
        let limits = ReadLimits {
            from: Offset(0),
            start_time_us: None,
            end: Some(log.info().next),
            end_time_us: None,
            max_records: u64::MAX,
            max_bytes: u64::MAX,
            skips_corrupt: false,
            has_tags: false,
            filter: Some(Arc::new(RecordFilter::default().key("none"))),
            is_search: true,
            decoder: None,
            max_steps: usize::MAX,
            client: Some(SearchClient { peer: peer.clone(), since }),
        };
        let mut reader = RangeReader::new(log, limits);
        while reader.next(usize::MAX).await.expect("a step").is_some() {}
        reader.at() == log.info().next
    }

    #[tokio::test]
    async fn a_search_with_little_room_returns_each_match_once() {
        let logs = LargeLogs::new().await;
        let log = logs.registry.default_log().expect("the log");
        let limits =
            ScanLimits { end: None, max_records: 99, max_bytes: 8 << 10, skips_corrupt: false };
        let end = log.info().next;
        for (pattern, expected) in [("x", 0..end.0), ("y", 0..0)] {
            let filter = Arc::new(RecordFilter::default().grep(pattern).expect("a pattern"));
            let mut offsets = Vec::new();
            let mut from = Offset(0);
            while from < end {
                let chunk = search(log, from, limits, Some(&filter)).await.expect("a step");
                assert!(chunk.next > from && chunk.records.len() <= 8);
                offsets.extend(chunk.records.iter().map(|record| record.offset.0));
                from = chunk.next;
            }
            assert_eq!(offsets, Vec::from_iter(expected));
        }
    }

    #[tokio::test]
    async fn an_abandoned_search_stops() {
        let logs = LargeLogs::new().await;
        let log = logs.registry.default_log().expect("the log");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let client = TcpStream::connect(listener.local_addr().expect("an address")).await;
        let peer = PeerStream::new(listener.accept().await.expect("a client").0).peer();
        let long_ago = Instant::now() - SearchClient::GRACE;
        assert!(completes(log, &peer, long_ago).await);
        drop(client);
        peer.gone().await;
        assert!(!completes(log, &peer, long_ago).await);
        let within_grace = Instant::now() + Duration::from_secs(3600);
        assert!(completes(log, &peer, within_grace).await);
    }
}
