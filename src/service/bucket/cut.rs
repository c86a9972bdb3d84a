//! The cut that a cycle uploads: one version of the catalog, and the offsets that the logs had after it.
//! `src/log/copies/backup/cut.rs` has the rule that makes it consistent.
//!
//! A log *misses* the cut if its records are removed before their upload, or if the upload of a pack fails. The cut is
//! then abandoned for a newer one. If that happens too often in a row, the cut is finished with the log marked as
//! behind, since one log must not stop the backup of the others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use futures_util::{StreamExt, stream};

use super::context::Context;
use super::pressure::{self, EarlyPacks};
use crate::error::StableCode;
use crate::log::copies::backup::cut::Decided;
use crate::log::copies::bucket::{BucketCopy, Manifest, ManifestLog, ObjectKey};
use crate::log::{
    Catalog, Change, LogEntry, LogError, LogId, LogName, Offset, Outcomes, PackLayout, SegmentInfo,
    StoredFeature, share,
};
use crate::service::backend::{LogTable, ServedLog};
use crate::service::{Logs, ServiceError};
use crate::text::time::now_us;

/// A log gets a pack before its oldest record in an increment is a day old, so that old increments can be deleted.
const MAX_UNPACKED_US: u64 = 24 * 3600 * 1_000_000;

/// How many logs are synced at a time.
const N_SYNCS: usize = 16;

/// A cut, and how far it is uploaded.
#[derive(Debug, Default)]
pub(super) struct Cut {
    pub(super) catalog: Catalog,
    pub(super) time_us: u64,
    /// How many starts and ends of truncations were noted when the cut began.
    pub(super) n_truncations: u64,
    /// How many changes of the catalog had let records go by then.
    pub(super) n_removals: u64,
    pub(super) logs: BTreeMap<LogId, CutLog>,
    /// The logs that may have more to upload, in the order of their next turns.
    pub(super) waiting: VecDeque<LogId>,
    /// The logs that lack records of the cut, each with the reason.
    pub(super) failed: BTreeMap<LogId, (LogName, String)>,
    /// The logs whose records stay in increments although a pack is due, each with the reason.
    pub(super) unpacked: BTreeMap<LogName, String>,
    /// The logs that have missed the cut, but may well reach the next one.
    pub(super) missed: BTreeSet<LogId>,
    /// Whether the cut is finished even if logs have missed it.
    pub(super) is_last_attempt: bool,
    /// Set if compaction has removed a record in favour of one whose transaction this cut's catalog lacks, or if a
    /// log has missed the cut. The cut can't be finished then.
    pub(super) is_abandoned: bool,
    /// Set once a manifest has the whole cut.
    pub(super) is_finished: bool,
}

/// One log of a cut.
#[derive(Clone, Debug, Default)]
pub(super) struct CutLog {
    pub(super) entry: LogEntry,
    pub(super) start: Offset,
    first_local: Offset,
    pub(super) end: Offset,
    pub(super) decided: Decided,
    /// The outcomes of all records from `start` to `end`. Later ones might lack the aborts of removed records.
    pub(super) outcomes: Option<Outcomes>,
    pub(super) segments: Arc<[SegmentInfo]>,
    pub(super) lost_packs: BTreeSet<ObjectKey>,
    pub(super) packs_early: bool,
    /// The layout of new packs. It follows the cut's catalog, which thus tells a restore what the packs may have.
    pub(super) layout: PackLayout,
    /// Whether a pass may have compacted the log since the writer last looked.
    pub(super) may_be_rewritten: bool,
}

/// For each compacted log, a hash of its sealed segments when the writer last looked at it.
pub(super) type SegmentHashes = BTreeMap<LogId, u64>;

impl Cut {
    /// Notes a cut. The caller has paused compaction, so no pass goes beyond the stable offsets that are read here.
    pub(super) async fn begin(
        context: Context<'_>,
        early: EarlyPacks,
        segment_hashes: &SegmentHashes,
    ) -> Result<Cut, ServiceError> {
        let Context { logs, served, .. } = context;
        let evicts = served.settings.local_age.is_some();
        let early = logs
            .with_table(move |table| pressure::prepare_early_packs(table, early, evicts))
            .await?;

        mark_columns(logs).await;
        let n_truncations = served.n_truncations();
        let n_removals = served.removals.count(logs.backend.cached_catalog());
        let (stable, catalog) = logs.cut(|_| true).await?;
        let time_us = now_us();

        let listed = Arc::clone(&catalog);
        let known = served.manifests.loaded().unwrap_or_default();
        let noted = logs.with_table(move |table| {
            // All offsets come first, so that they are close to the cut's time. Outcomes may need the disk.
            let noted = Vec::from_iter(listed.logs().map(|entry| CutLog::of(table, entry)));
            Ok(Vec::from_iter(noted.into_iter().map(|log| log?.with_outcomes(table, &known))))
        });

        let mut cut = Cut {
            catalog: catalog.for_backup(),
            time_us,
            n_truncations,
            n_removals,
            ..Cut::default()
        };

        for (entry, log) in catalog.logs().zip(noted.await?) {
            let mut log = match log {
                Ok(log) => log,
                Err(error) => {
                    cut.leave_out(entry, &error.into());
                    continue;
                }
            };
            log.decided = Decided::new(entry, stable.of(entry));
            log.layout = catalog.pack_layout(entry);
            log.packs_early = early.contains(&entry.id);
            log.may_be_rewritten = entry.may_be_compacted()
                && segment_hashes.get(&entry.id) != Some(&log.segment_hash());
            cut.waiting.push_back(entry.id);
            cut.logs.insert(entry.id, log);
        }
        Ok(cut)
    }

    /// Makes the records before the ends durable. Otherwise a power cut could leave the bucket with records that the
    /// server lacks.
    pub(super) async fn sync(&mut self, logs: &Logs) {
        let sync = |log: &CutLog| {
            let CutLog { entry, end, .. } = log.clone();
            async move {
                let synced = logs.backend.sync_before(&entry.name, entry.id, end).await;
                synced.map_err(|error| (entry, error))
            }
        };
        let syncs = Vec::from_iter(self.logs.values().map(sync));
        let results: Vec<_> = stream::iter(syncs).buffered(N_SYNCS).collect().await;
        for (entry, error) in results.into_iter().filter_map(Result::err) {
            self.leave_out(&entry, &error);
        }
    }

    /// Takes a log out of the cut, so that it doesn't stop the others.
    pub(super) fn leave_out(&mut self, entry: &LogEntry, error: &ServiceError) {
        self.logs.remove(&entry.id);
        self.waiting.retain(|id| *id != entry.id);
        if matches!(error.code, StableCode::NoSuchLog | StableCode::LogReplaced) {
            self.missed.insert(entry.id);
        } else {
            self.failed.insert(entry.id, (entry.name.clone(), error.to_string()));
        }
    }

    /// Notes that records of a log were removed before their upload. Its other records are still uploaded.
    pub(super) fn note_removed_records(&mut self, entry: &LogEntry) {
        let reason = "its records are removed faster than they can be uploaded".to_owned();
        self.failed.insert(entry.id, (entry.name.clone(), reason));
        self.missed.insert(entry.id);
    }

    /// Whether a cycle would change nothing in this manifest.
    pub(super) fn is_in(&self, manifest: &Manifest) -> bool {
        manifest.catalog.as_deref() == Some(&self.catalog)
            && self.failed.is_empty()
            && self.missed.is_empty()
            && self
                .logs
                .iter()
                .all(|(id, log)| manifest.logs.get(id).is_some_and(|it| !log.has_work(it)))
    }

    /// About the size on the disk of the records that a manifest lacks.
    pub(super) fn waiting_bytes(&self, manifest: Option<&Manifest>) -> u64 {
        let of_log = |(id, log): (&LogId, &CutLog)| {
            let stored = manifest.and_then(|manifest| manifest.logs.get(id));
            let copied = stored.map_or(Offset(0), |stored| stored.copy.end);
            log.segments.iter().map(|segment| share_of(segment, copied..log.end)).sum::<u64>()
        };
        self.logs.iter().map(of_log).sum()
    }

    pub(super) fn segment_hashes(&self) -> SegmentHashes {
        let compacted = self.logs.iter().filter(|(_, log)| log.entry.may_be_compacted());
        compacted.map(|(id, log)| (*id, log.segment_hash())).collect()
    }
}

impl CutLog {
    fn of(table: &dyn LogTable, entry: &LogEntry) -> Result<CutLog, LogError> {
        let log = table.log(entry)?;
        Ok(CutLog {
            entry: entry.clone(),
            start: start_of(&*log),
            first_local: log.first_local(),
            end: log.offsets().end,
            segments: log.segments().into(),
            ..CutLog::default()
        })
    }

    /// Opens the log only if its transactions have changed since the `known` manifest.
    fn with_outcomes(mut self, table: &dyn LogTable, known: &Manifest) -> Result<CutLog, LogError> {
        let entry = &self.entry;
        let catalog = table.catalog()?;
        let numbers = catalog.find(&entry.name, Some(entry.id))?.numbers.without_aborts();
        self.outcomes = known.logs.get(&entry.id).and_then(|log| log.outcomes.clone());
        if self.outcomes.as_ref().map_or(!numbers.is_unused(), |known| *known.numbers() != numbers)
        {
            let log = table.log(entry)?;
            let kept_from = catalog.aborts_kept_from(&entry.name);
            log.with_files(&mut |files| {
                files.folded_outcomes(kept_from).map(|it| self.outcomes = it)
            })?;
            self.start = start_of(&*log);
        }
        Ok(self)
    }

    fn segment_hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for sealed in &self.segments[..self.segments.len().saturating_sub(1)] {
            (sealed.base_offset.0, sealed.store_bytes).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Whether the log gets a pack although its unpacked frames are fewer than a pack holds.
    pub(super) fn is_pack_due(&self, stored: &ManifestLog) -> bool {
        // The packs of logs that began together are spread over three hours, so that they don't hold up one cut.
        let max_age_us = MAX_UNPACKED_US - self.entry.id.0 % (MAX_UNPACKED_US / 8);
        let age_us = stored.copy.unpacked.map(|it| now_us().saturating_sub(it.since_us));
        let is_old = age_us.is_some_and(|age_us| age_us >= max_age_us);
        stored.copy.packed_to() < self.end && (self.packs_early || is_old)
    }

    /// The index of the first lost pack of a copy whose records are all on a disk that begins at `first_local`.
    pub(super) fn pack_to_repair(&self, copy: &BucketCopy, first_local: Offset) -> Option<usize> {
        if self.lost_packs.is_empty() {
            return None;
        }
        copy.packs.iter().position(|pack| {
            self.lost_packs.contains(&pack.key(self.entry.id))
                && pack.info.base.max(copy.start) >= first_local
        })
    }

    /// Whether the log has to be looked at. If not, it isn't even opened.
    pub(super) fn has_work(&self, stored: &ManifestLog) -> bool {
        stored.copy.end != self.end
            || stored.copy.start < self.start
            || stored.replacement.is_some()
            || stored.is_behind
            || self.may_be_rewritten
            || self.is_pack_due(stored)
            || self.pack_to_repair(&stored.copy, self.first_local).is_some()
    }

    /// Whether the log's new copy may replace its old one: it has the successors of all records that it lacks.
    pub(super) fn has_replacement(&self, stored: &ManifestLog) -> bool {
        stored
            .replacement
            .as_ref()
            .is_some_and(|new| new.end >= self.end && !self.decided.is_overtaken(new.compacted_to))
    }
}

/// Puts blocks in columns into use if that is allowed, since a bucket has all records compressed.
async fn mark_columns(logs: &Logs) {
    let backend = &logs.backend;
    let feature = StoredFeature::ColumnBlocks;
    if backend.cached_catalog().is_some_and(|catalog| !catalog.uses(feature))
        && backend.table().may_store(feature)
        && let Some(term) = backend.leading_term()
        && let Err(error) = backend.commit_as_leader(term, Change::Use(feature)).await
    {
        tracing::debug!(%error, "the bucket's records aren't compressed in columns yet");
    }
}

/// The offset below which a log's records were removed on purpose. The bucket may have the only copy of lost ones.
fn start_of(log: &dyn ServedLog) -> Offset {
    let start = log.offsets().start;
    log.lost_start().map_or(start, |lost| lost.start.min(start))
}

/// About the size of the part of a segment that lies in a range.
fn share_of(segment: &SegmentInfo, range: Range<Offset>) -> u64 {
    let n_within = range.end.min(segment.next_offset).since(range.start.max(segment.base_offset));
    share(segment.store_bytes, n_within, segment.next_offset.since(segment.base_offset))
}
