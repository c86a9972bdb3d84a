//! The copy of a Kafka partition, whose records keep their offsets although these have gaps.
//!
//! Records without gaps go into plain segments, unless they are to be compressed. All others go into packs whose
//! `compacted_to` is [`ONLY_GAPS`], so that the first compaction still reads all their keys. A compressed batch that
//! a pack would keep whole becomes a stored batch.

use std::ops::Range;

use super::kafka_record::{Encoder, KafkaRecord, Unstorable, digest_of};
use super::{BackupDir, LogCopy};
use crate::log::catalog::LogEntry;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::pack::ONLY_GAPS;
use crate::log::format::record::TYPE_LOST;
use crate::log::format::stored_batch::StorableRecords;
use crate::log::packing::merge::GapPolicy;
use crate::log::packing::options::MAX_ACTIVE_BYTES;
use crate::log::reading::frames::Frames;
use crate::log::types::{DEFAULT_MAX_RECORD_BYTES, LogConfig, LogError, Offset};
use crate::log::writing::writer::unix_micros;

/// Frames are handed to the log in pieces of this size, which stay in the processor's cache.
const WRITE_BYTES: usize = 256 << 10;

/// The copy of a partition, open for writing.
#[derive(Debug)]
pub(crate) struct KafkaCopy {
    copy: LogCopy,
    encoder: Encoder,
    /// The records that the log doesn't have yet. `next` is the offset up to which the partition has been read.
    frames: Frames,
    /// Whether records go into packs. This stays set after the first gap, because more are likely to follow.
    writes_packs: bool,
    segment_bytes: u64,
    /// The size of the largest frame that was added since the copy was opened.
    pub(crate) largest_frame_bytes: u64,
}

/// What a copy has at an offset at which Kafka has a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FoundInCopy {
    /// A record with this [`KafkaRecord::digest`].
    Record(u64),
    /// Kafka had no record there when the offset was copied.
    Gap,
    /// The record may have been lost, or removed from the copy.
    Unknown,
}

impl BackupDir {
    /// Creates empty logs that begin at these offsets, with one write of the catalog.
    pub(crate) fn create_all(&self, logs: &[(LogEntry, Offset)]) -> Result<(), LogError> {
        if logs.is_empty() {
            return Ok(());
        }
        let file = &self.logs.catalog().file;
        // The catalog is written first, so that a log's directory without a catalog always means damage.
        file.create()?;
        self.vacate_folders(&Vec::from_iter(logs.iter().map(|(log, _)| log)))?;
        let directories = logs.iter().map(|(log, start)| ((&log.name, log.id), *start));
        self.logs.create_directories(directories.collect())?;
        // A backup of Kafka takes only whole topics, so one mark for each is enough.
        for of_topic in logs.chunk_by(|one, next| one.0.name.topic() == next.0.name.topic()) {
            self.mark_unfinished(&of_topic[0].0)?;
        }
        file.update(|catalog| logs.iter().for_each(|(log, _)| catalog.put_entry(log.clone())))
    }

    pub(crate) fn open_kafka_copy(&self, entry: &LogEntry) -> Result<KafkaCopy, LogError> {
        let mut copy = self.open_log(entry)?;
        copy.reject_hole()?;
        // Kafka still has the records, and decoding a pack again would take a sixth of the CPU time of the copy.
        copy.receiver.source = FrameSource::Own;
        let max_record_bytes =
            entry.settings.max_record_bytes.unwrap_or(0).max(DEFAULT_MAX_RECORD_BYTES);
        let time_us = copy.log().last_timestamp_us().unwrap_or(0);
        Ok(KafkaCopy {
            encoder: Encoder::new(time_us, unix_micros(), max_record_bytes),
            frames: Frames { next: copy.offsets().end, ..Frames::default() },
            writes_packs: copy.receiver.compresses,
            segment_bytes: entry.settings.apply_to(&LogConfig::default()).segment_bytes,
            largest_frame_bytes: 0,
            copy,
        })
    }
}

impl KafkaCopy {
    pub(crate) fn offsets(&self) -> Range<Offset> {
        self.copy.offsets().start..self.frames.next
    }

    /// See [`LogCopy::lost_start`].
    pub(crate) fn lost_start(&self) -> Option<Range<Offset>> {
        self.copy.lost_start()
    }

    /// See [`LogCopy::lost_end`].
    pub(crate) fn lost_end(&self) -> Option<Range<Offset>> {
        self.copy.lost_end()
    }

    /// Notes that the copy should begin at Kafka's `log_start`, unless its bounds say where it begins.
    pub(crate) fn note_late_start(&mut self, log_start: Offset) -> Result<(), LogError> {
        if self.copy.has_bounds() { Ok(()) } else { self.copy.expect_start(log_start) }
    }

    /// See [`LogCopy::accept_lost_start`].
    pub(crate) fn accept_lost_start(&mut self) -> Result<(), LogError> {
        self.copy.accept_lost_start()
    }

    /// The size of the segments that have offsets from `start` on.
    pub(crate) fn size_from(&self, start: Offset) -> u64 {
        let segments = self.copy.log().segments().into_iter();
        let needed = segments.filter(|segment| segment.next_offset > start);
        needed.map(|segment| segment.store_bytes + segment.index_bytes).sum()
    }

    pub(crate) fn find(&self, offset: Offset) -> Result<FoundInCopy, LogError> {
        let view = self.copy.log().view();
        match view.with_record(offset, |it| (it.record_type != TYPE_LOST).then(|| digest_of(it))) {
            Ok(digest) => Ok(digest.map_or(FoundInCopy::Unknown, FoundInCopy::Record)),
            Err(LogError::Compacted { .. }) if self.copy.whole_at() <= ONLY_GAPS => {
                Ok(FoundInCopy::Gap)
            }
            Err(
                LogError::Compacted { .. } | LogError::Lost { .. } | LogError::OutOfRange { .. },
            ) => Ok(FoundInCopy::Unknown),
            Err(error) => Err(error),
        }
    }

    pub(crate) const fn is_compressed(&self) -> bool {
        self.copy.receiver.compresses
    }

    /// Compresses the records that are added from now on. The packs that begin later have columns.
    pub(crate) fn compress(&mut self, backup: &BackupDir) -> Result<(), LogError> {
        if !self.copy.receiver.layout.has_columns {
            backup.mark_columns()?;
            self.copy.receiver.layout.has_columns = true;
        }
        if !self.copy.receiver.compresses {
            self.end_pack()?;
            self.copy.receiver.compresses = true;
            self.writes_packs = true;
        }
        Ok(())
    }

    /// Adds a record after all others. If it can't be stored, the copy ends at its offset.
    pub(crate) fn put<'a>(
        &mut self,
        record: KafkaRecord<'a, impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>>,
    ) -> Result<Result<(), Unstorable>, LogError> {
        let offset = record.offset;
        self.skip_to(offset);
        let start = self.frames.bytes.len();
        if let Err(reason) = self.encoder.encode(record, &mut self.frames.bytes) {
            return Ok(Err(reason));
        }
        let frame_bytes = (self.frames.bytes.len() - start) as u64;
        self.largest_frame_bytes = self.largest_frame_bytes.max(frame_bytes);
        self.frames.next = offset.next();
        if self.frames.bytes.len() >= WRITE_BYTES {
            self.flush()?;
        }
        Ok(Ok(()))
    }

    /// Adds a large batch after all other records, as its producer has compressed it. Returns `false` if its records
    /// have to be added one by one instead. `backup` is the directory that has this copy.
    pub(crate) fn put_batch(
        &mut self,
        backup: &BackupDir,
        offset: Offset,
        records: &StorableRecords,
    ) -> Result<bool, LogError> {
        let summary = records.summary();
        let keeps_fast_codecs = self.copy.receiver.keeps_fast_codecs;
        let stays_whole =
            summary.codec.is_some_and(|it| it.stays_whole(summary.plain_bytes, keeps_fast_codecs));
        if !stays_whole || !self.encoder.accepts_whole(offset, records) {
            return Ok(false);
        }
        backup.mark_batches()?;
        self.compress(backup)?;
        self.skip_to(offset);
        self.encoder.encode_whole(offset, records, &mut self.frames.bytes);
        self.frames.has_batches = true;
        self.frames.next = offset.plus(summary.n_records);
        if self.frames.bytes.len() >= WRITE_BYTES {
            self.flush()?;
        }
        Ok(true)
    }

    /// Leaves the offsets up to `end` without records.
    pub(crate) fn skip_to(&mut self, end: Offset) {
        if end > self.frames.next {
            self.frames.next = end;
            self.writes_packs = true;
        }
    }

    /// Marks the offsets up to `end` as lost. They share one block, so there may be any number of them.
    pub(crate) fn mark_lost(&mut self, end: Offset) -> Result<(), LogError> {
        self.flush()?;
        let next = self.frames.next;
        let lost = Frames { next, compacted_to: ONLY_GAPS, lost_to: end, ..Frames::default() };
        self.copy.receiver.append(&lost)?;
        self.frames.next = lost.end();
        Ok(())
    }

    /// Hands the encoded records to the log. They aren't durable yet.
    pub(crate) fn flush(&mut self) -> Result<(), LogError> {
        let receiver = &mut self.copy.receiver;
        if self.frames.next == receiver.next() {
            return Ok(());
        }
        let max_bytes = if self.writes_packs { MAX_ACTIVE_BYTES } else { self.segment_bytes };
        let new_bytes = receiver.newest_bytes() + self.frames.bytes.len() as u64;
        self.frames.starts_segment = new_bytes > max_bytes;
        self.frames.compacted_to = if self.writes_packs { ONLY_GAPS } else { Offset(0) };
        let appended = receiver.append(&self.frames);
        // After a failure, the copy continues from what the log really has.
        self.frames.next = receiver.next();
        self.frames.bytes.clear();
        self.frames.has_batches = false;
        self.encoder.now_us = unix_micros();
        appended
    }

    fn end_pack(&mut self) -> Result<(), LogError> {
        self.flush()?;
        let ended = self.copy.receiver.end_pack();
        self.frames.next = self.copy.receiver.next();
        ended
    }

    /// Removes the segments that lie wholly below `offset`.
    pub(crate) fn prune(&mut self, offset: Offset) -> Result<(), LogError> {
        self.end_pack()?;
        self.copy.prune(offset)
    }

    /// Removes all offsets below `offset`. Unlike [`KafkaCopy::prune`], this may rewrite a segment.
    pub(crate) fn prune_exactly(&mut self, offset: Offset) -> Result<(), LogError> {
        self.end_pack()?;
        let offset = offset.min(self.frames.next);
        self.copy.raise_start(offset)?;
        self.copy.log().rewrite_from(offset, self.copy.receiver.layout)
    }

    /// Merges small packs, and then compresses the copy as its settings say. With `may_compact`, it also compacts a
    /// copy that has grown enough for that.
    pub(crate) fn pack(
        &mut self,
        entry: &LogEntry,
        may_compact: bool,
        is_stopped: &dyn Fn() -> bool,
    ) -> Result<(), LogError> {
        self.end_pack()?;
        let log = self.copy.log();
        if log.pack_status().n_packs > 0 {
            log.merge_small_segments(Offset(0), self.copy.receiver.layout, GapPolicy::Merge)?;
        }
        self.copy.pack(entry, may_compact && self.copy.is_dirty(), unix_micros(), is_stopped)
    }

    /// Syncs all records, and returns their offsets.
    pub(crate) fn finish(mut self) -> Result<Range<Offset>, LogError> {
        self.flush()?;
        self.copy.finish()
    }
}
