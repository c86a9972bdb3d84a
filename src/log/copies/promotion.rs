//! Promotes a copy: makes it the successor of its lost source, whose newest offsets it must not give out again.
//!
//! Invariants, also after a power cut
//! - The stored plan is the first change. It marks the directory as incomplete until the last one, so no version
//!   serves a directory in which only some logs have their gaps.
//! - Each step can be repeated, and follows the stored plan. So a log gets one gap.
//! - No cursor points beyond its log: all gaps are durable before the catalog is written.

use std::ops::Range;
use std::path::PathBuf;

use super::backup::kept_ids::KeptIds;
use super::backup::promotion_plan::{PlannedLog, PromotionPlan, has_promoted_file, promoted_path};
use super::gap_rule::Gaps;
use super::restore::chunk::MAX_END;
use crate::log::catalog::{Catalog, Cursor, LogEntry};
use crate::log::checking::quarantine::Quarantine;
use crate::log::directory::catalog_reader::{CatalogReader, existing_dir};
use crate::log::directory::reader::LogReader;
use crate::log::log::Log;
use crate::log::system::dir::BACKUP_ID_FILE;
use crate::log::system::fs::DirLock;
use crate::log::types::{LogConfig, LogError, LogId, LogName, Offset};

/// A log that lacks segments, with the offsets that are missing.
#[derive(Debug)]
pub(crate) struct LogLoss {
    pub(crate) log: LogEntry,
    pub(crate) offsets: Vec<Range<Offset>>,
}

/// A plan, and what the copy has lost since it was made.
#[derive(Debug, Default)]
pub(crate) struct PromotionSurvey {
    pub(crate) plan: PromotionPlan,
    pub(crate) lost: Vec<LogLoss>,
}

/// A log that ends among its deleted offsets continues after them.
fn end_of(entry: &LogEntry, log: &LogReader) -> Offset {
    log.append_offset().max(entry.deleted_to)
}

/// What a log's inventory lists as lost, together with `lost_end`. Any other damage is an error.
fn find_loss(
    entry: &LogEntry,
    log: &LogReader,
    lost_end: Option<Range<Offset>>,
) -> Result<Option<LogLoss>, LogError> {
    let offsets = log.inventory()?.lost_offsets(lost_end)?;
    Ok((!offsets.is_empty()).then(|| LogLoss { log: entry.clone(), offsets }))
}

impl CatalogReader {
    /// Plans a promotion, and changes nothing. Without the directory's `lock`, this also works while a backup writes.
    pub(crate) fn survey(
        &self,
        gaps: &Gaps,
        lock: Option<&DirLock>,
    ) -> Result<PromotionSurvey, LogError> {
        let is_backup = self.is_backup();
        let mut survey = PromotionSurvey::default();
        for entry in self.load()?.logs() {
            let log = match self.read_under(entry, lock) {
                // The backup has pruned the log meanwhile.
                Err(_) if self.load()?.find(&entry.name, Some(entry.id)).is_err() => continue,
                read => read?,
            };
            let copied_to = end_of(entry, &log);

            // A backup stores no cursor beyond the end of its log, but a server may.
            let read_to = entry.cursors().map(|cursor| cursor.offset).max().unwrap_or_default();
            let before_cursor = (is_backup && read_to > copied_to).then_some(copied_to..read_to);
            // The offsets before such a cursor were given out, so the gap covers them, too.
            let given_to = if before_cursor.is_some() { read_to } else { copied_to };
            survey.lost.extend(find_loss(entry, &log, before_cursor)?);

            let n_skipped = gaps.n_offsets_after(&entry.name);
            if n_skipped > MAX_END.since(given_to) {
                return Err(LogError::NoOffsetsLeft { next: given_to });
            }
            survey.plan.logs.push(PlannedLog {
                name: entry.name.clone(),
                id: entry.id,
                copied_to,
                next_offset: given_to.plus(n_skipped),
            });
        }
        Ok(survey)
    }

    /// Stores a plan, after which the promotion has to be finished.
    pub(crate) fn begin_promotion(
        &self,
        plan: &PromotionPlan,
        lock: &DirLock,
    ) -> Result<(), LogError> {
        // There is no way back once the plan is stored, so each log has to prove now that it can be written. And a
        // killed backup, or another tool, may have left the records unsynced on which the plan counts.
        for entry in self.load()?.logs() {
            if entry.name.is_default() {
                let log = self.read_under(entry, Some(lock))?;
                log.sync_before(log.append_offset())?;
            } else {
                let log = self.open_intact(entry)?;
                log.close()?;
                log.sync_all_files()?;
            }
        }
        self.file.make_durable()?;

        let root = &self.file.folder.root;
        plan.save(root, &root.incomplete_path())
    }

    /// Carries out the stored plan, or the rest of it. Returns the directory's lock.
    pub(crate) fn finish_promotion(
        &self,
        plan: &PromotionPlan,
        mut lock: DirLock,
        now_us: u64,
    ) -> Result<DirLock, LogError> {
        let folder = &self.file.folder;
        // A killed run may have stored the plan without syncing its name.
        folder.root.sync()?;

        if !has_promoted_file(folder) {
            self.settle_backup()?;
            // The default log takes that lock itself. Meanwhile, the stored plan keeps servers and backups out.
            drop(lock);
            self.append_gaps(plan)?;
            lock = self.lock()?;
            self.file.update(|catalog| hand_over(catalog, plan, now_us))?;
            folder.root.remove_if_there(&folder.root.path.join(BACKUP_ID_FILE))?;
            folder.root.sync()?;
        }

        // A rename from one folder to another might not be atomic, so the plan is written again.
        plan.save(&folder.dir, &promoted_path(folder))?;
        folder.root.mark_complete()?;
        Ok(lock)
    }

    fn append_gaps(&self, plan: &PromotionPlan) -> Result<(), LogError> {
        let catalog = self.load()?;
        for planned in plan.logs.iter().filter(|log| log.n_skipped() > 0) {
            // Somebody may have deleted the topic since an earlier run.
            let Ok(entry) = catalog.find(&planned.name, Some(planned.id)) else { continue };
            let log = self.open_intact(entry)?;
            log.keep_bounds();
            log.skip_to(planned.next_offset)?;
            log.close()?;
            // A killed run may have added the gap without syncing its name.
            log.dir().sync()?;
        }
        Ok(())
    }

    fn open_intact(&self, entry: &LogEntry) -> Result<Log, LogError> {
        let dir = existing_dir(&self.file.folder, entry)?;
        let config = entry.settings.apply_to(&LogConfig::default());
        let log = Log::open_listed(dir.fs, &dir.path, config, Some((&self.file, entry)))?;
        log.refusal().map_or(Ok(log), Err)
    }

    /// Finds the logs of a stored plan that lack segments by now. Any other damage is an error.
    pub(crate) fn find_lost_since(
        &self,
        plan: &PromotionPlan,
        lock: Option<&DirLock>,
    ) -> Result<Vec<LogLoss>, LogError> {
        let catalog = self.load()?;
        let mut lost = Vec::new();
        for planned in &plan.logs {
            let Ok(entry) = catalog.find(&planned.name, Some(planned.id)) else { continue };
            let log = self.read_under(entry, lock)?;
            lost.extend(find_loss(entry, &log, self.lost_end(planned, entry, &log))?);
        }
        Ok(lost)
    }

    /// Saves the plan's end in each log that falls short of it, so that a repair restores that end.
    pub(crate) fn save_lost_ends(
        &self,
        plan: &PromotionPlan,
        lock: &DirLock,
    ) -> Result<(), LogError> {
        let catalog = self.load()?;
        for planned in &plan.logs {
            let Ok(entry) = catalog.find(&planned.name, Some(planned.id)) else { continue };
            let log = self.read_under(entry, Some(lock))?;
            if let Some(lost) = self.lost_end(planned, entry, &log) {
                log.save_end(lost.end)?;
            }
        }
        Ok(())
    }

    /// The offsets by which a log falls short of the plan. After a killed backup, its own saved end may be outdated.
    fn lost_end(
        &self,
        planned: &PlannedLog,
        entry: &LogEntry,
        log: &LogReader,
    ) -> Option<Range<Offset>> {
        let has_gaps = has_promoted_file(&self.file.folder);
        let planned_end = if has_gaps { planned.next_offset } else { planned.copied_to };
        Some(end_of(entry, log)..planned_end).filter(|lost| !lost.is_empty())
    }

    /// Finds a log that has grown, or was created or deleted, since a promotion has finished.
    pub(crate) fn find_changed_since(
        &self,
        plan: &PromotionPlan,
        lock: Option<&DirLock>,
    ) -> Result<Option<LogName>, LogError> {
        let catalog = self.load()?;
        for planned in &plan.logs {
            let Ok(entry) = catalog.find(&planned.name, Some(planned.id)) else {
                return Ok(Some(planned.name.clone()));
            };
            if end_of(entry, &self.read_under(entry, lock)?) > planned.next_offset {
                return Ok(Some(planned.name.clone()));
            }
        }
        let is_new = |log: &&LogEntry| {
            plan.logs.binary_search_by(|planned| planned.name.cmp(&log.name)).is_err()
        };
        Ok(catalog.logs().find(is_new).map(|log| log.name.clone()))
    }

    /// Moves the folders that the catalog doesn't list to a new quarantine, since a node would remove them. Returns
    /// that quarantine, if there were any. The caller holds the directory's lock.
    pub(crate) fn quarantine_unlisted(&self) -> Result<Option<PathBuf>, LogError> {
        let unlisted = self.unlisted()?;
        if unlisted.is_empty() {
            return Ok(None);
        }
        let folder = &self.file.folder;
        let quarantine = Quarantine::create(&folder.root, None)?;
        unlisted.iter().try_for_each(|path| quarantine.take(path))?;
        folder.dir.sync()?;
        Ok(Some(quarantine.into_path()))
    }
}

/// Changes the catalog as a restore would, and moves the cursors at the logs' ends past the gaps.
fn hand_over(catalog: &mut Catalog, plan: &PromotionPlan, now_us: u64) {
    let copied = catalog.clone();
    for planned in &plan.logs {
        let Ok(entry) = copied.find(&planned.name, Some(planned.id)) else { continue };
        for cursor in entry.cursors() {
            let is_at_end = cursor.offset >= planned.copied_to;
            let offset = if is_at_end { planned.next_offset } else { cursor.offset };
            // A copy's groups have no members, so their offsets could expire before the consumers are back.
            let updated_us = if cursor.is_group { now_us } else { cursor.updated_us };
            catalog.put_cursor(&entry.name, Cursor { offset, updated_us, ..cursor.clone() });
        }
    }

    // In a snapshot of a server's own directory, the ids still have their transactions, which that server ends.
    if !copied.has_own_transactional_ids() {
        KeptIds::of(&copied).renewed(now_us).put_into(catalog);
    }
    catalog.cluster_id = Some(LogId::random().0);
}
