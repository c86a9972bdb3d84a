//! Says which stored features a catalog has in use, and what therefore prevents a rollback.
//!
//! Invariant: each use of such a feature shows in the catalog, so no other file has to be read to decide this.

use super::feature::StoredFeature;
use super::members::StoredGroup;
use super::release::Release;
use super::state::Catalog;

impl Catalog {
    /// Whether a feature is in use.
    pub(crate) fn uses(&self, feature: StoredFeature) -> bool {
        match feature {
            StoredFeature::Counts => self.baselines.is_some(),
            StoredFeature::ConsumerProtocol => {
                self.groups().any(|(_, state)| StoredGroup::is_converted(state))
            }
            _ => self.features.contains(feature),
        }
    }

    /// Describes each feature in use that `release` can't read.
    pub(crate) fn rollback_obstacles(&self, release: Release) -> Vec<&'static str> {
        let newer = StoredFeature::all().filter(|feature| feature.since() > release);
        newer.filter(|feature| self.uses(*feature)).map(StoredFeature::obstacle).collect()
    }

    /// The newest release that can read this catalog now, but not once it uses `feature`.
    pub(crate) fn rollback_ended_by(&self, feature: StoredFeature) -> Option<Release> {
        let unable = Release::OLDER.into_iter().rfind(|release| *release < feature.since());
        unable.filter(|release| self.rollback_obstacles(*release).is_empty())
    }

    /// Whether a stored feature is in use that an `earlier` state of this catalog didn't have.
    pub(crate) fn has_new_feature(&self, earlier: &Catalog) -> bool {
        StoredFeature::all().any(|feature| self.uses(feature) && !earlier.uses(feature))
    }
}
