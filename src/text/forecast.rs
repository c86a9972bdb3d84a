//! Says which records a change of settings lets a server remove, and whether the user has to confirm that.
//!
//! A limit is easily mistyped, as `6m` for six months. So a change needs a confirmation if it tightens a limit or
//! starts compaction, unless the forecast proves that no stored record goes now. What isn't known proves nothing.

use std::time::Duration;

use serde::Serialize;

use super::applied_settings::AppliedSettings;
use super::words::{age_in_words, binary_bytes, counted, exact_bytes, named};
use crate::log::{
    CatalogError, Change, LogChoice, LogError, LogSettings, LogSummary, Offset, SettingKey,
    SettingsChange, TopicSummary,
};

/// The settings that decide which records are removed.
const LIMITS: [SettingKey; 5] = [
    SettingKey::RetainAge,
    SettingKey::RetainBytes,
    SettingKey::Compact,
    SettingKey::CompactMinLag,
    SettingKey::RetainDeletes,
];

/// Whether a change names a setting that decides which records are removed.
pub(crate) fn changes_limits(change: SettingsChange) -> bool {
    LIMITS.iter().any(|key| change[*key].is_some())
}

/// What a change of settings would remove.
#[derive(Default, Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct Forecast {
    /// Whether any of the removals needs a confirmation.
    pub(crate) needs_confirmation: bool,
    pub(crate) removals: Vec<Removal>,
}

/// What one setting would remove.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct Removal {
    /// `retain_age`, `retain_bytes`, `compact` or `retain_deletes`.
    setting: &'static str,
    /// The end of the sentence "retention will remove" or "compaction will remove", with the figures.
    description: String,
    /// For a limit on the age: how many offsets are beyond it now. Left out if that isn't known.
    #[serde(skip_serializing_if = "Option::is_none")]
    offsets: Option<u64>,
    /// Whether the setting gets stricter, and may remove records that are stored now.
    pub(crate) needs_confirmation: bool,
}

impl Removal {
    pub(crate) fn sentence(&self, verb: &str) -> String {
        let is_retention = matches!(self.setting, "retain_age" | "retain_bytes");
        let actor = if is_retention { "retention" } else { "compaction" };
        format!("{actor} {verb} remove {}", self.description)
    }
}

/// Finds the first offset of a log that isn't older than an age. `None` if it can't.
type FirstNewer<'a> = &'a dyn Fn(&LogSummary, Duration) -> Option<Offset>;

/// A change of settings, with the logs that it is for.
pub(crate) struct Proposal(Vec<Group>);

impl Proposal {
    /// A change of those logs of a topic that `name` covers, on a server with these `flags`. Fails if there are no such
    /// logs, or if the new settings aren't valid.
    pub(crate) fn new(
        mut topic: TopicSummary,
        name: &LogChoice,
        change: SettingsChange,
        flags: Option<LogSettings>,
    ) -> Result<Proposal, LogError> {
        let definition = topic.definition();
        let n_partitions = topic.logs.len();
        topic.logs.retain(|log| name.covers(&log.name));
        let Some(first) = topic.logs.first() else {
            return Err(CatalogError::NoSuchLog { name: name.log.to_string() }.into());
        };
        Change::Configure { name: name.log.clone(), id: first.id, change }.validate()?;

        // The partitions of a topic usually share their settings, and then form one group.
        let group = |logs: &[LogSummary]| {
            let subject = if logs.len() == n_partitions {
                format!("topic {}", topic.name)
            } else {
                let names = Vec::from_iter(logs.iter().map(|log| log.name.alone().to_string()));
                named("log", &names).unwrap_or_default()
            };
            let before = AppliedSettings::of(logs[0].settings, flags).all();
            let own = definition.settings_after(logs[0].settings, change);
            let after = AppliedSettings::of(own, flags);
            Group { logs: logs.to_vec(), subject, change, before, after }
        };
        let groups = topic.logs.chunk_by(|one, next| one.settings == next.settings);
        Ok(Proposal(groups.map(group).collect()))
    }

    /// The logs and ages that [`Proposal::forecast`] may pass to `first_newer`, for a caller that looks them up first.
    pub(crate) fn ages(&self) -> Vec<(&LogSummary, Duration)> {
        let mut ages = Vec::new();
        for group in &self.0 {
            if let Some(age) = group.after.all().retain_age.filter(LogSettings::is_limited) {
                ages.extend(group.logs.iter().map(|log| (log, age)));
            }
        }
        ages
    }

    /// What the change would remove. `has_hold` tells whether a cursor holds records of any of some logs.
    pub(crate) fn forecast(
        &self,
        first_newer: FirstNewer<'_>,
        has_hold: &dyn Fn(&[LogSummary]) -> bool,
    ) -> Forecast {
        let removals = self.0.iter().flat_map(|group| group.removals(first_newer, has_hold));
        let removals = Vec::from_iter(removals);
        Forecast { needs_confirmation: removals.iter().any(|it| it.needs_confirmation), removals }
    }
}

/// Logs that have the same settings, before and after a change.
struct Group {
    logs: Vec<LogSummary>,
    /// What a sentence calls them.
    subject: String,
    change: SettingsChange,
    before: LogSettings,
    after: AppliedSettings,
}

impl Group {
    fn removals(
        &self,
        first_newer: FirstNewer<'_>,
        has_hold: &dyn Fn(&[LogSummary]) -> bool,
    ) -> Vec<Removal> {
        let after = self.after.all();
        // A limit that the change doesn't name can still begin to apply, when compaction is turned on or off.
        let is_new = |key| {
            self.change[key].is_some()
                || self.before.compact != after.compact
                || self.before.number(key) != after.number(key)
        };
        let mut removals = Vec::new();
        if is_new(SettingKey::RetainAge) {
            removals.extend(self.by_age(after.retain_age, first_newer));
        }
        if is_new(SettingKey::RetainBytes) {
            removals.extend(self.by_size(after.retain_bytes));
        }
        if !removals.is_empty() && has_hold(&self.logs) {
            for removal in &mut removals {
                removal.description +=
                    "; a hold keeps unread ones, up to the server's --hold-bytes";
            }
        }
        if after.compact && is_new(SettingKey::CompactMinLag) {
            removals.extend(self.by_compaction(after.compact_min_lag.unwrap_or_default()));
        }
        if after.compact && is_new(SettingKey::RetainDeletes) {
            removals.extend(self.of_delete_markers(after.retain_deletes));
        }
        removals
    }

    /// Whether a limit may be lower than before. One that isn't known is the server's, which may be any.
    fn tightens(&self, key: SettingKey) -> bool {
        match (self.before.number(key), self.after.all().number(key)) {
            (Some(before), Some(after)) => after < before,
            (before, after) => before != after,
        }
    }

    /// The number of offsets that the logs keep, with those of open transactions. `None` if a log can't be read.
    fn n_offsets(&self) -> Option<u64> {
        let n_offsets = |log: &LogSummary| log.gaps.n_records(log.lowest..log.append_offset);
        self.logs.iter().map(|log| (log.n_segments > 0).then(|| n_offsets(log))).sum()
    }

    /// A removal that may take any of the records.
    fn of_any(&self, setting: &'static str, mut description: String, is_stricter: bool) -> Removal {
        let n_offsets = self.n_offsets();
        match n_offsets {
            Some(0) => description += ": at present none",
            Some(n_all) => {
                description += &format!(": at present up to {}", counted(n_all, "offset"))
            }
            None => {}
        }
        let needs_confirmation = is_stricter && n_offsets != Some(0);
        Removal { setting, description, offsets: None, needs_confirmation }
    }

    /// The words after a limit that say if it is the server's.
    fn source(&self, key: SettingKey) -> &'static str {
        if self.after.is_of_server(key) { " (the server's limit)" } else { "" }
    }

    /// A limit that the server's flags decide, which aren't known.
    fn unknown(&self, setting: &'static str, what: &str, is_stricter: bool) -> Removal {
        let flag = setting.replace('_', "-");
        let description = format!("{what} of {} beyond any --{flag} of the server", self.subject);
        self.of_any(setting, description, is_stricter)
    }

    fn by_age(&self, limit: Option<Duration>, first_newer: FirstNewer<'_>) -> Option<Removal> {
        let is_stricter = self.tightens(SettingKey::RetainAge);
        let Some(age) = limit else {
            return Some(self.unknown("retain_age", "the records", is_stricter));
        };
        if !LogSettings::is_limited(&age) {
            return None;
        }
        let mut description = format!(
            "the records of {} that are older than {}{}",
            self.subject,
            age_in_words(LogSettings::age_to_ms(age)),
            self.source(SettingKey::RetainAge)
        );

        let n_older = |log: &LogSummary| match log.n_records() {
            _ if log.n_segments == 0 => None,
            // The times in an open transaction can't be looked up.
            0 => (log.next == log.append_offset).then_some(0),
            _ => Some(log.gaps.n_records(log.lowest..first_newer(log, age)?.min(log.next))),
        };
        let offsets: Option<u64> = self.logs.iter().map(n_older).sum();
        if let Some((n_older, n_all)) = offsets.zip(self.n_offsets()) {
            description += &format!(": at present {n_older} of {}", counted(n_all, "offset"));
        }
        let needs_confirmation = is_stricter && offsets != Some(0);
        Some(Removal { setting: "retain_age", description, offsets, needs_confirmation })
    }

    fn by_size(&self, limit: Option<u64>) -> Option<Removal> {
        let is_stricter = self.tightens(SettingKey::RetainBytes);
        let Some(bytes) = limit else {
            return Some(self.unknown("retain_bytes", "the records", is_stricter));
        };
        if bytes == u64::MAX {
            return None;
        }
        // A bare number could be taken for records or megabytes.
        let size =
            if bytes.is_multiple_of(1024) { exact_bytes(bytes) } else { counted(bytes, "byte") };
        let source = self.source(SettingKey::RetainBytes);
        let mut description = format!(
            "the oldest records of {} beyond {size}{source} in each partition",
            self.subject
        );

        // The sizes of evicted records and of a log that can't be read are unknown.
        let has_evicted = self.logs.iter().any(|log| log.first_local > log.lowest);
        if has_evicted {
            description += ", with those in the bucket";
        }
        let Some(n_all) = self.n_offsets().filter(|_| !has_evicted) else {
            return Some(self.of_any("retain_bytes", description, is_stricter));
        };

        let excess = |log: &LogSummary| log.size_bytes.saturating_sub(bytes);
        let n_beyond = |log: &LogSummary| {
            let product = u128::from(log.n_records()) * u128::from(excess(log));
            product.div_ceil(log.size_bytes.max(1).into())
        };
        let excess_bytes: u64 = self.logs.iter().map(excess).sum();
        description += &match excess_bytes {
            0 => ": at present nothing is beyond that".to_owned(),
            _ => format!(
                ": at present {} are beyond that, about {} of {}",
                binary_bytes(excess_bytes),
                self.logs.iter().map(n_beyond).sum::<u128>(),
                counted(n_all, "offset")
            ),
        };
        let needs_confirmation = is_stricter && excess_bytes > 0 && n_all > 0;
        Some(Removal { setting: "retain_bytes", description, offsets: None, needs_confirmation })
    }

    fn by_compaction(&self, min_lag: Duration) -> Option<Removal> {
        let when = match LogSettings::age_to_ms(min_lag) {
            _ if !LogSettings::is_limited(&min_lag) => return None,
            0 => String::new(),
            lag_ms => format!(", once both are older than {}", age_in_words(lag_ms)),
        };
        let description =
            format!("each record of {} whose key has a newer one{when}", self.subject);
        let is_stricter = !self.before.compact || self.tightens(SettingKey::CompactMinLag);
        Some(self.of_any("compact", description, is_stricter))
    }

    fn of_delete_markers(&self, limit: Option<Duration>) -> Option<Removal> {
        let is_stricter = !self.before.compact || self.tightens(SettingKey::RetainDeletes);
        let Some(time) = limit else {
            return Some(self.unknown("retain_deletes", "the delete markers", is_stricter));
        };
        if !LogSettings::is_limited(&time) {
            return None;
        }
        let description = format!(
            "each delete marker of {} {}{} after compacting it",
            self.subject,
            age_in_words(LogSettings::age_to_ms(time)),
            self.source(SettingKey::RetainDeletes)
        );
        Some(self.of_any("retain_deletes", description, is_stricter))
    }
}
