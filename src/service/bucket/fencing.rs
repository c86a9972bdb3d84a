//! Decides whether a server may write to its bucket, and commits a manifest.
//!
//! A server continues only from a manifest that its own catalog names. It adds a manifest's name to the catalog before
//! it replaces the root, so it recognizes its own manifest even if it never learns that the replacement has succeeded.

use std::sync::Arc;

use super::context::Context;
use super::served::{Goal, ServedBucket};
use crate::bucket::{VersionedRoot, find_missing};
use crate::log::copies::bucket::{Manifest, Root};
use crate::log::{BucketState, Catalog, Change, LogError, ObjectId};
use crate::service::ServiceError;

/// What a cycle continues from.
pub(super) struct Base {
    pub(super) root: Option<VersionedRoot>,
    /// The server's own manifest. It is empty if the backup begins anew.
    pub(super) manifest: Arc<Manifest>,
    own: Option<ObjectId>,
    /// What the catalog says, with this server's URL.
    state: BucketState,
    is_stored: bool,
}

/// The result of reading the root.
pub(super) enum Admission {
    Writer(Box<Base>),
    /// The reason, and what to do.
    Fenced(String),
}

impl Base {
    /// Reads the root and the manifest to continue from. For a takeover, another server's root is no obstacle.
    pub(super) async fn read(context: Context<'_>, goal: Goal) -> Result<Admission, ServiceError> {
        let Context { logs, served, .. } = context;
        let takes_over = goal == Goal::TakeOver;
        let url = &served.bucket.url;
        if takes_over && let Some(stored) = logs.backend.read_barrier().await?.bucket.clone() {
            served.bucket.rewrite_lost_root(&stored.at(url)).await?;
        }

        let root = match served.bucket.root().await {
            Err(error @ LogError::BucketDamaged { .. }) => {
                return Ok(Admission::Fenced(format!("{error}: {}", advice_without_root(goal))));
            }
            root => root?,
        };

        // A deposed leader mustn't take its successor's manifest for a stranger's, so the catalog is read second.
        let catalog = logs.backend.read_barrier().await?;
        let stored = catalog.bucket.as_deref().cloned().unwrap_or_default();
        let mut state = stored.at(url);
        state.evicts |= served.settings.local_age.is_some();

        let own = match root.as_ref().map(|it| &it.root) {
            Some(root) if state.names(root.current.id) => Some(root.current.id),
            Some(root) if takes_over => own_for_takeover(served, &catalog, root).await?,
            Some(_) => return Ok(Admission::Fenced(advice_for_foreign_root(&state))),
            None => match check_may_begin(served, &catalog, goal).await {
                Ok(()) => {
                    // A new backup begins with cycle 1, whatever the server has had at another URL.
                    state.confirmed = None;
                    None
                }
                Err(LogError::BucketRejected { reason }) => return Ok(Admission::Fenced(reason)),
                Err(error) => return Err(error.into()),
            },
        };

        let manifest = match (own, served.manifests.loaded()) {
            (None, _) => Arc::default(),
            (Some(own), Some(loaded)) if loaded.id == own => loaded,
            (Some(own), _) => Arc::new(served.bucket.manifest(own).await?),
        };
        let is_stored = state == stored && stored.confirmed == own && stored.attempts.is_empty();
        Ok(Admission::Writer(Box::new(Base { root, manifest, own, state, is_stored })))
    }

    /// The number of the cycle that continues from here.
    pub(super) fn next_cycle(&self) -> u64 {
        // After a takeover of an older root, readers must still take the next manifest for the newest.
        let current = self.root.as_ref().map(|it| it.root.current.id);
        current.max(self.state.confirmed).map_or(1, |id| id.cycle + 1)
    }

    /// Whether the root and the catalog agree on the manifest, and nothing else in the catalog is to be changed.
    pub(super) fn is_confirmed(&self) -> bool {
        self.is_stored
            && self.own.is_some()
            && self.own == self.root.as_ref().map(|it| it.root.current.id)
    }

    /// Gives a catalog its first state of a bucket, before anything is uploaded. A new backup at another URL is
    /// announced, too, so that the server recognizes its uploads after a failure.
    pub(super) async fn announce(&self, context: Context<'_>) -> Result<(), ServiceError> {
        let stored =
            context.logs.backend.cached_catalog().and_then(|catalog| catalog.bucket.clone());
        if stored.is_none_or(|stored| self.root.is_none() && stored.url != self.state.url) {
            store(context, self.state.clone()).await?;
        }
        Ok(())
    }

    /// Adds a manifest's name to the catalog, before the root may name it.
    pub(super) async fn record_attempt(
        &self,
        context: Context<'_>,
        manifest: &Manifest,
    ) -> Result<(), ServiceError> {
        store(context, self.state.attempting(self.own, manifest.id)).await
    }

    /// Notes in the catalog that the root names a manifest, and lets readers use that.
    pub(super) async fn confirm(
        &self,
        context: Context<'_>,
        manifest: &Arc<Manifest>,
    ) -> Result<(), ServiceError> {
        store(context, self.state.confirming(manifest.id)).await?;
        context.served.manifests.put(Arc::clone(manifest));
        Ok(())
    }
}

/// Changes the catalog, unless this server has ceased to lead in the writer's term.
async fn store(context: Context<'_>, state: BucketState) -> Result<(), ServiceError> {
    let Context { logs, term, .. } = context;
    logs.backend.commit_as_leader(term, Change::SetBucket(Arc::new(state))).await
}

/// Fails unless the server may begin a new backup at a prefix that has no root.
async fn check_may_begin(
    served: &ServedBucket,
    catalog: &Catalog,
    goal: Goal,
) -> Result<(), LogError> {
    let url = &served.bucket.url;
    let lacks_backup = || LogError::BucketRejected {
        reason: format!("{url} lacks this server's backup: {}", advice_without_root(goal)),
    };
    if catalog.has_evicted_records() {
        return Err(lacks_backup());
    }
    match catalog.bucket.as_ref().filter(|stored| stored.url == *url) {
        None => served.bucket.check_no_records().await,
        // This server's unfinished first cycle may have left objects. Those of later cycles are another server's.
        Some(stored) if stored.confirmed.is_none() => {
            if served.bucket.highest_cycle().await? > 1 {
                served.bucket.check_no_records().await?;
            }
            Ok(())
        }
        Some(_) => Err(lacks_backup()),
    }
}

const fn advice_without_root(goal: Goal) -> &'static str {
    if matches!(goal, Goal::TakeOver) {
        "a takeover needs this server's last manifest, which isn't there; check AWS_ENDPOINT_URL, or bring the objects \
         back; a server that has evicted nothing may begin anew with another --bucket"
    } else {
        "check --bucket and AWS_ENDPOINT_URL, or bring the objects back; if only the root is lost or damaged, `proglog \
         bucket take-over --yes` writes it again; a server that has evicted nothing may begin anew with another --bucket"
    }
}

/// A server that has never had a backup has probably lost its disk, and its takeover would drop all records.
fn advice_for_foreign_root(state: &BucketState) -> String {
    let url = &state.url;
    let advice = format!(
        "{url} has another server's backup, so this one is fenced: to continue from that backup, stop this server, and \
         run `proglog -d NEW_DIR restore {url} --take-over --yes`; if its server still runs, stop this one or give it \
         another --bucket; a promoted standby needs another --bucket, too, since that backup may lack its records"
    );
    if state.confirmed.is_none() {
        return advice;
    }
    format!(
        "{advice}; `proglog bucket take-over` shows what it would cost to keep this server's state instead"
    )
}

/// The manifest from which a fenced server continues: its confirmed one, if the other server's sweeps can't have
/// touched that. Otherwise a server that still has all its records begins anew.
async fn own_for_takeover(
    served: &ServedBucket,
    catalog: &Catalog,
    root: &Root,
) -> Result<Option<ObjectId>, LogError> {
    let confirmed = catalog.bucket.as_ref().and_then(|it| it.at(&served.bucket.url).confirmed);
    if let Some(id) =
        confirmed.filter(|id| (root.oldest_cycle()..=root.current.id.cycle).contains(&id.cycle))
    {
        match served.bucket.manifest(id).await {
            Ok(manifest) if find_missing(&served.bucket, &manifest).await?.is_empty() => {
                return Ok(Some(id));
            }
            Ok(_) | Err(LogError::BucketDamaged { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    if !catalog.has_evicted_records() {
        return Ok(None);
    }
    let reason = format!(
        "{} no longer keeps this server's last manifest, and so may lack the records that it has evicted: restore a \
         new server with `proglog -d DIR restore {0} --take-over --yes`",
        served.bucket.url
    );
    Err(LogError::BucketRejected { reason })
}
