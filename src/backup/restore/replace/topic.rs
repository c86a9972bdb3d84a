//! One topic of a replacement: how its live records relate to the backup's, and how both get into the new logs.
//!
//! A live topic either *continues* the backup, as after a truncation, or was created again. In the first case it keeps
//! its offsets, partitions and settings, and the backup fills the offsets that it lacks. In the second, the backup is
//! restored as it is, with a gap, and the live records follow with new offsets.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::live::{self, LiveLog};
use super::schemas::SchemaIds;
use crate::backup::observer::Observer;
use crate::backup::restore::directory::SourceDir;
use crate::backup::restore::doubles::Doubles;
use crate::backup::restore::error::RestoreError;
use crate::backup::restore::options::Options;
use crate::backup::restore::placement::Placement;
use crate::backup::restore::plan::RestorePlan;
use crate::backup::restore::server::Server;
use crate::backup::restore::transfer::{Destination, Sent};
use crate::client::ClientError;
use crate::log::copies::restore::cover::DamagedLog;
use crate::log::copies::restore::live::{Merged, merge, records};
use crate::log::copies::restore::source::{ChunkReader, SourceLog};
use crate::log::copies::restore::{ChunkHead, CopiedLog, RestoredLog};
use crate::log::{
    Cursor, GroupSummary, INDEX_ENTRY_BYTES, LogEntry, LogName, LogSettings, Offset, RecordRef,
    Successor,
};
use crate::service::Retention;
use crate::text::time::{micros_ago, now_us};

pub(crate) struct ReplacedTopic<'a> {
    pub(crate) name: LogName,
    backup: SourceDir<'a>,
    /// The backup's and the live topic's logs, by partition.
    pub(crate) sources: Vec<SourceLog>,
    pub(crate) live: Vec<LiveLog<'a>>,
    relation: Relation,
    /// `None` if the live topic is known to have the backup's records at their own offsets.
    doubles: Option<Doubles>,
    /// The new logs, once they are staged.
    pub(super) logs: Vec<NewLog>,
    pub(super) schema_ids: SchemaIds,
    server_limit: Option<u64>,
    /// The number of live offsets that are marked as lost, and that the new logs leave out.
    pub(crate) n_dropped_lost: u64,
    /// The number of damaged offsets that stay empty, because they are compacted or aborted in the backup.
    pub(crate) n_emptied: u64,
    /// The number of the backup's records that compaction has removed from the live topic, and would remove again.
    pub(crate) n_superseded: u64,
    /// Whether the topic lacks no record, but is written anew because its server reads some from a deleted file.
    pub(crate) has_deleted_files: bool,
    /// In a topic that stays as it is: the first damage at offsets that the backup lacks.
    pub(crate) damage: Option<RestoreError>,
}

/// One partition of the topic that takes the live one's place.
pub(super) struct NewLog {
    pub(super) sent: Sent,
    /// The offset at which the records of the live topic begin.
    first_live: Offset,
    limits: NewLimits,
}

enum Relation {
    /// Has the entries of the live logs, with the settings that the flags have altered.
    Continues(Vec<LogEntry>),
    /// A topic whose name is free counts as this, too.
    CreatedAgain(Placement),
}

impl<'a> ReplacedTopic<'a> {
    /// Finds out how the live topic relates to the backup's `sources`.
    pub(super) fn compare(
        server: &'a dyn Server,
        backup: SourceDir<'a>,
        mut sources: Vec<SourceLog>,
        options: &Options,
    ) -> Result<ReplacedTopic<'a>, RestoreError> {
        let name = sources[0].entry.name.topic_name();
        let mut live = LiveLog::of_topic(server, &name)?;
        let has_history = has_history(backup, &sources, &mut live)?;
        let relation = if has_history || begins_after(&sources, &live) {
            let entries = Vec::from_iter(live.iter().map(|log| &log.entry));
            let entries = options.alterations.apply_to_live(&entries)?;
            fit_to_live(&mut sources, &live, &entries)?;
            if entries[0].settings.compact && !sources[0].entry.settings.compact {
                tracing::warn!(
                    "topic {name} is compacted, unlike its backup; add --no-compact to restore what compaction has removed"
                );
            }
            Relation::Continues(entries)
        } else {
            let placement =
                Placement::choose(options, backup, &Vec::from_iter(&sources), live.len())?;
            placement
                .add_counts(&Vec::from_iter(live.iter().map(LiveLog::stored_bytes)), &mut sources);
            Relation::CreatedAgain(placement)
        };

        let keeps_offsets = matches!(relation, Relation::Continues(_));
        Ok(ReplacedTopic {
            schema_ids: SchemaIds::read(backup, &sources[0], keeps_offsets)?,
            name,
            backup,
            sources,
            live,
            relation,
            doubles: (!has_history).then(Doubles::default),
            logs: Vec::new(),
            server_limit: None,
            n_dropped_lost: 0,
            n_emptied: 0,
            n_superseded: 0,
            has_deleted_files: false,
            damage: None,
        })
    }

    pub(crate) const fn keeps_offsets(&self) -> bool {
        matches!(self.relation, Relation::Continues(_))
    }

    /// The new logs, and what they have got.
    pub(crate) fn sent(&self) -> Vec<&Sent> {
        self.logs.iter().map(|log| &log.sent).collect()
    }

    /// Whether the backup has a record that the live topic lacks, or can mend its damage. This reads both up to the
    /// first such offset.
    pub(super) fn lacks_records(&mut self) -> Result<bool, RestoreError> {
        if !self.keeps_offsets() {
            return Ok(true);
        }

        let starts = Vec::from_iter(self.sources.iter().map(|source| source.offsets().start));
        let Some(n_superseded) = self.count_superseded(&starts)? else { return Ok(true) };

        // Each run of a backup copies the settings, so a compacted backup doesn't show that compaction is intended.
        self.n_superseded = n_superseded;
        if n_superseded > 0 && !self.sources[0].entry.settings.compact {
            let topic = self.name.clone();
            return Err(RestoreError::OnlyCompacted { topic, n_records: n_superseded });
        }
        Ok(false)
    }

    /// Asks whether the server reads live records from a deleted file. Its next start would lose those.
    pub(super) fn find_deleted_files(&mut self, server: &dyn Server) -> Result<bool, RestoreError> {
        self.has_deleted_files = match server.check_restore(&self.planned()[..1], true) {
            Ok(checked) => !checked.topics_with_deleted_files.is_empty(),
            // A repeated command has to succeed, even if the server has no room for another copy.
            Err(error @ ClientError::Refused(_)) => {
                tracing::warn!(
                    "topic {}: the server hasn't said whether it still reads a deleted file, and would reject a \
                     replacement: {error}",
                    self.name
                );
                false
            }
            Err(error) => return Err(RestoreError::Step(error)),
        };
        Ok(self.has_deleted_files)
    }

    /// Compares each log with its backup from an offset on, and counts the records that compaction has removed. `None`
    /// if a log lacks any other record.
    fn count_superseded(&mut self, starts: &[Offset]) -> Result<Option<u64>, RestoreError> {
        let mut n_superseded = 0;
        for ((source, live), start) in self.sources.iter().zip(&mut self.live).zip(starts) {
            let mut reader = self.backup.read(|dir| source.open(dir, None))?;
            let mut rest = *start..source.end.min(live.readable.end);
            let compacts = source.restored.entry.settings.compact;
            while !rest.is_empty() {
                let step =
                    merge_next(self.backup, Some(&mut reader), live, rest.clone(), compacts)?;
                check_same(&step.merged, live)?;
                let n_futile = step.n_superseded(compacts);
                if step.is_damaged || step.merged.n_filled > n_futile {
                    return Ok(None);
                }
                n_superseded += n_futile;
                rest.start = step.merged.head.end;
            }
        }
        Ok(Some(n_superseded))
    }

    /// Whether the live logs are the very ones that the backup has copied.
    pub(super) fn has_same_ids(&self) -> bool {
        let mut pairs = self.sources.iter().zip(&self.live);
        self.keeps_offsets() && pairs.all(|(source, live)| source.entry.id == live.entry.id)
    }

    /// Whether the backup's topic has been deleted, and no restore has brought it back. Any topic continues a backup
    /// without records, so only the ids tell then.
    pub(super) fn is_deleted(&self) -> bool {
        !self.keeps_offsets()
            || (!self.has_same_ids() && self.sources.iter().all(|source| source.end == Offset(0)))
    }

    /// Whether the live topic is the one that the backup has copied, and lacks only what its retention or its compaction
    /// removes.
    pub(super) fn is_intact(&mut self, plan: &RestorePlan<'_>) -> Result<bool, RestoreError> {
        if !self.has_same_ids()
            || self.has_deleted_files
            || self.live.iter().any(|log| log.first_lost.is_some())
        {
            return Ok(false);
        }
        let mut starts = Vec::new();
        for (source, live) in self.sources.iter().zip(&self.live) {
            let Retention { max_age, max_bytes } =
                plan.retention_of(&source.restored.entry.settings);
            let mut expired_to = Offset(0);
            // A size limit promises to keep only seven eighths of itself.
            if max_bytes.is_some_and(|max| live.stored_bytes() >= max - max / 8) {
                expired_to = live.found.lowest;
            } else if let Some(age) = max_age {
                let oldest_us = micros_ago(age);
                expired_to = self.backup.read(|dir| source.end_of_older(dir, oldest_us))?;
            }
            starts.push(expired_to.min(live.found.lowest).max(source.offsets().start));
        }
        Ok(self.count_superseded(&starts)?.is_some())
    }

    /// Looks for damage in the live records that [`ReplacedTopic::lacks_records`] hasn't read, since the backup lacks
    /// them.
    pub(super) fn find_damage(&self) -> Result<Option<RestoreError>, RestoreError> {
        for (number, live) in self.live.iter().enumerate() {
            let Range { start, end } = live.readable;
            let read = self.sources.get(number).map_or(end..end, |it| it.offsets().start..it.end);
            for unread in [start..read.start.min(end), read.end.max(start)..end] {
                if let Some(damage) = live.find_damage(unread)? {
                    return Ok(Some(damage));
                }
            }
        }
        Ok(self.find_lost_start())
    }

    /// The first oldest segments that a live log has lost, and that the backup can't bring back.
    fn find_lost_start(&self) -> Option<RestoreError> {
        self.live.iter().enumerate().find_map(|(number, live)| {
            let offsets = live.first_lost?.max(live.listed.deleted_to)..live.found.lowest;
            let source = if self.keeps_offsets() { self.sources.get(number) } else { None };
            let is_covered = source
                .map(SourceLog::offsets)
                .is_some_and(|copied| copied.start <= offsets.start && offsets.end <= copied.end);
            let is_lost = !offsets.is_empty() && !is_covered;
            is_lost.then(|| RestoreError::LostStart { log: live.entry.name.clone(), offsets })
        })
    }

    /// Fails if the swap would hide a loss, since the new logs don't know what the live ones have lost.
    pub(super) fn check_lost_start(&self, accepts_loss: bool) -> Result<(), RestoreError> {
        self.find_lost_start().map_or(Ok(()), |loss| fail_or_warn(loss, accepts_loss))
    }

    /// Fails if the live topic has removed delete markers that the backup never got.
    pub(super) fn check_keys(&self, accepts_loss: bool) -> Result<(), RestoreError> {
        let is_compacted =
            |log: &SourceLog| log.entry.settings.compact || log.restored.entry.settings.compact;
        let may_revive = |log: &SourceLog| is_compacted(log) && !log.offsets().is_empty();
        let removed_to = |live: &LiveLog<'_>| live.found.purged_to.max(live.found.lowest);
        let is_risky = if self.keeps_offsets() {
            let mut pairs = self.sources.iter().zip(&self.live);
            pairs.any(|(source, live)| may_revive(source) && removed_to(live) > source.end)
        } else {
            self.sources.iter().any(may_revive)
                && self.live.iter().any(|it| removed_to(it) > Offset(0))
        };
        if !is_risky {
            return Ok(());
        }
        fail_or_warn(RestoreError::RemovedMarkers { topic: self.name.clone() }, accepts_loss)
    }

    /// Whether a running producer could send a later deletion to another partition than the one that has its key.
    pub(super) fn may_mislead_producers(&self) -> bool {
        let Relation::CreatedAgain(placement) = &self.relation else { return false };
        placement.guards_keys
            && (self.live.len() != self.sources.len() || placement.has_moved_key())
    }

    /// The new logs, as far as they can be known before any record is copied.
    pub(super) fn planned(&self) -> Vec<RestoredLog> {
        let mut logs = Vec::from_iter(self.sources.iter().map(|log| log.restored.clone()));
        if let Relation::Continues(entries) = &self.relation {
            let added = entries[logs.len()..].iter().cloned();
            logs.extend(added.map(|entry| RestoredLog { entry, ..RestoredLog::default() }));
            for (number, (log, live)) in logs.iter_mut().zip(&self.live).enumerate() {
                let restored =
                    self.sources.get(number).map(SourceLog::offsets).filter(|it| !it.is_empty());
                let start =
                    restored.map_or(live.found.lowest, |it| it.start.min(live.found.lowest));
                log.offsets = start..live.found.append_offset;
            }
        }
        logs.iter_mut().for_each(|log| log.entry.is_replacement = true);
        logs
    }

    /// About how much disk space the new logs take.
    pub(super) fn stored_bytes(&self) -> u64 {
        let of_backup =
            self.sources.iter().enumerate().map(|(number, source)| match self.live.get(number) {
                Some(live) if self.keeps_offsets() => {
                    bytes_added_to_live(source.stored_bytes, source, live)
                }
                _ => source.stored_bytes,
            });
        of_backup.chain(self.live.iter().map(LiveLog::stored_bytes)).sum()
    }

    /// The number of offsets that the first pass goes through.
    pub(super) fn n_offsets(&self) -> u64 {
        let width = |offsets: Range<Offset>| offsets.end.since(offsets.start);
        if self.keeps_offsets() {
            return self.logs.iter().map(|log| width(log.sent.log.offsets.clone())).sum();
        }
        let behind = self.live.iter().map(|log| log.readable.clone());
        self.sources.iter().map(SourceLog::offsets).chain(behind).map(width).sum()
    }

    /// Takes this topic's logs from those that were staged as they were planned.
    pub(super) fn adopt(
        &mut self,
        staged: &mut impl Iterator<Item = Sent>,
        plan: &RestorePlan<'_>,
    ) {
        let keeps_offsets = self.keeps_offsets();
        let n_logs = if keeps_offsets { self.live.len() } else { self.sources.len() };
        self.server_limit = plan.server_limit();

        for (number, sent) in staged.take(n_logs).enumerate() {
            let log = &sent.log;
            debug_assert_eq!(
                log.entry.name.topic(),
                self.name.as_str(),
                "records would go to another topic"
            );
            let live = self.live.get_mut(if keeps_offsets { number } else { 0 });
            let settings = live.as_ref().map_or(log.entry.settings, |live| live.entry.settings);
            let counts_alike =
                keeps_offsets && live.as_ref().is_some_and(|live| !live.has_waiting_records);
            let limits = NewLimits::of(plan, &log.entry, &settings, counts_alike);
            let first_live = match live {
                Some(live) if keeps_offsets => {
                    // A server adds a few bytes to each plain frame. Near a size limit, that could remove records.
                    let limit = log.entry.settings.size_limit(self.server_limit);
                    live.conversion.counts_all =
                        limit.is_some_and(|it| live.stored_bytes() > it / 2);
                    live.found.lowest
                }
                _ => log.offsets.end,
            };
            self.logs.push(NewLog { sent, first_live, limits });
        }
        debug_assert_eq!(self.logs.len(), n_logs, "the swap would drop a partition");
    }

    /// Sends what comes before any live record can: the whole backup, or else the gap before each log's start.
    pub(super) fn copy_start(
        &mut self,
        to: Destination<'_>,
        observer: &dyn Observer,
    ) -> Result<(), RestoreError> {
        if !self.keeps_offsets() {
            let mut pairs = self.sources.iter().zip(&mut self.logs);
            return pairs.try_for_each(|(source, log)| {
                to.deliver_log(self.backup, source, self.server_limit, &mut log.sent, observer)
            });
        }
        for NewLog { sent, first_live, .. } in &mut self.logs {
            let start = sent.log.offsets.start;
            debug_assert!(start <= *first_live, "the oldest live records would become a gap");
            sent.log.offsets.end = Offset(0);
            if start > Offset(0) {
                to.deliver_next(sent, ChunkHead::gap(Offset(0)..start), Vec::new())?;
            }
        }
        Ok(())
    }

    /// One pass: sends the live records that are committed now, and that no earlier pass has sent.
    pub(super) fn copy(
        &mut self,
        to: Destination<'_>,
        observer: &dyn Observer,
    ) -> Result<(), RestoreError> {
        live::refresh(&mut self.live)?;
        let Relation::CreatedAgain(placement) = &self.relation else {
            return (0..self.live.len())
                .try_for_each(|number| self.copy_merged(number, to, observer));
        };

        let offsets = Vec::from_iter(self.live.iter().map(|log| log.copied_to..log.readable.end));
        let (mut sent, mut limits): (Vec<_>, Vec<_>) =
            self.logs.iter_mut().map(|log| (&mut log.sent, &mut log.limits)).unzip();
        let mut n_due = sent.iter().map(|log| log.n_newer).sum::<u64>();
        to.append_behind(
            &mut sent,
            &offsets,
            &mut |number, range| {
                let (head, frames) = self.live[number].read(range)?;
                self.live[number].advance(head.end, &frames);
                self.n_dropped_lost += head.n_lost;
                observer.add_progress(head.end.since(head.start));
                Ok((head, frames))
            },
            &mut |partition, record| {
                n_due += 1;
                if let Some(doubles) = &mut self.doubles {
                    doubles.admit(self.backup, &self.sources, partition, record)?;
                }
                let partition = placement.place(partition, record.key)?;
                self.schema_ids.admit(record)?;
                limits[partition as usize].admit(record).map(|()| partition)
            },
        )?;
        debug_assert_eq!(
            sent.iter().map(|log| log.n_newer).sum::<u64>(),
            n_due,
            "the swap would drop live records that count as copied"
        );
        Ok(())
    }

    /// A pass over one partition of a topic that continues the backup.
    fn copy_merged(
        &mut self,
        number: usize,
        to: Destination<'_>,
        observer: &dyn Observer,
    ) -> Result<(), RestoreError> {
        let live = &mut self.live[number];
        let NewLog { sent, limits, .. } = &mut self.logs[number];
        let source = self.sources.get(number).filter(|source| sent.log.offsets.end < source.end);
        let reader = source.map(|log| self.backup.read(|dir| log.open(dir, self.server_limit)));
        let mut reader = reader.transpose()?;
        let compacts = sent.log.entry.settings.compact;

        while sent.log.offsets.end < live.readable.end {
            let rest = sent.log.offsets.end..live.readable.end;
            let step = merge_next(self.backup, reader.as_mut(), live, rest, compacts)?;
            check_same(&step.merged, live)?;
            self.n_superseded += step.n_superseded(compacts);

            let MergeStep { merged, live_frames, is_damaged, .. } = step;
            let Merged { head, frames, n_filled, n_own, n_shared, .. } = merged;
            if is_damaged {
                self.n_emptied += head.end.since(head.start) - n_filled;
            }
            let mut n_live = 0;
            for (record, _) in records(&live_frames).take_while(|(it, _)| it.offset < head.end) {
                if let Some(doubles) = &mut self.doubles {
                    doubles.admit(self.backup, &self.sources, number as u32, &record)?;
                }
                limits.admit(&record)?;
                self.schema_ids.admit(&record)?;
                n_live += 1;
            }
            debug_assert_eq!(n_own + n_shared, n_live, "the swap would drop a live record");
            sent.n_newer += n_live;
            sent.tally.n_records += n_live + n_filled;
            sent.tally.n_lost += head.n_lost;

            to.deliver_next(sent, head, frames)?;
            live.advance(head.end, &live_frames);
            observer.add_progress(head.end.since(head.start));
            // From the live log's start on, that log knows how the backup's open transactions have ended.
            if head.end <= live.found.lowest
                && let Some(reader) = &reader
            {
                sent.tally.n_undecided = reader.tally.n_undecided;
            }
        }
        Ok(())
    }

    /// Adds a gap to each new log that ends before the live one of its number. A running consumer's position would
    /// otherwise be out of range after the swap, and it would jump to the end.
    pub(super) fn reach_live_ends(&mut self, to: Destination<'_>) -> Result<(), RestoreError> {
        let keeps_offsets = self.keeps_offsets();
        for (NewLog { sent, .. }, live) in self.logs.iter_mut().zip(&self.live) {
            let missing = sent.log.offsets.end..live.copied_to;
            if !missing.is_empty() {
                debug_assert!(!keeps_offsets, "the gap would take the place of live records");
                to.deliver_next(sent, ChunkHead::gap(missing), Vec::new())?;
            }
        }
        Ok(())
    }

    /// The new logs as they are now, with the backup's cursors.
    pub(super) fn successors(&self) -> Vec<Successor> {
        let successor = |(number, new): (usize, &NewLog)| {
            let log = &new.sent.log;
            let live = if self.keeps_offsets() { self.live.get(number) } else { None };
            // An open transaction may hold the copy back before one of the backup's cursors.
            let within =
                |it: &Cursor| Cursor { offset: it.offset.min(log.offsets.end), ..it.clone() };
            Successor {
                entry: log.entry.with_cursors(log.entry.cursors().map(within)),
                offsets: log.offsets.clone(),
                first_live: new.first_live,
                keeps_offsets: self.keeps_offsets(),
                holes_end: live.map(|live| live.holes_end.max(live.readable.start)),
            }
        };
        self.logs.iter().enumerate().map(successor).collect()
    }

    /// The new logs with the cursors that the swap gives them, unless a consumer commits just before it. `groups` are
    /// those that the caller may use.
    pub(crate) fn merged(&self, groups: &[GroupSummary]) -> Vec<LogEntry> {
        let live = Vec::from_iter(self.live.iter().map(|log| &log.listed));
        let consumes = |group: &&GroupSummary| {
            group.n_members > 0 && group.topics.iter().any(|it| it.topic == self.name.as_str())
        };
        let consumers = Vec::from_iter(groups.iter().filter(consumes).map(|it| it.name.as_str()));
        Successor::merge_cursors(&self.as_permitted(groups), &live, &consumers)
    }

    /// The new logs as the server takes them. A plain cursor of the backup doesn't move a live group of the same name
    /// that the caller may not use, and such a group is missing from `groups`.
    pub(crate) fn as_permitted(&self, groups: &[GroupSummary]) -> Vec<Successor> {
        let usable = BTreeSet::from_iter(groups.iter().map(|group| &group.name));
        let marked = |cursor: &Cursor| Cursor {
            is_foreign: cursor.is_foreign || !(cursor.is_group || usable.contains(&cursor.name)),
            ..cursor.clone()
        };
        let mut successors = self.successors();
        for log in &mut successors {
            log.entry = log.entry.with_cursors(log.entry.cursors().map(marked));
        }
        successors
    }

    pub(super) fn copied(&self) -> Vec<CopiedLog> {
        self.live.iter().map(LiveLog::copied).collect()
    }
}

fn fail_or_warn(loss: RestoreError, accepts_loss: bool) -> Result<(), RestoreError> {
    if !accepts_loss {
        return Err(loss);
    }
    tracing::warn!("{loss}");
    Ok(())
}

/// Whether the live topic has removed all offsets of the backup, so that no record tells whether it continues that.
fn begins_after(sources: &[SourceLog], live: &[LiveLog<'_>]) -> bool {
    live.len() >= sources.len()
        && sources.iter().zip(live).all(|(source, live)| source.end <= live.found.lowest)
}

/// Whether the live topic has the backup's history. A topic that was restored before has it under other ids.
fn has_history(
    backup: SourceDir<'_>,
    sources: &[SourceLog],
    live: &mut [LiveLog<'_>],
) -> Result<bool, RestoreError> {
    if sources.iter().zip(live.iter()).any(|(source, live)| source.entry.id == live.entry.id) {
        return Ok(true);
    }
    // The first offset at which both have a record decides. The reads begin small, since there may be many partitions.
    for (source, live) in sources.iter().zip(live) {
        let mut reader = backup.read(|dir| source.open(dir, None))?;
        let first = source.offsets().start.max(live.found.lowest);
        let mut rest = first..source.end.min(live.readable.end);
        while !rest.is_empty() {
            let window = rest.start..rest.start.plus(rest.start.since(first) + 1).min(rest.end);
            let compacts = source.entry.settings.compact;
            let merged = merge_next(backup, Some(&mut reader), live, window, compacts)?.merged;
            if merged.n_shared > 0 {
                return Ok(true);
            }
            rest.start = if merged.differs_at.is_some() { rest.end } else { merged.head.end };
        }
    }
    Ok(false)
}

/// Gives the backup's logs the `entries` of a live topic that continues them. Fails if that topic is shorter.
fn fit_to_live(
    sources: &mut [SourceLog],
    live: &[LiveLog<'_>],
    entries: &[LogEntry],
) -> Result<(), RestoreError> {
    for (number, source) in sources.iter_mut().enumerate() {
        let Some(live) = live.get(number).filter(|live| source.end <= live.found.append_offset)
        else {
            return Err(RestoreError::ShorterThanBackup { log: source.entry.name.clone() });
        };
        // No offsets are skipped, since they all stay as they are.
        let within = |it: &Cursor| Cursor { offset: it.offset.min(source.end), ..it.clone() };
        source.restored.entry = entries[number].with_cursors(source.entry.cursors().map(within));
        source.restored.count =
            bytes_added_to_live(source.restored.count, source, live) + live.stored_bytes();
    }
    Ok(())
}

/// How many of the `n_bytes` of a backup's log come on top of the live log that continues it.
fn bytes_added_to_live(n_bytes: u64, source: &SourceLog, live: &LiveLog<'_>) -> u64 {
    let Range { start, end } = source.offsets();
    let share = live.found.lowest.min(end).since(start) as f64 / end.since(start).max(1) as f64;
    // The live log may be much smaller than the backup's part of the same offsets, if it is compacted.
    ((n_bytes as f64 * share) as u64).max(n_bytes.saturating_sub(live.stored_bytes()))
}

fn check_same(merged: &Merged, live: &LiveLog<'_>) -> Result<(), RestoreError> {
    let Some(offset) = merged.differs_at else { return Ok(()) };
    Err(RestoreError::OtherRecord { log: live.entry.name.clone(), offset })
}

// Stops a replacement whose settings would take records from the live topic. No flag overrides that.

/// The limits of a new log that the live records in it didn't have before.
pub(super) struct NewLimits {
    log: LogName,
    max_age: Option<Duration>,
    max_bytes: Option<u64>,
    needs_keys: bool,
    now_us: u64,
    /// The size of the live records so far, without compression.
    n_bytes: u64,
}

impl NewLimits {
    /// Unless `counts_alike`, the live records may count more in the new log, so that even the same size limit is
    /// stricter. They may gather in fewer partitions, or have counted nothing while they waited to be packed.
    pub(super) fn of(
        plan: &RestorePlan<'_>,
        new: &LogEntry,
        live: &LogSettings,
        counts_alike: bool,
    ) -> NewLimits {
        let retention = plan.retention_of(&new.settings);
        let before = plan.retention_of(live);
        let bytes_before = if counts_alike { before.max_bytes } else { None };
        NewLimits {
            log: new.name.clone(),
            max_age: if_stricter(retention.max_age, before.max_age),
            max_bytes: if_stricter(retention.max_bytes, bytes_before),
            needs_keys: new.settings.compact && !live.compact,
            now_us: now_us(),
            n_bytes: 0,
        }
    }

    /// Fails unless the new log keeps this live record, and those before it.
    pub(super) fn admit(&mut self, record: &RecordRef<'_>) -> Result<(), RestoreError> {
        if self.needs_keys && record.key.is_none() {
            return Err(RestoreError::KeyRequired { log: self.log.clone() });
        }

        self.n_bytes += record.frame_bytes + INDEX_ENTRY_BYTES;
        let age =
            Duration::from_micros(self.now_us.saturating_sub(record.timestamp_us.unwrap_or(0)));
        // A size limit promises to keep only seven eighths of itself.
        if let Some(max) = self.max_bytes.filter(|max| self.n_bytes > max - max / 8) {
            return Err(RestoreError::BeyondSize { log: self.log.clone(), max });
        }
        match self.max_age.filter(|max| age > *max) {
            Some(max) => Err(RestoreError::BeyondAge { log: self.log.clone(), max }),
            None => Ok(()),
        }
    }
}

fn if_stricter<T: Copy + Ord>(new: Option<T>, before: Option<T>) -> Option<T> {
    new.filter(|new| before.is_none_or(|before| *new < before))
}

// Merges the next records of a live log with its backup's, and lets the backup stand in for damaged ones.

/// The most damaged offsets in a row that are tried one by one.
const MAX_SINGLE_TRIES: u64 = 100_000;

/// A merged chunk, and what the live log has at its offsets.
pub(super) struct MergeStep {
    pub(super) merged: Merged,
    /// The live frames that were read. They may reach beyond the chunk.
    pub(super) live_frames: Vec<u8>,
    /// Whether no node can read these offsets.
    pub(super) is_damaged: bool,
    /// Whether the live log neither has removed these offsets from its start, nor has lost them.
    is_intact: bool,
}

impl MergeStep {
    /// The number of filled records that compaction has removed, and would remove again from a log that `compacts`.
    pub(super) const fn n_superseded(&self, compacts: bool) -> u64 {
        if compacts && self.is_intact { self.merged.n_filled } else { 0 }
    }
}

/// Reads the first chunk of a range from both sides, and merges them for a log that `compacts` or not.
fn merge_next(
    backup: SourceDir<'_>,
    mut reader: Option<&mut ChunkReader<'_>>,
    live: &mut LiveLog<'_>,
    mut range: Range<Offset>,
    compacts: bool,
) -> Result<MergeStep, RestoreError> {
    let start = range.start;
    let is_removed = start < live.found.lowest;
    if is_removed {
        range.end = range.end.min(live.found.lowest);
    }
    let of_backup = match &mut reader {
        Some(reader) => reader.chunk_in(range).map_err(|error| backup.failed(error))?,
        None => (ChunkHead::gap(range), Vec::new()),
    };

    let range = start..of_backup.0.end;
    let mut is_damaged = false;
    let of_live = match (live.read(range.clone()), reader) {
        (Err(error), Some(reader)) if error.is_live_damage() => {
            let damaged = DamagedLog {
                id: live.entry.id,
                outcomes: &live.conversion.outcomes,
                has_own_records: live.has_own_records,
            };
            let cover = backup.read(|_| reader.cover(range, &damaged))?;
            if cover.end == start {
                return Err(error);
            }
            is_damaged = true;
            // A stride may pass over readable records between two damaged ones. The backup has those, unless its
            // compaction has removed them, and only a compacted log can do without them then.
            let may_stride = compacts || !cover.is_compacted;
            let end = end_of_damage(live, start..cover.end, may_stride)?;
            (ChunkHead::gap(start..end), Vec::new())
        }
        (read, _) => read?,
    };

    let merged = merge(&of_live, &of_backup);
    debug_assert_eq!(merged.head.start, start, "the offsets in between would be left out");
    live.has_own_records |= merged.n_own > 0;
    let is_lost = of_live.0.n_lost == of_live.0.end.since(start);
    let is_intact = !is_removed && !is_damaged && !is_lost;
    if !is_intact || merged.n_filled > 0 {
        live.holes_end = live.holes_end.max(merged.head.end);
    }
    Ok(MergeStep { merged, live_frames: of_live.1, is_damaged, is_intact })
}

/// The end of the covered offsets that are damaged like the first one.
///
/// Each try asks every node, and a lost segment may span billions of offsets. So the stride doubles if it may, and
/// falls back to 1 after it has met a readable offset.
fn end_of_damage(
    live: &mut LiveLog<'_>,
    covered: Range<Offset>,
    may_stride: bool,
) -> Result<Offset, RestoreError> {
    let mut end = covered.start.next();
    let mut stride = 1;
    while end < covered.end {
        let tried = end.plus(stride.min(covered.end.since(end)) - 1);
        match live.read(tried..tried.next()) {
            Err(error) if error.is_live_damage() => {
                if may_stride {
                    stride = stride.saturating_mul(2);
                } else if end.since(covered.start) >= MAX_SINGLE_TRIES {
                    return Err(RestoreError::CompactedCover { cause: Box::new(error) });
                }
                end = tried.next();
            }
            Err(error) => return Err(error),
            Ok(_) if tried == end => break,
            Ok(_) => stride = 1,
        }
    }
    Ok(end)
}
