//! The scan of a server's log. It lends out the records of each chunk, and resumes if the connection breaks.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::{Duration, Instant};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::{may_note_stop, note_stop};
use crate::cli::system::blocking_client::BlockingClient;
use crate::cli::target::sink::{Gap, ScanRequest, Sink};
use crate::client::{Records, RecordsOptions};
use crate::log::{LogEntry, Offset};
use crate::service::{Chunk, Missing, Record};

/// How long to wait for a chunk before checking whether to go on.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// After how long without records a scan first asks whether a transaction is open, and how often after that.
const FIRST_QUESTION: Duration = Duration::from_secs(1);
const QUESTION_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct ServerScan {
    server: BlockingClient,
    stream: Records,
    /// The records of the last chunk, of which the sink has taken the first `n_taken`.
    records: Vec<Record>,
    n_taken: usize,
    /// The gaps of the last chunk that the sink hasn't got yet.
    missing: VecDeque<Missing>,
    pub(super) position: Offset,
}

impl ServerScan {
    /// Sends no request yet.
    pub(super) fn new(
        server: &BlockingClient,
        log: &LogEntry,
        request: &ScanRequest<'_>,
        max_records: u32,
    ) -> ServerScan {
        let options = RecordsOptions {
            // The server's own choice would make the messages short, and each costs both sides a few context switches.
            max_records: if max_records == 0 { u32::MAX } else { max_records },
            max_bytes: request.max_bytes,
            skip_corrupt: request.skips_corrupt,
            ..RecordsOptions::default()
        };
        let position = request.offsets.start;
        let stream = server.of(log).records(position, options).accepting_frames();
        ServerScan {
            server: server.clone(),
            stream: stream.matching(request.filter.cloned().unwrap_or_default()),
            records: Vec::new(),
            n_taken: 0,
            missing: VecDeque::new(),
            position,
        }
    }

    pub(super) fn read(&mut self, end: Offset, sink: &mut impl Sink) -> Result<(), Failure> {
        while self.offer(end, sink)? && self.position < end {
            sink.pause();
            self.stream.set_end(Some(end));
            match self.server.call(self.stream.next_chunk())? {
                Some(chunk) => self.keep(chunk),
                // The server sends nothing for aborted records at the end of a range.
                None => self.position = end,
            }
        }
        Ok(())
    }

    fn keep(&mut self, chunk: Chunk) {
        self.records = chunk.records;
        self.n_taken = 0;
        self.missing = chunk.missing.into();
    }

    /// Offers the sink what is left of the last chunk. Returns whether the scan goes on behind it.
    fn offer(&mut self, end: Offset, sink: &mut impl Sink) -> Result<bool, Failure> {
        // A chunk whose records came as frames has no gaps.
        match self.stream.offer_frames(|record| record.offset < end && sink.take(record)) {
            Ok(None) => {}
            Ok(Some(declined)) => {
                self.position = declined;
                return Ok(false);
            }
            Err(error) => {
                // The sink has taken the records before the malformed one.
                self.position = self.stream.position();
                return Err(Failure::from(&error));
            }
        }
        for record in &self.records[self.n_taken..] {
            skip_before(record.offset, &mut self.missing, sink);
            if record.offset >= end || !sink.take(&record.borrowed()) {
                self.position = record.offset;
                return Ok(false);
            }
            self.n_taken += 1;
        }
        skip_before(Offset(u64::MAX), &mut self.missing, sink);
        self.position = self.position.max(self.stream.position());
        Ok(sink.goes_on(self.position))
    }

    pub(super) fn wait(
        &mut self,
        next: Offset,
        context: &Context,
        goes_on: &dyn Fn() -> bool,
    ) -> Result<Option<Offset>, Failure> {
        if self.stream.position() <= next {
            self.stream.set_end(None);
            let Some(chunk) = self.wait_for_chunk(context, goes_on)? else { return Ok(None) };
            self.keep(chunk);
        }
        Ok(Some(self.stream.position()))
    }

    fn wait_for_chunk(
        &mut self,
        context: &Context,
        goes_on: &dyn Fn() -> bool,
    ) -> Result<Option<Chunk>, Failure> {
        let server = &self.server;
        let position = self.stream.position();
        let mut chunk = pin!(self.stream.next_chunk());
        let mut next_question = Instant::now() + FIRST_QUESTION;
        loop {
            if let Some(chunk) = server.try_for(CHECK_INTERVAL, &mut chunk) {
                return chunk.map_err(|error| Failure::from(&error));
            }
            if !goes_on() {
                return Ok(None);
            }

            // The stream doesn't tell that it waits for an open transaction. It does report failures.
            if may_note_stop(context) && Instant::now() >= next_question {
                next_question = Instant::now() + QUESTION_INTERVAL;
                let status = server.try_for(FIRST_QUESTION, server.client.unconfirmed_info());
                if let Some(Ok(status)) = status
                    && status.next <= position
                {
                    note_stop(context, &context.log, status.stop());
                }
            }
        }
    }
}

/// Gives the sink the gaps that begin before `offset`.
#[inline]
fn skip_before(offset: Offset, missing: &mut VecDeque<Missing>, sink: &mut impl Sink) {
    while missing.front().is_some_and(|gap| gap.offsets.start < offset)
        && let Some(Missing { offsets, reason, is_lost }) = missing.pop_front()
    {
        sink.skip(Gap { offsets, damage: (!is_lost).then_some(reason) });
    }
}
