//! Copies the new records of partitions that were checked. The client fetches and decompresses on a thread of its own,
//! while this thread encodes, compresses and writes.

use super::partition::{CopiedPartition, CopyState};
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::backup::session::Session;
use crate::client::kafka::{
    Chunks, ConsumedBatch, ConsumedRecord, KafkaChunk, KafkaClient, KafkaError, KafkaErrorKind,
    PartitionRange,
};
use crate::log::Offset;
use crate::log::copies::backup::kafka_copy::KafkaCopy;
use crate::log::copies::backup::kafka_record::KafkaRecord;
use crate::text::time::now_us;

/// The same record, in the terms of the log.
pub(super) fn to_stored(
    record: ConsumedRecord<'_>,
) -> KafkaRecord<'_, impl Iterator<Item = (&[u8], Option<&[u8]>)>> {
    let ConsumedRecord { offset, timestamp_ms, key, value, headers, .. } = record;
    KafkaRecord { offset: Offset(offset), timestamp_ms, key, value, headers }
}

/// Copies the partitions of one batch, and syncs them. Returns an error only for a failure that concerns all logs.
pub(super) fn transfer_all(
    session: &Session<'_>,
    client: &KafkaClient,
    batch: &mut [&mut CopiedPartition],
) -> Result<(), BackupError> {
    let requested_us = now_us();
    // A newer leader may have other records than the one with which the copy was compared.
    let ranges = batch.iter().map(|it| PartitionRange {
        leader_epoch: Some(it.source.leader_epoch),
        ..it.range(&it.missing())
    });
    let mut chunks = client.read(ranges.collect());

    while let Some((index, first)) = chunks.next_chunk()? {
        let partition = &mut *batch[index];
        if partition.copied().is_empty() {
            partition.note_complete(requested_us);
        }
        let opened = session.own(session.backup.open_kafka_copy(&partition.entry));
        if let Some(copy) = partition.tolerate(opened)? {
            let mut transfer = Transfer { session, partition, copy };
            let written = transfer.write_all(first, &mut chunks);
            let finished = transfer.finish(written);
            partition.tolerate(finished)?;
        }
        if partition.failure.is_some() {
            chunks.skip(index);
        }
    }
    Ok(())
}

/// The copying of one partition.
struct Transfer<'a> {
    session: &'a Session<'a>,
    partition: &'a mut CopiedPartition,
    copy: KafkaCopy,
}

impl Transfer<'_> {
    /// Writes `chunk` and the following chunks of the partition. A failure of Kafka or of a record goes into the
    /// partition, and only a signal or a failure of the backup's files is returned.
    fn write_all(
        &mut self,
        mut chunk: Result<KafkaChunk, KafkaError>,
        chunks: &mut Chunks<'_>,
    ) -> Result<(), BackupError> {
        let end = self.partition.missing().end;
        self.skip_removed()?;

        loop {
            self.session.stop.check()?;
            match chunk {
                Ok(chunk) => self.write(&chunk)?,
                Err(KafkaError { kind: KafkaErrorKind::NoRecords { .. }, .. })
                    if self.session.options.accepts_loss =>
                {
                    self.mark_lost(end)?
                }
                Err(error) => {
                    // The bounds or the leader have moved. The next attempt reads them, and decides what that means.
                    let has_moved = matches!(
                        error.kind,
                        KafkaErrorKind::OutOfRange { .. } | KafkaErrorKind::NewLeader
                    );
                    self.partition.fail(error.into());
                    self.partition.is_due = has_moved;
                }
            }

            if self.partition.failure.is_some() || self.copy.offsets().end >= end {
                return Ok(());
            }
            let Some((_, next)) = chunks.next_chunk()? else {
                return Ok(());
            };
            chunk = next;
        }
    }

    /// Moves the end of the copy up to Kafka's log start offset. The pass has checked that this is allowed.
    fn skip_removed(&mut self) -> Result<(), BackupError> {
        let start = self.partition.log_start();
        if start <= self.copy.offsets().end {
            return Ok(());
        }
        if self.partition.is_unbegun() {
            self.copy.skip_to(start);
            return self.session.own(self.copy.prune(start));
        }
        self.mark_lost(start)
    }

    fn mark_lost(&mut self, end: Offset) -> Result<(), BackupError> {
        self.partition.report.n_lost += end.since(self.copy.offsets().end);
        self.session.own(self.copy.mark_lost(end))
    }

    fn write(&mut self, chunk: &KafkaChunk) -> Result<(), BackupError> {
        let start = self.copy.offsets().end;
        if chunk.has_removed && !self.admit_compacted(chunk) {
            return Ok(());
        }
        if let Some(codec) = chunk.codec() {
            self.partition.codec = Some(codec);
        }
        if chunk.codec().is_some() || self.copy.is_compressed() {
            self.session.own(self.copy.compress(self.session.backup))?;
        }
        for batch in &chunk.batches {
            self.write_batch(batch)?;
            if self.partition.failure.is_some() {
                return Ok(());
            }
        }
        self.copy.skip_to(Offset(chunk.next));
        self.session.observer.add_progress(Offset(chunk.next).since(start));
        Ok(())
    }

    /// Writes a batch whole if it can, and otherwise record by record. A record that can't be stored fails the partition.
    fn write_batch(&mut self, batch: &ConsumedBatch) -> Result<(), BackupError> {
        if let Some(records) = batch.to_storable() {
            let put = self.copy.put_batch(self.session.backup, Offset(batch.base_offset), &records);
            if self.session.own(put)? {
                self.partition.report.n_copied += records.summary().n_records;
                return Ok(());
            }
        }
        for record in batch.records().map(to_stored) {
            let offset = record.offset;
            if let Err(reason) = self.session.own(self.copy.put(record))? {
                let log = self.partition.entry.name.clone();
                let backup = self.session.path.to_owned();
                self.partition
                    .fail(KafkaCopyError::UnstorableRecord { log, offset, reason, backup }.into());
                return Ok(());
            }
            self.partition.report.n_copied += 1;
        }
        Ok(())
    }

    /// Handles a chunk from which compaction has removed records. Returns whether it may be written.
    fn admit_compacted(&mut self, chunk: &KafkaChunk) -> bool {
        let partition = &mut *self.partition;
        if !self.copy.offsets().is_empty() && partition.is_late(now_us()) {
            let unread = self.copy.offsets().end..partition.missing().end;
            let log = partition.entry.name.clone();
            partition.fail(KafkaCopyError::MissedDeletes { log, offsets: unread }.into());
            return false;
        }
        // The records were removed for newer ones, which may lie beyond the end that this attempt copies to.
        partition.is_due |= chunk.offsets.last_stable > partition.source.last_stable;
        true
    }

    /// Prunes and packs the copy if all was `written`, and syncs it in any case.
    fn finish(self, written: Result<(), BackupError>) -> Result<(), BackupError> {
        let Transfer { session, partition, mut copy } = self;
        let start = partition.log_start();
        let prunes = session.options.prunes;
        let packed = written.and_then(|()| {
            if prunes {
                let before = copy.offsets().start;
                // Only the last run of a move pays for rewriting a segment.
                let is_exact = session.options.is_final;
                let pruned = if is_exact { copy.prune_exactly(start) } else { copy.prune(start) };
                session.own(pruned)?;
                partition.report.n_pruned += copy.offsets().start.since(before);
            }
            // Compaction removes records from the backup, so it only runs with `--prune`.
            let may_compact = prunes && !partition.is_fresh;
            session.own(copy.pack(&partition.entry, may_compact, &|| session.stop.is_requested()))
        });

        let needed_bytes = copy.size_from(start);
        let lost_start = copy.lost_start();
        partition.largest_frame_bytes = partition.largest_frame_bytes.max(copy.largest_frame_bytes);
        let end = partition.missing().end;
        let finished = session.own(copy.finish()).map(|offsets| {
            if offsets.end >= end {
                partition.note_end();
            }
            partition.progress.max_end = offsets.end;
            partition.copy = Some(CopyState {
                offsets,
                lost_start,
                needed_bytes,
                pruned_to: start,
                ..CopyState::default()
            });
            partition.note_checked();
        });
        packed.and(finished)
    }
}
