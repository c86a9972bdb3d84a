//! One pass of a backup of Kafka. It lists the topics, creates the logs of new partitions, copies the new records, and
//! finally stores the settings and the groups' offsets.
//!
//! Invariants
//! - The file `kafka-source` lists a log before that is created, and covers its records before they are written.
//! - The file says that a copy has reached an end only after those records are synced.
//! - A partition that fails doesn't stop the others.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::notes::Notes;
use super::partition::{CopiedPartition, CopyState};
use super::removed::OldLogs;
use super::settings::{CopyFacts, translate};
use super::source::{SourceCluster, SourceTopic, TopicListing};
use super::summary::Comparison;
use super::workers::Workers;
use super::{check, groups, transfer};
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::session::Session;
use crate::client::kafka::{KafkaClient, PartitionId};
use crate::error::StableCode;
use crate::log::copies::backup::kafka_source::{KafkaSource, PartitionProgress};
use crate::log::node::replica::MAX_FRAME_BYTES;
use crate::log::{Catalog, Cursor, DEFAULT_MAX_LOGS, LogEntry, LogId, LogName, Offset};
use crate::text::time::now_us;

/// What the passes of one run share.
pub(crate) struct KafkaPass<'a> {
    session: Session<'a>,
    workers: &'a Workers,
    source: SourceCluster<'a>,
    follows: bool,
    /// The file `kafka-source` as it should be. While no record is copied, it is written only now and then.
    saved: KafkaSource,
    copies: BTreeMap<LogId, (LogName, CopyState)>,
    unfinished: Unfinished,
    notes: Notes,
    pub(crate) has_finished_once: bool,
}

impl<'a> KafkaPass<'a> {
    /// Fails unless the backup is new, or was made from Kafka.
    pub(crate) fn new(
        session: Session<'a>,
        workers: &'a Workers,
        source: SourceCluster<'a>,
        follows: bool,
    ) -> Result<KafkaPass<'a>, BackupError> {
        let backup = session.backup;
        let saved = match session.own(backup.kafka_source())? {
            Some(saved) => saved,
            None if backup.has_default_records()
                || session.own(backup.catalog())?.n_named() > 0 =>
            {
                return Err(KafkaCopyError::NotFromKafka { backup: session.path.to_owned() }.into());
            }
            None => KafkaSource { cluster_id: source.cluster_id.clone(), ..KafkaSource::default() },
        };

        Ok(KafkaPass {
            session,
            workers,
            source,
            follows,
            saved,
            copies: BTreeMap::new(),
            unfinished: Unfinished::default(),
            notes: Notes::default(),
            has_finished_once: false,
        })
    }

    /// Compares the copy with what Kafka has now.
    pub(crate) fn compare(&self, client: &KafkaClient) -> Result<Comparison, BackupError> {
        let session = self.session;
        let catalog = session.own(session.backup.catalog())?;
        let offsets = self.copies.values().map(|(name, copy)| (name.clone(), copy.offsets.clone()));
        let selects = |name: &LogName| session.options.selects(name);
        Ok(Comparison::read(client, &selects, &catalog, &offsets.collect())?)
    }

    /// Runs a pass. Returns an error only for a failure that concerns all logs. With `--follow`, an outage of Kafka
    /// isn't one, because a later pass may succeed.
    pub(crate) fn run(&mut self, is_first: bool, outcome: &mut Outcome) -> Result<(), BackupError> {
        let result = self.copy_topics(is_first, outcome);
        self.notes.report(self.session.observer);
        match result {
            Err(failure) if self.follows && failure.code() == StableCode::Unavailable => {
                self.copies.values_mut().for_each(|(_, copy)| copy.is_checked = false);
                outcome.failures.push(failure);
                outcome.may_recover = true;
                Ok(())
            }
            other => other,
        }
    }

    fn copy_topics(&mut self, is_first: bool, outcome: &mut Outcome) -> Result<(), BackupError> {
        let session = self.session;
        let before = session.own(session.backup.catalog())?;
        let mut listing = self.source.list(&before)?;
        if listing.cluster_id != self.saved.cluster_id {
            let own_id = self.saved.cluster_id.clone();
            let backup = session.path.to_owned();
            let id = listing.cluster_id;
            return Err(KafkaCopyError::OtherCluster { own_id, id, backup }.into());
        }

        groups::note_protocols(&self.source.groups, &mut self.notes);
        self.make_way(&mut listing, outcome)?;

        let catalog = session.own(session.backup.catalog())?;
        let partitions =
            listing.topics.iter().flat_map(|topic| self.partitions_of(topic, &catalog));
        let mut partitions = Vec::from_iter(partitions);
        let copied = self.copy_partitions(&mut partitions, &catalog, is_first);
        partitions.iter().for_each(|partition| self.remember(partition));
        copied?;

        self.unfinished.restore_cursors(&session, &partitions)?;
        self.update_catalog(&listing, &partitions)?;
        if listing.is_refreshed || partitions.iter().any(|it| it.is_written) {
            self.save_progress()?;
        }
        self.unfinished.finish(&session, &partitions)?;
        if listing.is_refreshed {
            self.note_copied_topics(&partitions)?;
        }

        report(partitions, session.path, outcome);
        self.finish(listing, outcome)?;
        self.session.warn_of_unfinished(is_first, outcome)
    }

    /// Marks the topics as finished that have all their records and their groups' offsets, and notes where Kafka's
    /// partitions begin.
    fn note_copied_topics(&self, partitions: &[CopiedPartition]) -> Result<(), BackupError> {
        let session = self.session;
        for of_topic in partitions.chunk_by(|one, next| one.id.topic == next.id.topic) {
            if self.source.groups_error.is_none() && of_topic.iter().all(|it| it.failure.is_none())
            {
                for partition in of_topic {
                    session.own(session.backup.mark_finished(&partition.entry))?;
                }
            }
        }
        let with_older = partitions.iter().filter(|it| it.copied().start < it.log_start());
        let starts = Vec::from_iter(with_older.map(|it| (it.entry.id, it.log_start())));
        session.own(session.backup.note_source_starts(&starts))
    }

    /// Handles the copies of topics that were created again. A topic whose name stays taken counts as failed.
    /// The whole pass fails, before it has written anything, if a server has used the backup.
    fn make_way(
        &self,
        listing: &mut TopicListing,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        let session = &self.session;
        let catalog = &session.own(session.backup.catalog())?;
        let old = OldLogs { session, catalog, saved: &self.saved };
        if !self.has_finished_once {
            old.check_unused()?;
            session.own(session.backup.forget_final(&|topic| session.options.selects(topic)))?;
            if !old.is_in_production() {
                session.own(session.backup.mark_kafka_copy())?;
            }
        }
        for topic in std::mem::take(&mut listing.topics) {
            match old.make_way_for(&topic, outcome) {
                Ok(()) => listing.topics.push(topic),
                Err(failure) if failure.is_of_one_log() => {
                    listing.failed.push((topic.name, failure))
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    fn partitions_of(&self, source: &SourceTopic, catalog: &Catalog) -> Vec<CopiedPartition> {
        let SourceTopic { name, topic, settings } = source;
        let old = catalog.get(name).ok();
        let (settings, definition) =
            translate(topic, settings, CopyFacts::default(), old, &mut Notes::default());
        let partition = |number: u32| {
            let log = name.partition(number.cast_signed())?;
            let mut entry = LogEntry::new(log, source.log_id(number), settings);
            if number == 0 {
                entry.definition = definition.clone();
            }
            let id = PartitionId { topic: topic.name.clone(), partition: number };
            let mut partition = CopiedPartition::new(id, topic.id, entry);
            if let Ok(own) = catalog.get(&partition.entry.name) {
                partition.copy = self.copies.get(&own.id).map(|(_, copy)| copy.clone());
                partition.is_resumed = !partition.copy.as_ref().is_some_and(|it| it.is_checked);
                partition.progress = self.saved.logs.get(&own.id).copied().unwrap_or_default();
            }
            Some(partition)
        };
        (0..topic.n_partitions).filter_map(partition).collect()
    }

    /// Keeps what the next pass has to know about a partition.
    fn remember(&mut self, partition: &CopiedPartition) {
        let LogEntry { id, name, .. } = &partition.entry;
        self.saved.logs.insert(*id, partition.progress);
        if partition.largest_frame_bytes > MAX_FRAME_BYTES {
            let text = format!(
                "a record has more than {} MiB, so a single server can serve the copy, but a cluster can't",
                MAX_FRAME_BYTES >> 20
            );
            self.notes.of_topic(name.topic(), text);
        }
        if let Some(copy) = partition.copy.clone() {
            let is_checked = copy.is_checked && partition.failure.is_none();
            self.copies.insert(*id, (name.clone(), CopyState { is_checked, ..copy }));
        }
    }

    fn save(&self) -> Result<(), BackupError> {
        self.session.own(self.session.backup.save_kafka_source(&self.saved))
    }

    /// Saves the file `kafka-source` without the logs that have left the backup.
    fn save_progress(&mut self) -> Result<(), BackupError> {
        let catalog = self.session.own(self.session.backup.catalog())?;
        let listed = BTreeSet::from_iter(catalog.logs().map(|log| log.id));
        self.saved.logs.retain(|id, _| listed.contains(id));
        self.copies.retain(|id, _| listed.contains(id));
        self.save()
    }

    /// Stores the settings, and the groups' offsets if they were read in this pass.
    fn update_catalog(
        &mut self,
        listing: &TopicListing,
        partitions: &[CopiedPartition],
    ) -> Result<(), BackupError> {
        let session = self.session;
        let catalog = session.own(session.backup.catalog())?;
        let mut entries = Vec::new();
        let mut copied = Vec::new();
        let mut rest = partitions;
        for topic in &listing.topics {
            let n_partitions = rest.iter().take_while(|it| it.id.topic == topic.topic.name).count();
            let partitions = rest.split_off(..n_partitions).unwrap_or_default();
            if !listing.is_refreshed && !partitions.iter().any(|it| it.is_written) {
                continue;
            }
            let of_topic = self.entries_of(topic, partitions, &catalog);
            for (entry, partition) in of_topic.into_iter().zip(partitions) {
                match listing.is_refreshed && partition.failure.is_none() {
                    true => copied.push((entry, partition.copied().end)),
                    false => entries.push(entry),
                }
            }
        }

        if !copied.is_empty() {
            let reported = &self.source.groups;
            entries.extend(groups::with_offsets(copied, reported, &catalog, &mut self.notes)?);
        }
        session.update(&entries, None)
    }

    /// The catalog's entries for a topic, with the settings that its copy needs now. There are none if the size of a
    /// partition's copy isn't known, or if the copy isn't one of this topic.
    fn entries_of(
        &mut self,
        source: &SourceTopic,
        partitions: &[CopiedPartition],
        catalog: &Catalog,
    ) -> Vec<LogEntry> {
        let is_mismatch =
            |it: &CopiedPartition| it.failure.as_ref().is_some_and(BackupError::is_mismatch);
        if partitions.iter().any(|partition| partition.copy.is_none() || is_mismatch(partition)) {
            return Vec::new();
        }
        let sizes =
            partitions.iter().filter_map(|it| it.copy.as_ref()).map(|copy| copy.needed_bytes);
        let codec = partitions.iter().find_map(|partition| partition.codec);
        let facts = CopyFacts { codec, needed_bytes: sizes.max().unwrap_or(0) };
        let old = catalog.get(&source.name).ok();
        let (settings, definition) =
            translate(&source.topic, &source.settings, facts, old, &mut self.notes);
        let entry = |partition: &CopiedPartition| {
            let mut entry = catalog.get(&partition.entry.name).ok()?.clone();
            entry.settings = settings;
            if partition.id.partition == 0 {
                entry.definition = definition.clone();
            }
            Some(entry)
        };
        partitions.iter().map(entry).collect::<Option<_>>().unwrap_or_default()
    }

    /// Prunes deleted topics, reports the topics and groups that couldn't be read, and marks a first copy as complete.
    fn finish(
        &mut self,
        mut listing: TopicListing,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        let session = &self.session;
        let failed = std::mem::take(&mut listing.failed);
        let failed_names = Vec::from_iter(failed.iter().map(|(name, _)| name.clone()));
        outcome.failures.extend(failed.into_iter().map(|(name, failure)| failure.in_log(&name)));
        let may_pass = |it: &BackupError| {
            [StableCode::Unavailable, StableCode::IncompleteCopy, StableCode::NoSuchTopic]
                .contains(&it.code())
        };
        outcome.may_recover |= outcome.failures.is_empty() || outcome.failures.iter().any(may_pass);

        let catalog = &session.own(session.backup.catalog())?;
        if listing.is_refreshed {
            let listed = listing.topics.iter().map(|topic| &topic.name).chain(&failed_names);
            let old = OldLogs { session, catalog, saved: &self.saved };
            old.prune(self.workers.client(), listed, &mut self.notes, outcome)?;
            self.source.note_refreshed();
        }

        if catalog.n_named() > DEFAULT_MAX_LOGS && !self.has_finished_once {
            session.observer.note(&format!(
                "the backup has {} partitions, and by default a server creates logs only up to {DEFAULT_MAX_LOGS}. \
                 Start it with a higher --max-logs",
                catalog.n_named()
            ));
        }

        session.own(session.backup.ensure_id())?;
        // A first copy isn't complete while it lacks the offsets of all groups.
        let groups_error = self.source.groups_error.as_ref();
        outcome.failures.extend(groups_error.map(|error| groups::unreadable("the groups", error)));
        session.finish_first_copy(catalog, outcome)?;

        // The following failures don't keep the backup incomplete, because no flag could leave out their causes.
        outcome.failures.extend(groups::failure(&self.source.groups));
        outcome.failures.extend(listing.bad_name);
        if !session.options.accepts_loss {
            let selects = |topic: &LogName| session.options.selects(topic);
            outcome.failures.extend(groups::unstorable(&self.source.groups, selects));
        }
        self.has_finished_once = true;
        Ok(())
    }
}

/// Adds the partitions to the outcome. Failures of one kind in one topic are reported as one.
fn report(partitions: Vec<CopiedPartition>, backup: &Path, outcome: &mut Outcome) {
    let mut failures = BTreeMap::new();
    for partition in partitions {
        let lost_start = partition.find_lost_start(backup);
        let CopiedPartition { entry, copy, report, failure, .. } = partition;
        outcome.may_recover |= failure.is_none();
        outcome.logs.extend(copy.map(|copy| Copied { offsets: Some(copy.offsets), ..report }));
        let Some(failure) = failure.or(lost_start) else { continue };
        let kind = failures.entry((entry.name.topic_name(), failure.code()));
        kind.and_modify(|(_, n_others)| *n_others += 1)
            .or_insert_with(|| (failure.in_log(&entry.name), 0));
    }
    for (mut failure, n_others) in failures.into_values() {
        if n_others > 0 {
            failure = BackupError::InManyPartitions { n_others, cause: Box::new(failure) };
        }
        outcome.failures.push(failure);
    }
}

/// A pass ends after this many attempts that finish no partition, even if Kafka's compaction keeps up with the
/// producers. The other attempts don't count: in a large cluster, retention moves the start of many partitions while
/// they wait.
const MAX_FRUITLESS_ATTEMPTS: usize = 5;

fn due(partitions: &mut [CopiedPartition]) -> Vec<&mut CopiedPartition> {
    partitions.iter_mut().filter(|partition| partition.is_due).collect()
}

/// Calls `attempt` with its number until no partition is due. If that doesn't happen, the remaining ones fail.
fn repeat(
    partitions: &mut [CopiedPartition],
    mut attempt: impl FnMut(usize, &mut [CopiedPartition]) -> Result<(), BackupError>,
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

/// Brings the copies of a pass up to Kafka's ends.
///
/// That usually takes one attempt. A partition needs another one if it has got a new leader meanwhile, if Kafka's
/// retention has moved its start, or if Kafka's compaction has removed records whose successors lie beyond the end that
/// the attempt has copied to.
impl KafkaPass<'_> {
    /// Copies the partitions, and syncs them. Returns an error only for a failure that concerns all logs.
    fn copy_partitions(
        &mut self,
        partitions: &mut [CopiedPartition],
        catalog: &Catalog,
        is_first: bool,
    ) -> Result<(), BackupError> {
        let session = self.session;
        self.read_bounds(due(partitions))?;
        let new = partitions.iter_mut().filter(|it| catalog.get(&it.entry.name).is_err());
        self.create(new.collect())?;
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
    fn check(&self, mut partitions: Vec<&mut CopiedPartition>) -> Result<(), BackupError> {
        let session = self.session;
        partitions.retain(|partition| !partition.is_checked());
        self.workers.run(partitions, |client, batch| check::check_all(&session, client, batch))
    }

    fn read_bounds(&self, partitions: Vec<&mut CopiedPartition>) -> Result<(), BackupError> {
        if partitions.is_empty() {
            return Ok(());
        }
        let requested_us = now_us();
        let ids = Vec::from_iter(partitions.iter().map(|partition| partition.id.clone()));
        let bounds = self.workers.client().offsets(&ids)?;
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
    fn create(&mut self, partitions: Vec<&mut CopiedPartition>) -> Result<(), BackupError> {
        if partitions.is_empty() {
            return Ok(());
        }
        let mut logs: Vec<(LogEntry, Offset)> = Vec::new();
        for partition in partitions {
            let start = partition.log_start();
            partition.progress = PartitionProgress { max_end: start, ..Default::default() };
            self.saved.logs.insert(partition.entry.id, partition.progress);
            logs.push((partition.entry.clone(), start));
        }
        self.save()?;
        self.session.own(self.session.backup.create_all(&logs))
    }

    fn copy_once(&mut self, partitions: Vec<&mut CopiedPartition>) -> Result<(), BackupError> {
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
        self.workers.run(busy, |client, batch| transfer::transfer_all(&session, client, batch))
    }

    /// Returns the partitions whose copies can be continued from Kafka's bounds, and fails the others.
    fn admit<'p>(
        &mut self,
        partitions: Vec<&'p mut CopiedPartition>,
    ) -> Result<Vec<&'p mut CopiedPartition>, BackupError> {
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
    fn is_stale(&self, partition: &CopiedPartition) -> Result<bool, BackupError> {
        partition.check_end()?;
        let Some(loss) = partition.find_loss(now_us()) else { return Ok(false) };
        if !self.session.options.accepts_loss {
            return Err(loss);
        }
        Ok(partition.entry.settings.compact || partition.progress.expires_us.is_some())
    }

    /// Replaces the stale copies of one topic's partitions with empty logs.
    fn discard(&mut self, partitions: &mut [&mut CopiedPartition]) -> Result<(), BackupError> {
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

// Tracks the compacted partitions whose copies may lack keys: those that are copied from their start, and those that
// haven't caught up with Kafka's compaction.
//
// Invariant: the backup is marked as incomplete for as long as it has such a copy, also after a kill.

/// The copies that this run still has to finish.
#[derive(Default)]
pub(super) struct Unfinished {
    logs: BTreeSet<LogName>,
    /// The cursors that each discarded copy had. Kafka may not tell the offsets of all these groups again.
    cursors: BTreeMap<LogName, Vec<Cursor>>,
    /// Whether the backup is marked as incomplete only because of these copies.
    has_marked: bool,
}

impl Unfinished {
    /// Marks the backup as incomplete until a pass has copied these logs without a failure.
    pub(super) fn add(
        &mut self,
        session: &Session<'_>,
        logs: Vec<LogName>,
    ) -> Result<(), BackupError> {
        if logs.is_empty() {
            return Ok(());
        }
        self.logs.extend(logs);
        self.has_marked |= !session.own(session.backup.is_incomplete())?;
        session.own(session.backup.mark_incomplete())
    }

    /// Takes partitions of one topic out of the backup, so that they can be copied again. Only `--prune` deletes them.
    pub(super) fn discard(
        &mut self,
        session: &Session<'_>,
        partitions: &mut [&mut CopiedPartition],
    ) -> Result<(), BackupError> {
        self.add(session, partitions.iter().map(|it| it.entry.name.clone()).collect())?;
        let catalog = session.own(session.backup.catalog())?;
        let mut kept = Vec::new();
        for partition in partitions {
            let Ok(mut log) = catalog.get(&partition.entry.name).cloned() else { continue };
            self.cursors.entry(log.name.clone()).or_default().extend(log.cursors().cloned());
            if session.options.prunes || partition.copied().is_empty() {
                session.own(session.backup.delete(&log.name))?;
                partition.report.n_pruned += partition.copied().end.since(partition.copied().start);
            } else {
                log.id = LogId::random();
                partition.report.set_aside = Some(session.backup.path_of(&log));
                kept.push(log);
            }
        }
        session.set_aside(&kept, "has to be copied again")
    }

    /// Gives their cursors back to the discarded partitions that were copied again.
    fn restore_cursors(
        &mut self,
        session: &Session<'_>,
        partitions: &[CopiedPartition],
    ) -> Result<(), BackupError> {
        let mut entries = Vec::new();
        for partition in partitions.iter().filter(|partition| partition.failure.is_none()) {
            let Some(mut cursors) = self.cursors.remove(&partition.entry.name) else { continue };
            for cursor in &mut cursors {
                cursor.offset = cursor.offset.min(partition.copied().end);
            }
            entries.push(partition.entry.with_cursors(cursors));
        }
        if !entries.is_empty() {
            session.own(session.backup.update(&entries, None))?;
        }
        Ok(())
    }

    /// Removes the mark once the last of the logs is copied. The caller must have stored their settings, because a
    /// server would apply a size limit that hasn't been raised yet.
    pub(super) fn finish(
        &mut self,
        session: &Session<'_>,
        partitions: &[CopiedPartition],
    ) -> Result<(), BackupError> {
        for partition in partitions.iter().filter(|partition| partition.failure.is_none()) {
            self.logs.remove(&partition.entry.name);
        }
        if self.logs.is_empty() && std::mem::take(&mut self.has_marked) {
            session.own(session.backup.mark_complete())?;
        }
        Ok(())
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
            CopiedPartition::new(id, None, LogEntry::default())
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
