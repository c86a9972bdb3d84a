//! A producer's records on their way into a stored batch, compressed or not.
//!
//! One pass checks every record and notes all that an append has to know, without building the records. They are
//! decompressed again only if the batch can't be stored as it is after all.

use std::fmt;
use std::sync::Arc;

use super::batch_times::BatchTimes;
use super::expansion::{decompress, max_frame_bytes};
use super::kafka_records::KafkaRecords;
use super::sections::{SectionWriter, Sections};
use super::{BatchSummary, MAX_EXPANDED_BYTES, PLAIN_BYTES, StoredBatch};
use crate::log::format::batch_codec::BatchCodec;
use crate::log::format::content::BatchContent;
use crate::log::format::producer::ProducerStamp;
use crate::log::format::record::NewRecord;
use crate::log::types::{LogError, Offset};

/// Checked records that are within the limits of a stored batch.
#[derive(Clone)]
pub(crate) struct StorableRecords {
    summary: BatchSummary,
    first_timestamp_us: u64,
    pub(in crate::log) times: BatchTimes,
    content: BatchContent,
    /// The size of the largest record, as a log limits it.
    max_record_bytes: u64,
    has_all_keys: bool,
    bytes: Arc<dyn AsRef<[u8]> + Send + Sync>,
    /// The table of sections, if the records are uncompressed.
    table: Vec<u8>,
}

impl fmt::Debug for StorableRecords {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("StorableRecords").field(&self.summary).finish()
    }
}

impl StorableRecords {
    /// Checks the records, and copies `compressed`. `plain` has to be what the decoder of an expansion makes of that.
    /// Returns `None` if a record is invalid or unusual, or if they exceed a limit of stored batches.
    pub(crate) fn check(
        codec: BatchCodec,
        compressed: &[u8],
        plain: &[u8],
        base_timestamp_ms: u64,
    ) -> Option<StorableRecords> {
        let bytes = Arc::new(compressed.to_vec());
        StorableRecords::check_shared(Some(codec), bytes, plain, base_timestamp_ms)
    }

    /// Like [`StorableRecords::check`] for records that aren't compressed. They stay in their buffer.
    pub(crate) fn check_uncompressed(
        plain: impl AsRef<[u8]> + Send + Sync + 'static,
        base_timestamp_ms: u64,
    ) -> Option<StorableRecords> {
        if !PLAIN_BYTES.contains(&plain.as_ref().len()) {
            return None;
        }
        let plain: Arc<dyn AsRef<[u8]> + Send + Sync> = Arc::new(plain);
        let bytes = Arc::clone(&plain);
        StorableRecords::check_shared(None, bytes, (*plain).as_ref(), base_timestamp_ms)
    }

    fn check_shared(
        codec: Option<BatchCodec>,
        bytes: Arc<dyn AsRef<[u8]> + Send + Sync>,
        plain: &[u8],
        base_timestamp_ms: u64,
    ) -> Option<StorableRecords> {
        let mut records = KafkaRecords::new(plain, base_timestamp_ms);
        let mut sections = SectionWriter::default();
        let mut first_timestamp_us = None;
        let mut times = BatchTimes::EMPTY;
        let mut content = BatchContent::default();
        let mut max_record_bytes = 0;
        let mut max_expanded_bytes = 0;
        let mut has_all_keys = true;

        while !records.is_at_end() {
            let record = records.next_record().ok()?;
            let n_bytes = record.content_bytes();
            first_timestamp_us = first_timestamp_us.or(record.timestamp_us);
            times.add(record.timestamp_us?);
            content.add_new(&record);
            max_record_bytes = max_record_bytes.max(n_bytes);
            max_expanded_bytes += max_frame_bytes(n_bytes);
            has_all_keys &= record.key.is_some();
            if codec.is_none() {
                sections.note(plain, records.place());
            }
        }

        let summary = BatchSummary {
            codec,
            n_records: records.n_records,
            base_timestamp_ms,
            max_timestamp_ms: records.max_timestamp_ms,
            plain_bytes: plain.len(),
            compressed_bytes: (*bytes).as_ref().len(),
            content_bytes: records.content_bytes,
        };
        if !summary.is_within_limits()
            || max_expanded_bytes > MAX_EXPANDED_BYTES
            || records.has_reserved_name
        {
            return None;
        }

        Some(StorableRecords {
            summary,
            first_timestamp_us: first_timestamp_us?,
            times,
            content,
            max_record_bytes,
            has_all_keys,
            bytes,
            table: sections.table,
        })
    }

    pub(crate) const fn summary(&self) -> &BatchSummary {
        &self.summary
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        (*self.bytes).as_ref()
    }

    pub(in crate::log) fn sections(&self) -> Sections<'_> {
        Sections { table: &self.table }
    }

    pub(crate) const fn first_timestamp_us(&self) -> u64 {
        self.first_timestamp_us
    }

    pub(crate) const fn max_timestamp_us(&self) -> u64 {
        self.summary.max_timestamp_ms * 1000
    }

    pub(crate) const fn content(&self) -> BatchContent {
        self.content
    }

    pub(crate) const fn has_all_keys(&self) -> bool {
        self.has_all_keys
    }

    /// Rejects the records if a log with this limit, which continues at `next`, would reject them one by one.
    pub(crate) const fn check_append(
        &self,
        next: Offset,
        max_record_bytes: u64,
    ) -> Result<(), LogError> {
        if self.max_record_bytes > max_record_bytes {
            return Err(LogError::RecordTooLarge {
                bytes: self.max_record_bytes,
                max: max_record_bytes,
            });
        }
        if self.summary.n_records > u64::MAX - next.0 {
            return Err(LogError::NoOffsetsLeft { next });
        }
        Ok(())
    }

    /// Decompresses the records again, and converts each.
    pub(crate) fn map_records<T>(&self, convert: impl Fn(&NewRecord<'_>) -> T) -> Vec<T> {
        let plain =
            decompress(&self.summary, self.bytes()).expect("the records were decompressed before");
        let mut records = KafkaRecords::new(&plain, self.summary.base_timestamp_ms);
        let mut next = || convert(&records.next_record().expect("the records were checked"));
        (0..self.summary.n_records).map(|_| next()).collect()
    }

    /// The batch at `offset` of a log whose newest record has the time `log_time_us`.
    pub(in crate::log) fn at(
        &self,
        offset: Offset,
        log_time_us: u64,
        producer: Option<ProducerStamp>,
        transaction: u64,
    ) -> StoredBatch {
        StoredBatch {
            offset,
            term: 0,
            timestamp_us: log_time_us.max(self.first_timestamp_us),
            unsynced: 0,
            raft_index: 0,
            producer,
            producer_checksum: if producer.is_some() { self.content.checksum } else { 0 },
            transaction,
            summary: self.summary,
        }
    }
}
