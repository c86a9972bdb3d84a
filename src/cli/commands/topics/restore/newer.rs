//! `topics restore --append-from`: the topics that producers have created again, and where their records go.

use super::RestoreArgs;
use super::directory::SourceDir;
use super::hints::explain_source;
use crate::cli::commands::restore::source::Choice;
use crate::cli::parsing::settings::home;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::{CatalogError, CatalogReader, LogError, LogName};
use crate::records::partitioner::{KeyCheck, Router};

/// The directory with the newer records.
pub(super) struct Newer {
    pub(super) dir: SourceDir,
    pub(super) topics: Vec<NewerTopic>,
}

pub(super) struct NewerTopic {
    pub(super) logs: Vec<SourceLog>,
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
            let router = Router::new(name, old.len(), args.partitioner.unwrap_or_default())
                .map_err(LogError::from)?;
            let keeps_partitions = args.keep_partitions || logs.len() == old.len();
            if !keeps_partitions && args.partitioner.is_none() {
                check_partitioner(&router, backup, &old)?;
            }
            topics.push(NewerTopic { logs, router, keeps_partitions });
        }
        Ok(Some(Newer { dir, topics }))
    }

    pub(super) fn stored_bytes(&self) -> u64 {
        self.topics.iter().flat_map(|topic| &topic.logs).map(|log| log.stored_bytes).sum()
    }
}

impl NewerTopic {
    /// Lets the newer records count towards the size limits of the restored logs. Keys are taken to spread evenly.
    pub(super) fn add_counts(&self, restored: &mut [SourceLog]) {
        let total = self.logs.iter().map(|log| log.restored.count).sum::<u64>();
        let share = total.div_ceil(self.router.n_partitions.into());
        let logs = restored.iter_mut().filter(|log| is_of(&self.router.topic, log));
        for (partition, log) in logs.enumerate() {
            let kept = self.logs.get(partition).map_or(0, |newer| newer.restored.count);
            log.restored.count += if self.keeps_partitions { kept } else { share };
        }
    }

    /// The restored partition for a record with this key, which the newer topic has in `partition`.
    pub(super) fn place(&self, partition: u32, key: Option<&[u8]>) -> Result<u32, CatalogError> {
        let Router { n_partitions, partitioner, .. } = self.router;
        match key {
            _ if self.keeps_partitions => self.router.check_exists(partition).map(|()| partition),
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
