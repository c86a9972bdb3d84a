//! Checks that copies still belong to Kafka's partitions: nothing else has appended to them, and they have Kafka's
//! newest record among the offsets that both sides have.

use std::ops::Range;

use super::partition::{CopiedPartition, CopyState};
use super::transfer::to_stored;
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::backup::mismatch;
use crate::backup::session::Session;
use crate::client::kafka::{KafkaClient, KafkaErrorKind, PartitionRange};
use crate::log::Offset;
use crate::log::copies::backup::kafka_copy::{FoundInCopy, KafkaCopy};
use crate::text::words::offset_range;

/// The search for Kafka's newest record looks at this many offsets first, and then at this many times as many.
const WINDOW_FACTOR: u64 = 4;

/// The search in one partition. It goes backwards, since the last offsets may be markers, or removed by compaction.
struct Search {
    /// The position of the partition in its batch.
    number: usize,
    /// The common offsets that haven't been looked at.
    rest: Range<Offset>,
    /// The offset and the digest of the newest record found.
    newest: Option<(Offset, u64)>,
    /// Whether Kafka is likely to have no batch at the newest offsets, so that the search doesn't wait for one.
    expects_gap: bool,
}

impl Search {
    /// Takes the newest offsets off `rest`.
    fn take_window(&mut self, width: u64) -> Range<Offset> {
        let window =
            Offset(self.rest.end.0.saturating_sub(width)).max(self.rest.start)..self.rest.end;
        self.rest.end = window.start;
        window
    }
}

/// Checks the partitions of one batch. Returns an error only for a failure that concerns all logs.
pub(super) fn check_all(
    session: &Session<'_>,
    client: &KafkaClient,
    batch: &mut [&mut CopiedPartition],
) -> Result<(), BackupError> {
    let mut searches = Vec::new();
    for (number, partition) in batch.iter_mut().enumerate() {
        session.stop.check()?;
        let search = inspect(session, partition, number);
        searches.extend(partition.tolerate(search)?);
    }
    let mut width = 1_u64;
    while !searches.is_empty() {
        width = width.saturating_mul(WINDOW_FACTOR);
        read_windows(client, batch, &mut searches, width)?;
        for search in searches.extract_if(.., |it| it.newest.is_some() || it.rest.is_empty()) {
            let partition = &mut *batch[search.number];
            partition.report.is_uncompared |= search.newest.is_none()
                && partition.failure.is_none()
                && !partition.copied().is_empty();
            let Some((offset, digest)) = search.newest else { continue };
            let compared = compare(session, partition, offset, digest);
            partition.tolerate(compared)?;
        }
    }
    Ok(())
}

/// Opens the copy, and begins a search among the offsets that it has in common with Kafka.
fn inspect(
    session: &Session<'_>,
    partition: &mut CopiedPartition,
    number: usize,
) -> Result<Search, BackupError> {
    let mut copy = session.own(session.backup.open_kafka_copy(&partition.entry))?;
    admit_lost_segments(session, partition, &mut copy)?;
    let lost_start = copy.lost_start();
    let needed_bytes = copy.size_from(partition.log_start());
    let last = Offset(copy.offsets().end.0.saturating_sub(1));
    let expects_gap = !matches!(copy.find(last), Ok(FoundInCopy::Record(_)));
    let offsets = session.own(copy.finish())?;
    partition.copy = Some(CopyState { offsets, lost_start, needed_bytes, ..CopyState::default() });
    let offsets = partition.copied();
    if offsets.end > partition.progress.max_end {
        return Err(KafkaCopyError::changed(&partition.entry.name, session.path).into());
    }
    let start = offsets.start.max(partition.log_start());
    let rest = start..offsets.end.min(Offset(partition.source.last_stable)).max(start);
    Ok(Search { number, rest, newest: None, expects_gap })
}

/// Warns of a lost end, which the pass copies again. With `--accept-loss`, gives up a lost start.
fn admit_lost_segments(
    session: &Session<'_>,
    partition: &CopiedPartition,
    copy: &mut KafkaCopy,
) -> Result<(), BackupError> {
    let log = &partition.entry.name;
    if let Some(lost) = copy.lost_end() {
        let lost = offset_range(&lost);
        tracing::warn!(
            "log {log}: the backup has lost {lost}, so this run copies what Kafka has of them again"
        );
    }
    session.own(copy.note_late_start(partition.log_start()))?;
    if let Some(lost) = copy.lost_start()
        && session.options.accepts_loss
    {
        session.own(copy.accept_lost_start())?;
        let lost = offset_range(&lost);
        tracing::warn!("log {log}: the backup lacks {lost}, and --accept-loss accepts that");
    }
    Ok(())
}

/// Reads the next window of each search from Kafka.
fn read_windows(
    client: &KafkaClient,
    batch: &mut [&mut CopiedPartition],
    searches: &mut [Search],
    width: u64,
) -> Result<(), BackupError> {
    let windows = searches.iter_mut().map(|it| PartitionRange {
        expects_gap: it.expects_gap,
        ..batch[it.number].range(&it.take_window(width))
    });
    let mut chunks = client.read(windows.collect());

    while let Some((index, chunk)) = chunks.next_chunk()? {
        let search = &mut searches[index];
        let partition = &mut *batch[search.number];
        match chunk {
            Ok(chunk) => {
                // A killed run may have stored compressed records without noting their codec in the catalog.
                partition.codec = chunk.codec().or(partition.codec);
                let last = chunk.records().last().map(to_stored);
                search.newest =
                    last.map(|record| (record.offset, record.digest())).or(search.newest);
            }
            // The search goes on with older records.
            Err(error) if matches!(error.kind, KafkaErrorKind::NoRecords { .. }) => {
                search.expects_gap = true
            }
            Err(error) => {
                search.rest.end = search.rest.start;
                // If Kafka's retention has just removed the records, they can't be compared.
                if !matches!(error.kind, KafkaErrorKind::OutOfRange { .. }) {
                    partition.fail(error.into());
                }
            }
        }
    }
    Ok(())
}

fn compare(
    session: &Session<'_>,
    partition: &mut CopiedPartition,
    offset: Offset,
    digest: u64,
) -> Result<(), BackupError> {
    let copy = session.own(session.backup.open_kafka_copy(&partition.entry))?;
    let found = session.own(copy.find(offset))?;
    partition.report.is_uncompared |= found == FoundInCopy::Unknown;
    if found == FoundInCopy::Record(digest) || found == FoundInCopy::Unknown {
        return Ok(());
    }
    Err(mismatch::other_record_in_kafka(&partition.entry.name, &partition.copied(), offset))
}
