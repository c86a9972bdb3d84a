//! Reads one partition for a fetch: cached batches as far as there are any, and then the log.
//!
//! All limits count bytes before compression. So compression never gives a consumer more records than its limits have
//! room for, and a batch never exceeds what the client is willing to decompress.

use std::sync::Arc;

use super::batch_cache::{BatchCache, Cached, Key, Lookup, Series};
use crate::log::{BatchCodec, LogError, Offset, Scan};
use crate::service::{Arrival, ColdAttempt, LogHandle, LogInfo, ScanLimits, ServiceError};
use crate::wire::kafka::fetched::{BatchOptions, BatchWriter, Batches};

/// What a fetch wants of a partition.
pub(super) struct PartitionRead<'a> {
    pub(super) log: &'a LogHandle,
    /// The state of the log before the read.
    pub(super) info: &'a LogInfo,
    pub(super) cache: &'a BatchCache,
    /// The codec that cached batches must have. Without one, the cache isn't used.
    pub(super) codec: Option<BatchCodec>,
    pub(super) options: BatchOptions,
    /// The consumer can never take a cached batch with more bytes than this before compression.
    pub(super) max_cached_bytes: usize,
    /// Whether the read ends before records whose batch the cache expects.
    pub(super) may_defer: bool,
}

/// The records of a partition in a response.
#[derive(Default)]
pub(super) struct Fetched {
    pub(super) cached: Vec<Arc<Batches>>,
    /// The batches that were built from the log. They follow the cached ones.
    pub(super) built: Batches,
    /// The length of all batches before compression.
    pub(super) plain_bytes: usize,
    /// The bytes of the aborted records that were read and left out.
    pub(super) skipped_bytes: usize,
    /// The offset at which the consumer continues.
    pub(super) next: Offset,
    /// The size of the record or cached batch at `next`, if there was no room for it. Otherwise 0.
    pub(super) left_out_bytes: usize,
    /// Set if the read has ended because the cache expects a batch at `next`.
    pub(super) deferred: Option<Key>,
    /// Set if the records at `next` are being downloaded from the bucket.
    pub(super) download: Option<Arrival>,
}

/// The offsets of a log that a response reports.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub(super) lowest: Offset,
    pub(super) stable: Offset,
    /// The offset of the next append, which Kafka calls the high watermark.
    pub(super) end: Offset,
}

impl Bounds {
    pub(super) const fn of(info: &LogInfo, end: Offset) -> Bounds {
        Bounds { lowest: info.lowest, stable: info.next, end }
    }
}

/// The bounds of a partition's log, and its records in a response.
pub(super) type Found = (Bounds, Fetched);

impl Fetched {
    pub(super) fn nothing(next: Offset) -> Fetched {
        Fetched { next, ..Fetched::default() }
    }

    pub(super) fn batches(&self) -> impl Iterator<Item = &Batches> {
        self.cached.iter().map(|batch| &**batch).chain([&self.built])
    }

    /// The length of all batches as they are sent.
    pub(super) fn n_bytes(&self) -> usize {
        self.batches().map(|it| it.bytes.len()).sum()
    }
}

/// A bound that no log reaches.
const NO_END: Offset = Offset(u64::MAX);

impl PartitionRead<'_> {
    pub(super) async fn read(&self, from: Offset) -> Result<Fetched, ServiceError> {
        let meter = self.log.meter();
        let started = meter.start();
        let mut fetched = Fetched::nothing(from);
        let series = self.codec.and_then(|codec| Series::of(self.log, codec));
        let end = series.map_or(Some(NO_END), |series| self.take_cached(series, &mut fetched));
        if let Some(end) = end
            && !self.add_from_frames(end, &mut fetched).await?
            // After cached batches, the next fetch meets the failure.
            && fetched.cached.is_empty()
        {
            return self.read_chunk(from).await;
        }
        let n_records = fetched.batches().map(|it| it.n_records).sum();
        meter.count_read(started, n_records, fetched.batches().map(|it| it.content_bytes).sum());
        Ok(fetched)
    }

    /// Adds consecutive batches of the cache. Returns the offset up to which the log is to be read after them, or
    /// `None` if it isn't to be read.
    fn take_cached(&self, series: Series, fetched: &mut Fetched) -> Option<Offset> {
        while fetched.cached.is_empty() || fetched.next < self.info.next {
            let key = (series, fetched.next);
            let batch = match self.cache.look_up(key) {
                Lookup::Hit(cached) if self.may_serve(fetched.next, &cached) => cached.batch,
                Lookup::Expected if self.may_defer && fetched.next < self.info.next => {
                    fetched.deferred = Some(key);
                    return None;
                }
                // Ending there leads a consumer that has fallen behind back to the start of a cached batch. That makes
                // the response short, so it isn't done right after a hit, when producers may alternate their codecs.
                Lookup::Miss(Some(next_cached)) if fetched.cached.is_empty() => {
                    return Some(next_cached);
                }
                Lookup::Hit(_) | Lookup::Expected | Lookup::Miss(_) => return Some(NO_END),
            };
            let offsets = fetched.next..Offset(fetched.next.0 + batch.n_records);
            if batch.plain_bytes > self.max_cached_bytes {
                return Some(offsets.end);
            }
            if fetched.plain_bytes + batch.plain_bytes > self.options.max_bytes {
                // The next fetch has room for the whole batch, unless this one has no records at all.
                fetched.left_out_bytes = batch.plain_bytes;
                let needs_record = self.options.needs_record && fetched.cached.is_empty();
                return needs_record.then_some(offsets.end);
            }
            fetched.plain_bytes += batch.plain_bytes;
            fetched.next = offsets.end;
            fetched.cached.push(batch);
        }
        None
    }

    /// Decides whether a consumer may get the records of a cached batch, all of which the log has stored. This is the
    /// only place that does: a rule that hides records from consumers has to reject their batches here.
    fn may_serve(&self, first: Offset, cached: &Cached) -> bool {
        // A log forgets the aborts of removed records, so its start is read again after the outcome.
        let is_committed =
            || self.log.has_committed(cached.transaction) && self.log.info().lowest <= first;
        self.info.lowest <= first
            && first.0 + cached.batch.n_records <= self.info.next.0
            && (cached.transaction == 0 || is_committed())
    }

    /// Encodes the records before `end` from their frames, on a thread that may block. Returns `false` if the first of
    /// them can't be read from this server's files, and isn't evicted.
    ///
    /// A fetch never waits for the bucket, which would hold up its other partitions. Evicted records count as absent
    /// until they have been downloaded.
    async fn add_from_frames(
        &self,
        end: Offset,
        fetched: &mut Fetched,
    ) -> Result<bool, ServiceError> {
        let options = BatchOptions {
            max_bytes: self.options.max_bytes - fetched.plain_bytes,
            needs_record: self.options.needs_record && fetched.cached.is_empty(),
            ..self.options
        };
        let n_expected = end.min(self.info.next).0.saturating_sub(fetched.next.0) as usize;
        let encode = move |mut scan: Scan| {
            let mut writer = BatchWriter::new(options, n_expected);
            // A consumer with the smallest limit still gets past one aborted record.
            scan.limit_skipping(options.max_bytes.max(1) as u64);
            let ended = write_frames(&mut scan, end, &mut writer)?;
            Ok((writer.finish(), ended, scan.skipped_bytes()))
        };
        let read = match self.log.with_scan(fetched.next, encode).await {
            None if fetched.cached.is_empty() => {
                self.log.with_cold_scan(fetched.next, encode).await?
            }
            local => local.map(ColdAttempt::Done),
        };
        let (built, ended, skipped_bytes) = match read {
            Some(ColdAttempt::Done(read)) => read,
            Some(ColdAttempt::Waiting(arrival)) => {
                fetched.download = Some(arrival);
                return Ok(true);
            }
            None => return Ok(false),
        };
        (fetched.next, fetched.left_out_bytes) = ended;
        fetched.plain_bytes += built.plain_bytes;
        fetched.skipped_bytes = skipped_bytes as usize;
        fetched.built = built;
        Ok(true)
    }

    /// Reads as the other interfaces do, which finds the right error or a peer's copy of a damaged record.
    async fn read_chunk(&self, from: Offset) -> Result<Fetched, ServiceError> {
        let max_bytes = self.options.max_bytes;
        let limits =
            ScanLimits { end: None, max_records: usize::MAX, max_bytes, skips_corrupt: false };
        let chunk = self.log.scan(from, limits).await?;
        let mut writer = BatchWriter::new(self.options, chunk.records.len());
        let left_out = chunk.records.iter().find_map(|record| {
            writer.push(&record.borrowed()).err().map(|n_bytes| (record.offset, n_bytes))
        });
        let (next, left_out_bytes) = left_out.unwrap_or((chunk.next, 0));
        let built = writer.finish();
        let plain_bytes = built.plain_bytes;
        Ok(Fetched { built, plain_bytes, next, left_out_bytes, ..Fetched::default() })
    }
}

/// Writes the records before `end`, as many as fit. Returns the offset at which to continue, and the size of the record
/// there if it didn't fit. The records before a damaged one are returned, and the next read meets the damage.
fn write_frames(
    scan: &mut Scan,
    end: Offset,
    writer: &mut BatchWriter,
) -> Result<(Offset, usize), LogError> {
    while scan.position() < end {
        match scan.next_record() {
            Some(Ok(record)) if record.offset >= end => return Ok((end, 0)),
            Some(Ok(record)) => {
                if let Err(n_bytes) = writer.push(&record) {
                    return Ok((record.offset, n_bytes));
                }
            }
            Some(Err(error)) if writer.is_empty() => return Err(error),
            Some(Err(_)) | None => break,
        }
    }
    Ok((scan.position(), 0))
}
