//! Builds the bucket's next root object, and decides whether to keep an extra restore point: after a flush, and before
//! a deletion, a truncation or a lower limit reaches the bucket. So a mistake can be undone, without delaying it.

use tokio::time::Instant;

use super::cut::Cut;
use super::served::ServedBucket;
use crate::log::copies::bucket::{Committed, Manifest, Root, Save};
use crate::service::Logs;
use crate::text::time::now_us;

/// What a writer remembers between two roots. A new writer needs none of it, since its first commit always saves.
pub(super) struct Saver<'a> {
    logs: &'a Logs,
    served: &'a ServedBucket,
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
    pub(super) fn new(logs: &'a Logs, served: &'a ServedBucket) -> Saver<'a> {
        Saver {
            logs,
            served,
            due: Save::Always,
            n_truncations: 0,
            n_removals: 0,
            committed_at: Instant::now(),
        }
    }

    /// The root that replaces `old`, for the manifest `next`, which continues `base` towards a cut.
    pub(super) fn next_root(
        &self,
        old: Option<&Root>,
        base: &Manifest,
        next: &Manifest,
        cut: &Cut,
    ) -> Root {
        let now_us = now_us();
        let cut_us = if cut.is_finished { next.cut_us } else { 0 };
        let current = Committed { id: next.id, cut_us, saved_us: 0 };
        let Some(old) = old else { return Root::first(current, now_us) };
        let save = match self.due {
            Save::Hourly if self.has_manual_removal(base, next) => Save::Extra,
            due => due,
        };
        let old = old.without_clock_jump(self.committed_at.elapsed(), now_us);
        old.followed_by(current, save, self.served.settings.keep, now_us)
    }

    /// Whether `next` lacks a log of `base`, or records that an operator may have truncated or let go.
    fn has_manual_removal(&self, base: &Manifest, next: &Manifest) -> bool {
        if self.served.removals.count(self.logs.backend.cached_catalog()) != self.n_removals {
            return true;
        }
        let was_truncated = self.served.n_truncations() != self.n_truncations;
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
