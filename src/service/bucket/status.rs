//! What a writer tells operators: how far the backup is, and what is wrong with it. A problem is logged when it begins.

use super::cut::Cut;
use super::served::{Progress, ServedBucket};
use crate::log::copies::bucket::{Manifest, Root};
use crate::service::ServiceError;
use crate::text::bucket_status::BucketStatus;
use crate::text::time::display_time;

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
        *served.progress.lock() = Some(Progress { status, current_at_us: None, has_changes: true });
        Reporter { served, cycle_problem: None, log_problems: Vec::new() }
    }

    pub(super) fn publish(&self, change: impl FnOnce(&mut Progress)) {
        self.served.progress.lock().as_mut().map(change);
    }

    pub(super) const fn has_cycle_failed(&self) -> bool {
        self.cycle_problem.is_some()
    }

    /// Notes that the bucket lacks some of a cut.
    pub(super) fn note_waiting(&self, cut: &Cut) {
        self.publish(|progress| {
            progress.has_changes = true;
            progress.status.waiting_bytes =
                cut.waiting_bytes(self.served.manifests.loaded().as_deref());
        });
    }

    /// Notes the time of the manifest that the writer continues, which an earlier writer may have committed.
    pub(super) fn note_base(&self, manifest: &Manifest) {
        if manifest.catalog.is_some() && manifest.logs.values().all(|log| !log.is_behind) {
            self.publish(|it| it.current_at_us = it.current_at_us.max(Some(manifest.cut_us)));
        }
    }

    /// Notes that the bucket has finished a cut. The backup is only as young as its oldest log.
    pub(super) fn note_current(&self, cut: &Cut) {
        if !cut.failed.is_empty() {
            return;
        }
        self.publish(|progress| {
            progress.current_at_us = Some(cut.time_us);
            progress.has_changes = false;
        });
    }

    pub(super) fn note_commit(&self, root: &Root, manifest: &Manifest, cut: &Cut) {
        self.publish(|Progress { status, .. }| {
            status.cycle = manifest.id.cycle;
            status.cut_time = root.newest_state().map(|state| display_time(state.cut_us));
            status.stored_bytes = manifest.objects().map(|(_, n_bytes)| n_bytes).sum();
            status.waiting_bytes = cut.waiting_bytes(Some(manifest));
        });
    }

    /// Notes the logs that have left a finished cut, or have got no pack in it.
    pub(super) fn note_failed_logs(&mut self, cut: &Cut) {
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
    pub(super) fn publish_problems<'b>(&'b self, others: impl Iterator<Item = &'b String>) {
        let problems = self.cycle_problem.iter().chain(&self.log_problems).chain(others);
        self.publish(|progress| progress.status.problems = problems.cloned().collect());
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        *self.served.progress.lock() = None;
    }
}
