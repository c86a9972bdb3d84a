//! One partition during a pass: what Kafka has of it, what its copy has, and whether the copy may be continued.

use std::ops::Range;
use std::path::Path;

use crate::backup::error::kafka::KafkaCopyError;
use crate::backup::error::{BackupError, LossCause};
use crate::backup::mismatch;
use crate::backup::outcome::Copied;
use crate::client::kafka::{PartitionBounds, PartitionId, PartitionRange};
use crate::log::copies::backup::kafka_source::PartitionProgress;
use crate::log::{BatchCodec, LogEntry, LogSettings, Offset};

/// What a run remembers about a copy, so that a pass needn't open the logs that have no new records.
#[derive(Clone, Debug, Default)]
pub(super) struct CopyState {
    /// The offsets that are synced.
    pub(super) offsets: Range<Offset>,
    /// The offsets before them whose segments the copy has lost.
    pub(super) lost_start: Option<Range<Offset>>,
    /// The size of the segments with offsets that Kafka still has.
    pub(super) needed_bytes: u64,
    /// Kafka's log start offset when the copy was last pruned.
    pub(super) pruned_to: Offset,
    /// Whether the copy was compared with Kafka, and nothing has failed since.
    pub(super) is_checked: bool,
    /// The epoch of the leader with which the copy was compared.
    pub(super) leader_epoch: i32,
}

pub(super) struct CopiedPartition {
    pub(super) id: PartitionId,
    pub(super) topic_id: Option<u128>,
    /// The log of the copy, with the settings that the topic has now.
    pub(super) entry: LogEntry,
    /// Kafka's bounds, and a time before they were requested.
    pub(super) source: PartitionBounds,
    pub(super) source_us: u64,
    /// `None` until the copy has been opened.
    pub(super) copy: Option<CopyState>,
    pub(super) progress: PartitionProgress,
    /// Whether the copy is continued from an earlier run or after a failure. A new leader alone doesn't count.
    pub(super) is_resumed: bool,
    /// Whether the copy had no offsets when this pass began to write it.
    pub(super) is_fresh: bool,
    /// Whether the next attempt of this pass has to copy the partition.
    pub(super) is_due: bool,
    /// Whether this pass has opened the copy for writing.
    pub(super) is_written: bool,
    /// The codec of a batch that this pass has read.
    pub(super) codec: Option<BatchCodec>,
    /// The size of the largest record that this pass has stored.
    pub(super) largest_frame_bytes: u64,
    pub(super) report: Copied,
    pub(super) failure: Option<BackupError>,
}

impl CopiedPartition {
    pub(super) fn new(id: PartitionId, topic_id: Option<u128>, entry: LogEntry) -> CopiedPartition {
        CopiedPartition {
            id,
            topic_id,
            source: PartitionBounds::default(),
            source_us: 0,
            copy: None,
            progress: PartitionProgress::default(),
            is_resumed: true,
            is_fresh: false,
            is_due: true,
            is_written: false,
            codec: None,
            largest_frame_bytes: 0,
            report: Copied { name: entry.name.clone(), ..Copied::default() },
            failure: None,
            entry,
        }
    }

    pub(super) fn copied(&self) -> Range<Offset> {
        self.copy.as_ref().map(|copy| copy.offsets.clone()).unwrap_or_default()
    }

    pub(super) const fn log_start(&self) -> Offset {
        Offset(self.source.log_start)
    }

    /// The offsets that Kafka has and the copy lacks.
    pub(super) fn missing(&self) -> Range<Offset> {
        let start = self.copied().end.max(self.log_start());
        start..Offset(self.source.last_stable).max(start)
    }

    pub(super) fn n_missing(&self) -> u64 {
        self.missing().end.since(self.missing().start)
    }

    /// The request for these offsets.
    pub(super) fn range(&self, offsets: &Range<Offset>) -> PartitionRange {
        PartitionRange {
            partition: self.id.clone(),
            topic_id: self.topic_id,
            leader_epoch: None,
            from: offsets.start.0,
            until: offsets.end.0,
            is_compacted: self.entry.settings.compact,
            expects_gap: false,
        }
    }

    /// Whether the copy was compared with the present leader. A new one may have lost records and reused their offsets.
    pub(super) fn is_checked(&self) -> bool {
        let epoch = self.source.leader_epoch;
        self.copy.as_ref().is_some_and(|copy| copy.is_checked && copy.leader_epoch == epoch)
    }

    /// Notes that the copy may be continued from the present leader.
    pub(super) fn note_checked(&mut self) {
        self.is_resumed = false;
        if let Some(copy) = &mut self.copy {
            copy.is_checked = true;
            copy.leader_epoch = self.source.leader_epoch;
        }
    }

    /// Whether the first copy hasn't got anything yet. It then begins wherever Kafka does, without a gap.
    pub(super) fn is_unbegun(&self) -> bool {
        self.copied().is_empty() && !self.progress.has_reached_end
    }

    /// Whether the copy has to be opened for writing.
    pub(super) fn has_work(&self, prunes: bool) -> bool {
        let is_prunable = |copy: &CopyState| {
            let first = copy.lost_start.as_ref().unwrap_or(&copy.offsets).start;
            first.max(copy.pruned_to) < self.log_start()
        };
        self.copied().end < self.missing().end
            || (prunes && self.copy.as_ref().is_some_and(is_prunable))
    }

    /// When Kafka may purge a delete marker that it gets at `time_us`, at the earliest. `None` if it never does.
    fn purge_time(&self, time_us: u64) -> Option<u64> {
        let LogSettings { compact, retain_deletes, .. } = self.entry.settings;
        if !compact {
            return None;
        }
        let micros = retain_deletes?.as_micros();
        Some(time_us.saturating_add(micros.try_into().unwrap_or(u64::MAX)))
    }

    /// Notes that the copy has every delete marker that Kafka got before `time_us` for one of the copy's keys.
    pub(super) fn note_complete(&mut self, time_us: u64) {
        self.progress.complete_us = time_us;
        self.progress.expires_us = self.purge_time(time_us);
    }

    /// Notes that the copy has reached the end that Kafka has reported.
    pub(super) fn note_end(&mut self) {
        let fresh_us = if self.is_fresh { self.progress.complete_us } else { 0 };
        self.note_complete(self.source_us.max(fresh_us));
        self.progress.has_reached_end = true;
    }

    /// Whether Kafka may have purged delete markers that the copy lacks. Kafka doesn't tell which ones it has purged.
    pub(super) fn is_late(&self, now_us: u64) -> bool {
        let times = [self.progress.expires_us, self.purge_time(self.progress.complete_us)];
        times.into_iter().flatten().any(|time_us| time_us < now_us)
    }

    /// Fails if Kafka ends before the copy does.
    pub(super) fn check_end(&self) -> Result<(), BackupError> {
        let beyond = Offset(self.source.high_watermark)..self.copied().end;
        if beyond.is_empty() { Ok(()) } else { Err(mismatch::shorter(&self.entry.name, &beyond)) }
    }

    /// The error if Kafka has removed something that the copy needs.
    ///
    /// A copy that `is_resumed` fails as soon as it is late. One that this run has kept current fails only if it then
    /// meets offsets that compaction has removed, so that `--follow` works with any `delete.retention.ms`.
    pub(super) fn find_loss(&self, now_us: u64) -> Option<BackupError> {
        let name = &self.entry.name;
        let lost = self.copied().end..self.log_start();
        if !lost.is_empty() && !self.is_unbegun() {
            let is_compacted = self.entry.settings.compact;
            return Some(KafkaCopyError::Gap { log: name.clone(), lost, is_compacted }.into());
        }
        let may_lack_markers = !self.copied().is_empty() && self.n_missing() > 0;
        if self.is_resumed && may_lack_markers && self.is_late(now_us) {
            let offsets = self.missing();
            return Some(KafkaCopyError::MissedDeletes { log: name.clone(), offsets }.into());
        }
        None
    }

    /// The error if the copy has lost its oldest segments. No pass can add those, but each copies the new records.
    pub(super) fn find_lost_start(&self, backup: &Path) -> Option<BackupError> {
        let lost = self.copy.as_ref()?.lost_start.clone()?;
        let in_kafka = lost.start.max(self.log_start())..lost.end;
        let (offsets, loss) = if in_kafka.is_empty() {
            (lost, LossCause::Start)
        } else {
            (in_kafka, LossCause::StartInSource)
        };
        let log = self.entry.name.clone();
        Some(BackupError::LacksRecords { log, offsets, loss, backup: backup.to_owned() })
    }

    /// Ends the work on this partition for this pass.
    pub(super) fn fail(&mut self, failure: BackupError) {
        self.failure.get_or_insert(failure);
        self.is_due = false;
    }

    /// Lets the pass continue after a failure of the backup's files that concerns only this log.
    pub(super) fn tolerate<T>(
        &mut self,
        result: Result<T, BackupError>,
    ) -> Result<Option<T>, BackupError> {
        match result {
            Err(failure) if failure.is_of_one_log() => {
                self.fail(failure);
                Ok(None)
            }
            other => other.map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A compacted partition that keeps delete markers for 100 µs. Its copy has reached the end 10 at the time 1,000.
    fn compacted() -> CopiedPartition {
        let mut entry = LogEntry::default();
        entry.settings.compact = true;
        entry.settings.retain_deletes = Some(Duration::from_micros(100));
        let mut partition =
            CopiedPartition::new(PartitionId { topic: "a".to_owned(), partition: 0 }, None, entry);
        partition.copy = Some(CopyState { offsets: Offset(0)..Offset(10), ..CopyState::default() });
        partition.source =
            PartitionBounds { last_stable: 20, high_watermark: 20, ..PartitionBounds::default() };
        partition.source_us = 1_000;
        partition.note_end();
        partition
    }

    #[test]
    fn a_compacted_partition_with_new_records_is_a_gap_after_its_delete_retention() {
        let mut partition = compacted();
        assert!(partition.find_loss(1_100).is_none());
        assert_eq!(partition.find_loss(1_101).unwrap().code(), "backup_gap");
        partition.source.last_stable = 10;
        assert!(partition.find_loss(9_000).is_none());
    }

    #[test]
    fn a_copy_is_compared_again_with_each_new_leader() {
        let mut partition = compacted();
        for epoch in [3, 4] {
            partition.source.leader_epoch = epoch;
            assert!(!partition.is_checked());
            partition.note_checked();
            assert!(partition.is_checked());
        }
    }

    #[test]
    fn a_new_leader_does_not_make_a_current_copy_a_gap() {
        let mut partition = compacted();
        partition.note_checked();
        partition.source.leader_epoch += 1;
        assert!(partition.is_late(9_000) && partition.find_loss(9_000).is_none());
    }

    #[test]
    fn the_shorter_of_the_old_and_the_new_delete_retention_counts() {
        let mut partition = compacted();
        partition.entry.settings.retain_deletes = Some(Duration::from_secs(1));
        assert!(partition.is_late(1_101));
        partition.entry.settings.retain_deletes = Some(Duration::from_micros(10));
        assert!(partition.is_late(1_011) && !partition.is_late(1_010));
    }

    #[test]
    fn an_empty_copy_has_a_gap_only_if_it_has_reached_an_end_before() {
        let mut partition = compacted();
        partition.copy = Some(CopyState::default());
        partition.source.log_start = 5;
        assert!(partition.find_loss(1_000).is_some());
        partition.progress.has_reached_end = false;
        assert!(partition.find_loss(1_000).is_none());
    }
}
