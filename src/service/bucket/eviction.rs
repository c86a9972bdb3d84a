//! Chooses the segments that leave the disk.
//!
//! A segment is evicted if the confirmed manifest has all its records in packs, none of them is held back by an open
//! transaction, and the newest is older than the local age. Once a disk is filling up, the older half of such segments
//! goes whatever its age. Holding cursors don't matter, since their records can still be read.
//!
//! Eviction removes the only other copy of a record, so its pack is checked just before.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;

use super::context::Context;
use super::evicted::lost_start_error;
use super::losses::{Losses, check_packs};
use super::pressure::{Ends, is_under_pressure, local_bytes, local_sizes, min_urgent_bytes, size};
use crate::error::StableCode;
use crate::log::copies::bucket::Manifest;
use crate::log::{
    LogEntry, LogError, LogId, ONLY_GAPS, Offset, SegmentInfo, UnsafeRemoval, check_removal,
};
use crate::service::ServiceError;
use crate::service::backend::{LogRef, LogTable, ServedLog};
use crate::text::time::now_us;

/// How many logs have their packs checked at a time.
const N_CHECKED_LOGS: usize = 16;

/// How long an eviction waits for the time index of its records.
const INDEX_BUDGET: Duration = Duration::from_secs(2);

/// For each log, the offsets to evict.
pub(super) type Evictions = BTreeMap<LogRef, Range<Offset>>;

/// The timestamps of records. They never change, so each is read once.
type Times = BTreeMap<(LogId, Offset), u64>;

/// What a writer remembers between evictions.
#[derive(Debug, Default)]
pub(super) struct Evictor {
    times: Times,
    /// If the last cycle under disk pressure had little to evict, the size of what it had to leave on the disk: records
    /// behind an open transaction, or logs that are too small for an early pack. If all its evictions have failed, the
    /// size of all logs. Otherwise 0.
    pub(super) stuck_bytes: u64,
    /// Why the last eviction has failed for a log, as a sentence for an operator.
    pub(super) problem: Option<String>,
}

/// A segment that the bucket has.
#[derive(Debug)]
struct EvictionCandidate {
    log: LogRef,
    /// The log's first local offset. All records from there on leave the disk with this segment.
    first_local: Offset,
    end: Offset,
    n_bytes: u64,
    newest_us: u64,
}

/// How the eviction of one log has ended.
enum LogEviction {
    Done,
    /// The log has just been deleted, or has become a compacted one.
    Obsolete,
    Failed(String),
}

impl Evictor {
    /// Evicts what [`Evictor::prepare`] has chosen. The root has just been seen to name the manifest, and the catalog
    /// has confirmed that.
    pub(super) async fn evict(
        &mut self,
        context: Context<'_>,
        manifest: &Manifest,
        mut chosen: Evictions,
        losses: &mut Losses,
    ) -> Result<(), ServiceError> {
        let Context { logs, served, .. } = context;
        // An eviction also stores the log's start in the catalog, even if it has no records to remove. Only then can
        // the log drop the aborts of the records that retention has removed.
        for log in logs.with_table(with_outdated_start).await? {
            chosen.entry(log).or_default();
        }

        let mut problem = None;
        let mut has_evicted = false;
        for group in Vec::from_iter(chosen).chunks(N_CHECKED_LOGS) {
            let mut checks = Vec::new();
            for ((_, id), offsets) in group {
                checks.push(check_packs(&served.bucket, manifest, *id, offsets.clone()));
            }
            let checked = join_all(checks).await;

            for ((log, offsets), faults) in group.iter().zip(checked) {
                let result = match losses.note_faults(faults) {
                    Some(reason) => LogEviction::Failed(reason),
                    None => evict_log(context, manifest, log, offsets.end).await?,
                };
                match result {
                    LogEviction::Done => has_evicted |= !offsets.is_empty(),
                    LogEviction::Obsolete => {}
                    // The other logs have to go on, or the disk would fill up.
                    LogEviction::Failed(reason) => {
                        problem = Some(format!("the log {} can't evict: {reason}", log.0));
                    }
                }
            }
        }

        if problem != self.problem
            && let Some(problem) = &problem
        {
            tracing::error!("{problem}");
        }
        if problem.is_some() && !has_evicted {
            // An early cycle would only repeat the failure.
            self.stuck_bytes = logs.with_table(local_bytes).await?;
        }
        self.problem = problem;
        Ok(())
    }

    /// Seals the active segments that are due, updates `stuck_bytes`, and chooses what to evict. It leaves out the
    /// logs of which the bucket has lost a pack.
    pub(super) async fn prepare(
        &mut self,
        context: Context<'_>,
        manifest: &Manifest,
        losses: &Losses,
    ) -> Result<Evictions, ServiceError> {
        let logs = context.logs;
        let is_under_pressure = is_under_pressure(context);
        let Some(local_age) = context.local_age() else { return Ok(BTreeMap::new()) };

        let incomplete = losses.incomplete_logs();
        let evictable = manifest.logs.iter().filter(|(id, log)| {
            !incomplete.contains(id)
                && !log.is_behind
                && log.replacement.is_none()
                && log.copy.compacted_to <= ONLY_GAPS
        });
        let limits =
            Ends::from_iter(evictable.clone().map(|(id, log)| (*id, log.copy.packed_to())));
        let known = mem::take(&mut self.times);
        let (mut candidates, times) =
            logs.with_table(move |table| seal_and_list(table, &limits, local_age, &known)).await?;
        self.times = times;

        candidates.sort_by_key(|candidate| (candidate.newest_us, candidate.end));
        let all_bytes: u64 = candidates.iter().map(|candidate| candidate.n_bytes).sum();
        let mut needed_bytes = if is_under_pressure { all_bytes.div_ceil(2) } else { 0 };
        let mut chosen = Evictions::new();
        for candidate in candidates {
            if needed_bytes > 0 || age(candidate.newest_us) >= local_age {
                needed_bytes = needed_bytes.saturating_sub(candidate.n_bytes);
                let offsets =
                    chosen.entry(candidate.log).or_insert(candidate.first_local..candidate.end);
                offsets.end = offsets.end.max(candidate.end);
            }
        }

        self.stuck_bytes = 0;
        if is_under_pressure && all_bytes < min_urgent_bytes(logs) {
            // Segments that began after the cut are left out, because the next cycle may evict them.
            let ends = Ends::from_iter(evictable.map(|(id, log)| (*id, log.copy.end)));
            let uploaded = logs.with_table(move |table| local_sizes(table, &ends)).await?;
            self.stuck_bytes = uploaded.values().sum::<u64>().saturating_sub(all_bytes);
        }
        Ok(chosen)
    }
}

/// Evicts a log's segments below an offset. Fails only if no other log could evict either.
async fn evict_log(
    context: Context<'_>,
    manifest: &Manifest,
    log: &LogRef,
    before: Offset,
) -> Result<LogEviction, ServiceError> {
    if let Err(failure) = check_eviction(context, manifest, log.1, before) {
        failure.report();
        return Ok(LogEviction::Failed(failure.to_string()));
    }

    index_times(context, log, before).await;
    let evicted = match check_lost_start(context, manifest, log).await {
        Ok(()) => context.logs.backend.evict(context.term, log, before).await,
        Err(error) => Err(error),
    };
    match evicted {
        Ok(()) => {
            tracing::debug!(log = log.0.as_str(), before = before.0, "evicted");
            Ok(LogEviction::Done)
        }
        Err(error) => match error.code {
            StableCode::NoSuchLog | StableCode::LogReplaced | StableCode::BadLogSettings => {
                Ok(LogEviction::Obsolete)
            }
            StableCode::Closed | StableCode::NoLeader => Err(error),
            _ => Ok(LogEviction::Failed(error.to_string())),
        },
    }
}

/// Completes the time index for the records below an offset, so that a search needn't download them to exclude them.
async fn index_times(context: Context<'_>, (name, id): &LogRef, before: Offset) {
    let name = name.clone();
    let id = *id;
    let index = move |table: &dyn LogTable| -> Result<(), LogError> {
        let catalog = table.catalog()?;
        let log = table.log(catalog.find(&name, Some(id))?)?;
        let offsets = log.offsets().start..before;
        log.with_files(&mut |files| {
            files.index_times(offsets.clone(), INDEX_BUDGET);
            Ok(())
        })
    };
    // The eviction reports a log that can't be opened.
    let _ = context.logs.with_table(index).await;
}

/// Fails if the bucket has records that the log has lost before its start. An eviction stores that start, and the
/// bucket would then drop them.
async fn check_lost_start(
    context: Context<'_>,
    manifest: &Manifest,
    (name, id): &LogRef,
) -> Result<(), ServiceError> {
    // A node's checkpoint knows its start, so only a standalone log can lose that.
    if context.logs.backend.is_replicated() {
        return Ok(());
    }
    let Some(copied_from) = manifest.logs.get(id).map(|log| log.copy.start) else { return Ok(()) };
    let name = name.clone();
    let id = *id;
    let check = move |table: &dyn LogTable| -> Result<(), LogError> {
        let catalog = table.catalog()?;
        let log = table.log(catalog.find(&name, Some(id))?)?;
        // Only opening a log shows what it has lost since it was closed.
        log.with_files(&mut |_| Ok(()))?;
        match log.lost_start() {
            Some(lost) if lost.end == log.offsets().start && copied_from < lost.end => {
                Err(lost_start_error(&name, &lost))
            }
            _ => Ok(()),
        }
    };
    context.logs.with_table(check).await
}

/// Checks that a log's records below an offset can be read from the bucket, also after a restart.
fn check_eviction(
    context: Context<'_>,
    manifest: &Manifest,
    log: LogId,
    before: Offset,
) -> Result<(), UnsafeRemoval> {
    let packed_to = manifest.logs.get(&log).map_or(Offset(0), |log| log.copy.packed_to());
    check_removal(before <= packed_to, "the bucket has no pack with some of them")?;
    // Nothing is evicted without a catalog.
    let Some(catalog) = context.logs.backend.cached_catalog() else { return Ok(()) };
    // Another leader may have confirmed a later manifest meanwhile.
    let confirmed = catalog.bucket.as_ref().and_then(|state| state.confirmed);
    check_removal(confirmed >= Some(manifest.id), "the catalog hasn't confirmed their manifest")
}

fn age(timestamp_us: u64) -> Duration {
    Duration::from_micros(now_us().saturating_sub(timestamp_us))
}

/// Seals the active segments that are due. Returns the segments that end at or before their log's limit, and the
/// timestamps that were needed to describe them.
fn seal_and_list(
    table: &dyn LogTable,
    limits: &Ends,
    local_age: Duration,
    known: &Times,
) -> Result<(Vec<EvictionCandidate>, Times), LogError> {
    let mut candidates = Vec::new();
    let mut times = Times::new();
    for entry in table.catalog()?.logs().filter(|entry| !entry.may_be_compacted()) {
        let Some((limit, log)) = limits.get(&entry.id).zip(table.log(entry).ok()) else { continue };
        let mut time_at = |offset: Offset| {
            let key = (entry.id, offset);
            let time = match known.get(&key) {
                Some(time) => *time,
                None => log.timestamps(&[offset])?.pop().flatten().unwrap_or(0),
            };
            times.insert(key, time);
            Ok(time)
        };
        let limit = log.stable_offset().min(*limit);
        // The upload reports a log that can't be read.
        if seal_if_due(&*log, limit, local_age, &mut time_at).is_ok() {
            candidates.extend(candidates_in(entry, &*log, limit, &mut time_at).unwrap_or_default());
        }
    }
    Ok((candidates, times))
}

/// Seals the active segment, once its oldest record is below `limit` and has a quarter of the local age.
fn seal_if_due(
    log: &dyn ServedLog,
    limit: Offset,
    local_age: Duration,
    time_at: &mut dyn FnMut(Offset) -> Result<u64, LogError>,
) -> Result<(), LogError> {
    if let Some(active) = log.segments().pop().filter(|active| active.base_offset < limit)
        && age(time_at(active.base_offset.max(log.first_local()))?) >= local_age / 4
    {
        // On a full disk, evicting the other segments matters most.
        log.seal_to_pack()
            .or_else(|error| if error.is_full_disk() { Ok(()) } else { Err(error) })?;
    }
    Ok(())
}

/// The sealed segments of a log that end at or before `limit`.
fn candidates_in(
    entry: &LogEntry,
    log: &dyn ServedLog,
    limit: Offset,
    time_at: &mut dyn FnMut(Offset) -> Result<u64, LogError>,
) -> Result<Vec<EvictionCandidate>, LogError> {
    let mut sealed = log.segments();
    sealed.pop();
    let packed = sealed.iter().take_while(|segment| segment.next_offset <= limit);
    let candidate = |segment: &SegmentInfo| {
        let newest_us = time_at(Offset(segment.next_offset.0.saturating_sub(1)))?;
        Ok(EvictionCandidate {
            log: (entry.name.clone(), entry.id),
            first_local: log.first_local(),
            end: segment.next_offset,
            n_bytes: size(segment),
            newest_us,
        })
    };
    // A gap has no age, so it leaves the disk with the records after it.
    packed.filter(|segment| !segment.is_gap).map(candidate).collect()
}

/// The logs with aborts whose start has moved since the catalog last stored it.
fn with_outdated_start(table: &dyn LogTable) -> Result<Vec<LogRef>, LogError> {
    let catalog = table.catalog()?;
    if !catalog.evicts() {
        return Ok(Vec::new());
    }
    let is_outdated = |entry: &&LogEntry| {
        entry.numbers.n_aborts() > 0
            && table.log(entry).is_ok_and(|log| log.offsets().start > entry.eviction.start)
    };
    let logs = catalog.logs().filter(is_outdated);
    Ok(logs.map(|entry| (entry.name.clone(), entry.id)).collect())
}
