//! Reads one partition for a fetch. Stored batches are sent as their producers have sent them, if the consumer
//! can take them. All other records go into new batches.
//!
//! As in Kafka, a stored batch counts towards the limits with its length on the wire. New batches count with their
//! length before compression, which is all that is known while they are built. In either case, no single batch is
//! larger without compression than the consumer's limits, so it never exceeds what the client is willing to decompress.

use crate::log::{BatchCodec, LogError, Offset, RunEnd, Scan, ScanItem, StoredBatch};
use crate::service::{ColdAttempt, LogHandle, PendingDownload, ScanLimits, ServiceError};
use crate::wire::kafka::fetched::{BatchOptions, BatchWriter, Batches, plain_bytes, wire_bytes};

/// After this many stored batches in a row, a scan tries to read the next ones in place. A try takes two dozen reads,
/// so it doesn't pay where stored batches alternate with other records.
const BATCHES_BEFORE_RUN: usize = 8;

/// What a fetch wants of a partition.
pub(super) struct PartitionRead {
    pub(super) log: LogHandle,
    pub(super) from: Offset,
    /// The stable offset of the log before the read.
    pub(super) stable: Offset,
    pub(super) options: BatchOptions,
    /// `None` if the consumer gets no stored batch as it is.
    pub(super) stored: Option<StoredBatchRule>,
}

/// Which stored batches a consumer can take as they are.
#[derive(Clone, Copy)]
pub(super) struct StoredBatchRule {
    /// `None` for uncompressed batches.
    pub(super) codec: Option<BatchCodec>,
    /// The most bytes of a batch before compression.
    pub(super) max_bytes: usize,
}

impl StoredBatchRule {
    fn allows(self, batch: &StoredBatch) -> bool {
        batch.summary.codec == self.codec && plain_bytes(&batch.summary) <= self.max_bytes
    }
}

/// The records of a partition in a response.
#[derive(Default)]
pub(super) struct Fetched {
    pub(super) batches: Batches,
    /// The bytes of the aborted records that were read and left out.
    pub(super) skipped_bytes: usize,
    /// The offset at which the consumer continues.
    pub(super) next: Offset,
    /// The size of the record or stored batch at `next`, if it was found not to fit. Otherwise 0.
    pub(super) left_out_bytes: usize,
    /// Set if the records at `next` are being downloaded from the bucket.
    pub(super) download: Option<PendingDownload>,
}

/// The offsets of a log that a response reports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ReportedBounds {
    pub(super) log_start: Offset,
    pub(super) stable: Offset,
    /// The offset of the next append, which Kafka calls the high watermark.
    pub(super) end: Offset,
}

impl ReportedBounds {
    pub(super) fn of(log: &LogHandle) -> ReportedBounds {
        // The end is read first, so that a concurrent append doesn't look like an open transaction.
        let end = log.append_offset();
        let readable = log.readable();
        ReportedBounds {
            log_start: readable.start,
            stable: readable.end,
            end: end.max(readable.end),
        }
    }
}

/// The bounds of a partition's log, and its records in a response.
pub(super) type Found = (ReportedBounds, Fetched);

impl Fetched {
    pub(super) fn nothing(next: Offset) -> Fetched {
        Fetched { next, ..Fetched::default() }
    }
}

impl PartitionRead {
    /// Reads from this server's files, which blocks the thread. Returns `None` if the first record can't be read there.
    pub(super) fn read_local(&self) -> Option<Fetched> {
        let meter = self.log.meter();
        let started = meter.start();
        let write = |scan| write_all(scan, self.stored, self.new_writer());
        let fetched = self.log.blocking_scan(self.from, write)?;
        meter.count_read(started, fetched.batches.n_records, fetched.batches.content_bytes);
        Some(fetched)
    }

    /// Reads what [`PartitionRead::read_local`] couldn't, from the bucket or from a peer, or finds the reason.
    ///
    /// A fetch never waits for the bucket, which would hold up its other partitions. Evicted records count as absent
    /// until they have been downloaded.
    pub(super) async fn read_elsewhere(&self) -> Result<Fetched, ServiceError> {
        let meter = self.log.meter();
        let started = meter.start();
        let stored = self.stored;
        let writer = self.new_writer();
        let write = move |scan| write_all(scan, stored, writer);
        let fetched = match self.log.with_cold_scan(self.from, write).await? {
            Some(ColdAttempt::Done(fetched)) => fetched,
            Some(ColdAttempt::Waiting(pending)) => {
                Fetched { download: Some(pending), ..Fetched::nothing(self.from) }
            }
            None => return self.read_chunk().await,
        };
        meter.count_read(started, fetched.batches.n_records, fetched.batches.content_bytes);
        Ok(fetched)
    }

    fn new_writer(&self) -> BatchWriter {
        BatchWriter::new(self.options, self.stable.since(self.from) as usize)
    }

    /// Reads as the other interfaces do, which finds the right error or a peer's copy of a damaged record.
    async fn read_chunk(&self) -> Result<Fetched, ServiceError> {
        let max_bytes = self.options.max_bytes;
        let limits =
            ScanLimits { end: None, max_records: usize::MAX, max_bytes, skips_corrupt: false };
        let chunk = self.log.scan(self.from, limits).await?;
        let mut writer = BatchWriter::new(self.options, chunk.records.len());
        let left_out = chunk.records.iter().find_map(|record| {
            writer.push(&record.borrowed()).err().map(|n_bytes| (record.offset, n_bytes))
        });
        let (next, left_out_bytes) = left_out.unwrap_or((chunk.next, 0));
        Ok(Fetched { batches: writer.finish(), next, left_out_bytes, ..Fetched::default() })
    }
}

/// Writes the records of a scan, as far as they fit.
fn write_all(
    mut scan: Scan,
    stored: Option<StoredBatchRule>,
    mut writer: BatchWriter,
) -> Result<Fetched, LogError> {
    // A consumer with the smallest limit still gets past one aborted record.
    scan.limit_skipping(writer.room().max(1) as u64);
    let left_out_bytes = stored.and_then(|rule| write_in_place(&mut scan, rule, &mut writer));
    let (next, left_out_bytes) = match left_out_bytes {
        Some(left_out_bytes) => (scan.position(), left_out_bytes),
        None => write_frames(&mut scan, stored, &mut writer)?,
    };
    let skipped_bytes = scan.skipped_bytes() as usize;
    Ok(Fetched { batches: writer.finish(), skipped_bytes, next, left_out_bytes, download: None })
}

/// Takes the stored batches that are next in the scan, and moves it past them. If the next one doesn't fit, returns its
/// size. Otherwise the scan has to go on.
fn write_in_place(
    scan: &mut Scan,
    rule: StoredBatchRule,
    writer: &mut BatchWriter,
) -> Option<usize> {
    // A consumer that keeps up has only a few new records. Looking for a run among them would double its reads.
    while !scan.has_short_rest() {
        let (next, end) = writer.push_run(&mut scan.batch_run()?, |batch| rule.allows(batch));
        if let Some(next) = next {
            scan.skip_to(next);
        }
        match end {
            RunEnd::EndOfSegment => {}
            RunEnd::NeedsScan => return None,
            RunEnd::NoRoom(n_bytes) => {
                // Some records of the batch are sent if the response needs one, or if no later fetch can take it whole.
                let can_wait = !writer.needs_record() && n_bytes <= rule.max_bytes;
                return (can_wait || !writer.is_empty()).then_some(n_bytes);
            }
        }
    }
    None
}

/// Writes as many records as fit. Returns the offset at which to continue, and the size of the record or stored batch
/// there if it didn't fit. The records before a damaged one are returned, and the next read meets the damage.
fn write_frames(
    scan: &mut Scan,
    rule: Option<StoredBatchRule>,
    writer: &mut BatchWriter,
) -> Result<(Offset, usize), LogError> {
    let mut n_batches_in_row: usize = 0;
    loop {
        // A batch that doesn't fit waits for the next fetch, unless this response would have no records at all.
        let takes_whole = |batch: &StoredBatch| {
            rule.is_some_and(|rule| rule.allows(batch))
                && (wire_bytes(&batch.summary) <= writer.room() || !writer.needs_record())
        };
        match scan.next_item(takes_whole) {
            Some(Ok(ScanItem::Record(record))) => {
                n_batches_in_row = 0;
                if let Err(n_bytes) = writer.push(&record) {
                    return Ok((record.offset, n_bytes));
                }
            }
            Some(Ok(ScanItem::Batch(stored))) => {
                if let Err(n_bytes) = writer.push_stored(&stored) {
                    return Ok((stored.batch.offset, n_bytes));
                }
                // The next batch is probably as large. Reading it only to leave it out would double the work.
                if wire_bytes(&stored.batch.summary) > writer.room() {
                    break;
                }
                n_batches_in_row += 1;
                if n_batches_in_row.is_multiple_of(BATCHES_BEFORE_RUN)
                    && let Some(rule) = rule
                    && let Some(left_out_bytes) = write_in_place(scan, rule, writer)
                {
                    return Ok((scan.position(), left_out_bytes));
                }
            }
            Some(Err(error)) if writer.is_empty() => return Err(error),
            Some(Err(_)) | None => break,
        }
    }
    Ok((scan.position(), 0))
}
