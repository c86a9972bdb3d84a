//! `topics restore --append-from`: the topics that producers have created again, and where their records go.

use super::RestoreArgs;
use super::directory::SourceDir;
use super::hints::explain_source;
use crate::cli::commands::restore::source::Choice;
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::{CatalogReader, LogError, LogName, Successor};
use crate::records::partitioner::{KeyCheck, Router};

/// The directory with the newer records.
pub(super) struct Newer {
    pub(super) dir: SourceDir,
    pub(super) topics: Vec<NewerTopic>,
}

pub(super) struct NewerTopic {
    pub(super) logs: Vec<SourceLog>,
    pub(super) placement: Placement,
}

/// Where the records of a newer topic go.
pub(super) struct Placement {
    /// Describes the restored topic, under the name that it has in the backup.
    pub(super) router: Router,
    keeps_partitions: bool,
}

impl Newer {
    /// Finds those of the restored topics that the directory has. `None` without `--append-from`.
    pub(super) fn open(
        args: &RestoreArgs,
        backup: &SourceDir,
        restored: &[SourceLog],
        context: &Context,
    ) -> Result<Option<Newer>, Failure> {
        let Some(path) = &args.append_from else { return Ok(None) };
        let root = home::directory(path);
        let catalog = CatalogReader::open(&root).and_then(|reader| reader.load());
        let catalog = catalog.map_err(|error| explain_source(error.into(), &root))?;

        let mut names = args.topics.clone();
        names.retain(|name| catalog.topic(name).is_ok());
        if names.is_empty() {
            // Examining the topics then reports that they are missing.
            names.clone_from(&args.topics);
        }
        let choice =
            Choice { topics: &names, ids: &[], includes_deleted: false, accepts_loss: false };
        let dir = SourceDir::open(path, &choice, context)?;

        let mut topics = Vec::new();
        for name in &names {
            let old = Vec::from_iter(restored.iter().filter(|log| is_of(name, log)));
            let logs = dir.examine(std::slice::from_ref(name), &Alterations::default())?;
            if logs[0].entry.id == old[0].entry.id {
                let message = format!("--append-from and --from have the same copy of {name}");
                let hint = "choose the older copy with --id, or leave out --append-from";
                return Err(Failure::usage(message).hint(hint));
            }
            let placement = Placement::choose(args, backup, &old, logs.len())?;
            topics.push(NewerTopic { logs, placement });
        }
        Ok(Some(Newer { dir, topics }))
    }

    pub(super) fn stored_bytes(&self) -> u64 {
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
    pub(super) fn choose(
        args: &RestoreArgs,
        backup: &SourceDir,
        old: &[&SourceLog],
        n_newer: usize,
    ) -> Result<Placement, Failure> {
        let topic = old[0].entry.name.topic_name();
        let router = Router::new(&topic, old.len(), args.partitioner.unwrap_or_default())
            .map_err(LogError::from)?;
        let keeps_partitions = args.keep_partitions || n_newer == old.len() || n_newer == 0;
        if !keeps_partitions && args.partitioner.is_none() {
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
    pub(super) fn place(&self, partition: u32, key: Option<&[u8]>) -> Result<u32, Failure> {
        let Router { n_partitions, partitioner, .. } = self.router;
        match key {
            _ if self.keeps_partitions => {
                let checked = self.router.check_exists(partition).map_err(LogError::from);
                checked
                    .map_err(|error| Failure::from(error).hint("leave out --keep-partitions"))?;
                Ok(partition)
            }
            Some(key) => Ok(partitioner.partition_of(key, n_partitions)),
            None => Ok(partition % n_partitions),
        }
    }
}

/// Whether the backup has this log in this topic.
pub(super) fn is_of(topic: &LogName, log: &SourceLog) -> bool {
    log.entry.name.topic() == topic.as_str()
}

/// Fails if the newest keys of the restored topic fit only another partitioner.
fn check_partitioner(
    router: &Router,
    backup: &SourceDir,
    old: &[&SourceLog],
) -> Result<(), Failure> {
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
    let warning = check.finish().map_err(|error| {
        let hint = "name the partitioner of the topic's producers with --partitioner";
        Failure::from(LogError::from(error)).hint(hint)
    })?;
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    Ok(())
}
