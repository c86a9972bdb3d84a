//! The objects of the current manifest that the bucket has lost, as far as a writer knows. A listing finds them once a
//! day, and each pack is checked just before its records are evicted. A lost pack is uploaded again if the disk has all
//! its records. Until then its log evicts nothing.

use std::collections::BTreeSet;
use std::ops::Range;

use super::cut::Cut;
use crate::bucket::Bucket;
use crate::log::copies::bucket::{Manifest, ObjectKey};
use crate::log::{LogError, LogId, Offset};

#[derive(Debug, Default)]
pub(super) struct Losses {
    /// The objects that are missing, or have another size.
    missing: BTreeSet<ObjectKey>,
    /// The packs whose check has failed. A store that has lost an object's data may still list it.
    unreadable: BTreeSet<ObjectKey>,
}

/// Why a pack can't be relied on.
#[derive(Debug)]
pub(super) enum PackFault {
    Missing(ObjectKey),
    Unreadable(ObjectKey, LogError),
}

/// Checks the packs that have these offsets of a log. It stops at a failed request, which may have taken long.
pub(super) async fn check_packs(
    bucket: &Bucket,
    manifest: &Manifest,
    log: LogId,
    offsets: Range<Offset>,
) -> Vec<PackFault> {
    let mut faults = Vec::new();
    let Some(stored) = manifest.logs.get(&log) else { return faults };
    for pack in &stored.copy.packs {
        if pack.info.base.max(offsets.start) >= pack.info.end.min(offsets.end) {
            continue;
        }
        let key = pack.key(log);
        match bucket.has_object(key, pack.info.n_bytes).await {
            Ok(true) => {}
            Ok(false) => faults.push(PackFault::Missing(key)),
            Err(error) => {
                faults.push(PackFault::Unreadable(key, error));
                break;
            }
        }
    }
    faults
}

const fn log_of(key: &ObjectKey) -> Option<LogId> {
    if let ObjectKey::Pack { log, .. } = key { Some(*log) } else { None }
}

impl Losses {
    pub(super) fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.unreadable.is_empty()
    }

    /// Replaces the missing objects by those of a listing, since an operator may have brought some back.
    pub(super) fn note_listing(&mut self, missing: Vec<ObjectKey>) {
        self.missing = BTreeSet::from_iter(missing);
    }

    /// Notes faults, and returns the last one as a clause.
    pub(super) fn note_faults(&mut self, faults: Vec<PackFault>) -> Option<String> {
        let mut reason = None;
        for fault in faults {
            match fault {
                PackFault::Missing(key) => {
                    self.missing.insert(key);
                    reason = Some(format!("its pack {key} is missing, or has another size"));
                }
                PackFault::Unreadable(key, error) => {
                    self.unreadable.insert(key);
                    reason = Some(error.to_string());
                }
            }
        }
        reason
    }

    /// Forgets the objects that a new manifest doesn't need. The next eviction checks unreadable packs again.
    pub(super) fn note_commit(&mut self, manifest: &Manifest) {
        self.unreadable.clear();
        if !self.missing.is_empty() {
            let needed = manifest.objects().map(|(key, _)| key);
            self.missing = needed.filter(|key| self.missing.contains(key)).collect();
        }
    }

    /// Tells the logs of a cut which of their packs are lost.
    pub(super) fn add_to(&self, cut: &mut Cut) {
        for key in self.missing.union(&self.unreadable) {
            if let Some(log) = log_of(key).and_then(|id| cut.logs.get_mut(&id)) {
                log.lost_packs.insert(*key);
            }
        }
    }

    /// The logs that lack a pack.
    pub(super) fn incomplete_logs(&self) -> BTreeSet<LogId> {
        self.missing.iter().filter_map(log_of).collect()
    }

    /// What is missing from the bucket at `url`, as a sentence for an operator.
    pub(super) fn problem(&self, url: &str) -> Option<String> {
        let first = self.missing.first()?;
        Some(format!(
            "the bucket has lost objects of the backup, {} in all, such as {first}: `proglog bucket verify {url}` lists \
             them",
            self.missing.len()
        ))
    }
}
