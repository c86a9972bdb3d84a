//! Writes the record batches of a fetch response. A stored batch only gets a new header. Other batches are built from
//! the stored records, which are borrowed from their frames.

use std::mem;
use std::ops::Range;

use super::batch_header::{
    APPEND_TIME_BIT, BatchHeader, CONTROL_BIT, HEADER_BYTES, TRANSACTIONAL_BIT, take_batch,
};
use super::compressor::compress_batch;
use super::spare_buffers::SPARE_BUFFERS;
use crate::log::{
    BatchCodec, BatchInBuffer, BatchRun, BatchSummary, Offset, RecordRef, Reserved, RunEnd,
    StoredBatch, StoredFrame,
};

/// A stored record as Kafka's clients see it.
pub(crate) struct FetchedRecord<'a> {
    record: &'a RecordRef<'a>,
    /// The number of headers that aren't reserved. They come first.
    n_headers: usize,
    reserved: Reserved,
}

impl<'a> FetchedRecord<'a> {
    #[inline(always)]
    pub(crate) fn of(record: &'a RecordRef<'a>) -> FetchedRecord<'a> {
        let (n_headers, reserved) =
            if record.headers.is_empty() { Default::default() } else { split_headers(record) };
        FetchedRecord { record, n_headers, reserved }
    }

    /// The producer's time in Unix milliseconds; -1 if there is none.
    pub(crate) fn timestamp(&self) -> i64 {
        let stored = self.record.timestamp_us.map(|micros| (micros / 1000).cast_signed());
        self.reserved.created_ms.or(stored).unwrap_or(-1)
    }

    /// Whether the timestamp can be the time of the append, in a topic with `LogAppendTime`. It can't if the record has
    /// a producer's timestamp, because it is older than that setting.
    const fn has_log_time(&self) -> bool {
        self.record.timestamp_us.is_some() && self.reserved.created_ms.is_none()
    }

    /// Encodes the record without its length prefix.
    #[inline(always)]
    fn encode(&self, (offset_delta, timestamp_delta): (u64, i64), out: &mut impl FieldSink) {
        // The attributes are one byte, which is 0.
        out.varint(0);
        out.varint(timestamp_delta);
        out.varint(offset_delta.cast_signed());
        out.bytes(self.record.key);
        out.bytes((!self.reserved.is_value_null).then_some(self.record.value));
        out.varint(self.n_headers as i64);
        if self.n_headers > 0 {
            for (position, (name, value)) in (0..self.n_headers).zip(self.record.headers.iter()) {
                out.bytes(Some(name.as_bytes()));
                out.bytes((!self.reserved.is_header_null(position)).then_some(value));
            }
        }
    }
}

/// Counts the ordinary headers of a record, and decodes the reserved ones. Only the latter need an allocation.
fn split_headers(record: &RecordRef<'_>) -> (usize, Reserved) {
    match (1..).zip(record.headers.iter()).last() {
        Some((n_headers, (name, _))) if !Reserved::is_reserved(name) => {
            (n_headers, Reserved::default())
        }
        _ => {
            let mut headers = Vec::from_iter(record.headers.iter());
            let reserved = Reserved::take(record.value, &mut headers);
            (headers.len(), reserved)
        }
    }
}

/// Takes the fields of a record: a buffer appends them, and a number adds their lengths.
trait FieldSink {
    fn unsigned(&mut self, number: u64);

    fn raw(&mut self, bytes: &[u8]);

    #[inline(always)]
    fn varint(&mut self, number: i64) {
        self.unsigned(((number << 1) ^ (number >> 63)).cast_unsigned());
    }

    #[inline(always)]
    fn bytes(&mut self, bytes: Option<&[u8]>) {
        let Some(bytes) = bytes else { return self.varint(-1) };
        self.varint(bytes.len() as i64);
        self.raw(bytes);
    }
}

impl FieldSink for Vec<u8> {
    #[inline(always)]
    fn unsigned(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.push(number as u8);
    }

    #[inline(always)]
    fn raw(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

impl FieldSink for usize {
    #[inline(always)]
    fn unsigned(&mut self, number: u64) {
        // The same as `ilog2 / 7 + 1`, without a division.
        *self += ((number | 1).ilog2() as usize * 9 + 73) / 64;
    }

    #[inline(always)]
    fn raw(&mut self, bytes: &[u8]) {
        *self += bytes.len();
    }
}

/// How the batches of one partition are written.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchOptions {
    /// The most bytes of all batches.
    pub(crate) max_bytes: usize,
    /// Whether the first record is written even if it exceeds that limit.
    pub(crate) needs_record: bool,
    /// Whether the topic has `LogAppendTime`.
    pub(crate) is_append_time: bool,
}

/// Builds batches from records in the order of their offsets, which may have gaps.
///
/// The records normally become one batch. With `LogAppendTime`, clients give all records of a batch the same time, so
/// each millisecond gets a batch of its own.
pub(crate) struct BatchWriter {
    options: BatchOptions,
    batches: Batches,
    /// The header of the batch that is being written, and the position of that batch.
    open: Option<(BatchHeader, usize)>,
    /// About how many records there are, for the size of the buffer.
    n_expected: usize,
    /// The bytes between the batches that were read in place. They count towards the limit, so the buffer needn't grow.
    gap_bytes: usize,
}

impl BatchWriter {
    pub(crate) fn new(options: BatchOptions, n_expected: usize) -> BatchWriter {
        BatchWriter { options, batches: Batches::default(), open: None, n_expected, gap_bytes: 0 }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.batches.n_records == 0
    }

    /// Whether the next record is written even if it exceeds the limit.
    pub(crate) const fn needs_record(&self) -> bool {
        self.options.needs_record && self.is_empty()
    }

    /// Adds a record. If it exceeds the limit, the error has the number of bytes that it would have added.
    #[inline(always)]
    pub(crate) fn push(&mut self, record: &RecordRef<'_>) -> Result<(), usize> {
        let fetched = FetchedRecord::of(record);
        let offset = record.offset.0;
        let timestamp = fetched.timestamp();
        // Consumers see the timestamp type that the topic has now, unless the record has a time of its producer.
        let is_append_time = self.options.is_append_time && fetched.has_log_time();
        let attributes = if is_append_time { APPEND_TIME_BIT } else { 0 };
        let deltas = self.open.as_ref().and_then(|(open, _)| {
            let deltas = (offset - open.base_offset, timestamp.wrapping_sub(open.base_timestamp));
            let shares_time = open.attributes == attributes && (!is_append_time || deltas.1 == 0);
            // An offset delta has only 32 bits, so the batch also ends before a wider gap.
            (shares_time && deltas.0 <= i32::MAX as u64).then_some(deltas)
        });
        let mut length = 0;
        fetched.encode(deltas.unwrap_or_default(), &mut length);
        let mut n_bytes = length + if deltas.is_some() { 0 } else { HEADER_BYTES };
        n_bytes.varint(length as i64);
        if n_bytes > self.room() && !self.needs_record() {
            return Err(n_bytes);
        }
        if deltas.is_none() {
            self.begin_batch(BatchHeader::new(offset, timestamp, attributes), n_bytes);
        }
        self.batches.bytes.varint(length as i64);
        fetched.encode(deltas.unwrap_or_default(), &mut self.batches.bytes);
        self.count(record, timestamp, n_bytes);
        Ok(())
    }

    /// The bytes that fit within the limit.
    pub(crate) const fn room(&self) -> usize {
        self.options.max_bytes.saturating_sub(self.batches.n_bytes + self.gap_bytes)
    }

    /// Adds a stored batch under a new header. If it exceeds the limit, the error has its [`wire_bytes`].
    pub(crate) fn push_stored(&mut self, stored: &StoredFrame<'_>) -> Result<(), usize> {
        let summary = &stored.batch.summary;
        let n_bytes = wire_bytes(summary);
        if n_bytes > self.room() {
            return Err(n_bytes);
        }
        self.end_batch();
        self.batches.truncate_to_pieces();
        self.batches.bytes.reserve(n_bytes);
        self.batches.bytes.raw(&BatchHeader::of_stored(stored));
        self.batches.bytes.raw(stored.compressed);
        self.batches.extend_last_piece();
        self.count_stored(summary);
        Ok(())
    }

    const fn count_stored(&mut self, summary: &BatchSummary) {
        self.batches.n_bytes += wire_bytes(summary);
        self.batches.stored_bytes += wire_bytes(summary);
        self.batches.n_records += summary.n_records;
        self.batches.n_stored_records += summary.n_records;
        self.batches.content_bytes += summary.content_bytes;
    }

    #[inline(always)]
    fn count(&mut self, record: &RecordRef<'_>, timestamp: i64, n_bytes: usize) {
        if let Some((header, _)) = &mut self.open {
            header.add(record.offset.0, timestamp);
        }
        let mut content_bytes = record.value.len() + record.key.map_or(0, <[u8]>::len);
        if !record.headers.is_empty() {
            let headers = record.headers.iter();
            content_bytes += headers.map(|(name, value)| name.len() + value.len()).sum::<usize>();
        }
        self.batches.n_bytes += n_bytes;
        self.batches.n_records += 1;
        self.batches.content_bytes += content_bytes as u64;
    }

    /// `n_bytes` is the length of the batch with its first record.
    #[cold]
    fn begin_batch(&mut self, header: BatchHeader, n_bytes: usize) {
        self.end_batch();
        self.batches.truncate_to_pieces();
        if self.is_empty() {
            let expected_bytes = n_bytes.saturating_mul(self.n_expected);
            self.batches.bytes =
                SPARE_BUFFERS.take(expected_bytes.min(self.options.max_bytes).max(n_bytes));
            self.batches.bytes.clear();
        }
        self.open = Some((header, self.batches.bytes.len()));
        self.batches.bytes.raw(&[0; HEADER_BYTES]);
    }

    fn end_batch(&mut self) {
        if let Some((header, start)) = self.open.take() {
            header.write_to(&mut self.batches.bytes[start..]);
            self.batches.extend_last_piece();
        }
    }

    pub(crate) fn finish(mut self) -> Batches {
        self.end_batch();
        self.batches.limit_waste();
        // The buffer was sized by a range of offsets, of which a compacted log may have only a few records.
        let bytes = &mut self.batches.bytes;
        bytes.shrink_to(2 * bytes.len());
        self.batches
    }
}

/// The length of a stored batch in a response.
pub(crate) const fn wire_bytes(summary: &BatchSummary) -> usize {
    HEADER_BYTES + summary.compressed_bytes
}

/// The length of a stored batch without compression, or with it if that is more.
pub(crate) fn plain_bytes(summary: &BatchSummary) -> usize {
    HEADER_BYTES + summary.plain_bytes.max(summary.compressed_bytes)
}

/// The abort marker of an empty transaction. Clients deliver nothing for it, but move past its offset.
pub(crate) fn abort_marker(offset: u64) -> Vec<u8> {
    let mut batch = vec![0; HEADER_BYTES];
    batch.varint(16);
    // The attributes, and the deltas of the timestamp and the offset.
    batch.raw(&[0; 3]);
    // The key has a version and the type "abort", the value a version and the coordinator's epoch.
    batch.bytes(Some(&[0; 4]));
    batch.bytes(Some(&[0; 6]));
    // No headers.
    batch.varint(0);
    let attributes = TRANSACTIONAL_BIT | CONTROL_BIT;
    let mut header = BatchHeader {
        producer_id: 0,
        producer_epoch: 0,
        ..BatchHeader::new(offset, -1, attributes)
    };
    header.add(offset, -1);
    header.write_to(&mut batch);
    batch
}

/// Takes stored batches without copying them. Their frames are read into the buffer of the response, and Kafka's header
/// is written over the fields before each batch's records. The rest of those fields is a gap, which isn't sent.
///
/// A spare buffer isn't cleared first, because the read would overwrite the zeros at once. So its gaps and its end
/// may hold bytes of an earlier response. Only the pieces are sent, and all their bytes were verified or newly written.
impl BatchWriter {
    /// Adds the batches of a run while `allows` accepts them, and while their frames fit within the limit. Returns the
    /// offset after the last one, if there was any.
    pub(crate) fn push_run(
        &mut self,
        run: &mut BatchRun,
        allows: impl Fn(&StoredBatch) -> bool,
    ) -> (Option<Offset>, RunEnd) {
        self.end_batch();
        self.batches.list_pieces();

        let max_len = self.options.max_bytes;
        // The fields before the records of a single frame are shorter than the header.
        let mut start = self.batches.end_of_pieces() + HEADER_BYTES;
        if start + run.first_bytes() > max_len {
            return (None, RunEnd::NoRoom(HEADER_BYTES + run.first_bytes()));
        }

        let capacity = max_len.min(start + run.available_bytes());
        if self.is_empty() {
            self.batches.bytes = SPARE_BUFFERS.take(capacity);
        }
        self.batches.bytes.reserve_exact(capacity.saturating_sub(self.batches.bytes.len()));

        let mut next = None;
        let end = loop {
            match self.push_next(run, start, &allows) {
                Ok((offset, end_of_frame)) => {
                    next = Some(offset);
                    start = end_of_frame;
                }
                Err(end) => break end,
            }
        };

        if self.is_empty() {
            SPARE_BUFFERS.give_back(mem::take(&mut self.batches.bytes));
        }
        (next, end)
    }

    /// Adds the batch whose frame goes to `start` in the buffer. Returns the offset after it, and the end of its frame.
    fn push_next(
        &mut self,
        run: &mut BatchRun,
        start: usize,
        allows: impl Fn(&StoredBatch) -> bool,
    ) -> Result<(Offset, usize), RunEnd> {
        let first_free = self.batches.end_of_pieces();
        let BatchInBuffer { stored, records, end } =
            run.read_next(&mut self.batches.bytes, start, self.options.max_bytes)?;
        let batch = stored.batch;
        let piece = records.start - HEADER_BYTES..records.end;
        // A frame leaves out the fields that are 0, so in rare cases the header would reach into the batch before it.
        if !allows(&batch) || piece.start < first_free {
            return Err(RunEnd::NeedsScan);
        }
        let header = BatchHeader::of_stored(&stored);
        self.batches.bytes[piece.start..records.start].copy_from_slice(&header);
        self.batches.pieces.push(piece);
        self.count_stored(&batch.summary);
        self.gap_bytes = records.end - self.batches.n_bytes;
        Ok((batch.end(), end))
    }
}

// The buffer with one partition's batches for a response. It may have small gaps, which saves moving the batches.

/// Finished batches. Without records there are none, because an empty batch breaks some clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct Batches {
    pub(crate) bytes: Vec<u8>,
    /// The parts of the buffer that are sent, each with whole batches. If there are none, all of it is sent.
    pub(crate) pieces: Vec<Range<usize>>,
    /// The length that counts towards the limits of a fetch. Batches that were built may still be compressed.
    pub(crate) n_bytes: usize,
    /// The part of that length which belongs to stored batches. Those are sent as they are.
    pub(crate) stored_bytes: usize,
    pub(crate) n_records: u64,
    /// How many of the records are in stored batches.
    pub(crate) n_stored_records: u64,
    /// The bytes of keys, values and headers.
    pub(crate) content_bytes: u64,
}

impl Batches {
    /// The memory that the batches take until they are sent.
    pub(crate) const fn memory_bytes(&self) -> usize {
        if self.pieces.is_empty() { self.bytes.len() } else { self.bytes.capacity() }
    }

    /// Compresses each batch that is uncompressed, and gains from it. That leaves a gap after the batch.
    pub(crate) fn compress(&mut self, codec: BatchCodec) {
        let had_gaps = !self.pieces.is_empty();
        self.list_pieces();
        for piece in mem::take(&mut self.pieces) {
            let mut start = piece.start;
            while let Some(batch) = take_batch(&mut &self.bytes[start..piece.end]) {
                let end = start + batch.len();
                let n_bytes = compress_batch(codec, &mut self.bytes[start..end]);
                match self.pieces.last_mut() {
                    Some(last) if last.end == start => last.end += n_bytes,
                    _ => self.pieces.push(start..start + n_bytes),
                }
                start = end;
            }
        }

        // The budget for responses has counted only the length of a buffer without gaps, so it has to stay one.
        if had_gaps { self.limit_waste() } else { self.close_gaps() }
    }

    /// Makes a buffer without gaps one piece, so that others can follow.
    fn list_pieces(&mut self) {
        if self.pieces.is_empty() && !self.bytes.is_empty() {
            self.pieces.push(0..self.bytes.len());
        }
    }

    /// Drops the bytes after the last piece, so that a batch can be appended to it.
    fn truncate_to_pieces(&mut self) {
        if let Some(last) = self.pieces.last() {
            self.bytes.truncate(last.end);
        }
    }

    /// Adds the batch that was appended since [`Batches::truncate_to_pieces`] to the last piece.
    fn extend_last_piece(&mut self) {
        if let Some(last) = self.pieces.last_mut() {
            last.end = self.bytes.len();
        }
    }

    fn end_of_pieces(&self) -> usize {
        self.pieces.last().map_or(0, |piece| piece.end)
    }

    /// Moves the batches together.
    fn close_gaps(&mut self) {
        let mut len = 0;
        for piece in mem::take(&mut self.pieces) {
            self.bytes.copy_within(piece.clone(), len);
            len += piece.len();
        }
        self.bytes.truncate(len);
    }

    /// Keeps the memory below one and a half times what is sent, as the budget for responses expects. Up to there the
    /// buffer keeps its size, so that it can serve the next response.
    fn limit_waste(&mut self) {
        if self.pieces.is_empty() {
            return;
        }
        let len = self.end_of_pieces();
        let n_sent: usize = self.pieces.iter().map(Range::len).sum();
        if len - n_sent > len / 16 {
            self.close_gaps();
        } else if self.bytes.capacity() > len + len / 3 {
            self.bytes.truncate(len);
            self.bytes.shrink_to_fit();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_varint_is_counted_with_its_true_length() {
        for number in (0..64).flat_map(|bit| [(1_u64 << bit) - 1, 1 << bit]).chain([u64::MAX]) {
            let mut bytes = Vec::new();
            let mut length = 0_usize;
            bytes.unsigned(number);
            length.unsigned(number);
            assert_eq!(length, bytes.len(), "{number}");
        }
    }
}
