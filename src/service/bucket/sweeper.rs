//! A writer's daily look at all objects: it finds those that are lost, and deletes those that are no longer needed.

use std::time::Duration;

use tokio::time::Instant;

use super::losses::Losses;
use crate::bucket::{Bucket, find_missing, sweep};
use crate::log::copies::bucket::{Manifest, Root};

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

/// Whether the bucket's objects could be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listing {
    Succeeded,
    Failed,
}

impl Sweeper {
    pub(super) fn is_due(&self) -> bool {
        self.due.is_none_or(|due| Instant::now() >= due)
    }

    /// Looks for lost objects of the current manifest.
    pub(super) async fn note_lost_objects(
        &mut self,
        bucket: &Bucket,
        manifest: &Manifest,
        losses: &mut Losses,
    ) -> Listing {
        self.problems.clear();
        let missing = match find_missing(bucket, manifest).await {
            Ok(missing) => missing,
            Err(error) => {
                self.note(format!("the backup can't be checked for lost objects: {error}"));
                self.due = Some(Instant::now() + LISTING_RETRY);
                return Listing::Failed;
            }
        };
        self.has_listed = true;
        losses.note_listing(missing);
        if let Some(problem) = losses.problem(&bucket.url) {
            tracing::error!("{problem}");
        }
        Listing::Succeeded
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
