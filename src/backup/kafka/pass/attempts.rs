//! Brings the copies of a pass up to Kafka's ends.
//!
//! That usually takes one attempt. A partition needs another one if it has got a new leader meanwhile, if Kafka's
//! retention has moved its start, or if Kafka's compaction has removed records whose successors lie beyond the end that
//! the attempt has copied to.

use super::super::partition::{CopyState, Partition};
use super::super::{check, transfer};
use super::KafkaPass;
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::error::StableCode;
use crate::log::copies::backup::kafka_source::Progress;
use crate::log::{Catalog, LogEntry, Offset};
use crate::text::time::now_us;

/// A pass ends after this many attempts that finish no partition, even if Kafka's compaction keeps up with the
/// producers. The other attempts don't count: in a large cluster, retention moves the start of many partitions while
/// they wait.
const MAX_FRUITLESS_ATTEMPTS: usize = 5;

fn due(partitions: &mut [Partition]) -> Vec<&mut Partition> {
    partitions.iter_mut().filter(|partition| partition.is_due).collect()
}

/// Calls `attempt` with its number until no partition is due. If that doesn't happen, the remaining ones fail.
fn repeat(
    partitions: &mut [Partition],
    mut attempt: impl FnMut(usize, &mut [Partition]) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    let mut n_fruitless = 0;
    for number in 0.. {
        let n_due = due(partitions).len();
        if n_due == 0 || n_fruitless == MAX_FRUITLESS_ATTEMPTS {
            break;
        }
        attempt(number, partitions)?;
        n_fruitless += usize::from(due(partitions).len() == n_due);
    }
    for partition in due(partitions) {
        let log = partition.entry.name.clone();
        partition.fail(KafkaCopyError::Behind { log }.into());
    }
    Ok(())
}

impl KafkaPass<'_> {
    /// Copies the partitions, and syncs them. Returns an error only for a failure that concerns all logs.
    pub(super) fn copy_partitions(
        &mut self,
        partitions: &mut [Partition],
        catalog: &Catalog,
        is_first: bool,
    ) -> Result<(), BackupError> {
        let session = self.session;
        self.read_bounds(due(partitions))?;
        self.create(
            partitions.iter_mut().filter(|it| catalog.get(&it.entry.name).is_err()).collect(),
        )?;
        self.check(due(partitions))?;

        if is_first {
            let n_missing =
                due(partitions).iter().map(|it| it.n_missing()).fold(0, u64::saturating_add);
            session.observer.begin_progress(n_missing);
        }
        let copied = repeat(partitions, |attempt, partitions| {
            if attempt > 0 {
                self.read_bounds(due(partitions))?;
                self.check(due(partitions))?;
            }
            self.copy_once(due(partitions))
        });
        session.observer.end_progress();
        copied?;

        let is_behind = |failure: &BackupError| failure.code() == StableCode::IncompleteCopy;
        let behind = partitions.iter().filter(|it| it.failure.as_ref().is_some_and(is_behind));
        self.unfinished.add(&session, behind.map(|it| it.entry.name.clone()).collect())
    }

    /// Compares with Kafka the copies that haven't been compared with their partitions' present leaders.
    fn check(&self, mut partitions: Vec<&mut Partition>) -> Result<(), BackupError> {
        let session = self.session;
        partitions.retain(|partition| !partition.is_checked());
        self.lanes.run(partitions, |client, batch| check::check_all(&session, client, batch))
    }

    fn read_bounds(&self, partitions: Vec<&mut Partition>) -> Result<(), BackupError> {
        if partitions.is_empty() {
            return Ok(());
        }
        let requested_us = now_us();
        let ids = Vec::from_iter(partitions.iter().map(|partition| partition.id.clone()));
        let bounds = self.lanes.client().offsets(&ids)?;
        for (partition, bounds) in partitions.into_iter().zip(bounds) {
            partition.failure = None;
            partition.source_us = requested_us;
            match bounds {
                Ok(bounds) => partition.source = bounds,
                Err(error) => partition.fail(error.into()),
            }
        }
        Ok(())
    }

    /// Creates empty logs at Kafka's log start offsets. A partition whose bounds aren't known gets one, too, so that
    /// its topic has no hole.
    fn create(&mut self, partitions: Vec<&mut Partition>) -> Result<(), BackupError> {
        if partitions.is_empty() {
            return Ok(());
        }
        let mut logs: Vec<(LogEntry, Offset)> = Vec::new();
        for partition in partitions {
            partition.progress = Progress { max_end: partition.log_start(), ..Progress::default() };
            self.saved.logs.insert(partition.entry.id, partition.progress);
            logs.push((partition.entry.clone(), partition.log_start()));
        }
        self.save()?;
        self.session.own(self.session.backup.create_all(&logs))
    }

    fn copy_once(&mut self, partitions: Vec<&mut Partition>) -> Result<(), BackupError> {
        let session = self.session;
        let mut busy = Vec::new();
        for partition in self.admit(partitions)? {
            partition.progress.max_end = partition.missing().end;
            if !partition.has_work(session.options.prunes) {
                partition.note_end();
                continue;
            }
            if partition.copied().is_empty() {
                partition.is_fresh = true;
                partition.note_complete(partition.source_us);
            }
            self.saved.logs.insert(partition.entry.id, partition.progress);
            partition.is_written = true;
            busy.push(partition);
        }
        if busy.is_empty() {
            return Ok(());
        }
        let begun = busy.iter().filter(|it| it.entry.settings.compact && it.copied().is_empty());
        self.unfinished.add(&session, begun.map(|it| it.entry.name.clone()).collect())?;
        self.save()?;
        self.lanes.run(busy, |client, batch| transfer::transfer_all(&session, client, batch))
    }

    /// Returns the partitions whose copies can be continued from Kafka's bounds, and fails the others.
    fn admit<'p>(
        &mut self,
        partitions: Vec<&'p mut Partition>,
    ) -> Result<Vec<&'p mut Partition>, BackupError> {
        let mut admitted = Vec::new();
        let mut stale = Vec::new();
        for partition in partitions {
            partition.is_due = false;
            let is_stale = self.is_stale(partition);
            match partition.tolerate(is_stale)? {
                Some(true) => stale.push(partition),
                Some(false) => admitted.push(partition),
                None => {}
            }
        }
        for of_topic in stale.chunk_by_mut(|one, next| one.id.topic == next.id.topic) {
            self.discard(of_topic)?;
        }
        admitted.extend(stale);
        admitted.iter_mut().for_each(|partition| partition.note_checked());
        Ok(admitted)
    }

    /// Whether the copy may have keys whose delete markers it would never get. Fails unless that loss is accepted.
    fn is_stale(&self, partition: &Partition) -> Result<bool, BackupError> {
        partition.check_end()?;
        let Some(loss) = partition.find_loss(now_us()) else { return Ok(false) };
        if !self.session.options.accepts_loss {
            return Err(loss);
        }
        Ok(partition.entry.settings.compact || partition.progress.expires_us.is_some())
    }

    /// Replaces the stale copies of one topic's partitions with empty logs.
    fn discard(&mut self, partitions: &mut [&mut Partition]) -> Result<(), BackupError> {
        self.unfinished.discard(&self.session, partitions)?;
        for partition in partitions.iter_mut() {
            let start = partition.log_start();
            partition.copy = Some(CopyState { offsets: start..start, ..CopyState::default() });
            tracing::warn!(
                "the copy of {} may have missed deletes, so the partition is copied again",
                partition.entry.name
            );
        }
        self.create(partitions.iter_mut().map(|partition| &mut **partition).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::kafka::PartitionId;

    #[test]
    fn attempts_go_on_while_they_finish_partitions_and_then_the_rest_fails() {
        let new = |partition: u32| {
            let id = PartitionId { topic: "a".to_owned(), partition };
            Partition::new(id, None, LogEntry::default())
        };
        let mut partitions = Vec::from_iter((0..21).map(new));
        let repeated = repeat(&mut partitions, |attempt, partitions| {
            partitions[attempt.min(19)].is_due = false;
            Ok(())
        });
        assert!(repeated.is_ok());
        assert!(partitions[..20].iter().all(|it| !it.is_due && it.failure.is_none()));
        assert_eq!(partitions[20].failure.as_ref().unwrap().code(), StableCode::IncompleteCopy);
    }
}
