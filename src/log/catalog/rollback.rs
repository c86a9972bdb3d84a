//! Says which stored features a catalog has in use, and what therefore prevents a rollback.
//!
//! Invariant: each use of such a feature shows in the catalog, so no other file has to be read to decide this.

use super::feature::{GATES, StoredFeature};
use super::release::Release;
use super::state::Catalog;

impl Catalog {
    /// Whether a feature is in use.
    pub(crate) fn uses(&self, feature: StoredFeature) -> bool {
        self.features.contains(feature)
    }

    /// Describes each feature in use that `release` can't read.
    pub(crate) fn rollback_obstacles(&self, release: Release) -> Vec<&'static str> {
        let newer = GATES.iter().filter(|gate| gate.since > release);
        newer.filter(|gate| self.uses(gate.feature)).map(|gate| gate.obstacle).collect()
    }

    /// Whether a stored feature is in use that an `earlier` state of this catalog didn't have.
    pub(crate) fn has_new_feature(&self, earlier: &Catalog) -> bool {
        StoredFeature::all().any(|feature| self.uses(feature) && !earlier.uses(feature))
    }
}
