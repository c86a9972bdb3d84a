//! The cycles of one writer, in one term. `mod.rs` lists their steps.

use std::sync::Arc;

use super::cut::{Cut, SegmentHashes};
use super::eviction::{self, EarlyPacks, Evictor};
use super::fencing::{Admission, Base};
use super::served::{Goal, Progress, ServedBucket};
use super::sweeper::Sweeper;
use super::upload::Upload;
use crate::log::LogError;
use crate::log::bucket::Manifest;
use crate::service::{Logs, NO_LEADER, ServiceError};
use crate::text::bucket_status::BucketStatus;
use crate::text::time::{display_time, now_us};

/// The most logs that the status names.
const MAX_NAMED_LOGS: usize = 20;

/// The state of a writer between its cycles.
pub(super) struct Writer<'a> {
    logs: &'a Logs,
    served: &'a ServedBucket,
    pub(super) term: u64,
    /// The unfinished cut.
    cut: Option<Cut>,
    segment_hashes: SegmentHashes,
    /// The manifest that the root named when the last cycle ended well.
    current: Option<Arc<Manifest>>,
    /// Whether this writer has committed a manifest since its start or its last takeover, not counting the takeover's
    /// own. If not, the root has to save the manifest that the next commit replaces: a takeover's may need objects that
    /// no saved manifest has.
    has_committed: bool,
    sweeper: Sweeper,
    evictor: Evictor,
    /// Which logs the last cut gave early packs.
    last_early_packs: EarlyPacks,
    problems: Problems,
}

/// What is wrong, as sentences for an operator.
#[derive(Default)]
struct Problems {
    of_cycle: Option<String>,
    of_logs: Vec<String>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(logs: &'a Logs, served: &'a ServedBucket, term: u64) -> Writer<'a> {
        let evicts = served.settings.local_age.is_some();
        let status =
            BucketStatus { url: served.bucket.url.clone(), evicts, ..BucketStatus::default() };
        *served.progress.lock() =
            Some(Progress { status, current_at_us: now_us(), has_changes: true });
        Writer {
            logs,
            served,
            term,
            cut: None,
            segment_hashes: SegmentHashes::new(),
            current: None,
            has_committed: false,
            sweeper: Sweeper::default(),
            evictor: Evictor::default(),
            last_early_packs: EarlyPacks::None,
            problems: Problems::default(),
        }
    }

    fn publish(&self, change: impl FnOnce(&mut Progress)) {
        self.served.progress.lock().as_mut().map(change);
    }

    /// Whether a disk is filling up, so that records are evicted whatever their age.
    fn is_under_pressure(&self) -> bool {
        let settings = &self.served.settings;
        settings.local_age.is_some()
            && self.logs.backend.disk_percent().is_some_and(|it| it >= settings.pressure_percent)
    }

    /// The logs that get an early pack because of the disks.
    fn early_packs(&self) -> EarlyPacks {
        if !self.is_under_pressure() {
            EarlyPacks::None
        } else if self.logs.backend.rejects_appends() {
            // Nodes seal at different offsets, so a follower may need only a few more records evicted before it can
            // remove a large segment. Each log needs just one such pack, since no new records arrive.
            EarlyPacks::Largest { min_bytes: 1 }
        } else {
            // If other files fill the disk, each cycle would otherwise upload a tiny pack for each slow log.
            EarlyPacks::Largest { min_bytes: self.served.settings.pack_bytes.div_ceil(256) }
        }
    }

    /// Whether a cycle should run before its time, because it can free a disk that is filling up.
    pub(super) async fn is_urgent(&self) -> bool {
        let early = self.early_packs();
        if early == EarlyPacks::None || self.sweeper.incomplete.is_none() {
            return false;
        }
        // What the last cycle couldn't evict doesn't count, unless this one would give packs to other logs.
        let stuck_bytes = if early == self.last_early_packs { self.evictor.stuck_bytes } else { 0 };
        let needed_bytes = stuck_bytes + eviction::min_urgent_bytes(self.logs);
        self.logs.with_table(eviction::local_bytes).await.is_ok_and(|it| it >= needed_bytes)
    }

    /// Runs one cycle, or with a `goal` as many as it takes. Returns whether the next one should follow at once.
    pub(super) async fn run(&mut self, goal: Option<Goal>) -> Result<bool, ServiceError> {
        if let Some(goal) = goal {
            self.cut = None;
            self.has_committed &= goal != Goal::TakeOver;
            self.sweeper.due.take_if(|_| goal == Goal::Flush);
        }
        let mut cycled = self.cycle(goal.unwrap_or(Goal::Backup)).await;
        // A takeover is done with its first commit.
        while let (Ok(true), Some(goal @ (Goal::Backup | Goal::Flush))) = (&cycled, goal) {
            cycled = self.cycle(goal).await;
        }
        // A deposed leader's catalog moves on without it, so that it may even seem to be fenced.
        if let Err(error) = &cycled
            && self.logs.backend.leading_term() != Some(self.term)
        {
            tracing::debug!(%error, "the cycle of a deposed leader has failed");
            cycled = Err(LogError::NoLeader.into());
        }
        if cycled.is_err() {
            self.cut = None;
            self.current = None;
        }
        // An absent bucket must not stop compaction.
        self.served.pause_compaction(matches!(cycled, Ok(true)));
        self.report(cycled.as_ref().err());
        cycled
    }

    async fn cycle(&mut self, goal: Goal) -> Result<bool, ServiceError> {
        let mut cut = match self.cut.take() {
            Some(cut) => cut,
            None => self.begin_cut(goal).await?,
        };
        let known = self.current.clone();
        let may_skip = goal != Goal::TakeOver && !self.sweeper.is_due();
        if let Some(current) = known.filter(|current| may_skip && cut.is_in(current)) {
            self.note_current(&cut);
            self.served.pause_compaction(false);
            // Without anything to evict, an idle server sends no request at all.
            if !self.has_eviction_due(&current).await? {
                return Ok(false);
            }
            let base = self.read_base(false).await?;
            if base.is_confirmed() {
                return self.evict(&base.manifest).await.map(|()| false);
            }
        }
        self.publish(|progress| {
            progress.has_changes = true;
            progress.status.waiting_bytes =
                cut.waiting_bytes(self.served.manifests.loaded().as_deref());
        });
        let base = self.read_base(goal == Goal::TakeOver).await?;
        let (manifest, is_finished) = self.upload(&base, &mut cut).await?;
        let must_save = !self.has_committed;
        let root = base.commit((self.logs, self.served, self.term), &manifest, must_save).await?;
        self.has_committed = goal != Goal::TakeOver;
        self.note_commit(&manifest, &cut, is_finished);
        let is_replacing = cut
            .logs
            .keys()
            .any(|id| manifest.logs.get(id).is_some_and(|log| log.replacement.is_some()));
        let has_more = !is_finished || !cut.waiting.is_empty() || is_replacing;
        self.served.pause_compaction(has_more);
        self.cut = (!is_finished && !cut.is_abandoned).then_some(cut);
        // A flush sweeps last, so that it deletes all that its own cycles have made unneeded.
        let is_due = self.sweeper.is_due() && !(has_more && goal == Goal::Flush);
        let sweeps = is_due && self.sweeper.check(&self.served.bucket, &manifest).await;
        self.evict(&manifest).await?;
        if sweeps {
            self.sweeper.sweep(&self.served.bucket, &root, &manifest).await;
        }
        Ok(has_more)
    }

    async fn begin_cut(&mut self, goal: Goal) -> Result<Cut, ServiceError> {
        let early = if goal == Goal::Flush { EarlyPacks::All } else { self.early_packs() };
        self.last_early_packs = early;
        // After a failure compaction goes on, since each cycle may hang for long while the bucket is away.
        self.served.pause_compaction(self.problems.of_cycle.is_none());
        let mut cut = Cut::begin(self.logs, self.served, early, &self.segment_hashes).await?;
        cut.sync(self.logs).await;
        Ok(cut)
    }

    /// Fails if this server is fenced.
    async fn read_base(&self, takes_over: bool) -> Result<Base, ServiceError> {
        let admission = Base::read(self.logs, self.served, takes_over).await?;
        self.publish(|progress| progress.status.fenced = matches!(admission, Admission::Fenced(_)));
        match admission {
            Admission::Writer(base) => Ok(*base),
            Admission::Fenced(reason) => Err(LogError::BucketRejected { reason }.into()),
        }
    }

    async fn upload(
        &self,
        base: &Base,
        cut: &mut Cut,
    ) -> Result<(Arc<Manifest>, bool), ServiceError> {
        if !self.has_committed {
            self.served.bucket.check_conditions(base.next_cycle()).await?;
            base.announce(self.logs, self.term).await?;
        }
        let upload = Upload::new(self.logs, self.served, &base.manifest, base.next_cycle());
        let (manifest, is_finished) = upload.run(cut).await?;
        Ok((Arc::new(manifest), is_finished))
    }

    fn note_current(&self, cut: &Cut) {
        self.publish(|progress| {
            progress.current_at_us = cut.time_us;
            progress.has_changes = false;
        });
    }

    fn note_commit(&mut self, manifest: &Arc<Manifest>, cut: &Cut, is_finished: bool) {
        self.current = Some(Arc::clone(manifest));
        self.publish(|Progress { status, .. }| {
            status.cycle = manifest.id.cycle;
            status.cut_time = manifest.catalog.as_ref().map(|_| display_time(manifest.cut_us));
            status.stored_bytes = manifest.objects().map(|(_, n_bytes)| n_bytes).sum();
            status.waiting_bytes = cut.waiting_bytes(Some(manifest));
        });
        if !is_finished {
            return;
        }
        self.note_current(cut);
        // A log that is still waiting may not have been looked at.
        self.segment_hashes = cut.segment_hashes();
        cut.waiting.iter().for_each(|id| _ = self.segment_hashes.remove(id));
        let failed = cut.failed.values().take(MAX_NAMED_LOGS);
        let of_logs = Vec::from_iter(
            failed.map(|(log, reason)| format!("the log {log} isn't backed up: {reason}")),
        );
        for problem in of_logs.iter().filter(|problem| !self.problems.of_logs.contains(problem)) {
            tracing::error!("{problem}");
        }
        self.problems.of_logs = of_logs;
    }

    async fn evict(&mut self, manifest: &Manifest) -> Result<(), ServiceError> {
        let is_under_pressure = self.is_under_pressure();
        let Some(incomplete) = &self.sweeper.incomplete else { return Ok(()) };
        let writer = (self.logs, self.served, self.term);
        self.evictor.evict(writer, (manifest, incomplete), is_under_pressure).await
    }

    async fn has_eviction_due(&mut self, manifest: &Manifest) -> Result<bool, ServiceError> {
        let is_under_pressure = self.is_under_pressure();
        let Some(incomplete) = &self.sweeper.incomplete else { return Ok(false) };
        self.evictor
            .has_work(self.logs, self.served, (manifest, incomplete), is_under_pressure)
            .await
    }

    /// Publishes the problems, and logs the failure of a cycle unless the last one has failed in the same way.
    fn report(&mut self, failure: Option<&ServiceError>) {
        // A failover is no problem of the bucket, and the backup's age shows one that lasts.
        let failure = failure.filter(|error| ![NO_LEADER, "closed"].contains(&error.code()));
        let problem = failure.map(|error| match error {
            ServiceError::Failed(LogError::UpgradeNeeded) => {
                "the bucket is used once all nodes are upgraded".to_owned()
            }
            _ => error.to_string(),
        });
        match (&self.problems.of_cycle, &problem) {
            (before, Some(problem)) if before.as_ref() != Some(problem) => {
                tracing::error!("the backup has stopped: {problem}")
            }
            (Some(_), None) if self.current.is_some() => tracing::warn!("the backup continues"),
            _ => {}
        }
        self.problems.of_cycle = problem;
        let Problems { of_cycle, of_logs } = &self.problems;
        let problems = of_cycle
            .iter()
            .chain(&self.sweeper.problems)
            .chain(of_logs)
            .chain(&self.evictor.problem);
        self.publish(|progress| progress.status.problems = problems.cloned().collect());
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        self.served.pause_compaction(false);
        *self.served.progress.lock() = None;
    }
}
