//! The cycles of one writer, in one term. `mod.rs` lists their steps.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::context::Context;
use super::cut::{Cut, SegmentHashes};
use super::eviction::Evictor;
use super::fencing::{Admission, Base};
use super::increments::Increments;
use super::losses::Losses;
use super::pressure::{self, EarlyPacks};
use super::served::{BucketProgress, Goal, ServedBucket};
use super::upload::{Upload, Work};
use crate::bucket::{Bucket, find_missing, sweep};
use crate::log::LogError;
use crate::log::copies::bucket::{Committed, Manifest, ObjectKey, Root, Save};
use crate::service::{Logs, ServiceError};
use crate::text::bucket_status::BucketStatus;
use crate::text::time::{display_time, now_us};

/// After so many abandoned cuts in a row, the next one is finished without the logs that miss it.
const MAX_ABANDONED_CUTS: u32 = 5;

/// The state of a writer between its cycles.
pub(super) struct BucketWriter<'a> {
    pub(super) context: Context<'a>,
    /// The unfinished cut.
    cut: Option<Cut>,
    /// How many cuts were abandoned since the last finished one.
    n_abandoned: u32,
    segment_hashes: SegmentHashes,
    /// The manifest that the root named when the last cycle ended well, if that manifest has finished its cut.
    current: Option<Arc<Manifest>>,
    /// Whether this writer has committed a manifest since its start, or since a takeover was requested.
    has_committed: bool,
    saver: Saver<'a>,
    increments: Increments,
    losses: Losses,
    sweeper: Sweeper,
    evictor: Evictor,
    /// Which logs the last cut gave early packs.
    last_early_packs: EarlyPacks,
    reporter: Reporter<'a>,
}

impl<'a> BucketWriter<'a> {
    pub(super) fn new(logs: &'a Logs, served: &'a ServedBucket, term: u64) -> BucketWriter<'a> {
        let context = Context { logs, served, term };
        BucketWriter {
            context,
            cut: None,
            n_abandoned: 0,
            segment_hashes: SegmentHashes::new(),
            current: None,
            has_committed: false,
            saver: Saver::new(context),
            increments: Increments::default(),
            losses: Losses::default(),
            sweeper: Sweeper::default(),
            evictor: Evictor::default(),
            last_early_packs: EarlyPacks::None,
            reporter: Reporter::new(served),
        }
    }

    /// Whether a cycle should run before its time, because it can free a disk that is filling up.
    pub(super) async fn is_urgent(&self) -> bool {
        let logs = self.context.logs;
        let early = pressure::early_packs(self.context);
        if early == EarlyPacks::None || !self.sweeper.has_listed {
            return false;
        }
        // What the last cycle couldn't evict doesn't count, unless this one would give packs to other logs.
        let stuck_bytes = if early == self.last_early_packs { self.evictor.stuck_bytes } else { 0 };
        let needed_bytes = stuck_bytes + pressure::min_urgent_bytes(logs);
        logs.with_table(pressure::local_bytes).await.is_ok_and(|it| it >= needed_bytes)
    }

    /// Runs one cycle, or with a `goal` as many as it takes. If work remains, the next cycle should follow at once.
    pub(super) async fn run(&mut self, goal: Option<Goal>) -> Result<Work, ServiceError> {
        let Context { logs, served, term } = self.context;
        let mut cycled = match goal {
            Some(goal) => self.reach(goal).await,
            None => self.cycle(Goal::Backup).await,
        };
        // A deposed leader's catalog moves on without it, so that it may even seem to be fenced.
        if let Err(error) = &cycled
            && logs.backend.leading_term() != Some(term)
        {
            tracing::debug!(%error, "the cycle of a deposed leader has failed");
            cycled = Err(LogError::NoLeader.into());
        }
        // An absent bucket must not stop compaction.
        served.pause_compaction(matches!(cycled, Ok(Work::Remains)));
        match &cycled {
            Ok(_) => self.reporter.note_success(),
            Err(error) => {
                self.cut = None;
                self.current = None;
                self.reporter.note_failure(error);
            }
        }
        let lost = self.losses.problem(&served.bucket.url);
        let others = lost.iter().chain(&self.sweeper.problems).chain(&self.evictor.problem);
        self.reporter.publish_problems(others);
        cycled
    }

    /// Begins a new cut, and runs cycles until the goal is reached.
    async fn reach(&mut self, goal: Goal) -> Result<Work, ServiceError> {
        self.cut = None;
        if goal == Goal::TakeOver {
            self.has_committed = false;
            self.saver.due = Save::Always;
            // A bucket that has lost its root may have lost packs, too, which the sweep's listing finds.
            self.sweeper.due = None;
            // A takeover is done with its first commit.
            return self.cycle(goal).await;
        }
        if goal == Goal::Backup {
            while self.cycle(goal).await?.remains() {}
            return Ok(Work::Done);
        }
        self.sweeper.due = None;
        while self.cycle(goal).await?.remains() {}
        if !self.losses.is_empty() {
            // Further cycles upload the packs again that the last one has found to be lost.
            while self.cycle(goal).await?.remains() {}
        }
        self.saver.due = Save::Extra;
        Ok(Work::Done)
    }

    async fn cycle(&mut self, goal: Goal) -> Result<Work, ServiceError> {
        let context = self.context;

        // 1. Note a cut, unless one is unfinished.
        let mut cut = match self.cut.take() {
            Some(cut) => cut,
            None => self.begin_cut(goal).await?,
        };
        if goal != Goal::TakeOver && self.try_without_commit(&cut).await? == Work::Done {
            return Ok(Work::Done);
        }
        self.reporter.note_waiting(&cut);

        // 2. Read the root, and stop if this server is fenced.
        let base = self.read_base(goal).await?;
        if !self.has_committed {
            if goal == Goal::TakeOver {
                context.served.bucket.pace_checks();
            }
            context.served.bucket.check_conditions(base.next_cycle()).await?;
            base.announce(context).await?;
        }

        // 3. Upload the frames.
        let upload = Upload::new(context, &base.manifest, base.next_cycle());
        let manifest = Arc::new(upload.run(&mut cut, &mut self.increments).await?);

        // 4. Upload the manifest.
        context.served.bucket.put(ObjectKey::Manifest(manifest.id), manifest.encode()?).await?;

        // 5. Add the manifest's name to the catalog.
        base.record_attempt(context, &manifest).await?;

        // 6. Replace the root. This is the commit point.
        let old = base.root.as_ref();
        let root = self.saver.next_root(old.map(|it| &it.root), &base.manifest, &manifest, &cut);
        context.served.bucket.replace_root(old, &root).await?;

        // 7. Confirm the manifest in the catalog. Only then evict and sweep.
        base.confirm(context, &manifest).await?;
        let work = self.note_commit(&root, &manifest, cut);
        if goal == Goal::TakeOver {
            // A takeover's manifest may need objects that no saved manifest has.
            self.saver.due = Save::Always;
        }
        if goal == Goal::Flush && work.remains() {
            // A flush sweeps last, so that it deletes all that its own cycles have made unneeded.
            self.evict(&manifest).await?;
        } else {
            self.evict_and_sweep(&root, &manifest).await?;
        }
        Ok(work)
    }

    async fn begin_cut(&mut self, goal: Goal) -> Result<Cut, ServiceError> {
        let context = self.context;
        let early =
            if goal == Goal::Flush { EarlyPacks::All } else { pressure::early_packs(context) };
        self.last_early_packs = early;
        // After a failure compaction goes on, since each cycle may hang for long while the bucket is away.
        context.served.pause_compaction(!self.reporter.has_cycle_failed());
        let mut cut = Cut::begin(context, early, &self.segment_hashes).await?;
        cut.is_last_attempt = self.n_abandoned >= MAX_ABANDONED_CUTS;
        self.losses.add_to(&mut cut);
        cut.sync(context.logs).await;
        Ok(cut)
    }

    /// Does the rest of a cycle if the bucket has the whole cut already, and no sweep is due. Only eviction is left
    /// then. Without anything to evict, an idle server sends no request at all.
    async fn try_without_commit(&mut self, cut: &Cut) -> Result<Work, ServiceError> {
        let Some(current) = self.current.clone() else { return Ok(Work::Remains) };
        if self.sweeper.is_due() || !cut.is_in(&current) {
            return Ok(Work::Remains);
        }
        self.reporter.note_current(cut);
        self.context.served.pause_compaction(false);
        if !self.sweeper.has_listed {
            return Ok(Work::Done);
        }
        if self.evictor.prepare(self.context, &current, &self.losses).await?.is_empty() {
            self.evictor.problem = None;
            return Ok(Work::Done);
        }
        let base = self.read_base(Goal::Backup).await?;
        if !base.is_confirmed() {
            return Ok(Work::Remains);
        }
        self.evict(&base.manifest).await?;
        Ok(Work::Done)
    }

    /// Fails if this server is fenced.
    async fn read_base(&self, goal: Goal) -> Result<Base, ServiceError> {
        let admission = Base::read(self.context, goal).await?;
        let is_fenced = matches!(admission, Admission::Fenced(_));
        self.reporter.publish(|progress| progress.status.fenced = is_fenced);
        match admission {
            Admission::Writer(base) => {
                self.reporter.note_base(&base.manifest);
                Ok(*base)
            }
            Admission::Fenced(reason) => Err(LogError::BucketRejected { reason }.into()),
        }
    }

    /// Remembers a confirmed manifest, and keeps the cut for the next cycle if it is unfinished.
    fn note_commit(&mut self, root: &Root, manifest: &Arc<Manifest>, cut: Cut) -> Work {
        self.current = cut.is_finished.then(|| Arc::clone(manifest));
        self.has_committed = true;
        self.saver.note_commit(&cut);
        self.losses.note_commit(manifest);
        self.reporter.note_commit(root, manifest, &cut);
        let mut stored = cut.logs.keys().filter_map(|id| manifest.logs.get(id));
        let is_replacing = stored.any(|log| log.replacement.is_some());
        let work = Work::remains_if(!cut.is_finished || !cut.waiting.is_empty() || is_replacing);
        self.context.served.pause_compaction(work.remains());
        if cut.is_finished {
            self.n_abandoned = 0;
            self.reporter.note_current(&cut);
            self.reporter.note_failed_logs(&cut);
            self.segment_hashes = cut.segment_hashes();
            // A log that is still waiting may not have been looked at.
            for id in &cut.waiting {
                self.segment_hashes.remove(id);
            }
        } else if cut.is_abandoned {
            self.n_abandoned += 1;
        } else {
            self.cut = Some(cut);
        }
        work
    }

    /// Evicts, and sweeps if that is due. The sweep's look for lost objects comes before the eviction.
    async fn evict_and_sweep(
        &mut self,
        root: &Root,
        manifest: &Manifest,
    ) -> Result<(), ServiceError> {
        if !self.sweeper.is_due() {
            return self.evict(manifest).await;
        }
        let bucket = &self.context.served.bucket;
        let is_listed = self.sweeper.note_lost_objects(bucket, manifest, &mut self.losses).await;
        self.evict(manifest).await?;
        if is_listed {
            self.sweeper.sweep(bucket, root, manifest).await;
        }
        Ok(())
    }

    async fn evict(&mut self, manifest: &Manifest) -> Result<(), ServiceError> {
        if !self.sweeper.has_listed {
            return Ok(());
        }
        let chosen = self.evictor.prepare(self.context, manifest, &self.losses).await?;
        self.evictor.evict(self.context, manifest, chosen, &mut self.losses).await
    }
}

impl Drop for BucketWriter<'_> {
    fn drop(&mut self) {
        self.context.served.pause_compaction(false);
    }
}

// Builds the bucket's next root object, and decides whether to keep an extra restore point: after a flush, and before
// a deletion, a truncation or a lower limit reaches the bucket. So a mistake can be undone, without delaying it.

/// What a writer remembers between two roots. A new writer needs none of it, since its first commit always saves.
pub(super) struct Saver<'a> {
    context: Context<'a>,
    /// What the next commit saves even if nothing was removed.
    pub(super) due: Save,
    /// The number of truncations before the last finished cut.
    n_truncations: u64,
    /// The number of changes of the catalog that had let records go before that cut.
    n_removals: u64,
    /// The time of the last commit, or of the writer's start.
    committed_at: Instant,
}

impl<'a> Saver<'a> {
    pub(super) fn new(context: Context<'a>) -> Saver<'a> {
        let committed_at = Instant::now();
        Saver { context, due: Save::Always, n_truncations: 0, n_removals: 0, committed_at }
    }

    /// The root that replaces `old`, for the manifest `next`, which continues `base` towards a cut.
    fn next_root(&self, old: Option<&Root>, base: &Manifest, next: &Manifest, cut: &Cut) -> Root {
        let now_us = now_us();
        let cut_us = if cut.is_finished { next.cut_us } else { 0 };
        let current = Committed { id: next.id, cut_us, saved_us: 0 };
        let Some(old) = old else { return Root::first(current, now_us) };
        let save = match self.due {
            Save::Hourly if self.has_manual_removal(base, next) => Save::Extra,
            due => due,
        };
        let old = old.without_clock_jump(self.committed_at.elapsed(), now_us);
        old.followed_by(current, save, self.context.served.settings.keep, now_us)
    }

    /// Whether `next` lacks a log of `base`, or records that an operator may have truncated or let go.
    fn has_manual_removal(&self, base: &Manifest, next: &Manifest) -> bool {
        let Context { logs, served, .. } = self.context;
        if served.removals.count(logs.backend.cached_catalog()) != self.n_removals {
            return true;
        }
        let was_truncated = served.n_truncations() != self.n_truncations;
        base.logs.iter().any(|(id, old)| match next.logs.get(id) {
            Some(new) => was_truncated && new.copy.start > old.copy.start,
            None => true,
        })
    }

    pub(super) fn note_commit(&mut self, cut: &Cut) {
        self.due = Save::Hourly;
        self.committed_at = Instant::now();
        if cut.is_finished {
            self.n_truncations = cut.n_truncations;
            self.n_removals = cut.n_removals;
        }
    }
}

// What a writer tells operators: how far the backup is, and what is wrong with it. A problem is logged when it begins.

/// The most logs that the status names.
const MAX_NAMED_LOGS: usize = 20;

/// Publishes the status of one writer, until it is dropped.
pub(super) struct Reporter<'a> {
    served: &'a ServedBucket,
    /// Why the last cycle has failed.
    cycle_problem: Option<String>,
    /// Why logs have left the last finished cut.
    log_problems: Vec<String>,
}

impl<'a> Reporter<'a> {
    pub(super) fn new(served: &'a ServedBucket) -> Reporter<'a> {
        let evicts = served.settings.local_age.is_some();
        let status =
            BucketStatus { url: served.bucket.url.clone(), evicts, ..BucketStatus::default() };
        *served.progress.lock() =
            Some(BucketProgress { status, current_at_us: None, has_changes: true });
        Reporter { served, cycle_problem: None, log_problems: Vec::new() }
    }

    pub(super) fn publish(&self, change: impl FnOnce(&mut BucketProgress)) {
        self.served.progress.lock().as_mut().map(change);
    }

    const fn has_cycle_failed(&self) -> bool {
        self.cycle_problem.is_some()
    }

    /// Notes that the bucket lacks some of a cut.
    fn note_waiting(&self, cut: &Cut) {
        self.publish(|progress| {
            progress.has_changes = true;
            progress.status.waiting_bytes =
                cut.waiting_bytes(self.served.manifests.loaded().as_deref());
        });
    }

    /// Notes the time of the manifest that the writer continues, which an earlier writer may have committed.
    fn note_base(&self, manifest: &Manifest) {
        if manifest.catalog.is_some() && manifest.logs.values().all(|log| !log.is_behind) {
            self.publish(|it| it.current_at_us = it.current_at_us.max(Some(manifest.cut_us)));
        }
    }

    /// Notes that the bucket has finished a cut. The backup is only as young as its oldest log.
    fn note_current(&self, cut: &Cut) {
        if !cut.failed.is_empty() {
            return;
        }
        self.publish(|progress| {
            progress.current_at_us = Some(cut.time_us);
            progress.has_changes = false;
        });
    }

    pub(super) fn note_commit(&self, root: &Root, manifest: &Manifest, cut: &Cut) {
        self.publish(|BucketProgress { status, .. }| {
            status.cycle = manifest.id.cycle;
            status.cut_time = root.newest_state().map(|state| display_time(state.cut_us));
            status.stored_bytes = manifest.objects().map(|(_, n_bytes)| n_bytes).sum();
            status.waiting_bytes = cut.waiting_bytes(Some(manifest));
        });
    }

    /// Notes the logs that have left a finished cut, or have got no pack in it.
    fn note_failed_logs(&mut self, cut: &Cut) {
        let failed = cut.failed.values().take(MAX_NAMED_LOGS);
        let failed = failed.map(|(log, reason)| format!("the log {log} isn't backed up: {reason}"));
        let unpacked = cut.unpacked.iter().take(MAX_NAMED_LOGS).map(|(log, reason)| {
            format!("the log {log} is backed up, but its increments can't be packed: {reason}")
        });
        let problems = Vec::from_iter(failed.chain(unpacked));
        for problem in problems.iter().filter(|problem| !self.log_problems.contains(problem)) {
            tracing::error!("{problem}");
        }
        self.log_problems = problems;
    }

    pub(super) fn note_success(&mut self) {
        if self.cycle_problem.take().is_some() {
            tracing::warn!("the backup continues");
        }
    }

    pub(super) fn note_failure(&mut self, error: &ServiceError) {
        // The cycle may have failed before it could look for changes.
        self.publish(|progress| progress.has_changes = true);
        // A failover is no problem of the bucket, and the backup's age shows one that lasts.
        if error.is_interruption() {
            self.cycle_problem = None;
            return;
        }
        let problem = error.to_string();
        if self.cycle_problem.as_ref() != Some(&problem) {
            tracing::error!("the backup has stopped: {problem}");
        }
        self.cycle_problem = Some(problem);
    }

    /// Publishes the noted problems, and then the `others`.
    fn publish_problems<'b>(&'b self, others: impl Iterator<Item = &'b String>) {
        let problems = self.cycle_problem.iter().chain(&self.log_problems).chain(others);
        self.publish(|progress| progress.status.problems = problems.cloned().collect());
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        *self.served.progress.lock() = None;
    }
}

// A writer's daily look at all objects: it finds those that are lost, and deletes those that are no longer needed.

const SWEEP_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The pause after a sweep that has failed.
const SWEEP_RETRY: Duration = Duration::from_secs(3600);

/// The pause after a listing that has failed. It is short, since eviction may be waiting for one.
const LISTING_RETRY: Duration = Duration::from_secs(60);

/// What a writer remembers between sweeps.
#[derive(Debug, Default)]
pub(super) struct Sweeper {
    /// When the next sweep is due; `None` if it is due now.
    pub(super) due: Option<Instant>,
    /// Whether the bucket was listed once. Until then no log evicts, since it may have lost a pack.
    pub(super) has_listed: bool,
    /// What is wrong, as sentences for an operator.
    pub(super) problems: Vec<String>,
}

impl Sweeper {
    pub(super) fn is_due(&self) -> bool {
        self.due.is_none_or(|due| Instant::now() >= due)
    }

    /// Looks for lost objects of the current manifest. Returns whether the objects could be listed.
    async fn note_lost_objects(
        &mut self,
        bucket: &Bucket,
        manifest: &Manifest,
        losses: &mut Losses,
    ) -> bool {
        self.problems.clear();
        let missing = match find_missing(bucket, manifest).await {
            Ok(missing) => missing,
            Err(error) => {
                self.note(format!("the backup can't be checked for lost objects: {error}"));
                self.due = Some(Instant::now() + LISTING_RETRY);
                return false;
            }
        };
        self.has_listed = true;
        losses.note_listing(missing);
        if let Some(problem) = losses.problem(&bucket.url) {
            tracing::error!("{problem}");
        }
        true
    }

    /// Deletes what no manifest needs. A failure only costs space, so it doesn't fail the cycle.
    pub(super) async fn sweep(&mut self, bucket: &Bucket, root: &Root, manifest: &Manifest) {
        let swept = sweep(bucket, root, manifest).await;
        self.due = Some(Instant::now() + if swept.is_ok() { SWEEP_INTERVAL } else { SWEEP_RETRY });
        match swept {
            Ok(objects) => {
                tracing::info!(objects, "the sweep has deleted what the bucket no longer needs");
            }
            Err(error) => self.note(format!("old objects can't be deleted: {error}")),
        }
    }

    fn note(&mut self, problem: String) {
        tracing::error!("{problem}");
        self.problems.push(problem);
    }
}
