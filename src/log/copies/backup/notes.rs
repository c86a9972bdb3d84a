//! The methods of `BackupDir` and `CatalogReader` that write and read the notes of a copy.
//!
//! Notes are the small files in which a copy describes itself: its time (`as_of`), where its source's logs begin, what
//! is unfinished or set aside, its Kafka cluster (`kafka_source`), and the plan of its promotion (`promotion_plan`).

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use super::BackupDir;
use super::as_of::AsOf;
use super::kafka_source::KafkaSource;
use super::promotion_plan::{PromotionPlan, PromotionStage, has_promoted_file, promoted_path};
use crate::log::catalog::{AS_OF_FILE, Catalog, CatalogFile, LogEntry, LogSettings, LogsFolder};
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::directory::reader::LogReader;
use crate::log::format::item;
use crate::log::format::message::DecodeError;
use crate::log::system::dir::{
    BACKUP_ID_FILE, KAFKA_SOURCE_FILE, LogDir, SET_ASIDE_FILE, read_start,
};
use crate::log::system::fs::{self, Access};
use crate::log::types::{LogError, LogId, LogName, Offset};

impl CatalogReader {
    /// What this directory states about itself as a copy. `None` if it states nothing.
    pub(crate) fn as_of(&self) -> Option<AsOf> {
        let folder = &self.file.folder;
        if !folder.has_copy_time() {
            return None;
        }
        let text = read_notes(folder, AS_OF_FILE).unwrap_or_default();
        Some(AsOf::decode(&text).unwrap_or_default())
    }

    /// How current this directory is at `now_us`, as the source of a backup.
    pub(crate) fn as_of_source(&self, now_us: u64) -> AsOf {
        match self.as_of() {
            // A node's directory may lag behind its cluster.
            _ if self.check_standalone().is_err() => AsOf::default(),
            Some(as_of) => as_of,
            None if self.is_unserved_backup() => AsOf::default(),
            None => AsOf::at(now_us),
        }
    }

    /// Whether `backup` has written this directory, and it hasn't had a writer of its own.
    pub(crate) fn is_unserved_backup(&self) -> bool {
        self.file.folder.is_unserved_backup()
    }

    /// Fails for a backup or a restored copy that has to be promoted before it gets a writer.
    pub(crate) fn check_promoted(&self) -> Result<(), LogError> {
        LogsFolder::of(&self.file.folder.root.root()).check_promoted()
    }

    /// Removes the time from a copy that gets records of its own, since its backups would inherit that time. Returns
    /// what the copy has stated. The caller holds the directory's lock.
    pub(crate) fn take_as_of(&self) -> Result<Option<AsOf>, LogError> {
        let as_of = self.as_of();
        self.file.folder.end_copy()?;
        Ok(as_of)
    }
}

impl BackupDir {
    pub(crate) fn as_of(&self) -> Option<AsOf> {
        self.logs.catalog().as_of()
    }

    /// Whether the directory has had a writer of its own since a run has last marked it.
    pub(crate) fn is_in_service(&self) -> bool {
        let folder = &self.logs.catalog().file.folder;
        !folder.has_copy_time() && !folder.is_unserved_backup()
    }

    /// Creates the file without a time, unless it is there.
    pub(super) fn mark_as_copy(&self) -> Result<(), LogError> {
        if self.as_of().is_none() { self.put_as_of(&AsOf::default()) } else { Ok(()) }
    }

    /// Replaces the file atomically and durably. The records and the catalog that it vouches for have to be durable.
    pub(crate) fn put_as_of(&self, as_of: &AsOf) -> Result<(), LogError> {
        self.logs.catalog().file.folder.replace_file(AS_OF_FILE, as_of.encode().as_bytes())
    }
}

const FILE: &str = "source-starts";

/// Enough for a million logs. A longer file is damaged, and only this much of it is read.
const MAX_BYTES: u64 = 64 << 20;

/// What the source of one log has removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SourceStart {
    /// The source's log start offset, or the end of the last gap if that is higher.
    pub(crate) offset: Offset,
    /// In a compacted log: where the last gap in the copy begins, or else 0. The missing records may have deleted keys
    /// that the copy has below this offset.
    pub(crate) gap_start: Offset,
    /// Where the copy began when a run last found that it lacks nothing at its start, or where its source began then,
    /// if that is lower.
    begun_at: Offset,
    /// The source's earlier start, if a run has since stored that in the copy's bounds. Bounds that begin later again
    /// show that the owner has truncated the copy.
    expected_at: Option<Offset>,
}

type SourceStarts = BTreeMap<LogId, SourceStart>;

fn parse_line(line: &str) -> Option<(LogId, SourceStart)> {
    let mut words = line.split(' ');
    let id = LogId::parse(words.next()?)?;
    let offset = words.next()?.parse().ok()?;
    let gap_start = words.next()?.parse().ok()?;
    let begun_at = words.next().and_then(|word| word.parse().ok()).unwrap_or_default();
    let expected_at = words.next().and_then(|word| word.parse().ok());
    Some((id, SourceStart { offset, gap_start, begun_at, expected_at }))
}

fn line_of(id: LogId, start: &SourceStart) -> String {
    let expected_at = start.expected_at.map(|offset| format!(" {offset}")).unwrap_or_default();
    format!("{id} {} {} {}{expected_at}\n", start.offset, start.gap_start, start.begun_at)
}

fn load(folder: &LogsFolder) -> Result<SourceStarts, LogError> {
    Ok(read_notes(folder, FILE)?.lines().filter_map(parse_line).collect())
}

/// Reads a text file in the folder `logs/`. A missing one counts as empty.
fn read_notes(folder: &LogsFolder, name: &str) -> Result<String, LogError> {
    if !folder.exists()? {
        return Ok(String::new());
    }
    let bytes = folder.dir.read_if_there(&folder.dir.path.join(name), MAX_BYTES)?;
    Ok(String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned())
}

/// The file `logs/source-starts`, in which a backup notes where its source's logs begin, if it still has older records.
///
/// The file also has the offset at which a run has begun or pruned each copy, unless that is 0. A copy that begins
/// later than that has lost segments, or a user has truncated it.
///
/// The file only informs. Nothing is hidden or removed because of it, so a damaged line is skipped, and the
/// next run writes it again.
impl BackupDir {
    /// Notes the start offsets of the source's logs. An offset of 0 removes the note of a log without a gap.
    pub(crate) fn note_source_starts(&self, starts: &[(LogId, Offset)]) -> Result<(), LogError> {
        self.change_source_starts(|noted| {
            for (id, offset) in starts {
                let start = noted.entry(*id).or_default();
                // The gap of a missing file lies beyond the source's start, and has to stay noted.
                start.offset = if start.gap_start > *offset { start.offset } else { *offset };
            }
        })
    }

    /// Notes that the copy of a compacted log goes on after a gap, before it does so.
    pub(crate) fn note_gap(&self, id: LogId, gap: Range<Offset>) -> Result<(), LogError> {
        self.change_source_starts(|noted| {
            let start = noted.entry(id).or_default();
            start.offset = gap.end;
            start.gap_start = gap.start;
        })
    }

    /// Notes where runs have begun these copies, or up to where they have pruned them.
    pub(crate) fn note_beginnings(&self, starts: &[(LogId, Offset)]) -> Result<(), LogError> {
        if starts.is_empty() {
            return Ok(());
        }
        self.change_source_starts(|noted| {
            for (id, offset) in starts {
                let start = noted.entry(*id).or_default();
                start.begun_at = *offset;
                start.expected_at = None;
            }
        })
    }

    /// The start that was last noted for a copy, or else 0.
    pub(crate) fn begun_at(&self, id: LogId) -> Result<Offset, LogError> {
        let noted = load(&self.logs.catalog().file.folder)?;
        Ok(noted.get(&id).map_or(Offset(0), |start| start.begun_at))
    }

    /// Notes that the bounds of a copy durably expect its source's earlier `start`.
    pub(crate) fn note_expected_start(&self, id: LogId, start: Offset) -> Result<(), LogError> {
        self.change_source_starts(|noted| noted.entry(id).or_default().expected_at = Some(start))
    }

    /// The start that was noted that way, unless a run has since found that the copy lacks nothing.
    pub(crate) fn expected_start(&self, id: LogId) -> Result<Option<Offset>, LogError> {
        let noted = load(&self.logs.catalog().file.folder)?;
        Ok(noted.get(&id).and_then(|start| start.expected_at))
    }

    /// Replaces the file atomically and durably, unless nothing changes.
    fn change_source_starts(&self, change: impl FnOnce(&mut SourceStarts)) -> Result<(), LogError> {
        let folder = &self.logs.catalog().file.folder;
        let _noting = self.noting.lock();
        let old = load(folder)?;
        let mut new = old.clone();
        change(&mut new);
        new.retain(|_, start| start.offset.max(start.begun_at) > Offset(0));
        if new == old {
            return Ok(());
        }
        folder.create(&folder.dir)?;
        // A log that was set aside still has its folder, and keeps its note.
        let kept = BTreeSet::from_iter(folder.list()?.into_iter().map(|(id, _)| id));
        new.retain(|id, _| *id == LogId::default() || kept.contains(id));
        let lines = new.iter().map(|(id, start)| line_of(*id, start));
        folder.replace_file(FILE, String::from_iter(lines).as_bytes())
    }
}

impl CatalogReader {
    /// The first offset of a log that a server keeps under these settings. In doubt, the result is too low.
    pub(crate) fn first_retained(
        &self,
        log: &LogEntry,
        settings: LogSettings,
        now_us: u64,
    ) -> Result<Offset, LogError> {
        let Some(limits) = settings.retention_limits() else { return Ok(Offset(0)) };
        let reader = self.read(log)?;
        let mut first = Offset(0);
        if let Some(age) = limits.retain_age {
            let age_us = u64::try_from(age.as_micros()).unwrap_or(u64::MAX);
            first = reader.offset_at_time(now_us.saturating_sub(age_us))?;
        }

        // Nobody knows how many records compaction is going to leave.
        if let Some(limit) = limits.retain_bytes
            && !settings.compact
        {
            let catalog = self.load()?;
            let is_kafkas = catalog.has_kafka_size_limit(&log.name, &settings);
            let floor = if is_kafkas { limit } else { limit - limit / 8 };
            let compresses = settings.compress.unwrap_or_else(|| catalog.is_compressed(log, false));
            let mut newer_bytes = 0_u64;
            for segment in reader.segment_sizes().iter().rev() {
                // Records that wait for compression count nothing.
                let count = if compresses && !segment.is_compressed { 0 } else { segment.count };
                if newer_bytes >= floor && newer_bytes.saturating_add(count) > limit {
                    first = first.max(segment.offsets.end);
                    break;
                }
                newer_bytes = newer_bytes.saturating_add(count);
            }
        }
        Ok(log.hold().map_or(first, |hold| first.min(hold)))
    }

    /// The notes of a backup, by the ids of its logs.
    pub(crate) fn source_starts(&self) -> Result<BTreeMap<LogId, SourceStart>, LogError> {
        let mut starts = load(&self.file.folder)?;
        starts.retain(|_, start| start.offset > Offset(0));
        Ok(starts)
    }
}

/// Tells a topic that a backup has copied completely from one that it hasn't.
///
/// A new log gets the file `incomplete` in its folder before the catalog lists it. The file stays until the backup has
/// all partitions of the log's topic, with their cursors. A copy that an older version has made has no such file, and
/// counts as complete.
impl BackupDir {
    /// Marks a named log that is about to be created, durably.
    pub(crate) fn mark_unfinished(&self, log: &LogEntry) -> Result<(), LogError> {
        let file = &self.logs.catalog().file;
        // The catalog is written first, so that a log's directory without a catalog always means damage.
        file.create()?;
        let dir = file.folder.log_dir(&log.name, log.id);
        file.folder.create(&dir)?;
        dir.mark_incomplete()
    }

    /// Removes the mark of a log, if it has one. The records and the cursors of its whole topic have to be durable.
    pub(crate) fn mark_finished(&self, log: &LogEntry) -> Result<(), LogError> {
        let reader = self.logs.catalog();
        if !reader.is_unfinished(log) {
            return Ok(());
        }
        reader.file.folder.log_dir(&log.name, log.id).mark_complete()
    }

    pub(crate) fn is_unfinished(&self, log: &LogEntry) -> bool {
        self.logs.catalog().is_unfinished(log)
    }

    /// Whether no run has finished the copy of a log. The default log has no mark of its own, and a later run may mark
    /// the whole backup again. But the backup gets its id only once a run has finished that log.
    pub(crate) fn is_first_copy(&self, log: &LogEntry) -> bool {
        if !log.name.is_default() {
            return self.is_unfinished(log);
        }
        let root = self.default.dir();
        let id_file = || root.fs.is_dir(&root.path.join(BACKUP_ID_FILE));
        self.mark.is_incomplete_anyway()
            && id_file().is_err_and(|error| error.kind() == ErrorKind::NotFound)
    }

    /// Gives an empty segment to a first copy that a crash has left without any.
    pub(crate) fn begin_again(&self, log: &LogEntry) -> Result<(), LogError> {
        self.logs.create_directory((&log.name, log.id), Offset(0))
    }

    pub(crate) fn unfinished_topics(&self) -> Result<Vec<String>, LogError> {
        let catalog = self.catalog()?;
        let marked = catalog.logs().filter(|log| self.is_unfinished(log));
        let topics = BTreeSet::from_iter(marked.map(|log| log.name.topic().to_owned()));
        Ok(Vec::from_iter(topics))
    }
}

impl CatalogReader {
    /// Whether a backup has begun to copy the topic of this log, and hasn't finished.
    pub(crate) fn is_unfinished(&self, log: &LogEntry) -> bool {
        !log.name.is_default() && self.file.folder.log_dir(&log.name, log.id).is_marked_incomplete()
    }
}

/// The file in `logs/` that lists the cursors which the source has deleted.
const DELETED_CURSORS_FILE: &str = "deleted-cursors";

/// One of the copies that a backup has of a topic.
#[derive(Clone, Debug)]
pub(crate) struct TopicCopy {
    pub(crate) id: LogId,
    pub(crate) is_set_aside: bool,
    /// The topic's logs, by partition.
    pub(crate) logs: Vec<LogEntry>,
}

fn saved_entries(dir: &LogDir) -> Result<Option<Arc<Catalog>>, LogError> {
    CatalogFile::read_at(dir, &dir.path.join(SET_ASIDE_FILE))
}

/// What a backup sets aside because it can't continue it: the copies of topics, and deleted cursors.
///
/// A log that is set aside keeps its folder, but leaves the catalog. Before that, the entries of its whole topic are
/// saved as a catalog of their own, in the file `set-aside`. That file is in the folder of the first partition that is
/// set aside, and the id of that folder names the copy.
impl BackupDir {
    /// Takes logs of one topic out of the catalog, in one write, and keeps their files and entries. A log that will be
    /// copied again has to be given with a new id, to which [`BackupDir::vacate_folders`] moves its old folder.
    pub(crate) fn set_aside(&self, logs: &[LogEntry]) -> Result<(), LogError> {
        let Some(first) = logs.iter().min_by_key(|log| log.name.partition_number()) else {
            return Ok(());
        };
        let file = &self.logs.catalog().file;
        let catalog = self.catalog()?;
        let mut saved = Catalog::default();
        for log in catalog.logs_of_topic(&first.name.topic_name()).chain(logs) {
            saved.put_entry(log.clone());
        }
        let dir = file.folder.log_dir(&first.name, catalog.get(&first.name)?.id);
        // Someone may have removed the folder of a log that they no longer need.
        file.folder.create(&dir)?;
        CatalogFile::write_at(&dir, &dir.path.join(SET_ASIDE_FILE), saved)?;
        file.update(|catalog| logs.iter().for_each(|log| catalog.remove_log(&log.name)))
    }

    /// Before these logs are created, moves away their old copies that were set aside under new ids. The folder with
    /// the file `set-aside` moves last, so that the next run can finish after a crash.
    pub(super) fn vacate_folders(&self, logs: &[&LogEntry]) -> Result<(), LogError> {
        let folder = &self.logs.catalog().file.folder;
        for first in logs {
            let Some(saved) = saved_entries(&folder.log_dir(&first.name, first.id))? else {
                continue;
            };
            for log in logs.iter().filter(|log| log.id != first.id).chain([first]) {
                let Ok(old) = saved.get(&log.name) else { continue };
                let from = folder.log_dir(&log.name, log.id).path;
                let to = folder.log_dir(&log.name, old.id).path;
                if folder.dir.fs.is_dir(&from).is_ok() && folder.dir.fs.is_dir(&to).is_err() {
                    folder.dir.rename(&from, &to)?;
                    folder.dir.sync()?;
                }
            }
        }
        Ok(())
    }

    /// Adds lines to the file of deleted cursors, atomically and durably.
    pub(crate) fn add_deleted_cursors(&self, lines: &str) -> Result<(), LogError> {
        let dir = &self.logs.catalog().file.folder.dir;
        let path = dir.path.join(DELETED_CURSORS_FILE);
        let old = dir.open_if_there(&path)?;
        dir.replace_file(&path, |new| {
            if let Some(old) = old {
                fs::copy(&*old, &**new, 0..old.len()?)?;
            }
            fs::write_full(&**new, lines.as_bytes(), new.len()?)
        })?;
        Ok(())
    }
}

impl CatalogReader {
    /// The copies of a topic that are set aside, and then the one in the catalog, if there is one.
    pub(crate) fn copies_of(&self, topic: &LogName) -> Result<Vec<TopicCopy>, LogError> {
        let catalog = self.load()?;
        let listed = Vec::from_iter(catalog.topic(topic).unwrap_or_default().into_iter().cloned());
        // A partition that wasn't set aside may have grown since.
        let newest = |log: &LogEntry| catalog.find(&log.name, Some(log.id)).unwrap_or(log).clone();
        let mut copies = Vec::new();
        for (id, dir) in self.file.folder.dirs_of_topic(topic)? {
            if listed.iter().all(|log| log.id != id)
                && let Some(saved) = saved_entries(&dir)?
                && let Ok(logs) = saved.topic(topic)
            {
                let logs = logs.into_iter().map(newest).collect();
                copies.push(TopicCopy { id, is_set_aside: true, logs });
            }
        }
        if let Some(first) = listed.first() {
            copies.push(TopicCopy { id: first.id, is_set_aside: false, logs: listed });
        }
        Ok(copies)
    }

    /// The folders with records of a topic that belong to none of its `copies`. Version 0.1.4 set logs aside like that.
    pub(crate) fn folders_without_entries(
        &self,
        topic: &LogName,
        copies: &[TopicCopy],
    ) -> Result<Vec<PathBuf>, LogError> {
        let catalog = self.load()?;
        let known = copies.iter().flat_map(|copy| &copy.logs).chain(catalog.logs());
        let known = BTreeSet::from_iter(known.map(|log| log.id).chain(catalog.deleted()));
        let is_empty = |dir: &LogDir| {
            LogReader::open_in(dir, Some(&self.file)).is_ok_and(|log| log.size_bytes() == 0)
        };
        let mut dirs = self.file.folder.dirs_of_topic(topic)?;
        dirs.retain(|(id, dir)| !known.contains(id) && !is_empty(dir));
        Ok(dirs.into_iter().map(|(_, dir)| dir.path).collect())
    }

    /// A reader whose catalog has this copy in place of the topic's listed one. It sees no later change of the catalog.
    pub(crate) fn with_copy(&self, copy: &TopicCopy) -> Result<CatalogReader, LogError> {
        let listed = self.load()?;
        let mut catalog = Catalog::clone(&listed);
        for log in listed.logs_of_topic(&copy.logs[0].name.topic_name()) {
            catalog.remove_log(&log.name);
        }
        copy.logs.iter().for_each(|log| catalog.put_entry(log.clone()));
        Ok(CatalogReader::of_file(self.file.showing(catalog)))
    }
}

const FINAL_ENDS_FILE: &str = "final-ends";

/// The end of each log whose last run had `--final`, and has succeeded.
type FinalEnds = BTreeMap<LogId, Offset>;

// A backup of Kafka has the file `kafka-source`, and after `--final` also `logs/final-ends`, with the end of each log.
// `docs/internals/format-kafka-backup.md` specifies both.

impl CatalogReader {
    pub(crate) fn is_of_kafka(&self) -> bool {
        self.file.folder.is_of_kafka()
    }

    /// The topics of which this directory is the final copy from Kafka, and so lacks no record. The ends are compared,
    /// because version 0.1.9 continues a copy without removing its notes.
    pub(crate) fn final_topics(&self) -> Result<BTreeSet<LogName>, LogError> {
        if !self.is_of_kafka() || !self.is_unserved_backup() {
            return Ok(BTreeSet::new());
        }
        let ends = self.final_ends()?;
        let catalog = self.load()?;
        let mut topics = catalog.topic_names();
        for log in catalog.logs().filter(|log| !log.name.is_default()) {
            let ends_at = |end: &Offset| self.read(log).is_ok_and(|it| it.append_offset() == *end);
            if !ends.get(&log.id).is_some_and(ends_at) {
                topics.remove(&log.name.topic_name());
            }
        }
        Ok(topics)
    }

    /// A damaged line is skipped, so that its log isn't final.
    fn final_ends(&self) -> Result<FinalEnds, LogError> {
        let parse_line = |line: &str| -> Option<(LogId, Offset)> {
            let mut words = line.split(' ');
            Some((LogId::parse(words.next()?)?, words.next()?.parse().ok()?))
        };
        Ok(read_notes(&self.file.folder, FINAL_ENDS_FILE)?.lines().filter_map(parse_line).collect())
    }
}

impl BackupDir {
    pub(crate) fn final_topics(&self) -> Result<BTreeSet<LogName>, LogError> {
        self.logs.catalog().final_topics()
    }

    /// Marks the directory as a copy, before a run changes it.
    pub(crate) fn mark_kafka_copy(&self) -> Result<(), LogError> {
        self.mark_as_copy()?;
        self.logs.catalog().file.folder.forget_served()
    }

    /// Forgets that the topics which a run `covers` were final, before that run changes them.
    pub(crate) fn forget_final(&self, covers: &dyn Fn(&LogName) -> bool) -> Result<(), LogError> {
        let reader = self.logs.catalog();
        let old = reader.final_ends()?;
        let catalog = reader.load()?;
        let others = catalog.logs().filter(|log| !covers(&log.name.topic_name()));
        let kept =
            FinalEnds::from_iter(others.filter_map(|log| Some((log.id, *old.get(&log.id)?))));
        if kept == old { Ok(()) } else { self.put_final_ends(&kept) }
    }

    /// Notes that the topics which a run `covers` are final. Once all are, the directory ceases to be a copy.
    pub(crate) fn finish_kafka_move(
        &self,
        covers: &dyn Fn(&LogName) -> bool,
    ) -> Result<(), LogError> {
        let reader = self.logs.catalog();
        let catalog = reader.load()?;
        let mut ends = reader.final_ends()?;
        for log in catalog.logs() {
            if !log.name.is_default() && covers(&log.name.topic_name()) {
                ends.insert(log.id, reader.read(log)?.append_offset());
            }
        }
        self.put_final_ends(&ends)?;

        if reader.final_topics()? == catalog.topic_names() {
            reader.file.folder.remove_copy_time()?;
        }
        Ok(())
    }

    fn put_final_ends(&self, ends: &FinalEnds) -> Result<(), LogError> {
        let text = String::from_iter(ends.iter().map(|(id, end)| format!("{id} {end}\n")));
        self.logs.catalog().file.folder.replace_file(FINAL_ENDS_FILE, text.as_bytes())
    }

    /// `None` unless this is a backup of Kafka.
    pub(crate) fn kafka_source(&self) -> Result<Option<KafkaSource>, LogError> {
        let dir = self.default.dir();
        let path = dir.path.join(KAFKA_SOURCE_FILE);
        let Some(bytes) = dir.read_if_there(&path, item::MAX_BYTES as u64)? else {
            return Ok(None);
        };
        let failed = |error| LogError::io("read", &path, error);
        // A killed run may have renamed the file without syncing its name.
        dir.sync()?;
        match KafkaSource::decode(&bytes) {
            Ok(source) => Ok(Some(source)),
            Err(DecodeError::Newer) => Err(LogError::NewerFormat { path }),
            Err(DecodeError::Damage(reason)) => Err(failed(io::Error::other(format!(
                "it is damaged ({reason}), so this backup can be restored or promoted, but not continued"
            )))),
        }
    }

    /// Replaces the file durably.
    pub(crate) fn save_kafka_source(&self, source: &KafkaSource) -> Result<(), LogError> {
        let dir = self.default.dir();
        dir.write_file(&dir.path.join(KAFKA_SOURCE_FILE), &source.encode()?)
    }
}

impl CatalogReader {
    pub(crate) fn promotion_stage(&self) -> Option<PromotionStage> {
        let folder = &self.file.folder;
        if folder.root.is_half_promoted() {
            return Some(PromotionStage::Begun);
        }
        has_promoted_file(folder).then_some(PromotionStage::Finished)
    }

    /// Reads the plan of a promotion that has reached this stage.
    pub(crate) fn stored_plan(&self, stage: PromotionStage) -> Result<PromotionPlan, LogError> {
        let folder = &self.file.folder;
        let path = match stage {
            PromotionStage::Begun => folder.root.incomplete_path(),
            PromotionStage::Finished => promoted_path(folder),
        };
        let file = folder.root.open_file(&path, Access::Read)?;
        let failed = |error| LogError::io("read", &path, error);
        let bytes = read_start(&*file, &path, item::MAX_BYTES as u64)?;

        match PromotionPlan::decode(&bytes) {
            Ok(plan) => Ok(plan),
            Err(DecodeError::Newer) => Err(LogError::NewerFormat { path }),
            Err(DecodeError::Damage(reason)) => Err(failed(io::Error::other(format!(
                "it is damaged ({reason}). If you remove it, `promote` begins anew, and may leave a second gap"
            )))),
        }
    }
}
