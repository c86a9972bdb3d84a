//! The topics that producers have created again, and where their records go.

use super::directory::SourceDir;
use super::error::RestoreError;
use super::options::Options;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{LogName, Successor};
use crate::records::partitioner::{KeyCheck, Router};

/// The directory with the newer records.
#[derive(Clone, Copy)]
pub(crate) struct Newer<'a> {
    pub(crate) dir: SourceDir<'a>,
    pub(crate) topics: &'a [NewerTopic],
}

pub(crate) struct NewerTopic {
    pub(crate) logs: Vec<SourceLog>,
    pub(crate) placement: Placement,
}

/// Where the records of a newer topic go.
pub(crate) struct Placement {
    /// Describes the restored topic, under the name that it has in the backup.
    pub(super) router: Router,
    keeps_partitions: bool,
}

impl Newer<'_> {
    pub(super) fn stored_bytes(self) -> u64 {
        self.topics.iter().flat_map(|topic| &topic.logs).map(|log| log.stored_bytes).sum()
    }
}

impl NewerTopic {
    pub(super) fn add_counts(&self, restored: &mut [SourceLog]) {
        let counts = Vec::from_iter(self.logs.iter().map(|log| log.restored.count));
        self.placement.add_counts(&counts, restored);
    }

    /// Adds the newer topic's cursors. A group that only it has could otherwise start behind the newer records.
    pub(super) fn add_cursors(&self, restored: &mut [SourceLog]) {
        let topic = &self.placement.router.topic;
        let mut logs = Vec::from_iter(restored.iter_mut().filter(|log| is_of(topic, log)));
        let successors = Vec::from_iter(logs.iter().map(|log| Successor {
            entry: log.restored.entry.clone(),
            offsets: log.restored.offsets.clone(),
            first_live: log.restored.offsets.end,
            keeps_offsets: false,
            holes_end: None,
        }));
        let newer = Vec::from_iter(self.logs.iter().map(|log| &log.entry));
        for (log, entry) in logs.iter_mut().zip(Successor::merge_cursors(&successors, &newer, &[]))
        {
            log.restored.entry = entry;
        }
    }
}

impl Placement {
    /// The placement of the records of `n_newer` partitions behind those of the `old` logs, which are one topic's.
    pub(crate) fn choose(
        options: &Options,
        backup: SourceDir<'_>,
        old: &[&SourceLog],
        n_newer: usize,
    ) -> Result<Placement, RestoreError> {
        let topic = old[0].entry.name.topic_name();
        let router = Router::new(&topic, old.len(), options.partitioner.unwrap_or_default())?;
        let keeps_partitions = options.keeps_partitions || n_newer == old.len() || n_newer == 0;
        if !keeps_partitions && options.partitioner.is_none() {
            check_partitioner(&router, backup, old)?;
        }
        Ok(Placement { router, keeps_partitions })
    }

    /// Lets the newer partitions count towards the size limits of the restored logs. Keys are taken to spread evenly.
    pub(super) fn add_counts(&self, counts: &[u64], restored: &mut [SourceLog]) {
        let share = counts.iter().sum::<u64>().div_ceil(self.router.n_partitions.into());
        let logs = restored.iter_mut().filter(|log| is_of(&self.router.topic, log));
        for (partition, log) in logs.enumerate() {
            let kept = counts.get(partition).copied().unwrap_or(0);
            log.restored.count += if self.keeps_partitions { kept } else { share };
        }
    }

    /// The restored partition for a record with this key, which the newer topic has in `partition`.
    pub(super) fn place(&self, partition: u32, key: Option<&[u8]>) -> Result<u32, RestoreError> {
        let Router { n_partitions, partitioner, .. } = self.router;
        match key {
            _ if self.keeps_partitions => {
                self.router.check_exists(partition)?;
                Ok(partition)
            }
            Some(key) => Ok(partitioner.partition_of(key, n_partitions)),
            None => Ok(partition % n_partitions),
        }
    }
}

/// Whether the backup has this log in this topic.
pub(crate) fn is_of(topic: &LogName, log: &SourceLog) -> bool {
    log.entry.name.topic() == topic.as_str()
}

/// Fails if the newest keys of the restored topic fit only another partitioner.
fn check_partitioner(
    router: &Router,
    backup: SourceDir<'_>,
    old: &[&SourceLog],
) -> Result<(), RestoreError> {
    let mut check = KeyCheck::new(router);
    for (partition, log) in (0..).zip(old) {
        if check.is_done() {
            break;
        }
        let reader = backup.read(|dir| dir.read(&log.entry))?;
        let offsets = check.offsets_to_read(reader.first_readable()..reader.stable_offset());
        let Some(offsets) = offsets else { continue };
        // The restore itself reports records that can't be read.
        for record in reader.records(offsets.start).into_iter().flatten().map_while(Result::ok) {
            check.note(partition, record.key.as_deref());
        }
    }
    if let Some(warning) = check.finish()? {
        tracing::warn!("{warning}");
    }
    Ok(())
}
