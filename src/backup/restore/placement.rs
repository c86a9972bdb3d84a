//! Chooses the restored partition for each record of a topic that was created again.
//!
//! In a compacted topic, a value or a delete marker only counts in the partition that has the older values of its key.
//! Equal numbers of partitions don't prove that, since the newer topic may have been created smaller, and then grown.

use std::cell::Cell;
use std::collections::BTreeSet;

use super::directory::SourceDir;
use super::error::RestoreError;
use super::options::Options;
use crate::log::copies::restore::live::records;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{LogName, Offset};
use crate::records::partitioner::{KeyCheck, Partitioner, Router};

/// The number of different keys that identify a partitioner. It also limits the sampled partitions, and the keys
/// that are read from each.
const N_SAMPLED: usize = 16;

/// Where the records of a newer topic go.
pub(crate) struct Placement {
    /// Describes the restored topic, under the name that it has in the backup.
    pub(super) router: Router,
    rule: Rule,
    /// Whether a deletion could miss its key: the topic is compacted, and the user hasn't asked to keep the partitions.
    pub(super) guards_keys: bool,
    /// Whether a record was in another partition than the one that its key chooses.
    has_misplaced_key: Cell<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// Each record stays in its partition.
    Keep,
    /// The same, although the backup's keys fit the router's partitioner. A key that lies elsewhere is an error, or
    /// only worth a warning.
    Check { accepts_loss: bool },
    /// Keys choose the partitions.
    ByKey,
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
        let mut router = Router::new(&topic, old.len(), options.partitioner.unwrap_or_default())?;
        let may_move = !options.keeps_partitions && n_newer > 0;
        let guards_keys = may_move && old[0].restored.entry.settings.compact;

        let mut rule = Rule::Keep;
        if may_move && n_newer != old.len() {
            if options.partitioner.is_none() {
                check_partitioner(&router, backup, old)?;
            }
            rule = Rule::ByKey;
        } else if guards_keys && old.len() > 1 {
            let fitting = fitting_partitioners(backup, old)?;
            if options.partitioner.is_some_and(|named| fitting.contains(&named)) {
                rule = Rule::ByKey;
            } else if let Some(partitioner) = fitting.first() {
                router.partitioner = *partitioner;
                rule = Rule::Check { accepts_loss: options.accepts_loss };
            }
        }
        Ok(Placement { router, rule, guards_keys, has_misplaced_key: Cell::new(false) })
    }

    /// Lets the newer partitions count towards the size limits of the restored logs. Keys are taken to spread evenly.
    pub(super) fn add_counts(&self, counts: &[u64], restored: &mut [SourceLog]) {
        let share = counts.iter().sum::<u64>().div_ceil(self.router.n_partitions.into());
        let logs = restored.iter_mut().filter(|log| is_of(&self.router.topic, log));
        for (partition, log) in logs.enumerate() {
            let kept = counts.get(partition).copied().unwrap_or(0);
            log.restored.count += if self.rule == Rule::ByKey { share } else { kept };
        }
    }

    /// Whether a record has got another partition, because its key chooses that.
    pub(super) fn has_moved_key(&self) -> bool {
        self.rule == Rule::ByKey && self.has_misplaced_key.get()
    }

    /// The restored partition for a record with this key, which the newer topic has in `partition`.
    pub(super) fn place(&self, partition: u32, key: Option<&[u8]>) -> Result<u32, RestoreError> {
        let Router { n_partitions, partitioner, .. } = self.router;
        let of_key = || {
            key.map_or(partition % n_partitions, |key| partitioner.partition_of(key, n_partitions))
        };
        // librdkafka sends an empty key to a random partition.
        let is_misplaced = |chosen| chosen != partition && key.is_some_and(|key| !key.is_empty());
        match self.rule {
            Rule::Keep => self.router.check_exists(partition)?,
            Rule::Check { accepts_loss } => {
                if is_misplaced(of_key()) && !self.has_misplaced_key.replace(true) {
                    let topic = self.router.topic.clone();
                    let risk = RestoreError::MisplacedKey { topic, fits: partitioner };
                    if !accepts_loss {
                        return Err(risk);
                    }
                    tracing::warn!("{risk}");
                }
            }
            Rule::ByKey => {
                let chosen = of_key();
                debug_assert!(chosen < n_partitions, "the record would have no partition");
                self.has_misplaced_key.set(self.has_misplaced_key.get() || is_misplaced(chosen));
                return Ok(chosen);
            }
        }
        Ok(partition)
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

/// The partitioners that explain the place of every sampled key. There are none if the topic has too few keys.
fn fitting_partitioners(
    backup: SourceDir<'_>,
    old: &[&SourceLog],
) -> Result<Vec<Partitioner>, RestoreError> {
    let mut fitting = Vec::from(Partitioner::ALL);
    let mut n_keys = 0;
    let filled = (0..).zip(old).filter(|(_, log)| !log.offsets().is_empty());
    for (partition, log) in filled.take(N_SAMPLED) {
        let keys = newest_keys(backup, log)?;
        fitting.retain(|it| {
            keys.iter().all(|key| it.partition_of(key, old.len() as u32) == partition)
        });
        n_keys += keys.len();
    }
    Ok(if n_keys >= N_SAMPLED { fitting } else { Vec::new() })
}

/// Different keys from the end of a log. The sample reaches further back for as long as it has too few.
fn newest_keys(backup: SourceDir<'_>, log: &SourceLog) -> Result<BTreeSet<Vec<u8>>, RestoreError> {
    let mut reader = backup.read(|dir| log.open(dir, None))?;
    let mut keys = BTreeSet::new();
    let mut unread = log.offsets();
    let mut width = N_SAMPLED as u64;
    while keys.len() < N_SAMPLED && !unread.is_empty() {
        let mut window = Offset(unread.end.0.saturating_sub(width)).max(unread.start)..unread.end;
        unread.end = window.start;
        width = width.saturating_mul(2);
        while keys.len() < N_SAMPLED && !window.is_empty() {
            let (head, frames) =
                reader.chunk_in(window.clone()).map_err(|error| backup.failed(error))?;
            for key in records(&frames).filter_map(|(record, _)| record.key) {
                if keys.len() < N_SAMPLED && !key.is_empty() {
                    keys.insert(key.to_vec());
                }
            }
            window.start = head.end;
        }
    }
    Ok(keys)
}
