//! Reads the partitions of a fetch once, within the limits of the consumer and of the server.

use std::sync::Arc;

use tokio::sync::oneshot;

use crate::error::StableCode;
use crate::log::{BatchCodec, LogId, Offset, StoredFeature};
use crate::server::kafka::call::Call;
use crate::server::kafka::compressions::Compressions;
use crate::server::kafka::partition_read::{
    Fetched, Found, PartitionRead, ReportedBounds, StoredBatchRule,
};
use crate::server::kafka::watched::WatchedLog;
use crate::service::blocking::spawn_blocking;
use crate::service::{LogHandle, PendingDownload, ServiceError};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::fetched::{BatchOptions, abort_marker};
use crate::wire::kafka::request::{Fetch, FetchPartition};

/// The most bytes of batches in a response, unless its only record is longer.
const MAX_BYTES: usize = 4 << 20;

pub(super) struct AttemptedPartition {
    /// The index of its topic in the request.
    pub(super) topic: usize,
    /// The partition's index among all partitions of the request, and so of the response.
    pub(super) place: usize,
    pub(super) request: FetchPartition,
    pub(super) log: Result<WatchedLog, Failure>,
    /// The log's end when it replaced a live one, or 0.
    pub(super) swap_end: Offset,
}

impl AttemptedPartition {
    /// Where a read that is to begin at `offset` begins, if the log starts at `log_start`. No read passes over
    /// oldest segments that are lost, until that loss is accepted.
    fn continued(&self, offset: Offset, log_start: Offset) -> Offset {
        let is_whole = || self.log.as_ref().is_ok_and(|(_, log)| log.first_lost().is_none());
        if offset < log_start && log_start <= self.swap_end && is_whole() {
            log_start
        } else {
            offset
        }
    }
}

/// The next read of an attempt.
struct PlannedRead {
    read: PartitionRead,
    /// The consumer's position. The read may begin later; see [`AttemptedPartition::continued`].
    position: Offset,
    /// The index of the watched log.
    number: usize,
    bounds: ReportedBounds,
    /// False if the records of other partitions leave less room than the consumer has allowed for this one.
    has_all_room: bool,
}

/// One attempt at a response. If it has too few records, it is dropped and the partitions are read again later.
pub(super) struct FetchAttempt {
    partitions: Arc<[AttemptedPartition]>,
    /// For each topic of the request: the codec of its batches, or why it can't be read.
    topics: Vec<Result<Option<BatchCodec>, Failure>>,
    /// Whether any log may have uncompressed batches. If none has, looking for them would only cost reads.
    has_uncompressed_batches: bool,
    min_bytes: usize,
    /// The consumer's limit on the response.
    requested_bytes: usize,
    /// The limit on `n_bytes`.
    max_bytes: usize,
    /// The length of the batches, of which at most the stored ones are compressed so far. All limits and `min_bytes`
    /// are compared with this number.
    pub(super) n_bytes: usize,
    /// The bytes of the aborted records that were skipped. They count towards `max_bytes`, but not `min_bytes`.
    skipped_bytes: usize,
    /// The memory of the batches.
    pub(super) memory_bytes: usize,
    pub(super) n_stored_records: u64,
    pub(super) n_built_records: u64,
    /// True if waiting can't improve the response, because it has an error or a limit has left records out.
    is_final: bool,
    /// True if the records of a partition didn't fit into the response. Later partitions aren't read then.
    is_full: bool,
    /// What the fetch can wait for: the index of each watched log, and the offset of the next record to read from it.
    pub(super) awaited: Vec<(usize, Offset)>,
    /// The downloads of evicted records, for which the fetch can wait, too.
    pub(super) downloads: Vec<PendingDownload>,
    /// The logs that have had their turn, and those whose records were left out for the sake of other partitions.
    pub(super) served: Vec<LogId>,
    pub(super) passed_over: Vec<LogId>,
    /// The result for each partition, in the order in which they were read.
    pub(super) found: Vec<Result<Found, Failure>>,
    pub(super) compressions: Compressions,
}

impl FetchAttempt {
    /// `batch_bytes` is the part of the consumer's limit that the batches may take.
    pub(super) fn new(
        call: &Call<'_>,
        fetch: &Fetch,
        batch_bytes: usize,
        topics: Vec<Result<Option<BatchCodec>, Failure>>,
        partitions: &Arc<[AttemptedPartition]>,
    ) -> FetchAttempt {
        let broker = call.broker;
        let requested_bytes = fetch.max_bytes.max(0) as usize;
        let is_final = topics.is_empty();
        let catalog = call.set.backend.cached_catalog();

        FetchAttempt {
            partitions: Arc::clone(partitions),
            topics,
            has_uncompressed_batches: catalog
                .is_some_and(|catalog| catalog.uses(StoredFeature::UncompressedBatches)),
            min_bytes: fetch.min_bytes.max(0) as usize,
            requested_bytes,
            max_bytes: batch_bytes.min(MAX_BYTES).min(broker.response_budget.room()),
            n_bytes: 0,
            skipped_bytes: 0,
            memory_bytes: 0,
            n_stored_records: 0,
            n_built_records: 0,
            is_final,
            is_full: false,
            awaited: Vec::new(),
            downloads: Vec::new(),
            served: Vec::new(),
            passed_over: Vec::new(),
            found: Vec::with_capacity(partitions.len()),
            compressions: Compressions::new(&broker.compressions),
        }
    }

    /// Whether the attempt is sent without waiting for more records.
    pub(super) fn is_enough(&self) -> bool {
        self.is_final || self.n_bytes >= self.min_bytes
    }

    /// Reads all partitions. Switching to a thread that may block costs more than a short read, so the attempt stays
    /// on that thread until a partition needs the bucket or a peer.
    pub(super) async fn read_all(mut self) -> Result<FetchAttempt, ServiceError> {
        while let Some(first) = self.next_read() {
            let (caller, _is_waiting) = oneshot::channel();
            let ended = spawn_blocking(move || (self.read_local(first, &caller), self)).await;
            let (failed, attempt) = ended.map_err(ServiceError::internal)?;
            self = attempt;
            if let Some(planned) = failed {
                match planned.read.read_elsewhere().await {
                    Ok(fetched) => self.add_records(planned, fetched),
                    Err(ServiceError { code: StableCode::OffsetOutOfRange, .. })
                        if self.is_overtaken(&planned.read) => {}
                    Err(error) => self.add_result(Err(error.into())),
                }
            }
        }
        Ok(self)
    }

    /// Whether retention has passed the start of the next partition's read, which can begin again further on.
    fn is_overtaken(&self, read: &PartitionRead) -> bool {
        let partition = &self.partitions[self.found.len()];
        partition.continued(read.from, read.log.readable().start) > read.from
    }

    /// Reads this partition and those after it from the disk. Stops at the first read that fails, and returns it. Also
    /// stops if the caller is gone, since no limit on concurrent reads counts this thread then.
    fn read_local(
        &mut self,
        mut planned: PlannedRead,
        caller: &oneshot::Sender<()>,
    ) -> Option<PlannedRead> {
        while !caller.is_closed()
            && let Some(fetched) = planned.read.read_local()
        {
            self.add_records(planned, fetched);
            planned = self.next_read()?;
        }
        Some(planned)
    }

    /// Adds the results of the next partitions, up to the first one that has to be read.
    fn next_read(&mut self) -> Option<PlannedRead> {
        let partitions = Arc::clone(&self.partitions);
        for partition in &partitions[self.found.len()..] {
            match self.plan_or_skip(partition) {
                Ok(Some(planned)) => return Some(planned),
                Ok(None) => {}
                Err(failure) => self.add_result(Err(failure)),
            }
        }
        None
    }

    /// Plans the read of a partition. Adds an empty result instead if the response is full, or if the consumer is
    /// between the stable offset and the end of the log.
    fn plan_or_skip(
        &mut self,
        partition: &AttemptedPartition,
    ) -> Result<Option<PlannedRead>, Failure> {
        let request = &partition.request;
        let (number, log) = partition.log.as_ref().map_err(Failure::clone)?;
        let codec = self.topics[partition.topic].clone()?;
        let from = Offset(u64::try_from(request.offset).map_err(|_| code::OFFSET_OUT_OF_RANGE)?);
        // These bounds are taken before the records, so that a record which arrives meanwhile doesn't seem to have been
        // left out by a limit.
        let bounds = ReportedBounds::of(log);
        let is_at_end = (bounds.stable..=bounds.end).contains(&from);
        if is_at_end || self.is_full {
            if !is_at_end {
                self.passed_over.push(log.id);
            }
            self.awaited.push((*number, bounds.stable));
            self.add_result(Ok((bounds, Fetched::nothing(from))));
            return Ok(None);
        }
        let own_limit = request.max_bytes.max(0) as usize;
        let start = partition.continued(from, bounds.log_start);
        Ok(Some(PlannedRead {
            read: self.plan(log, start, bounds.stable, own_limit, codec),
            position: from,
            number: *number,
            bounds,
            has_all_room: self.room() >= own_limit.min(self.max_bytes),
        }))
    }

    fn add_records(&mut self, planned: PlannedRead, mut fetched: Fetched) {
        let PartitionRead { log, from, stable, .. } = planned.read;
        if let Some(download) = fetched.download.take() {
            self.downloads.push(download);
            return self.add_result(Ok((planned.bounds, fetched)));
        }
        let fetched = self.count(fetched, planned.position, stable);
        // The few records that fit into the rest of a response don't count as a turn.
        if fetched.next >= stable || (planned.has_all_room && fetched.next > from) {
            self.served.push(log.id);
        } else {
            self.passed_over.push(log.id);
        }
        // These bounds are taken after the records, so that no record is past the reported stable offset.
        let bounds = ReportedBounds::of(&log);
        self.awaited.push((planned.number, fetched.next.min(bounds.stable)));
        self.add_result(Ok((bounds, fetched)));
    }

    /// Adds the result of the next partition. Compression begins once it is clear that the attempt will be sent.
    fn add_result(&mut self, result: Result<Found, Failure>) {
        let position = self.found.len();
        if let Ok(Some(codec)) = self.topics[self.partitions[position].topic] {
            self.compressions.plan(position, codec);
        }
        self.is_final |= result.is_err();
        self.found.push(result);
        if self.is_enough() {
            self.compressions.start(&mut self.found);
        }
    }

    fn plan(
        &self,
        log: &LogHandle,
        from: Offset,
        stable: Offset,
        own_limit: usize,
        codec: Option<BatchCodec>,
    ) -> PartitionRead {
        let options = BatchOptions {
            max_bytes: self.room().min(own_limit),
            // The first record of a response may exceed the limits, because its consumer could otherwise never get
            // past it.
            needs_record: self.n_bytes == 0,
            is_append_time: log.time_rules().is_append_time,
        };
        let max_bytes = match codec {
            // A producer's zstd needn't declare its size. Older versions of librdkafka then triple their buffer until
            // it is large enough, and give up beyond a limit that may be as low as that of the whole fetch.
            Some(_) => own_limit.min(self.requested_bytes / 4),
            None => own_limit.min(self.requested_bytes),
        };
        // `LogAppendTime` replaces the timestamps in the producers' batches.
        let takes_stored =
            !options.is_append_time && (codec.is_some() || self.has_uncompressed_batches);
        let stored = takes_stored.then_some(StoredBatchRule { codec, max_bytes });
        PartitionRead { log: log.clone(), from, stable, options, stored }
    }

    const fn room(&self) -> usize {
        self.max_bytes.saturating_sub(self.n_bytes + self.skipped_bytes)
    }

    /// Adds the records of a partition to the totals. They were read from `from`, when the stable offset was `end`.
    fn count(&mut self, mut fetched: Fetched, from: Offset, end: Offset) -> Fetched {
        self.skipped_bytes += fetched.skipped_bytes;
        if fetched.batches.n_bytes == 0 && fetched.left_out_bytes > 0 {
            self.is_final = true;
            self.is_full = fetched.left_out_bytes > self.room();
            return Fetched::nothing(from);
        }
        // The offsets up to `next` have only aborted records, or none, as after a repair. An abort marker moves the
        // consumer past them. Without it, the consumer's position would never reach the end of the log.
        if fetched.batches.n_bytes == 0 && fetched.next > from {
            let marker = abort_marker(fetched.next.0 - 1);
            if self.n_bytes > 0 && self.n_bytes + marker.len() > self.max_bytes {
                self.is_final = true;
                self.is_full = true;
                return Fetched::nothing(from);
            }
            fetched.batches.n_bytes = marker.len();
            fetched.batches.bytes = marker;
        }
        self.is_final |= fetched.next < end;
        self.n_bytes += fetched.batches.n_bytes;
        self.memory_bytes += fetched.batches.memory_bytes();
        self.n_stored_records += fetched.batches.n_stored_records;
        self.n_built_records += fetched.batches.n_records - fetched.batches.n_stored_records;
        fetched
    }
}
