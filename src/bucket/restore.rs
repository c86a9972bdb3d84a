//! Restores a directory from a bucket alone.
//!
//! 1. Choose a manifest. For a takeover, commit a copy of it, which fences the old writer. That fails if the old writer
//!    has committed since the choice, because its newest records would be dropped unnoticed. It also fails if objects
//!    are lost. Other restores notice those when they download them.
//! 2. Mark the directory as incomplete, and note the manifest in its catalog. A restore that was interrupted continues
//!    with that manifest, even if the bucket has a newer one by then.
//! 3. Append the packs of each log, and then the increments. A takeover leaves the packs in the bucket, unless their
//!    log is compacted.
//! 4. Write the outcomes, and then the catalog of the manifest's cut.
//! 5. Mark the directory as complete, and abort the transactions that the cut hasn't decided.
//!
//! The files are written on the caller's thread, which has nothing else to do. Only the downloads are tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;

use super::client::{Bucket, VersionedRoot};
use super::download::{self, IncrementPack};
use super::states;
use super::takeover::{Inventory, LostObject};
use crate::log::copies::backup::as_of::AsOf;
use crate::log::copies::backup::kept_ids::KeptIds;
use crate::log::copies::backup::{self, BackupDir};
use crate::log::copies::bucket::{BucketCopy, Committed, Manifest, ObjectKey, Save};
use crate::log::fs::FileSystem;
use crate::log::{
    BucketState, CatalogError, CatalogReader, Cursor, Eviction, Frames, LogChoice, LogEntry,
    LogError, LogId, LogName, ONLY_GAPS, ObjectId, Offset, StoredFeature,
};
use crate::text::time::now_us;

/// The packs of increments are collected up to this size, so that a log isn't opened for each increment.
const MAX_COLLECTED_BYTES: u64 = 128 << 20;

/// What is restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All logs, into an independent directory.
    All,
    /// One log or topic, into an independent directory.
    Only(LogChoice),
    /// Whole topics, into an independent directory.
    Topics(Vec<LogName>),
    /// All logs, for a server that continues the backup.
    TakeOver,
}

/// A restore whose manifest is chosen.
#[derive(Debug)]
pub(crate) struct Restore {
    bucket: Arc<Bucket>,
    scope: Scope,
    /// The root when the manifest was chosen.
    root: VersionedRoot,
    pub(crate) manifest: Manifest,
    /// The logs to restore, as they will be in the catalog.
    pub(crate) logs: Vec<LogEntry>,
    /// The other partitions of the topic, if only its partition 0 is restored.
    excluded: BTreeSet<LogName>,
    /// The objects that a takeover relies on, and the bucket lacks.
    pub(crate) lost: Vec<LostObject>,
    /// Whether a takeover may go on without the lost packs that it wouldn't download.
    pub(crate) accepts_loss: bool,
}

impl Restore {
    /// Chooses the newest manifest up to a time, or the one that an unfinished restore into `dir` has begun with.
    pub(crate) async fn prepare(
        bucket: Arc<Bucket>,
        scope: Scope,
        at_us: Option<u64>,
        dir: &Path,
    ) -> Result<Restore, LogError> {
        let begun =
            backup::is_incomplete(dir).then(|| CatalogReader::open(dir)?.load()).transpose()?;
        let begun = begun.and_then(|catalog| catalog.bucket.as_ref()?.attempts.first().copied());
        Restore::choose(bucket, scope, at_us, begun).await
    }

    /// Chooses the newest manifest up to a time. Without a time, the one that a restore has `begun` with goes first.
    pub(crate) async fn choose(
        bucket: Arc<Bucket>,
        scope: Scope,
        at_us: Option<u64>,
        begun: Option<ObjectId>,
    ) -> Result<Restore, LogError> {
        let mut root = download::root(&bucket).await?;
        let mut inventory = None;
        let mut purpose = states::Purpose::Reading;
        if scope == Scope::TakeOver {
            purpose = states::Purpose::TakeOver;
            // These checks may take seconds, in which the old writer may commit.
            bucket.pace_checks();
            bucket.check_conditions(root.root.current.id.cycle + 1).await?;
            inventory = Some(Inventory::list(&bucket, root.root.current.id.cycle).await?);
            root = download::root(&bucket).await?;
        }

        let chosen = states::choose(&bucket, &root.root, at_us, purpose).await?;
        let wanted = if at_us.is_some() { chosen } else { begun.unwrap_or(chosen) };
        let manifest = bucket.manifest(wanted).await?;
        let catalog = download::catalog(&bucket, &manifest)?;

        let is_selected = |log: &&LogEntry| match &scope {
            Scope::Only(only) => only.covers(&log.name),
            Scope::Topics(topics) => topics.contains(&log.name.topic_name()),
            Scope::All | Scope::TakeOver => true,
        };
        let restored = |log: &LogEntry| {
            restored_entry(log, &manifest.logs[&log.id].copy, scope == Scope::TakeOver)
        };
        let logs = Vec::from_iter(catalog.logs().filter(is_selected).map(restored));
        if let (Scope::Only(only), []) = (&scope, &logs[..]) {
            return Err(CatalogError::NoSuchLog { name: only.log.to_string() }.into());
        }
        let is_left_out = |log: &LogName| matches!(&scope, Scope::Only(only) if only.log.covers(log) && !only.covers(log));
        let excluded = catalog.logs().map(|log| log.name.clone()).filter(is_left_out).collect();

        let lost = match inventory {
            Some(inventory) => inventory.lost(&bucket, &manifest, &logs).await?,
            None => Vec::new(),
        };
        Ok(Restore { bucket, scope, root, manifest, logs, excluded, lost, accepts_loss: false })
    }

    /// The first lost object that keeps a takeover from beginning.
    pub(crate) fn obstacle(&self) -> Option<&LostObject> {
        self.lost.iter().find(|lost| !(self.accepts_loss && lost.is_evicted))
    }

    /// The records that the backup has of a log.
    pub(crate) fn copy_of(&self, log: &LogEntry) -> &BucketCopy {
        &self.manifest.logs[&log.id].copy
    }

    /// The offset at which a log's files begin.
    fn first_local(&self, log: &LogEntry) -> Offset {
        self.copy_of(log).start.max(log.eviction.end)
    }

    /// The number of offsets that are downloaded.
    pub(crate) fn n_records(&self) -> u64 {
        self.logs.iter().map(|log| self.copy_of(log).end.since(self.first_local(log))).sum()
    }

    /// The size of the objects with these logs' records. The increments may have those of other logs, too.
    pub(crate) fn object_bytes(&self) -> u64 {
        let copies = || self.logs.iter().map(|log| self.copy_of(log));
        let mut n_bytes: u64 =
            copies().flat_map(|copy| &copy.packs).map(|pack| pack.info.n_bytes).sum();
        if copies().any(|copy| copy.unpacked.is_some()) {
            n_bytes += self.manifest.increments.iter().map(|it| it.n_bytes).sum::<u64>();
        }
        n_bytes
    }

    /// The times of the bucket's states, the oldest first.
    pub(crate) fn state_times(&self) -> Vec<u64> {
        states::times(&self.root.root)
    }

    /// See [`states::last_with_more`].
    pub(crate) async fn later_state_of(
        &self,
        topic: &LogName,
        live: Option<LogId>,
    ) -> Result<Option<u64>, LogError> {
        // The server may have swept the manifests of the old root during the download.
        let root = download::root(&self.bucket).await?.root;
        states::last_with_more(&self.bucket, &root, &self.manifest, topic, live).await
    }

    /// Writes the directory, which has to be new or hold the same unfinished restore. `progress` gets the number of
    /// each run of offsets.
    pub(crate) async fn run(
        &self,
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        compresses: bool,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<(), LogError> {
        if let Some(lost) = self.obstacle() {
            return Err(self.bucket.missing(lost.key));
        }

        let default = self.logs.iter().find(|log| log.name.is_default());
        let first_offset = default.map_or(Offset(0), |log| self.first_local(log));
        let mut target = BackupDir::open_on(fs, dir, first_offset)?;
        target.compresses = compresses;
        let is_resumed = self.check_target(&target, first_offset, dir)?;

        let takes_over = self.scope == Scope::TakeOver;
        let confirmed = if takes_over { Some(self.take_over(is_resumed).await?) } else { None };
        target.put_bucket(self.mark(confirmed.unwrap_or(self.manifest.id)))?;
        let catalog = download::catalog(&self.bucket, &self.manifest)?;
        if let Some(baselines) = &catalog.baselines {
            target.add_baselines(baselines)?;
        }
        // The records that stay in the bucket are in columns, too.
        if catalog.uses(StoredFeature::ColumnBlocks) {
            target.mark_columns()?;
        }

        let mut ends = BTreeMap::new();
        for log in &self.logs {
            ends.insert(log.id, self.copy_packs(&target, log, progress).await?);
        }
        self.copy_increments(&target, &mut ends, progress).await?;

        for log in &self.logs {
            if ends[&log.id] != self.copy_of(log).end {
                return Err(download::lacks_records(&self.bucket, &self.manifest));
            }
            let outcomes = self.manifest.logs[&log.id].outcomes.as_ref();
            if outcomes.is_some() || !log.numbers.is_unused() {
                target.open_log(log)?.put_outcomes(outcomes, &log.numbers)?;
            }
        }

        let evicts = self.logs.iter().any(|log| log.eviction.has_records());
        let state = confirmed.map(|_| BucketState {
            url: self.bucket.url.clone(),
            former: None,
            confirmed,
            attempts: Vec::new(),
            evicts,
        });
        // The directory is still marked as incomplete, so its time may come before its catalog.
        target.put_as_of(&self.as_of())?;
        target.finish_restore(&self.logs, &KeptIds::of(&catalog).renewed(now_us()), state)?;
        target.mark_complete()?;
        target.settle()?;
        target.close()
    }

    /// The time of the manifest's cut. A manifest doesn't say since when a log is behind.
    fn as_of(&self) -> AsOf {
        let behind = self.logs.iter().filter(|log| self.manifest.logs[&log.id].is_behind);
        let stalled = BTreeSet::from_iter(behind.map(|log| log.name.clone()));
        let mut as_of = AsOf { stalled, ..AsOf::at(self.manifest.cut_us) };
        if !as_of.stalled.is_empty() {
            as_of.time_us = None;
        }
        if let Scope::Only(only) = &self.scope {
            as_of.only = Some(only.log.clone());
            as_of.excluded.clone_from(&self.excluded);
        }
        as_of
    }

    /// What the catalog of an unfinished restore says about its manifest and its scope.
    fn mark(&self, manifest: ObjectId) -> BucketState {
        let url = self.bucket.url.clone();
        let evicts = self.scope == Scope::TakeOver;
        BucketState { url, former: None, confirmed: None, attempts: vec![manifest], evicts }
    }

    /// Returns whether the directory has the beginning of this restore. Fails if it has that of another copy.
    fn check_target(
        &self,
        target: &BackupDir,
        first_offset: Offset,
        dir: &Path,
    ) -> Result<bool, LogError> {
        let mark = self.mark(self.manifest.id);
        let catalog = target.catalog()?;
        let is_selected =
            |own: &LogEntry| own.name.is_default() || self.logs.iter().any(|log| log.id == own.id);
        let default = target.open_log(&LogEntry::default())?.offsets();
        let is_new = catalog.bucket.is_none() && catalog.n_named() == 0 && default.is_empty();
        let is_same = catalog.bucket.as_deref() == Some(&mark) && catalog.logs().all(is_selected);
        if default.start == first_offset && (is_new || is_same) {
            return Ok(is_same);
        }
        let reason = format!(
            "{} has the beginning of another restore: empty it, or use a new directory",
            dir.display()
        );
        Err(LogError::BucketRejected { reason })
    }

    /// Commits a copy of the manifest, and returns its id. Only the new directory's catalog will name it. A restore that
    /// `is_resumed` has that copy as its manifest already.
    async fn take_over(&self, is_resumed: bool) -> Result<ObjectId, LogError> {
        let old = &self.root;
        if is_resumed && old.root.current.id == self.manifest.id {
            return Ok(self.manifest.id);
        }
        if is_resumed {
            let reason = format!(
                "another server has written to {} since this restore began: empty the directory, and run it again",
                self.bucket.url
            );
            return Err(LogError::BucketRejected { reason });
        }
        let id = ObjectId::new(old.root.current.id.cycle + 1);
        // The new server writes other records at the offsets that only unfinished uploads have reached.
        let mut manifest = Manifest { id, ..self.manifest.clone() };
        manifest.drop_unlisted_logs();
        manifest.logs.values_mut().for_each(|log| log.replacement = None);
        self.bucket.put(ObjectKey::Manifest(id), manifest.encode()?).await?;
        let current = Committed { id, cut_us: manifest.cut_us, saved_us: 0 };
        let now_us = now_us();
        let root = old.root.without_clock_jump(Duration::ZERO, now_us);
        let root = root.followed_by(current, Save::Always, Duration::MAX, now_us);
        self.bucket.replace_root(Some(old), &root).await?;
        Ok(id)
    }

    /// Creates a log and appends its packs, as far as that is still to do. Returns its end.
    async fn copy_packs(
        &self,
        target: &BackupDir,
        log: &LogEntry,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<Offset, LogError> {
        if target.catalog()?.find(&log.name, Some(log.id)).is_err() {
            target.create(log, self.first_local(log))?;
        }
        let mut copy = target.open_log(log)?;
        let stored = &self.copy_of(log).packs;
        let missing = &stored[stored.partition_point(|pack| pack.info.end <= copy.offsets().end)..];
        let mut packs = download::packs(&self.bucket, log.id, missing);
        while let Some(pack) = packs.next().await {
            pack?.for_each(copy.offsets().end..Offset(u64::MAX), |frames| {
                progress(frames.end().since(copy.offsets().end));
                copy.append(&frames).map(drop)
            })?;
        }
        Ok(copy.finish()?.end)
    }

    /// Appends the records after each log's end in `ends`, and moves those ends.
    async fn copy_increments(
        &self,
        target: &BackupDir,
        ends: &mut BTreeMap<LogId, Offset>,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<(), LogError> {
        if self.logs.iter().all(|log| ends[&log.id] == self.copy_of(log).end) {
            return Ok(());
        }

        let mut collected = BTreeMap::<LogId, Vec<IncrementPack>>::new();
        let mut collected_bytes = 0;
        let mut increments = download::increments(&self.bucket, &self.manifest, Some(ends.clone()));
        while let Some(packs) = increments.next().await {
            for pack in packs? {
                // A pack that doesn't continue its log has records that are in a larger pack, or were removed.
                let Some(end) =
                    ends.get_mut(&pack.log).filter(|end| pack.info.offsets().contains(end))
                else {
                    continue;
                };
                *end = pack.info.end.min(self.manifest.logs[&pack.log].copy.end);
                // The second term stands for the memory of an open pack.
                collected_bytes += pack.info.n_bytes + 1024;
                collected.entry(pack.log).or_default().push(pack);
            }

            if collected_bytes >= MAX_COLLECTED_BYTES {
                self.append_collected(target, &mut collected, progress)?;
                collected_bytes = 0;
            }
        }
        self.append_collected(target, &mut collected, progress)
    }

    fn append_collected(
        &self,
        target: &BackupDir,
        collected: &mut BTreeMap<LogId, Vec<IncrementPack>>,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<(), LogError> {
        for log in &self.logs {
            let Some(packs) = collected.remove(&log.id) else { continue };
            let mut copy = target.open_log(log)?;
            for pack in packs {
                pack.reader.for_each(copy.offsets().end..self.copy_of(log).end, |frames| {
                    progress(frames.end().since(copy.offsets().end));
                    copy.append(&Frames { starts_segment: false, ..frames }).map(drop)
                })?;
            }
            copy.finish()?;
        }
        Ok(())
    }
}

/// A log's entry for the restored catalog.
///
/// A restored group has no members, so its cursors get the present time, as if the last member had just left. A log
/// that is behind its cut may end before a cursor.
fn restored_entry(log: &LogEntry, copy: &BucketCopy, takes_over: bool) -> LogEntry {
    let restored = |cursor: &Cursor| {
        let updated_us = if cursor.is_group { now_us() } else { cursor.updated_us };
        Cursor { offset: cursor.offset.min(copy.end), updated_us, ..cursor.clone() }
    };
    let mut entry = log.with_cursors(log.cursors().map(restored));
    entry.deleted_to = log.deleted_to.min(copy.end);
    let stays_in_bucket = takes_over && !log.settings.compact && copy.compacted_to <= ONLY_GAPS;
    if stays_in_bucket && let Some(last) = copy.packs.last() {
        entry.eviction =
            Eviction::default().extended(copy.start..copy.packed_to(), last.info.last_timestamp_us);
    }
    entry
}
