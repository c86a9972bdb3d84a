//! Remembers the groups that were used recently, so that one without members and offsets is still `Empty`.
//!
//! Kafka keeps such a group until its next clean-up, and scripts rely on that: they delete a topic, which takes the
//! offsets with it, and then the group. Nothing is stored, so a new coordinator doesn't know these groups.

use std::time::Duration;

use tokio::time::Instant;

use super::Coordinator;
use super::history::{LastUse, remember};
use crate::log::{Catalog, LogId, LogName};

/// How long a group is remembered, unless `--group-retention` is shorter. This is the interval of Kafka's clean-up.
const LIFETIME: Duration = Duration::from_secs(600);

impl LastUse {
    fn keeps_group(&self, catalog: &Catalog) -> bool {
        let exists = |(name, id): &(LogName, LogId)| catalog.get(name).is_ok_and(|it| it.id == *id);
        Instant::now() < self.expires_at && !self.log.as_ref().is_some_and(exists)
    }
}

impl Coordinator {
    /// Notes that a group's offsets have changed, or that its last member has left.
    pub(in crate::server::kafka) fn note_use(&self, group: &str) {
        let Some(catalog) = self.cached_catalog() else { return };
        let log = catalog.logs_with_cursor(group).next().map(|log| (log.name.clone(), log.id));
        let expires_at = Instant::now() + self.retention.unwrap_or(LIFETIME).min(LIFETIME);
        remember(&mut self.state().history.groups, group.to_owned(), LastUse { expires_at, log });
    }

    pub(in crate::server::kafka) fn note_deletion(&self, group: &str) {
        self.state().history.groups.pop(group);
    }

    /// Whether a group exists even if it has neither members nor offsets.
    pub(in crate::server::kafka) fn is_recent(&self, group: &str, catalog: &Catalog) -> bool {
        self.state().history.groups.peek(group).is_some_and(|last| last.keeps_group(catalog))
    }

    /// The groups for which [`Coordinator::is_recent`] is true.
    pub(in crate::server::kafka) fn recent(&self, catalog: &Catalog) -> Vec<String> {
        let state = self.state();
        let kept = state.history.groups.iter().filter(|(_, last)| last.keeps_group(catalog));
        kept.map(|(name, _)| name.clone()).collect()
    }
}
