//! Finds a backup's records among those of a newer topic, where an earlier restore has put them at other offsets.
//!
//! A record is recognized by its tag, which covers its time and its content. The earlier restore has raised the times
//! that were older than the record before its gap, so such records are recognized by their content alone.

use std::collections::{HashMap, HashSet};

use super::directory::SourceDir;
use super::error::RestoreError;
use crate::log::copies::restore::live::records;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{Offset, RecordRef};

/// The most hashes that are sampled, which take about 36 MiB. Each record has two.
const MAX_SAMPLED: usize = 3 << 20;

/// Fewer empty offsets between two records of the same time are the work of compaction, rather than a gap.
const MIN_GAP: u64 = 1000;

/// Checks the records of one newer topic.
#[derive(Default)]
pub(super) struct Doubles {
    /// `None` until the first newer record, so that the backup isn't read in vain.
    known: Option<Sample>,
    /// The last record of each of the newer topic's partitions.
    previous: HashMap<u32, Previous>,
}

struct Previous {
    offset: Offset,
    timestamp_us: Option<u64>,
    may_be_raised: bool,
}

/// The hashes of a backup's records: all of them if they fit, and otherwise an even sample.
#[derive(Default)]
struct Sample {
    /// The hashes that have none of the bits of `mask`.
    sampled: HashSet<u64>,
    mask: u64,
    /// The hashes of each partition's last record, which retention removes last.
    newest: HashSet<u64>,
}

impl Doubles {
    /// Fails if the backup's `logs` have this record of the newer topic, too.
    pub(super) fn admit(
        &mut self,
        backup: SourceDir<'_>,
        logs: &[SourceLog],
        partition: u32,
        record: &RecordRef<'_>,
    ) -> Result<(), RestoreError> {
        let RecordRef { offset, timestamp_us, .. } = *record;
        let may_be_raised = self.previous.get(&partition).is_some_and(|previous| {
            previous.timestamp_us == timestamp_us
                && (previous.may_be_raised || offset.since(previous.offset) > MIN_GAP)
        });
        self.previous.insert(partition, Previous { offset, timestamp_us, may_be_raised });

        let known = match &self.known {
            Some(known) => known,
            None => self.known.insert(Sample::read(backup, logs)?),
        };
        if known.has(if may_be_raised { content_hash(record) } else { record.tag() }) {
            return Err(RestoreError::RestoredBefore { topic: logs[0].entry.name.topic_name() });
        }
        Ok(())
    }
}

impl Sample {
    fn read(backup: SourceDir<'_>, logs: &[SourceLog]) -> Result<Sample, RestoreError> {
        let mut sample = Sample::default();
        for log in logs {
            let mut reader = backup.read(|dir| log.open(dir, None))?;
            let mut rest = log.offsets();
            let mut last = None;
            while !rest.is_empty() {
                let (head, frames) = reader.read(rest.clone()).map_err(|it| backup.failed(it))?;
                for (record, _) in records(&frames) {
                    let hashes = last.insert([record.tag(), content_hash(&record)]);
                    hashes.iter().for_each(|hash| sample.add(*hash, MAX_SAMPLED));
                }
                rest.start = head.end;
            }
            sample.newest.extend(last.into_iter().flatten());
        }
        Ok(sample)
    }

    fn add(&mut self, hash: u64, max_sampled: usize) {
        if hash & self.mask == 0 {
            self.sampled.insert(hash);
        }
        if self.sampled.len() > max_sampled {
            self.mask = (self.mask << 1) | 1;
            self.sampled.retain(|hash| hash & self.mask == 0);
        }
    }

    fn has(&self, hash: u64) -> bool {
        self.sampled.contains(&hash) || self.newest.contains(&hash)
    }
}

/// The tag that a record would have at a time which no record has.
fn content_hash(record: &RecordRef<'_>) -> u64 {
    RecordRef { timestamp_us: Some(u64::MAX), ..*record }.tag()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_sample_keeps_hashes_from_all_of_the_backup() {
        let mut sample = Sample::default();
        (0..1000).for_each(|hash| sample.add(hash, 100));
        let kept = Vec::from_iter((0..1000).filter(|hash| sample.has(*hash)));
        assert_eq!(kept, Vec::from_iter((0..1000).step_by(16)));
    }
}
