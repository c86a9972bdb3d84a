//! Uploads the frames of a cut, and makes the manifest that lists them.
//!
//! Logs take turns. In one turn, a log uploads one pack, or adds its new records to the increment. A log that was
//! compacted also uploads one pack of its new copy, which replaces the old one when a cut is finished. A log
//! also uploads one lost pack again.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use tokio::time::Instant;

use super::context::Context;
use super::cut::{Cut, CutLog};
use super::evicted::lost_start_error;
use super::increments::Increments;
use super::local_frames::{self, Built, Copied, PlannedPack, Replacing, UploadSurvey};
use super::served::ServedBucket;
use crate::error::StableCode;
use crate::log::copies::bucket::{
    BucketCopy, Increment, Manifest, ManifestLog, ObjectKey, StoredIncrement, StoredPack, Unpacked,
};
use crate::log::{
    LogError, LogId, LogName, ONLY_GAPS, ObjectId, Offset, max_segment_age, max_segment_bytes,
};
use crate::service::{Logs, ServiceError};
use crate::text::time::now_us;

/// Whether a log needs another turn, or the writer another cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Done,
    Remains,
}

impl Work {
    pub(super) const fn remains_if(condition: bool) -> Work {
        if condition { Work::Remains } else { Work::Done }
    }

    pub(super) fn remains(self) -> bool {
        self == Work::Remains
    }
}

/// The result of an attempt to add records to a log's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extension {
    Added,
    /// Compaction has removed some of the next records, so the log needs a new copy.
    Blocked,
}

/// The uploads of one cycle.
pub(super) struct Upload<'a> {
    logs: &'a Logs,
    served: &'a ServedBucket,
    base: &'a Manifest,
    /// The next manifest. It lists the packs in `increment` already.
    manifest: Manifest,
    increment: Increment,
    /// How many more bytes the increment takes. A cycle has only one increment, and its turns end when that is full.
    increment_room: u64,
    /// See [`Cut::unpacked`].
    unpacked: BTreeMap<LogName, String>,
}

impl<'a> Upload<'a> {
    /// Begins the manifest of a cycle, as a continuation of `base`.
    pub(super) fn new(context: Context<'a>, base: &'a Manifest, cycle: u64) -> Upload<'a> {
        let Context { logs, served, .. } = context;
        let manifest = Manifest { id: ObjectId::new(cycle), ..base.clone() };
        let increment_room = served.settings.pack_bytes;
        let increment = Increment::default();
        let unpacked = BTreeMap::new();
        Upload { logs, served, base, manifest, increment, increment_room, unpacked }
    }

    /// Uploads frames until the cut has no more, or the interval is over. Returns the manifest that lists them.
    pub(super) async fn run(
        mut self,
        cut: &mut Cut,
        increments: &mut Increments,
    ) -> Result<Manifest, ServiceError> {
        increments.continue_from(self.base);
        let deadline = Instant::now() + self.served.settings.interval;
        for (id, log) in &cut.logs {
            let stored = self.manifest.logs.entry(*id).or_default();
            stored.outcomes.clone_from(&log.outcomes);
            stored.copies_mut().for_each(|copy| copy.raise_start(log.start));
        }

        while let Some(id) = cut.waiting.pop_front() {
            let log = cut.logs[&id].clone();
            let mut stored = self.manifest.logs.remove(&id).unwrap_or_default();
            let has_work = log.has_work(&stored);
            if has_work {
                self.give_turn(cut, &log, &mut stored).await?;
            }
            self.manifest.logs.insert(id, stored);
            if has_work && (Instant::now() >= deadline || self.increment_room == 0) {
                break;
            }
        }

        self.put_increment(increments).await?;
        cut.unpacked.append(&mut self.unpacked);
        self.finish(cut);
        increments.drop_unneeded(&self.served.bucket, &mut self.manifest).await;
        Ok(self.manifest)
    }

    /// Gives a log its turn, and notes the result in the cut. Fails only if the server is stopping.
    async fn give_turn(
        &mut self,
        cut: &mut Cut,
        log: &CutLog,
        stored: &mut ManifestLog,
    ) -> Result<(), ServiceError> {
        let start = highest_start(stored);
        let turned = self.turn(log, stored).await;
        if highest_start(stored) > start {
            cut.note_removed_records(&log.entry);
        }
        if let Some(new) = &stored.replacement {
            cut.is_abandoned |= log.decided.is_overtaken(new.compacted_to);
        }
        match turned {
            Ok(Work::Done) => {}
            Ok(Work::Remains) => cut.waiting.push_back(log.entry.id),
            Err(error) if error.code == StableCode::Closed => return Err(error),
            Err(error) if error.code == StableCode::BucketUnavailable => {
                cut.leave_out(&log.entry, &error);
                cut.missed.insert(log.entry.id);
            }
            Err(error) => cut.leave_out(&log.entry, &error),
        }
        Ok(())
    }

    async fn turn(&mut self, log: &CutLog, stored: &mut ManifestLog) -> Result<Work, ServiceError> {
        let entry = log.entry.clone();
        let copied = Copied::of(&stored.copy);
        let end = log.end;
        let survey = self
            .logs
            .with_table(move |table| local_frames::survey(table, &entry, copied, end))
            .await?;
        // A copy keeps the records that were removed since the cut, unless a gap would follow them.
        for copy in stored.copies_mut().filter(|copy| copy.end < survey.start.min(log.end)) {
            copy.raise_start(survey.start);
        }
        local_frames::check_local(&log.entry.name, &stored.copy, &survey)?;
        match self.advance(log, stored, &survey).await {
            // Retention has removed records since the survey, and the next one finds the new start.
            Err(error)
                if error.removed_before().is_some_and(|lowest| lowest > survey.first_local) =>
            {
                Ok(Work::Remains)
            }
            advanced => advanced,
        }
    }

    async fn advance(
        &mut self,
        log: &CutLog,
        stored: &mut ManifestLog,
        survey: &UploadSurvey,
    ) -> Result<Work, ServiceError> {
        let repairs = self.repair_pack(log, stored, survey).await?;

        let mut is_blocked = false;
        let is_full =
            survey.unpacked_bytes >= self.pack_bytes(log) && stored.copy.packed_to() < log.end;
        let is_compacted = survey.compacted_to > stored.copy.compacted_to.max(ONLY_GAPS)
            && survey.start == survey.first_local;
        // Removed or lost records that only increments have can't get into a pack. The next cut drops removed ones.
        let can_pack = !is_compacted && stored.copy.packed_to() >= survey.first_local;
        let mut has_packed = false;
        if (is_full || log.is_pack_due(stored)) && can_pack {
            has_packed =
                self.extend_by_pack(log, &mut stored.copy, survey).await? == Extension::Added;
        }
        // Only a pack for size or age is missed, since the increments of such a log pile up.
        let lacks_pack = !has_packed && (is_full || (log.is_pack_due(stored) && !log.packs_early));
        if lacks_pack && let Some(lost) = &survey.lost {
            let reason = lost_start_error(&log.entry.name, lost).to_string();
            self.unpacked.insert(log.entry.name.clone(), reason);
        }

        if !has_packed && stored.copy.end < log.end {
            is_blocked =
                self.extend_by_increment(log, &mut stored.copy).await? == Extension::Blocked;
        }
        if is_blocked && let Some(lost) = &survey.lost {
            return Err(lost_start_error(&log.entry.name, lost).into());
        }
        if is_blocked && survey.start < survey.first_local {
            let reason =
                "it has evicted records, and this node has compacted it: let another node lead"
                    .to_owned();
            return Err(LogError::BucketRejected { reason }.into());
        }

        if is_compacted || is_blocked || stored.replacement.is_some() {
            return self.extend_replacement(log, stored, survey).await;
        }

        let reached = if has_packed { stored.copy.packed_to() } else { stored.copy.end };
        Ok(Work::remains_if(reached < log.end || repairs.remains()))
    }

    /// Uploads one lost pack again. A compacted log begins a new copy instead.
    async fn repair_pack(
        &self,
        log: &CutLog,
        stored: &mut ManifestLog,
        survey: &UploadSurvey,
    ) -> Result<Work, ServiceError> {
        let copy = &mut stored.copy;
        let Some(index) = log.pack_to_repair(copy, survey.first_local) else {
            return Ok(Work::Done);
        };
        if copy.compacted_to.max(survey.compacted_to) > ONLY_GAPS {
            if survey.start == survey.first_local {
                stored.replacement.get_or_insert_with(|| new_copy(survey));
            }
            return Ok(Work::Done);
        }
        if self.replace_pack(log, copy, index).await? == Extension::Blocked {
            return Ok(Work::Done);
        }
        Ok(Work::remains_if(log.pack_to_repair(copy, survey.first_local).is_some()))
    }

    /// Builds a pack again from the disk, and uploads it under a new name.
    async fn replace_pack(
        &self,
        log: &CutLog,
        copy: &mut BucketCopy,
        index: usize,
    ) -> Result<Extension, ServiceError> {
        let lost = copy.packs[index];
        let plan = PlannedPack::of(lost.info.base.max(copy.start)..lost.info.end, u64::MAX);
        let built = self.build(log, plan).await?;
        // The pack is short only if the log was compacted since the survey, which the next cut sees.
        let Some(built) = built.filter(|it| it.info.end == lost.info.end) else {
            return Ok(Extension::Blocked);
        };
        let new = StoredPack { id: ObjectId::new(self.manifest.id.cycle), info: built.info };
        self.served.bucket.put(new.key(log.entry.id), built.bytes).await?;
        tracing::warn!(log = log.entry.name.as_str(), pack = %lost.key(log.entry.id), "a lost or unreadable pack was uploaded again");
        copy.packs[index] = new;
        Ok(Extension::Added)
    }

    async fn build(&self, log: &CutLog, plan: PlannedPack) -> Result<Option<Built>, ServiceError> {
        let entry = log.entry.clone();
        let layout = log.layout;
        self.logs.with_table(move |table| local_frames::build(table, &entry, layout, &plan)).await
    }

    async fn put_pack(
        &self,
        log: LogId,
        built: Built,
        copy: &mut BucketCopy,
    ) -> Result<(), LogError> {
        let pack = StoredPack { id: ObjectId::new(self.manifest.id.cycle), info: built.info };
        self.served.bucket.put(pack.key(log), built.bytes).await?;
        debug_assert!(
            (built.info.base..=built.info.end).contains(&copy.packed_to()),
            "the bucket's packs would lack records before or after the new one"
        );
        if built.info.end >= copy.end {
            copy.last_tag = built.last_tag;
        }
        copy.compacted_to = copy.compacted_to.max(built.compacted_to);
        copy.add_pack(pack);
        Ok(())
    }

    /// Uploads the next pack of a copy.
    async fn extend_by_pack(
        &self,
        log: &CutLog,
        copy: &mut BucketCopy,
        survey: &UploadSurvey,
    ) -> Result<Extension, ServiceError> {
        // A gap gets a pack of its own, by which retention, the counts of records and a restore recognize it.
        let start = copy.packed_to();
        let (end, absorbed) = match survey.gaps.ranges().iter().find(|gap| gap.end > start) {
            Some(gap) if gap.start <= start => (gap.end, &[][..]),
            next_gap => (
                next_gap.map_or(log.end, |gap| gap.start),
                self.absorbed(log, copy, survey.unpacked_bytes),
            ),
        };
        let mut plan = PlannedPack::of(start..end.min(log.end), self.pack_bytes(log));
        // The indexes of the packs that may be damaged.
        let mut suspects = Vec::new();
        for older in absorbed.iter().rev() {
            let reader = match self.served.bucket.pack(log.entry.id, older).await {
                Ok(reader) => reader,
                // A merge is only an optimization, so it leaves out this pack and those before it.
                Err(error) => {
                    tracing::warn!(%error, "a pack isn't merged, since it can't be read");
                    suspects.push(copy.packs.len() - plan.absorbed.len() - 1);
                    break;
                }
            };
            plan.absorbed.insert(0, reader);
            plan.base = older.info.base.max(copy.start);
        }

        let n_absorbed = plan.absorbed.len();
        let offsets = plan.offsets.clone();
        let built = match self.build(log, plan).await {
            Err(error) if n_absorbed > 0 => {
                tracing::warn!(%error, "packs aren't merged, since their records can't be read");
                suspects.extend(copy.packs.len() - n_absorbed..copy.packs.len());
                self.build(log, PlannedPack::of(offsets, self.pack_bytes(log))).await?
            }
            built => built?,
        };

        // A damaged pack may have the right size, and would then pass the check before its eviction.
        for index in suspects {
            if copy.packs[index].info.base.max(copy.start) >= survey.first_local {
                self.replace_pack(log, copy, index).await?;
            }
        }

        let Some(built) = built else { return Ok(Extension::Blocked) };
        self.put_pack(log.entry.id, built, copy).await?;
        Ok(Extension::Added)
    }

    /// The size of a full pack. Evicted records are removed in whole packs, so a size limit needs small ones.
    fn pack_bytes(&self, log: &CutLog) -> u64 {
        let settings = &self.served.settings;
        if settings.local_age.is_none() {
            return settings.pack_bytes;
        }
        let retention = self.logs.backend.default_retention().with(&log.entry.settings);
        settings.pack_bytes.min(max_segment_bytes(retention.max_bytes))
    }

    /// The packs that a new one of `n_bytes` absorbs: each that has less than twice the size of all after it. So a slow
    /// log has few packs. Retention removes only whole packs, so none may span more than a quarter of its age limit.
    fn absorbed<'b>(
        &self,
        log: &CutLog,
        copy: &'b BucketCopy,
        mut n_bytes: u64,
    ) -> &'b [StoredPack] {
        let max_age = self.logs.backend.default_retention().with(&log.entry.settings).max_age;
        let is_young = |pack: &StoredPack| {
            let age = Duration::from_micros(now_us().saturating_sub(pack.info.first_timestamp_us));
            max_age.is_none_or(|max_age| age <= max_segment_age(max_age))
        };
        let is_absorbed = |pack: &&StoredPack| {
            let is_small = pack.info.frame_bytes < 2 * n_bytes;
            n_bytes += pack.info.frame_bytes;
            is_small
                && !pack.info.is_gap()
                && n_bytes <= self.pack_bytes(log)
                && is_young(pack)
                && copy.compacted_to <= ONLY_GAPS
        };
        let n_absorbed = copy.packs.iter().rev().take_while(is_absorbed).count();
        &copy.packs[copy.packs.len() - n_absorbed..]
    }

    /// Adds the records after a copy's end to the increment.
    async fn extend_by_increment(
        &mut self,
        log: &CutLog,
        copy: &mut BucketCopy,
    ) -> Result<Extension, ServiceError> {
        let plan = PlannedPack::of(copy.end..log.end, self.increment_room);
        let Some(built) = self.build(log, plan).await? else { return Ok(Extension::Blocked) };
        let has_all = built.info.end == log.end;
        self.increment_room =
            if has_all { self.increment_room.saturating_sub(built.info.n_bytes) } else { 0 };
        self.increment.packs.push((log.entry.id, built.info, built.bytes));
        copy.end = built.info.end;
        copy.last_tag = built.last_tag;
        copy.compacted_to = copy.compacted_to.max(built.compacted_to);
        copy.unpacked.get_or_insert(Unpacked { cycle: self.manifest.id.cycle, since_us: now_us() });
        Ok(Extension::Added)
    }

    async fn put_increment(&mut self, increments: &mut Increments) -> Result<(), LogError> {
        if self.increment.packs.is_empty() {
            return Ok(());
        }
        let id = ObjectId::new(self.manifest.id.cycle);
        increments
            .note(id, self.increment.packs.iter().map(|(log, info, _)| (*log, *info)).collect());
        let bytes = mem::take(&mut self.increment).encode(id)?;
        self.manifest.increments.push(StoredIncrement { id, n_bytes: bytes.len() as u64 });
        self.served.bucket.put(ObjectKey::Increment(id), bytes).await
    }

    /// Uploads the next pack of a compacted log's new copy.
    async fn extend_replacement(
        &self,
        log: &CutLog,
        stored: &mut ManifestLog,
        survey: &UploadSurvey,
    ) -> Result<Work, ServiceError> {
        let new = stored.replacement.get_or_insert_with(|| new_copy(survey));
        if new.end >= log.end {
            return Ok(Work::Done);
        }
        let replacing = Some(Replacing { clean_to: new.clean_to });
        let plan = PlannedPack {
            replacing,
            ..PlannedPack::of(new.end..log.end, self.served.settings.pack_bytes)
        };
        match self.build(log, plan).await? {
            Some(built) => {
                let clean_to = new.clean_to.into_iter().chain(built.clean_to).min();
                self.put_pack(log.entry.id, built, new).await?;
                new.clean_to = clean_to;
            }
            // The log has purged delete markers whose values the copy may have.
            None => *new = new_copy(survey),
        }
        Ok(Work::remains_if(new.end < log.end))
    }

    /// Gives the manifest the cut's catalog, if all logs have reached their ends. Until then a restore would have half
    /// a transaction, or a cursor ahead of its worker's output.
    fn finish(&mut self, cut: &mut Cut) {
        let logs = &mut self.manifest.logs;
        // The mark stops eviction, so a damaged log gets it even if the cut is abandoned.
        for id in cut.failed.keys().filter(|id| !cut.missed.contains(id)) {
            logs.entry(*id).or_default().is_behind = true;
        }

        // Another attempt is of little use for a log that the last finished cut lacked, too.
        let was_behind = |id: &LogId| self.base.logs.get(id).is_some_and(|log| log.is_behind);
        if !cut.is_last_attempt && !cut.missed.iter().all(was_behind) {
            cut.is_abandoned = true;
            return;
        }
        for id in &cut.missed {
            logs.entry(*id).or_default().is_behind = true;
        }

        let has_reached = |(id, log): (&LogId, &CutLog)| {
            // A log that is marked as behind has to pass its check first.
            let is_checked = |it: &&ManifestLog| !it.is_behind || !cut.waiting.contains(id);
            logs.get(id)
                .filter(is_checked)
                .is_some_and(|it| it.copy.end >= log.end || log.has_replacement(it))
        };
        if !cut.logs.iter().all(has_reached) {
            return;
        }

        for (id, stored) in logs {
            let Some(log) = cut.logs.get(id) else { continue };
            stored.is_behind = cut.missed.contains(id);
            if log.has_replacement(stored) {
                stored.copy = stored.replacement.take().unwrap_or_default();
            }
        }
        self.manifest.finish_cut(cut.catalog.clone(), cut.time_us);
        cut.is_finished = true;
    }
}

/// The beginning of a compacted log's new copy.
fn new_copy(survey: &UploadSurvey) -> BucketCopy {
    BucketCopy { compacted_to: survey.compacted_to, ..BucketCopy::at(survey.start) }
}

fn highest_start(stored: &ManifestLog) -> Offset {
    stored.copies().map(|copy| copy.start).max().unwrap_or_default()
}
