//! Translates between Kafka's `cleanup.policy` and the settings of a log.
//!
//! A log stores whether it is compacted, but has no setting for `delete`. A log that isn't compacted always has that
//! policy. A compacted log has it if the log has a retention limit of its own. If a client asks for `compact,delete`
//! without a limit, that is recorded as a retention age which is too long ever to apply.

use crate::log::SettingKey::{Compact, RetainAge, RetainBytes};
use crate::log::{LogSettings, SettingsChange};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CleanupPolicy {
    compact: bool,
    pub(super) delete: bool,
}

impl CleanupPolicy {
    pub(super) fn of(settings: &LogSettings) -> CleanupPolicy {
        let is_limit = |key| settings.number(key).is_some_and(|it| it != u64::MAX);
        let has_retention = is_limit(RetainAge) || is_limit(RetainBytes);
        CleanupPolicy { compact: settings.compact, delete: !settings.compact || has_retention }
    }

    /// Parses a list of policies.
    pub(super) fn parse(list: &str) -> Result<CleanupPolicy, &'static str> {
        let mut policy = CleanupPolicy { compact: false, delete: false };
        for word in list.split(',') {
            match &*word.trim().to_ascii_lowercase() {
                "compact" => policy.compact = true,
                "delete" => policy.delete = true,
                _ => return Err("use delete, compact or both"),
            }
        }
        Ok(policy)
    }

    pub(super) const fn with(self, other: CleanupPolicy) -> CleanupPolicy {
        CleanupPolicy {
            compact: self.compact || other.compact,
            delete: self.delete || other.delete,
        }
    }

    pub(super) fn without(self, other: CleanupPolicy) -> Result<CleanupPolicy, &'static str> {
        let compact = self.compact && !other.compact;
        let delete = self.delete && !other.delete;
        (compact || delete)
            .then_some(CleanupPolicy { compact, delete })
            .ok_or("the topic has to keep at least one of delete and compact")
    }

    pub(super) const fn text(self) -> &'static str {
        match (self.compact, self.delete) {
            (true, true) => "compact,delete",
            (true, false) => "compact",
            (false, _) => "delete",
        }
    }

    /// Adds to `change` whatever is needed so that a log whose settings are `own` ends up with this policy.
    pub(super) fn apply(self, own: LogSettings, change: &mut SettingsChange) {
        if self.compact != own.compact || change[Compact].is_some() {
            change[Compact] = Some(self.compact.then_some(1));
        }
        if own.compact && !self.compact {
            // The server's retention limits don't apply to a compacted topic. When compaction is turned off, they must
            // not suddenly delete its records, so a limit that the topic doesn't set becomes "unlimited".
            for key in [RetainAge, RetainBytes] {
                let limit = own.number(key).unwrap_or(u64::MAX);
                change[key].get_or_insert(Some(limit));
            }
        }
        if CleanupPolicy::of(&own.changed(*change)) == self {
            return;
        }
        if self.delete {
            change[RetainAge] = Some(Some(LogSettings::DELETE_WITHOUT_LIMIT_MS));
        } else {
            change[RetainAge] = Some(None);
            change[RetainBytes] = Some(None);
        }
    }
}
