//! Reads the committed records of a live topic from its server, pass by pass.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::backup::restore::error::RestoreError;
use crate::backup::restore::server::Server;
use crate::error::StableCode;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::copies::restore::live::{Conversion, Part, records};
use crate::log::copies::restore::{ChunkHead, CopiedLog};
use crate::log::{Frames, LogEntry, LogName, LogSummary, ONLY_GAPS, Offset};

/// One partition of a live topic.
pub(crate) struct LiveLog<'a> {
    server: &'a dyn Server,
    /// The log as it was when the command began, and its entry without cursors.
    pub(crate) found: LogSummary,
    pub(super) entry: LogEntry,
    /// The log's cursors and transactions as of this pass.
    pub(crate) listed: LogEntry,
    /// The first offset that the log has lost before its start, if it has lost any.
    pub(super) first_lost: Option<Offset>,
    /// The records that can be read in this pass. They end at the stable offset.
    pub(super) readable: Range<Offset>,
    /// The new logs have all committed records below this offset.
    pub(super) copied_to: Offset,
    /// The tag of the record just before `copied_to`, if there is one.
    last_tag: Option<u64>,
    pub(super) conversion: Conversion,
    /// Whether some records may count nothing towards a size limit, because they wait for compaction or compression.
    pub(super) has_waiting_records: bool,
    /// Whether a merge has met a record that the backup lacks.
    pub(super) has_own_records: bool,
    /// The end of the last offsets so far whose records the log lacks, whatever has removed them.
    pub(super) holes_end: Offset,
}

impl<'a> LiveLog<'a> {
    /// The partitions of a topic, ready for a pass. There are none if its name is free.
    pub(super) fn of_topic(
        server: &'a dyn Server,
        topic: &LogName,
    ) -> Result<Vec<LiveLog<'a>>, RestoreError> {
        let described = match server.describe_topic(topic).map_err(RestoreError::Read) {
            // The topic doesn't exist, or is only staged.
            Err(error)
                if error.is(StableCode::NoSuchTopic) || error.is(StableCode::TopicRestoring) =>
            {
                return Ok(Vec::new());
            }
            described => described?,
        };
        if !described.hidden().is_empty() {
            let partition = described.partitions().len() as u32;
            return Err(RestoreError::LiveHole { topic: topic.clone(), partition });
        }
        let mut logs = Vec::new();
        for log in &described.logs {
            // Only the description of a single log says which delete markers are purged.
            logs.push(LiveLog::new(server, server.describe_log(&log.name)?)?);
        }
        refresh(&mut logs)?;
        Ok(logs)
    }

    fn new(server: &'a dyn Server, found: LogSummary) -> Result<LiveLog<'a>, RestoreError> {
        let entry = LogEntry::new(found.name.clone(), found.id, found.settings)
            .with_definition(found.definition.clone());
        let first_lost = if found.lowest > Offset(0) { server.first_lost(&entry)? } else { None };

        // A lost start is what a replacement mends.
        if let Some(problem) = found.problem_after_start().or(found.packs_error.as_deref()) {
            let log = found.name.clone();
            return Err(RestoreError::LiveProblem { log, problem: problem.to_string() });
        }
        let outcomes = SourceOutcomes::unused();
        Ok(LiveLog {
            server,
            entry,
            first_lost,
            listed: LogEntry::default(),
            readable: found.lowest..found.lowest,
            copied_to: found.lowest,
            last_tag: None,
            conversion: Conversion { outcomes, baseline: None, counts_all: false },
            has_waiting_records: false,
            has_own_records: false,
            holes_end: found.lowest,
            found,
        })
    }

    /// About the size of its records, including those that are only in the bucket.
    pub(super) fn stored_bytes(&self) -> u64 {
        let LogSummary { lowest, first_local, append_offset, size_bytes, .. } = self.found;
        let per_record = size_bytes / append_offset.since(first_local).max(1);
        size_bytes.saturating_add(per_record.saturating_mul(first_local.since(lowest)))
    }

    /// The first chunk of a range below the stable offset. It has a gap for the records that the log has removed.
    pub(super) fn read(&mut self, range: Range<Offset>) -> Result<Part, RestoreError> {
        if range.start >= self.readable.start {
            match self.server.frames(&self.entry, range.clone()).map_err(RestoreError::Read) {
                Ok(frames) => {
                    self.check_continued(&frames, range.start)?;
                    if frames.compacted_to > ONLY_GAPS {
                        self.holes_end = self.holes_end.max(frames.compacted_to.min(frames.end()));
                    }
                    return Ok(self.conversion.chunk_of(&frames, range.start)?);
                }
                Err(error) if error.is(StableCode::OffsetOutOfRange) => {
                    self.readable.start = self.server.start_of(&self.entry)?;
                    if range.start >= self.readable.start {
                        return Err(self.changed_history());
                    }
                }
                Err(error) => return Err(error),
            }
        }
        if range.start < self.found.lowest {
            return Ok((ChunkHead::gap(range.start..range.end.min(self.found.lowest)), Vec::new()));
        }
        if self.entry.settings.compact {
            return Err(self.missed_markers());
        }
        Ok((ChunkHead::gap(range.start..range.end.min(self.readable.start)), Vec::new()))
    }

    /// Reads a range, and returns the error of its first damaged record.
    pub(super) fn find_damage(
        &self,
        mut range: Range<Offset>,
    ) -> Result<Option<RestoreError>, RestoreError> {
        while !range.is_empty() {
            let read = self.server.frames(&self.entry, range.clone()).map_err(RestoreError::Read);
            range.start = match read {
                Ok(frames) => frames.end(),
                Err(error) if error.is_live_damage() => return Ok(Some(error)),
                Err(error) if error.is(StableCode::OffsetOutOfRange) => {
                    let start = self.server.start_of(&self.entry)?;
                    if start <= range.start {
                        return Err(self.changed_history());
                    }
                    start
                }
                Err(error) => return Err(error),
            };
        }
        Ok(None)
    }

    /// Fails unless frames from `start` on fit the records that were copied before them.
    fn check_continued(&self, frames: &Frames, start: Offset) -> Result<(), RestoreError> {
        let tags = self.last_tag.zip(frames.previous_tag);
        if start == self.copied_to && tags.is_some_and(|(copied, live)| copied != live) {
            return Err(self.changed_history());
        }
        if frames.purged_to > self.found.purged_to {
            return Err(self.missed_markers());
        }
        Ok(())
    }

    /// Notes that the records below `end` are copied. `frames` are those of the last read.
    pub(super) fn advance(&mut self, end: Offset, frames: &[u8]) {
        if end > self.copied_to {
            let last = records(frames).find(|(record, _)| record.offset.next() == end);
            self.last_tag = last.map(|(record, _)| record.tag());
            self.copied_to = end;
        }
    }

    /// What the swap demands of this log.
    pub(super) fn copied(&self) -> CopiedLog {
        CopiedLog { entry: self.entry.clone(), end: self.copied_to, last_tag: self.last_tag }
    }

    fn changed_history(&self) -> RestoreError {
        RestoreError::ChangedHistory { log: self.entry.name.clone() }
    }

    fn missed_markers(&self) -> RestoreError {
        RestoreError::MissedMarkers { log: self.entry.name.clone() }
    }
}

/// Begins a pass over the logs of one topic. The order of the reads matters: the stable offsets come first, so the
/// catalog and the outcomes have decided every record below them.
pub(super) fn refresh(logs: &mut [LiveLog<'_>]) -> Result<(), RestoreError> {
    let Some(first) = logs.first() else { return Ok(()) };
    let server = first.server;
    let topic = first.entry.name.clone();
    let described = server.describe_topic(&topic)?;
    let described = BTreeMap::from_iter(described.logs.iter().map(|log| (log.id, log)));
    let catalog = server.catalog(&topic)?;
    let mut listed = BTreeMap::from_iter(catalog.logs.into_iter().map(|(log, _)| (log.id, log)));

    for log in logs {
        let id = log.entry.id;
        let now = described.get(&id).filter(|now| now.append_offset >= log.copied_to);
        let now = now.ok_or_else(|| log.changed_history())?;
        let unreadable = || RestoreError::NotReadable { log: log.entry.name.clone() };
        log.listed = listed.remove(&id).ok_or_else(unreadable)?;
        if !log.listed.numbers.is_unused() && now.next > log.copied_to {
            log.conversion.outcomes = server.outcomes(&log.listed, now.append_offset)?;
        }
        log.conversion.baseline = catalog.baselines.as_ref().and_then(|all| all.get(id)).cloned();
        let waiting = catalog.baselines.as_ref().map(|all| all.waiting(id)).unwrap_or_default();
        log.has_waiting_records =
            log.entry.settings.compact || waiting.compress_to.max(waiting.compact_to) > now.lowest;
        // The log has dropped the aborts of the records that it has removed.
        let start = log.readable.start.max(now.lowest).max(log.conversion.outcomes.complete_from());
        log.readable = start..now.next.max(log.copied_to);
    }
    Ok(())
}
