//! Translates between Kafka's `cleanup.policy` and the settings of a log.
//!
//! A log stores whether it is compacted, but has no setting for `delete`. A log that isn't compacted always has that
//! policy. A compacted log has it if the log has a retention limit of its own. If a client asks for `compact,delete`
//! without a limit, that is recorded as a retention age which is too long ever to apply. Under
//! `compact` alone, a limit is only a text in the topic's definition, and the log gets it once `delete` is added.

use super::settings_table::{number, text};
use crate::log::SettingKey::{self, Compact, RetainAge, RetainBytes};
use crate::log::{DefinitionChange, LogEntry, LogSettings, SettingsChange};

const LIMITS: [SettingKey; 2] = [RetainAge, RetainBytes];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CleanupPolicy {
    compact: bool,
    pub(crate) delete: bool,
}

impl CleanupPolicy {
    pub(crate) fn of(settings: &LogSettings) -> CleanupPolicy {
        CleanupPolicy { compact: settings.compact, delete: settings.has_delete_policy() }
    }

    /// Parses a list of policies.
    pub(crate) fn parse(list: &str) -> Result<CleanupPolicy, &'static str> {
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

    pub(crate) const fn text(self) -> &'static str {
        match (self.compact, self.delete) {
            (true, true) => "compact,delete",
            (true, false) => "compact",
            (false, _) => "delete",
        }
    }

    /// Adds to the two changes whatever is needed so that the topic whose first log is `own` ends up with this policy.
    /// `server` has the flags of a standalone server. It is `None` in a cluster, where any node may become the leader.
    pub(crate) fn apply(
        self,
        own: &LogEntry,
        server: Option<LogSettings>,
        change: &mut SettingsChange,
        definition: &mut DefinitionChange,
    ) {
        let old = CleanupPolicy::of(&own.settings);
        if self.compact != old.compact || change[Compact].is_some() {
            change[Compact] = Some(self.compact.then_some(1));
        }
        let kept = LIMITS.into_iter().filter(|key| change[*key].is_none());
        let kept = Vec::from_iter(kept.map(|key| (key, own_limit(own, key))));
        for (key, text) in kept.iter().filter(|_| self.delete && self != old) {
            // The server's retention limits don't apply to a compacted topic. When compaction is turned off, they must
            // not suddenly delete its records, so a limit that the topic doesn't set becomes "unlimited".
            let may_be_limited = server.is_none_or(|flags| flags.number(*key).is_some());
            let is_exposed = old.compact && !self.compact && may_be_limited;
            let given = text.as_deref().and_then(|text| number(*key, text).ok()?);
            let limit = given.or(is_exposed.then_some(u64::MAX));
            change[*key] = (limit != own.settings.number(*key)).then_some(limit);
        }
        self.fit_limits(old, own.settings.changed(*change), change);
        // The catalog drops the text of a limit that changes, but these limits change only because of the policy.
        for (key, text) in kept.into_iter().filter(|(key, _)| change[*key].is_some()) {
            definition.texts.insert(key.kafka_name().to_owned(), text);
        }
    }

    /// Changes the limits so that they express this policy. `new` has the settings with `change` as it is so far.
    fn fit_limits(self, old: CleanupPolicy, new: LogSettings, change: &mut SettingsChange) {
        if self.delete && !new.has_delete_policy() {
            change[RetainAge] = Some(Some(LogSettings::DELETE_WITHOUT_LIMIT_MS));
        } else if !self.delete && (old.delete || new.has_delete_policy()) {
            for key in LIMITS.into_iter().filter(|key| new.number(*key) != Some(u64::MAX)) {
                change[key] = Some(None);
            }
        }
    }
}

/// The text of a retention limit that the topic has, whether its policy lets the limit apply or not.
fn own_limit(own: &LogEntry, key: SettingKey) -> Option<String> {
    let stored = own.settings.number(key).filter(|it| *it != LogSettings::DELETE_WITHOUT_LIMIT_MS);
    let given = own.definition.text(key.kafka_name()).map(str::to_owned);
    given.or_else(|| stored.map(|number| text(key, number)))
}
