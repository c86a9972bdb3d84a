//! Warns before the catalog is so full that it rejects new groups and cursors.

use crate::log::Catalog;

/// The warning comes at this share of the limit, and again only after the catalog has shrunk below the second one.
const WARN_PERCENT: u64 = 80;
const RESET_PERCENT: u64 = 75;

#[derive(Debug, Default)]
pub(super) struct SpaceWarning {
    has_warned: bool,
}

impl SpaceWarning {
    pub(super) fn check(&mut self, catalog: &Catalog) {
        let (n_bytes, max_bytes) = catalog.usage_bytes();
        let percent = 100 * n_bytes / max_bytes;
        self.has_warned &= percent >= RESET_PERCENT;
        if percent >= WARN_PERCENT && !self.has_warned {
            self.has_warned = true;
            tracing::warn!(
                "the catalog is {percent} % full, and from 90 % on it rejects new groups and cursors: remove unused \
                 ones with `proglog groups delete`, or set --group-retention"
            );
        }
    }
}
