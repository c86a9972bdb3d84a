//! Handles the copies of topics that Kafka has deleted, or deleted and created again.
//!
//! Invariant: a log leaves the backup only with `--prune`, and only if all its records were copied from Kafka. After a
//! move, the directory has the only copy of everything that its server has added.

use std::collections::{BTreeMap, BTreeSet};

use super::notes::Notes;
use super::source::SourceTopic;
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::session::Session;
use crate::client::kafka::{KafkaClient, KafkaErrorKind};
use crate::log::copies::backup::kafka_source::KafkaSource;
use crate::log::{Catalog, LogEntry, LogName};

/// The logs of a backup at the start of a pass.
pub(super) struct OldLogs<'a> {
    pub(super) session: &'a Session<'a>,
    pub(super) catalog: &'a Catalog,
    pub(super) saved: &'a KafkaSource,
}

impl OldLogs<'_> {
    /// Fails if a server has created or appended to a selected log. The directory is then in use, and a pass would set
    /// the offsets of its groups and the settings of its topics back to Kafka's.
    pub(super) fn check_unused(&self) -> Result<(), BackupError> {
        let Session { options, stop, .. } = self.session;
        let logs = self.catalog.logs().filter(|log| !log.name.is_default());
        // The first changed log of each topic.
        let mut used = BTreeMap::new();
        for log in logs.filter(|log| options.selects(&log.name)) {
            stop.check()?;
            // A log that can't be opened fails on its own, when the pass checks it.
            if self.check_unchanged(log).is_err_and(|it| it.is_mismatch()) {
                used.entry(log.name.topic()).or_insert(&log.name);
            }
        }
        let Some((_, first)) = used.pop_first() else { return Ok(()) };
        let other_topics = used.into_keys().map(str::to_owned).collect();
        let backup = self.session.path.to_owned();
        Err(KafkaCopyError::Changed { log: first.clone(), other_topics, backup }.into())
    }

    /// Whether the directory has no mark, and logs that the run leaves out may have records of their own. A mark would
    /// keep its server from starting, and no run with `--final` could remove it.
    pub(super) fn is_in_production(&self) -> bool {
        let Session { backup, options, .. } = self.session;
        let logs = self.catalog.logs().filter(|log| !log.name.is_default());
        let mut others = logs.filter(|log| !options.selects(&log.name));
        backup.as_of().is_none()
            && (backup.has_default_records()
                || others.any(|log| self.check_unchanged(log).is_err()))
    }

    /// Fails if the backup has logs under the topic's name that aren't its copies. With `--prune`, the copies of an
    /// older topic are set aside instead.
    pub(super) fn make_way_for(
        &self,
        topic: &SourceTopic,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        let is_other = |log: &&LogEntry| log.id != topic.log_id(log.name.partition_number());
        let others = Vec::from_iter(self.catalog.logs_of_topic(&topic.name).filter(is_other));
        if others.is_empty() {
            return Ok(());
        }
        others.iter().try_for_each(|log| self.check_unchanged(log))?;
        if !self.session.options.prunes {
            return Err(KafkaCopyError::Recreated { topic: topic.name.clone() }.into());
        }
        let copies = Vec::from_iter(others.iter().copied().cloned());
        self.session.set_aside(&copies, "was deleted and created again")?;
        for log in others {
            let set_aside = Some(self.session.backup.path_of(log));
            outcome.logs.push(Copied { name: log.name.clone(), set_aside, ..Copied::default() });
        }
        Ok(())
    }

    /// With `--prune`, deletes the copies of the topics that Kafka has deleted. Otherwise there is a note about each.
    pub(super) fn prune<'n>(
        &self,
        client: &KafkaClient,
        listed: impl Iterator<Item = &'n LogName>,
        notes: &mut Notes,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        // After a mismatch, the source may not be what it seems, and these may be the only copies of the topics.
        let prunes = self.session.options.prunes && outcome.find_mismatch().is_none();
        for topic in self.deleted_topics(client, listed)? {
            let logs = Vec::from_iter(self.catalog.logs_of_topic(&topic));
            if !prunes || logs.iter().any(|log| self.check_unchanged(log).is_err()) {
                notes.of_topic(topic.as_str(), "deleted in Kafka, but kept in the backup");
                continue;
            }
            if let Some(doubt) = doubt_of_deletion(client, &topic)? {
                notes.of_topic(topic.as_str(), format!("not pruned, because {doubt}"));
                continue;
            }
            for log in logs {
                self.session.own(self.session.backup.prune_log(log))?;
                outcome.logs.push(Copied { name: log.name.clone(), ..Copied::default() });
            }
        }
        Ok(())
    }

    /// The selected topics of the backup that Kafka calls unknown. Its list isn't enough, since that lacks the topics
    /// that its ACL hides.
    fn deleted_topics<'n>(
        &self,
        client: &KafkaClient,
        listed: impl Iterator<Item = &'n LogName>,
    ) -> Result<Vec<LogName>, BackupError> {
        let copies = self.catalog.logs().filter(|log| self.saved.logs.contains_key(&log.id));
        let mut unlisted = BTreeSet::from_iter(copies.map(|log| log.name.topic_name()));
        unlisted.retain(|name| self.session.options.selects(name));
        for name in listed {
            unlisted.remove(name);
        }
        if unlisted.is_empty() {
            return Ok(Vec::new());
        }
        let names = Vec::from_iter(unlisted.iter().map(LogName::to_string));
        let topics = client.topics(&names)?.into_iter();
        let unknown = topics.filter(|it| {
            it.error.as_ref().is_some_and(|it| it.kind == KafkaErrorKind::UnknownTopic)
        });
        let unknown = BTreeSet::from_iter(unknown.map(|topic| topic.name));
        Ok(unlisted.into_iter().filter(|name| unknown.contains(name.as_str())).collect())
    }

    /// Fails unless all records of the log were copied from Kafka.
    fn check_unchanged(&self, log: &LogEntry) -> Result<(), BackupError> {
        let end = self.session.own(self.session.backup.open_log(log))?.offsets().end;
        match self.saved.logs.get(&log.id) {
            Some(progress) if end <= progress.max_end => Ok(()),
            _ => Err(KafkaCopyError::changed(&log.name, self.session.path).into()),
        }
    }
}

/// Asks for a topic once more, just before its copy is deleted, and returns the reason if it may exist. The request is
/// for its settings, because in proglog's metadata a topic that is being restored looks like a deleted one.
fn doubt_of_deletion(client: &KafkaClient, topic: &LogName) -> Result<Option<String>, BackupError> {
    Ok(match client.settings(&[topic.to_string()])?.pop() {
        Some(Err(error)) if error.kind == KafkaErrorKind::UnknownTopic => None,
        Some(Err(error)) => Some(error.message),
        _ => Some("the topic exists again".to_owned()),
    })
}
