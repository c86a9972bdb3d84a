//! The methods of `Replica` that check and replace the files of a running node: they repair a damaged segment, have
//! peers confirm a short one, scrub, pack, and install a snapshot.
//!
//! A repair waits for peers, so it holds the log only during each step, and never delays a snapshot. Its pack is
//! written in `raft/repair/`, where neither a pass nor the opening of the log can take it for a leftover.
//! `packing/repair.rs` says which parts make a sound pack.
//!
//! Invariants of a repair
//! - The checkpoint covers all that the node had applied after the last part, so a restart keeps the truncations and
//!   the successors for which a peer has left out records.
//! - The segment lies before the checkpoint's last one, which a restart cuts.
//! - A repair that compacts further than the old segment was compacted keeps all rules of a compacting pass. But
//!   nothing protects the records of a withheld segment from that, since the node has none of them.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::applied_log::AppliedLog;
use super::claim::{Claim, Confirmation};
use super::cut_back::roll_back;
use super::log_copy::{LogCopy, append_rest, move_producers, move_segments, move_time_index};
use super::{Replica, ReplicaState, check_segments, open_unsynced};
use crate::log::catalog::{
    Catalog, Checkpoint, Extent, LogEntry, LogSettings, StoredLog, counted_for_hold,
};
use crate::log::checking::replacement;
#[cfg(feature = "program")]
use crate::log::checking::scrub::{FileDamage, SegmentVerdict, check_store};
use crate::log::copies::receiver::Receiver;
use crate::log::directory::open_logs::OpenLogFiles;
#[cfg(feature = "program")]
use crate::log::format::item::{self, FileKind};
use crate::log::format::record::RecordRef;
use crate::log::log::Log;
#[cfg(feature = "program")]
use crate::log::opening::examine::CheckDepth;
use crate::log::opening::survey::ShortSegment;
use crate::log::packing::control::PassControl;
use crate::log::packing::options::{MAX_ACTIVE_BYTES, PackOptions, PackProgress, Packed};
use crate::log::packing::repair::{EarlyEnd, RepairedSegment, SegmentRepair};
use crate::log::packing::repair_error::{Protection, RepairError};
#[cfg(feature = "program")]
use crate::log::raft::{NodeIdentity, RaftDir};
use crate::log::reading::frames::Frames;
use crate::log::reading::view::SegmentInfo;
use crate::log::segment::bounds::lost_start_damage;
use crate::log::system::dir::{LogDir, RAFT_DIR};
#[cfg(feature = "program")]
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::types::{LogConfig, LogError, LogId, Offset};

/// Says what keeps the server from compacting an open log up to an offset, if anything does.
type FindProtection<'a> =
    &'a dyn Fn(&Log, &LogEntry, Offset) -> Result<Option<Protection>, LogError>;

impl Replica {
    pub(super) fn repair_dir(&self) -> LogDir {
        self.folder.root.join(RAFT_DIR).join("repair")
    }

    /// Begins to repair the segment that holds `offset`, and seals it if it is the active one. Only one repair may run
    /// at a time.
    pub(crate) fn begin_repair(
        &self,
        log: &Arc<AppliedLog>,
        offset: Offset,
        now_us: u64,
    ) -> Result<SegmentRepair, RepairError> {
        self.check_working()?;
        if log.segments().last().is_some_and(|active| active.base_offset <= offset) {
            self.seal(log)?;
        }
        let catalog = self.catalog();
        let entry = catalog.find(&log.name, Some(log.id)).map_err(LogError::from)?;
        let compresses = catalog.is_compressed(entry, self.compresses());
        let layout = catalog.pack_layout(entry);
        let segment = self.with_log(log, |it| Ok(it.view().segments().holding(offset).cloned()))?;
        let start = log.extent().first_local;
        let segment = segment.filter(|it| start < it.next()).ok_or(RepairError::Changed)?;
        let dir = self.repair_dir();
        self.folder.create(&dir)?;
        let mut repair = SegmentRepair::begin(&dir, &segment, start, compresses, layout, now_us)?;
        if segment.is_withheld() {
            repair.early_end = Some(EarlyEnd {
                after: self.candidate_end(log.id, segment.base).unwrap_or(segment.base),
                max_bytes: self.config_of(log, start).segment_bytes,
            });
        }
        Ok(repair)
    }

    /// See [`SegmentRepair::add`].
    pub(crate) fn extend_repair(
        &self,
        log: &Arc<AppliedLog>,
        repair: &mut SegmentRepair,
        of_peer: Option<Frames>,
    ) -> Result<(), RepairError> {
        // The peers may have dropped records that were truncated since the repair began.
        if repair.missing().start < log.extent().first_local {
            return Err(RepairError::Changed);
        }
        self.with_log(log, |open| Ok(repair.add(open.view(), of_peer)))?
    }

    /// Takes a checkpoint, and replaces the damaged segment. After the last part, the caller has waited until this node
    /// had applied a read index. If the pack has ended early, this returns its end, and reports the rest as damage.
    pub(crate) fn commit_repair(
        &self,
        log: &Arc<AppliedLog>,
        repaired: RepairedSegment,
        now_us: u64,
        find_protection: FindProtection<'_>,
    ) -> Result<Option<Offset>, RepairError> {
        if repaired.newly_compacted_to().is_some() {
            self.scan_producers(log)?;
        }
        let next_index = self.state().next_index();
        self.checkpoint()?;

        let check = |open: &Log, repaired: &RepairedSegment| -> Result<(), RepairError> {
            self.check_working()?;
            self.check_covered(log, open, repaired, next_index)?;
            let catalog = self.catalog();
            let entry = catalog.find(&log.name, Some(log.id)).map_err(LogError::from)?;
            if let Some(limit) = repaired.newly_compacted_to()
                && !repaired.replaces_withheld()
            {
                let of_copy = log.is_being_copied(now_us).then_some(Protection::Copy);
                if let Some(protection) = find_protection(open, entry, limit)?.or(of_copy) {
                    return Err(RepairError::Protected(protection));
                }
            }
            Ok(())
        };

        let base = repaired.pack.head.base;
        let rest = repaired.rest();
        let swapped =
            self.with_log(log, |open| Ok(open.swap_repaired(repaired, |it| check(open, it))))?;
        // A swap that has failed may still have divided the segment.
        let has_rest =
            !rest.is_empty() && log.segments().iter().any(|it| it.base_offset == rest.start);
        if has_rest {
            self.note_damage(log, &LogError::Corrupt(lost_start_damage(&log.dir, &rest)));
        }
        swapped?;
        self.forget_candidate(log.id, base);
        Ok(has_rest.then_some(rest.start))
    }

    /// Checks that a restart keeps all that the pack relies on. That includes the entries before `next_index`.
    fn check_covered(
        &self,
        log: &AppliedLog,
        open: &Log,
        repaired: &RepairedSegment,
        next_index: u64,
    ) -> Result<(), RepairError> {
        let checkpoint = self.durable();
        let stored = checkpoint.logs.get(&log.id).ok_or(RepairError::NotCurrent)?;
        let stable = stored.extent.stable_offset(self.compaction_limit(log));
        // No scan can rebuild the producer table from compacted records.
        let is_saved = |limit: Offset| limit <= stable && limit <= log.producers.saved_end(open);
        let is_covered = next_index <= checkpoint.next_index()
            && repaired.pack.head.end <= stored.segment
            && repaired.newly_compacted_to().is_none_or(is_saved);
        if is_covered { Ok(()) } else { Err(RepairError::NotCurrent) }
    }
}

fn keys_of(log: LogId) -> RangeInclusive<(LogId, Offset)> {
    (log, Offset(0))..=(log, Offset(u64::MAX))
}

/// The segments that end too early, and what the peers have said about them. `opening/survey.rs` finds them.
///
/// The node remembers each answer while it runs, so that closing a log doesn't withhold a confirmed segment again.
impl Replica {
    /// Replaces a log's candidates with those that opening it has just found, and reports its withheld segments.
    pub(super) fn adopt_candidates(&self, log: &AppliedLog, open: &Log, found: Vec<ShortSegment>) {
        let mut confirmed = Vec::new();
        let mut candidates = self.candidates.lock();
        let earlier = BTreeMap::from_iter(candidates.extract_if(keys_of(log.id), |_, _| true));
        for candidate in found {
            let key = (log.id, candidate.segment.base);
            let same = earlier.get(&key).filter(|(known, _)| known.last == candidate.last);
            let confirmation = same.and_then(|(_, confirmation)| *confirmation);
            if confirmation == Some(Confirmation::Given) {
                confirmed.push(candidate.clone());
            }
            candidates.insert(key, (candidate, confirmation));
        }
        drop(candidates);
        self.take_confirmed(log, open, &confirmed);
    }

    /// Puts candidates into their log, and reports the damage that remains.
    fn take_confirmed(&self, log: &AppliedLog, open: &Log, confirmed: &[ShortSegment]) {
        let taken = confirmed.iter().filter(|candidate| open.take_confirmed(&candidate.segment));
        let mut damage = Vec::from_iter(taken.filter_map(|candidate| candidate.damage.clone()));
        let first_local = log.extent().first_local;
        for segment in open.view().segments().iter() {
            if segment.is_withheld() && first_local < segment.next() {
                damage.push(lost_start_damage(&log.dir, &(segment.base..segment.next())));
            }
        }
        damage.into_iter().for_each(|damage| self.note_damage(log, &LogError::Corrupt(damage)));
    }

    /// The claims that wait for an answer. Forgets the candidates whose records were removed. Never blocks.
    pub(crate) fn pending_claims(&self) -> Vec<Claim> {
        let mut candidates = self.candidates.lock();
        candidates.retain(|(id, _), (candidate, _)| {
            self.log(*id).is_some_and(|log| log.extent().first_local <= candidate.last.0)
        });
        let pending = candidates.iter().filter(|(_, (_, confirmation))| confirmation.is_none());
        Vec::from_iter(pending.map(|(&(log, segment), (candidate, _))| {
            let (offset, tag) = candidate.last;
            Claim { log, segment, offset, tag }
        }))
    }

    /// Whether the node may be able to read a record once its peers have answered. Never blocks.
    pub(crate) fn awaits_confirmation(&self, log: LogId, offset: Offset) -> bool {
        let has_it =
            |claim: &Claim| claim.log == log && (claim.segment..=claim.offset).contains(&offset);
        self.pending_claims().iter().any(has_it)
    }

    /// Stores the answer to a claim, and serves the segment if it is confirmed.
    pub(crate) fn settle_claim(&self, claim: Claim, answer: Confirmation) -> Result<(), LogError> {
        let mut candidates = self.candidates.lock();
        let entry = candidates.get_mut(&(claim.log, claim.segment));
        let Some((_, confirmation)) = entry.filter(|it| it.0.last == (claim.offset, claim.tag))
        else {
            return Ok(());
        };
        *confirmation = Some(answer);
        drop(candidates);
        let Some(log) = self.log(claim.log) else { return Ok(()) };
        if answer != Confirmation::Given {
            return Ok(());
        }
        self.with_log(&log, |open| {
            // Opening the log may just have found another file.
            let candidates = self.candidates.lock();
            let own = candidates.range(keys_of(log.id)).map(|(_, entry)| entry);
            let confirmed =
                own.filter(|(_, confirmation)| *confirmation == Some(Confirmation::Given));
            let confirmed = Vec::from_iter(confirmed.map(|(candidate, _)| candidate.clone()));
            drop(candidates);
            self.take_confirmed(&log, open, &confirmed);
            Ok(())
        })
    }

    /// The tag of a record in a candidate, for a peer whose own segment isn't confirmed either.
    pub(crate) fn unconfirmed_tag(&self, log: LogId, offset: Offset) -> Option<u64> {
        let candidates = self.candidates.lock();
        let (_, (candidate, confirmation)) =
            candidates.range((log, Offset(0))..=(log, offset)).next_back()?;
        if offset > candidate.last.0 || *confirmation == Some(Confirmation::Denied) {
            return None;
        }
        let segment = Arc::clone(&candidate.segment);
        drop(candidates);
        segment.with_record(offset, &|record: &RecordRef<'_>| record.tag()).ok()
    }

    /// Where the candidate at `base` ends, if there is one.
    fn candidate_end(&self, log: LogId, base: Offset) -> Option<Offset> {
        self.candidates.lock().get(&(log, base)).map(|(candidate, _)| candidate.segment.next())
    }

    /// Forgets the candidate whose store a repair has replaced.
    fn forget_candidate(&self, log: LogId, base: Offset) {
        self.candidates.lock().remove(&(log, base));
    }
}

// The scrub of the files that a node needs for its next start, apart from the segments of its logs.
//
// The node has all of them in memory but the WAL. Damage in the WAL is a fault until a checkpoint has let the node
// purge that segment, which it then does as soon as it can.

#[cfg(feature = "program")]
impl Replica {
    /// Writes damaged files anew, and returns the damage that remains. `on_read` gets the number of bytes after each
    /// read of the WAL, and may wait or cancel.
    pub(crate) fn scrub(
        &self,
        on_read: &mut dyn FnMut(u64) -> ControlFlow<()>,
    ) -> Result<Vec<FileFault>, LogError> {
        let mut faults = self.scrub_own_files()?;
        faults.extend(self.wal.scrub_raft_files()?);
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        for log in logs {
            faults.extend(log.files().log().map_or(Ok(None), Log::scrub_outcomes)?);
        }
        if self.damaged_wal_segment().is_none() {
            self.scrub_wal(on_read)?;
        }
        faults.extend(self.wal_fault());
        Ok(faults)
    }

    /// Checks `raft/id` and `raft/checkpoint`.
    fn scrub_own_files(&self) -> Result<Vec<FileFault>, LogError> {
        let _checkpointing = self.checkpointing.lock();
        // After a failed save, the checkpoint on the disk may be newer than the one in memory.
        if self.check_working().is_err() {
            return Ok(Vec::new());
        }
        let raft = RaftDir::of(&self.folder.root);
        // Only the WAL's identity counts the starts.
        let identity = NodeIdentity { n_starts: 0, ..self.wal.identity() };
        let id = rewrite_if_damaged(&raft.path(FileKind::Id), item::is_single, || {
            identity.save_with_wal(&raft)
        })?;
        let durable = self.durable();
        let is_right =
            |bytes: &[u8]| Checkpoint::decode(bytes).is_some_and(|it| it.last == durable.last);
        let checkpoint =
            rewrite_if_damaged(&raft.path(FileKind::Checkpoint), is_right, || durable.save(&raft))?;
        Ok(id.into_iter().chain(checkpoint).collect())
    }

    /// Looks for the newest damaged segment of the WAL, since purging that one removes all older ones, too.
    fn scrub_wal(&self, on_read: &mut dyn FnMut(u64) -> ControlFlow<()>) -> Result<(), LogError> {
        // Raft may truncate the records after this offset while they are read.
        let committed = self.wal.records().stable_offset();
        let wal = self.wal.log();
        for segment in wal.segments().iter().rev() {
            let verdict = check_store(wal.dir(), segment, CheckDepth::Checksums, on_read)?;
            // A purge or a snapshot moves the boundary before it removes a file.
            if segment.next_offset <= self.wal.boundary().next_offset {
                continue;
            }
            match verdict {
                SegmentVerdict::Damaged(FileDamage { offsets: Some(offsets), reason, .. })
                    if offsets.start < committed =>
                {
                    *self.wal.damage.lock() = Some((segment.base_offset, reason));
                    break;
                }
                SegmentVerdict::Cancelled => break,
                SegmentVerdict::Sound | SegmentVerdict::Damaged(_) => {}
            }
        }
        Ok(())
    }

    /// The known damage in the WAL, until that segment is purged.
    pub(crate) fn wal_fault(&self) -> Option<FileFault> {
        let (base, reason) = self.wal.damage.lock().clone()?;
        self.damaged_wal_segment()?;
        let message = format!(
            "the WAL is damaged ({reason}): don't restart this node until it has taken a checkpoint and dropped that \
             file, which ends this problem. If that doesn't happen within minutes, replace the node"
        );
        Some(FileFault { path: self.wal.log().dir().store_path(base), message })
    }
}

// Packs the logs of a node. Each node packs independently of the others. It rewrites only the segments before the last
// one in its checkpoint, because a restart cuts the log back into that last segment, and a pack can't be cut.

impl Replica {
    /// Sets whether the records that are copied for a snapshot are compressed, for logs that have no setting of their
    /// own.
    pub(crate) fn set_compression(&self, compresses: bool) {
        self.compresses.store(compresses, Ordering::Relaxed);
    }

    /// Whether logs without a setting of their own are compressed.
    pub(crate) fn compresses(&self) -> bool {
        self.compresses.load(Ordering::Relaxed)
    }

    /// The segment size that is configured for a log with these settings. A size limit may make it roll earlier.
    pub(crate) fn segment_bytes(&self, settings: &LogSettings) -> u64 {
        settings.segment_bytes.unwrap_or(self.config.log.segment_bytes)
    }

    /// The segments of a log for a decision about their removal. If the log has a hold, packs have their counts.
    pub(crate) fn segments_for_removal(
        &self,
        log: &Arc<AppliedLog>,
    ) -> Result<Vec<SegmentInfo>, LogError> {
        if self.catalog().get(&log.name).is_ok_and(|entry| entry.hold().is_some()) {
            counted_for_hold(log.segments(), 0, || {
                self.with_log(log, |open| Ok(open.segment_sizes()))
            })
        } else {
            Ok(log.segments())
        }
    }

    /// Returns the offset up to which a pass may rewrite the log: the checkpoint and the saved producer table both have
    /// to cover that.
    ///
    /// If that offset is below `wanted`, or a truncation isn't durable yet, this takes a checkpoint first. It does so
    /// only if `may_checkpoint` is set, and then clears that flag. The caller uses the flag to make several passes
    /// share one checkpoint, which is costly because it syncs all logs that were written.
    pub(crate) fn prepare_pass(
        &self,
        log: &Arc<AppliedLog>,
        wanted: Offset,
        may_checkpoint: &mut bool,
        now_us: u64,
    ) -> Result<Offset, LogError> {
        self.scan_producers(log)?;
        let covered = || {
            let saved_end = self.with_log(log, |open| Ok(log.producers.saved_end(open)))?;
            Ok::<_, LogError>(self.pass_limit(log).min(saved_end))
        };
        let is_behind = covered()? < wanted || self.trimmed_to(log) < log.extent().first_local;
        // Take no checkpoint while a peer copies the log. The copy may block the pass for a long time, and each attempt
        // would take another checkpoint in vain.
        if is_behind && !log.is_being_copied(now_us) && std::mem::take(may_checkpoint) {
            self.checkpoint()?;
        }
        covered()
    }

    /// Returns `wanted`, or less if a compacting pass up to that offset would have to stop at a transaction that is
    /// open only in the checkpoint. May take a checkpoint first, as [`Replica::prepare_pass`] does.
    pub(crate) fn prepare_compaction(
        &self,
        log: &AppliedLog,
        wanted: Offset,
        may_checkpoint: &mut bool,
        now_us: u64,
    ) -> Result<Offset, LogError> {
        let needed = wanted.min(log.stable_offset());
        let short_limit = || self.compaction_limit(log).filter(|limit| *limit < needed);
        if short_limit().is_some() && !log.is_being_copied(now_us) && std::mem::take(may_checkpoint)
        {
            self.checkpoint()?;
        }
        Ok(short_limit().unwrap_or(wanted))
    }

    /// Where the log's oldest transaction begins that is open in the checkpoint. After a restart, and on a node that
    /// gets the checkpoint as a snapshot, readers wait there. So no later record may supersede an earlier one.
    fn compaction_limit(&self, log: &AppliedLog) -> Option<Offset> {
        self.durable().catalog.find(&log.name, Some(log.id)).ok()?.numbers.stable_limit()
    }

    /// The records below this offset stay truncated after a restart.
    fn trimmed_to(&self, log: &AppliedLog) -> Offset {
        self.durable().logs.get(&log.id).map_or(Offset(0), |stored| stored.extent.first_local)
    }

    /// The base offset of the log's last segment in the checkpoint. A pass has to stay below it, because a restart
    /// truncates that segment at a byte position and replays the WAL from there.
    pub(crate) fn pass_limit(&self, log: &AppliedLog) -> Offset {
        self.durable().logs.get(&log.id).map_or(Offset(0), |stored| stored.segment)
    }

    /// Runs one pass. The caller has to be inside [`Replica::with_log`], so that no snapshot is installed meanwhile. A
    /// compacting pass stops as soon as a peer copies the log.
    pub(crate) fn pack(
        &self,
        (log, open): (&AppliedLog, &Log),
        options: &PackOptions,
        now_us: u64,
        control: &mut dyn PassControl,
    ) -> Result<Packed, LogError> {
        self.check_working()?;
        let is_being_copied = || options.compact && log.is_being_copied(now_us);
        if is_being_copied() {
            return Ok(Packed { is_stopped: true, ..Packed::default() });
        }
        let must_stop = &|| is_being_copied() || self.failure.get().is_some();
        let before = options.before.min(self.pass_limit(log));
        let keep_from =
            options.keep_from.min(self.compaction_limit(log).unwrap_or(Offset(u64::MAX)));
        let trimmed_to = self.trimmed_to(log);
        let options = PackOptions { before, keep_from, trimmed_to, ..options.clone() };
        open.run_pass(&options, &mut Stoppable { control, must_stop })
    }
}

/// Adds a node's own reasons to stop a pass to those of its caller.
struct Stoppable<'a> {
    control: &'a mut dyn PassControl,
    must_stop: &'a dyn Fn() -> bool,
}

impl PassControl for Stoppable<'_> {
    fn check(&mut self, progress: PackProgress) -> ControlFlow<()> {
        if (self.must_stop)() { ControlFlow::Break(()) } else { self.control.check(progress) }
    }

    fn free_bytes(&mut self) -> u64 {
        self.control.free_bytes()
    }

    fn set_temporary_bytes(&mut self, n_bytes: u64) {
        self.control.set_temporary_bytes(n_bytes);
    }
}

/// Lets a node that lags catch up from a snapshot. The node first copies the records that it lacks into
/// `raft/incoming/`, which doesn't change its state. It then installs the snapshot: it renames the copied segments into
/// its logs, and replaces its checkpoint.
///
/// A node may carry out a committed trim or deletion before it applies that entry. The records have to go in any case,
/// and the entry then merely has less to do. So before the node copies, it frees the records that the snapshot no
/// longer has. While it copies, it skips the records that the cluster has removed since the snapshot was taken.
///
/// Invariant: if the source has purged delete markers from the copied records, the copy begins at the log's lowest
/// offset and replaces the whole log. The node can't keep its own older records, because they may include values that
/// those markers have deleted.
impl Replica {
    pub(super) fn incoming(&self) -> LogDir {
        self.folder.root.join(RAFT_DIR).join("incoming")
    }

    /// Removes what was copied.
    pub(crate) fn discard_copies(&self) -> Result<(), LogError> {
        self.folder.remove_tree(&self.incoming().path)
    }

    /// Frees disk space before a snapshot is copied: removes the records that the snapshot no longer has, and the
    /// earlier copies that it doesn't need.
    pub(crate) fn trim_to(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let applier = self.applier.lock();
        if self.state().next_index() >= snapshot.next_index() {
            return Ok(());
        }
        let logs = self.state().logs.clone();
        for (id, log) in logs {
            log.trim(
                snapshot.logs.get(&id).map_or(Offset(u64::MAX), |kept| kept.extent.first_local),
            );
        }
        drop(applier);
        let LogDir { fs, path } = self.incoming();
        let is_needed =
            |id| snapshot.logs.get(&id).is_some_and(|log| self.needs_copy(id, log.extent));
        // If the folder doesn't exist, there are no copies to remove.
        for copy in fs.list(&path).unwrap_or_default() {
            if !LogId::parse(&copy.name).is_some_and(is_needed) {
                self.folder.remove_tree(&path.join(copy.name))?;
            }
        }
        self.checkpoint()
    }

    /// Whether this node needs a copy for a log of a snapshot: it lacks the log, or its own log ends at a different
    /// offset. The copy may have no records, and only provide an empty segment at the right offset.
    pub(crate) fn needs_copy(&self, id: LogId, extent: Extent) -> bool {
        self.log(id).is_none_or(|log| log.extent().append_offset != extent.append_offset)
    }

    /// The records of a log in a snapshot that this node lacks.
    pub(crate) fn lacks(&self, id: LogId, extent: Extent) -> Range<Offset> {
        let next = self.log(id).map_or(extent.first_local, |log| log.extent().append_offset);
        next.clamp(extent.first_local, extent.append_offset)..extent.append_offset
    }

    /// Begins to copy what a log lacks of its `extent` in a snapshot, or continues an earlier copy. `catalog` is that
    /// of the snapshot.
    pub(crate) fn copy(
        &self,
        catalog: &Catalog,
        entry: &LogEntry,
        extent: Extent,
    ) -> Result<LogCopy, LogError> {
        let missing = self.lacks(entry.id, extent);
        let copy = self.open_copy(catalog, entry, extent, missing.start)?;
        let log = &copy.receiver.log;
        let start = if copy.lacks_markers() { extent.first_local } else { missing.start };
        let continues = (log.first_readable()..=log.append_offset()).contains(&start);
        // An earlier copy may reach beyond this snapshot, because a new leader's snapshot can be older than the
        // previous leader's. Plain segments are then truncated. Packs can't be, so a copy with packs starts again.
        let is_too_long = log.append_offset() > missing.end;
        if !continues || log.refusal().is_some() || is_too_long && log.pack_status().n_packs > 0 {
            drop(copy);
            self.folder.remove_tree(&self.copy_dir(entry.id).path)?;
            return self.open_copy(catalog, entry, extent, missing.start);
        }
        if is_too_long {
            log.truncate_after(missing.end)?;
        }
        log.commit(start);
        log.truncate_before(start)?;
        Ok(copy)
    }

    /// Discards a stale copy, and begins one of all the log's records.
    pub(crate) fn copy_afresh(
        &self,
        catalog: &Catalog,
        entry: &LogEntry,
        extent: Extent,
    ) -> Result<LogCopy, LogError> {
        self.folder.remove_tree(&self.copy_dir(entry.id).path)?;
        self.open_copy(catalog, entry, extent, extent.first_local)
    }

    fn copy_dir(&self, id: LogId) -> LogDir {
        self.incoming().join(&id.to_string())
    }

    fn open_copy(
        &self,
        catalog: &Catalog,
        entry: &LogEntry,
        extent: Extent,
        initial_offset: Offset,
    ) -> Result<LogCopy, LogError> {
        let dir = self.copy_dir(entry.id);
        let mut config = entry.settings.apply_to(&self.config.log);
        let compresses = catalog.is_compressed(entry, self.compresses());
        if compresses {
            config.segment_bytes = config.segment_bytes.min(MAX_ACTIVE_BYTES);
        }
        self.folder.create(&self.incoming())?;
        self.folder.create(&dir)?;
        let log = open_unsynced(&dir, LogConfig { initial_offset, observer: None, ..config })?;
        let mut receiver = Receiver::new(Arc::new(log));
        receiver.compresses = compresses;
        receiver.keeps_fast_codecs =
            catalog.keeps_fast_codecs(entry, self.compresses(), self.size_limit());
        receiver.layout = catalog.pack_layout(entry);
        let offsets = extent.first_local..extent.append_offset;
        let stable = extent.stable_offset(entry.numbers.stable_limit());
        Ok(LogCopy { receiver, offsets, stable, times: Vec::new() })
    }

    /// Installs a snapshot that is ahead of the applied entry, and whose records have been copied. Any failure stops
    /// the applier until the node restarts.
    pub(crate) fn install(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let _checkpointing = self.checkpointing.lock();
        let _applier = self.applier.lock();
        self.check_working()?;
        self.replace_state(snapshot).map_err(|failure| self.fail(failure))
    }

    fn replace_state(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let old = self.state().logs.clone();
        // Lock all logs against readers, because a log's files and its offsets in memory disagree during the
        // installation.
        let mut paused = BTreeMap::from_iter(old.iter().map(|(id, log)| (*id, log.exclusive())));
        for (id, files) in &mut paused {
            self.close_log(&old[id], files)?;
        }
        self.sync_new_logs(old.values().filter(|log| snapshot.logs.contains_key(&log.id)))?;

        let mut checkpoint = Checkpoint { is_installed: true, ..snapshot.clone() };
        for entry in snapshot.catalog.stored_logs() {
            let closed = paused.get(&entry.id).map(|files| &**files);
            checkpoint.logs.insert(entry.id, self.complete(snapshot, entry, closed)?);
        }
        self.save(checkpoint)?;
        self.join_wal()?;
        let checkpoint = self.durable();
        self.finish_replacements()?;

        let mut logs = BTreeMap::new();
        let mut damaged = Vec::new();
        for entry in checkpoint.catalog.stored_logs() {
            let dir = self.folder.log_dir(&entry.name, entry.id);
            let stored = checkpoint.logs[&entry.id];
            roll_back(&dir, &stored)?;
            let segments = check_segments(&self.folder.root, &dir, &stored, &self.config)?;
            damaged.extend(segments.is_none().then_some(entry.id));
            let segments = segments.unwrap_or_else(|| vec![stored.last_segment()]);

            let log = match old.get(&entry.id).zip(paused.get_mut(&entry.id)) {
                Some((log, files)) => {
                    **files = OpenLogFiles::Closed(segments.clone());
                    log.producers.forget();
                    log.set_extent(stored.extent);
                    Arc::clone(log)
                }
                None => {
                    let key = (entry.name.clone(), entry.id);
                    let budget = &self.producer_budget;
                    AppliedLog::new(key, dir, stored.extent, segments.clone(), budget)
                }
            };
            log.adopt_stores(&segments);
            logs.insert(entry.id, log);
        }

        let mut deleted =
            Vec::from_iter(old.values().filter(|log| !logs.contains_key(&log.id)).cloned());
        deleted.iter().for_each(|log| log.mark_deleted());
        let replaced = std::mem::replace(&mut *self.state(), ReplicaState::at(checkpoint, logs));
        drop(paused);

        deleted.extend(replaced.deleted);
        deleted.iter().try_for_each(|log| self.remove_deleted(log))?;
        self.discard_copies()?;
        self.open_default_and(&damaged)
    }

    /// Adds the copied records to a closed log, durably, and returns the log's new end for the checkpoint.
    /// `closed` has the log's files, unless the log is new to this node.
    fn complete(
        &self,
        snapshot: &Checkpoint,
        entry: &LogEntry,
        closed: Option<&OpenLogFiles>,
    ) -> Result<StoredLog, LogError> {
        let mut extent = snapshot.logs[&entry.id].extent;
        let log = self.log(entry.id);
        let old = log.as_deref().zip(closed);
        let own = log.as_ref().map(|log| log.extent());
        // A snapshot of protocol 1 has no timestamp, and may start below this node's lowest offset. So keep the
        // node's own values where they are higher.
        let Extent { first_local, last_timestamp_us, .. } = own.unwrap_or_default();
        extent.first_local = extent.first_local.max(first_local);
        extent.last_timestamp_us = extent.last_timestamp_us.max(last_timestamp_us);
        let mut dir = self.folder.log_dir(&entry.name, entry.id);
        if own.is_none() {
            self.folder.create(&self.folder.dir)?;
            self.folder.create(&dir)?;
        }
        // The log's files may be damaged, so they don't say where it ends.
        if let Some((log, closed)) = old
            && !self.needs_copy(entry.id, extent)
        {
            self.install_outcomes(entry, &dir)?;
            return Ok(StoredLog { extent, ..log.stored_in(closed) });
        }

        let copy = self.copy(&snapshot.catalog, entry, snapshot.logs[&entry.id].extent)?;
        if !copy.missing().is_empty() || copy.needs_later_snapshot() {
            return Err(self.damaged(format!(
                "the copy of log `{}` that it fetched for a snapshot is incomplete",
                entry.name
            )));
        }
        match old.filter(|(log, _)| log.extent().append_offset > copy.receiver.log.first_readable())
        {
            Some((log, _)) if copy.lacks_markers() && !entry.name.is_default() => {
                // The copy replaces all stores of the log.
                log.as_ref().set_first_frames(Default::default());
                copy.close()?;
                dir = stage(&self.copy_dir(entry.id), &dir, snapshot)?;
            }
            // This node has applied entries since the copy began, so the copy overlaps the log. Append only the
            // records that the log still lacks.
            Some((log, closed)) => append_rest(&copy, self.open_files(log, closed)?)?,
            None => move_segments(copy, &dir)?,
        }
        if own.is_none() {
            move_time_index(&self.copy_dir(entry.id), &dir);
        }
        move_producers(&self.copy_dir(entry.id), &dir)?;
        // Remove an overlapping copy now, so that only one log at a time is on the disk twice.
        self.folder.remove_tree(&self.copy_dir(entry.id).path)?;
        self.install_outcomes(entry, &dir)?;
        // Closing the log has cut off the preallocated space, so the store's length is the position after its last
        // record.
        let segment = dir.list()?.segments.last().map_or(extent.append_offset, |last| last.base);
        let path = dir.store_path(segment);
        let (_, position) =
            dir.fs.identify(&path).map_err(|error| LogError::io("stat", &path, error))?;
        Ok(StoredLog { extent, segment, position })
    }
}

/// The suffix of a directory that was replaced. The directory is renamed before it is deleted, so that no reader sees a
/// half-deleted log.
const OLD: &str = "replaced";

fn rename(from: &LogDir, to: &LogDir) -> Result<(), LogError> {
    from.rename(&from.path, &to.path)?;
    to.sync_parent()
}

/// Moves a closed copy beside the directory that it is to replace, durably, and returns its new place.
pub(super) fn stage(
    copy: &LogDir,
    dir: &LogDir,
    snapshot: &Checkpoint,
) -> Result<LogDir, LogError> {
    let staged = replacement::place(dir, snapshot);
    rename(copy, &staged)?;
    copy.sync_parent()?;
    Ok(staged)
}

/// Replaces the directory of a log with a copy that was fetched for a snapshot. Saving the snapshot's checkpoint is the
/// commit point. If the node crashes before that, its next start removes the copy. If it crashes afterwards, its next
/// start finishes the replacement.
impl Replica {
    /// Finishes the replacements that the durable checkpoint has committed. Then removes the old directories, and the
    /// staged copies that were never committed.
    pub(super) fn finish_replacements(&self) -> Result<(), LogError> {
        let checkpoint = self.durable();
        for log in checkpoint.catalog.stored_logs() {
            let dir = self.folder.log_dir(&log.name, log.id);
            let Some(staged) = replacement::find(&dir, &checkpoint)? else { continue };
            match rename(&dir, &replacement::beside(&dir, OLD)) {
                Err(error) if error.is_not_found() => {}
                renamed => renamed?,
            }
            rename(&staged, &dir)?;
        }
        let LogDir { fs, path } = &self.folder.dir;
        let entries = match fs.list(path) {
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                return Ok(());
            }
            listed => listed.map_err(|error| LogError::io("list", path, error))?,
        };
        let mut leftovers = entries.iter().filter(|entry| is_leftover(&entry.name));
        leftovers.try_for_each(|entry| self.folder.remove(&path.join(&entry.name)))
    }
}

fn is_leftover(name: &str) -> bool {
    let parts = name.rsplit_once('@').and_then(|(_, rest)| rest.split_once('.'));
    parts.is_some_and(|(id, suffix)| {
        LogId::parse(id).is_some() && (suffix == OLD || suffix.parse::<u64>().is_ok())
    })
}
