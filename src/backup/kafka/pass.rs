//! One pass of a backup of Kafka. It lists the topics, creates the logs of new partitions, copies the new records, and
//! finally stores the settings and the groups' offsets.
//!
//! Invariants
//! - The file `kafka-source` lists a log before that is created, and covers its records before they are written.
//! - The file says that a copy has reached an end only after those records are synced.
//! - A partition that fails doesn't stop the others.

mod attempts;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::groups;
use super::lanes::Lanes;
use super::notes::Notes;
use super::partition::{CopyState, Partition};
use super::removed::OldLogs;
use super::settings::{CopyFacts, translate};
use super::source::{Listing, SourceCluster, SourceTopic};
use super::summary::Comparison;
use super::unfinished::Unfinished;
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::session::Session;
use crate::client::kafka::{KafkaClient, PartitionId};
use crate::error::StableCode;
use crate::log::copies::backup::kafka_source::KafkaSource;
use crate::log::node::replica::MAX_FRAME_BYTES;
use crate::log::{Catalog, DEFAULT_MAX_LOGS, LogEntry, LogId, LogName};

/// What the passes of one run share.
pub(crate) struct KafkaPass<'a> {
    session: Session<'a>,
    lanes: &'a Lanes,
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
        lanes: &'a Lanes,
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

        let copies = BTreeMap::new();
        let notes = Notes::default();
        Ok(KafkaPass {
            session,
            lanes,
            source,
            follows,
            saved,
            copies,
            unfinished: Unfinished::default(),
            notes,
            has_finished_once: false,
        })
    }

    /// Compares the copy with what Kafka has now.
    pub(crate) fn compare(&self, client: &KafkaClient) -> Result<Comparison, BackupError> {
        let session = self.session;
        let catalog = session.own(session.backup.catalog())?;
        let offsets = self.copies.values().map(|(name, copy)| (name.clone(), copy.offsets.clone()));
        Ok(Comparison::read(
            client,
            &|name| session.options.selects(name),
            &catalog,
            &offsets.collect(),
        )?)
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
            return Err(
                KafkaCopyError::OtherCluster { own_id, id: listing.cluster_id, backup }.into()
            );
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
    fn note_copied_topics(&self, partitions: &[Partition]) -> Result<(), BackupError> {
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
    fn make_way(&self, listing: &mut Listing, outcome: &mut Outcome) -> Result<(), BackupError> {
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

    fn partitions_of(&self, source: &SourceTopic, catalog: &Catalog) -> Vec<Partition> {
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
            let mut partition = Partition::new(id, topic.id, entry);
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
    fn remember(&mut self, partition: &Partition) {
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
        listing: &Listing,
        partitions: &[Partition],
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
            for (entry, partition) in
                self.entries_of(topic, partitions, &catalog).into_iter().zip(partitions)
            {
                match listing.is_refreshed && partition.failure.is_none() {
                    true => copied.push((entry, partition.copied().end)),
                    false => entries.push(entry),
                }
            }
        }

        if !copied.is_empty() {
            entries.extend(groups::with_offsets(
                copied,
                &self.source.groups,
                &catalog,
                &mut self.notes,
            )?);
        }
        session.update(&entries, None)
    }

    /// The catalog's entries for a topic, with the settings that its copy needs now. There are none if the size of a
    /// partition's copy isn't known, or if the copy isn't one of this topic.
    fn entries_of(
        &mut self,
        source: &SourceTopic,
        partitions: &[Partition],
        catalog: &Catalog,
    ) -> Vec<LogEntry> {
        let is_mismatch =
            |it: &Partition| it.failure.as_ref().is_some_and(BackupError::is_mismatch);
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
        let entry = |partition: &Partition| {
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
    fn finish(&mut self, mut listing: Listing, outcome: &mut Outcome) -> Result<(), BackupError> {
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
            old.prune(self.lanes.client(), listed, &mut self.notes, outcome)?;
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
        outcome
            .failures
            .extend(groups::failure(&self.source.groups).into_iter().chain(listing.bad_name));
        if !session.options.accepts_loss {
            let selects = |topic: &LogName| session.options.selects(topic);
            outcome.failures.extend(groups::unstorable(&self.source.groups, selects));
        }
        self.has_finished_once = true;
        Ok(())
    }
}

/// Adds the partitions to the outcome. Failures of one kind in one topic are reported as one.
fn report(partitions: Vec<Partition>, backup: &Path, outcome: &mut Outcome) {
    let mut failures = BTreeMap::new();
    for partition in partitions {
        let lost_start = partition.find_lost_start(backup);
        let Partition { entry, copy, report, failure, .. } = partition;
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
