//! Changes all logs of a topic with one write of the catalog, so that a crash leaves the topic whole or absent.
//!
//! The ids of new logs are marked as deleted before their directories are made, and the write that lists the logs drops
//! the marks. So after a crash, the next start removes the directories.

use super::LogSet;
use crate::log::catalog::{Change, LogEntry, TopicAction, TopicChange};
use crate::log::system::overlap::overlap_syncs;
use crate::log::types::{LogError, LogId, LogName, Offset};

impl LogSet {
    /// Changes a topic durably. Other processes may use the directory meanwhile, but none may write a log to delete.
    pub(crate) fn change_topic(&self, change: &TopicChange) -> Result<(), LogError> {
        // Locking creates the folder `logs/`, which a rejected change must not.
        self.plan(change)?;
        let changed = self.change_topic_locked(change).map(|plan| {
            if matches!(change.action, TopicAction::Delete) && self.notes_deletions() {
                self.note_deletions(&plan);
            }
        });
        changed.and(self.remove_deleted(&[]))
    }

    /// Holds the catalog's lock throughout, so that no other process takes the marks for those of deleted logs.
    fn change_topic_locked(&self, change: &TopicChange) -> Result<Vec<Change>, LogError> {
        let mut transaction = self.file().begin()?;
        let plan = transaction.catalog().plan(change, self.max_logs)?;
        let mut writer_locks = Vec::new();
        for change in &plan {
            if let Change::Delete { name, id } = change {
                writer_locks.push(self.exclude_writer(name, *id)?);
            }
        }
        self.execute(&plan, |change| transaction.commit(&change))?;
        Ok(plan)
    }

    /// The changes of logs that a change of a topic consists of now.
    pub(crate) fn plan(&self, change: &TopicChange) -> Result<Vec<Change>, LogError> {
        Ok(self.list()?.plan(change, self.max_logs)?)
    }

    /// Makes the directories that a plan needs, and commits it. Until this returns, the caller has to keep others from
    /// changing logs and from removing deleted ones. Then it removes the deleted logs itself, also after a failure.
    pub(crate) fn execute(
        &self,
        plan: &[Change],
        mut commit: impl FnMut(Change) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let mut new_logs = Vec::new();
        let mut marks = Vec::new();
        for change in plan {
            if let Change::Create { name, id, .. } = change {
                new_logs.push(((name, *id), Offset(0)));
                // Creating and deleting a log in one change leaves only its mark.
                marks.extend([change.clone(), Change::Delete { name: name.clone(), id: *id }]);
            } else if let Change::Stage(log) = change {
                new_logs.push(((&log.name, log.id), Offset(0)));
                // An earlier restore may still have the name, and a mark needs only the id.
                let name = LogName::new(&log.id.to_string())?;
                let unnamed = LogEntry::new(name.clone(), log.id, log.settings);
                marks.extend([
                    Change::Stage(Box::new(unnamed)),
                    Change::Delete { name, id: log.id },
                ]);
            }
        }
        if !new_logs.is_empty() {
            commit(Change::All(marks))?;
            self.create_directories(new_logs)?;
        }
        commit(Change::All(plan.to_vec()))
    }

    /// Creates the directories of empty logs that begin at these offsets, durably.
    pub(in crate::log) fn create_directories(
        &self,
        logs: Vec<((&LogName, LogId), Offset)>,
    ) -> Result<(), LogError> {
        overlap_syncs(&logs, |&(log, start)| self.create_directory(log, start))
    }
}
