//! The settings that apply to a log, and where each comes from, for `info`, `topics describe` and forecasts.

use std::time::Duration;

use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

use super::settings::{UNLIMITED, age_text, with_needed_unit};
use super::settings_json::Settings;
use super::words::exact_bytes;
use crate::log::{LogSettings, SettingKey, max_segment_bytes};

/// Each setting that applies is in exactly one of these groups.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AppliedSettings {
    own: LogSettings,
    /// `None` if the server's flags aren't known.
    of_server: Option<LogSettings>,
    /// The segment size, if the size limit lowers it.
    of_size_limit: LogSettings,
    /// What a compacted log has that neither it nor the server sets.
    by_default: LogSettings,
}

impl AppliedSettings {
    /// The settings of a log that has `own` ones, on a server with these `flags`.
    pub(crate) fn of(mut own: LogSettings, flags: Option<LogSettings>) -> AppliedSettings {
        let size_limit = own.size_limit(flags.and_then(|flags| flags.retain_bytes));
        let mut applied = AppliedSettings::default();
        let mut offered = flags.unwrap_or_default();

        // The server's retention doesn't apply to a compacted log, and only such a log has delete markers.
        if own.compact {
            let retain_deletes = own.retain_deletes.or(offered.retain_deletes);
            let is_lag_known = flags.is_some() || own.retain_deletes.is_some();
            let built_in = LogSettings {
                retain_age: Some(Duration::MAX),
                retain_bytes: Some(u64::MAX),
                compact_min_lag: Some(Duration::ZERO),
                compact_max_lag: is_lag_known.then(|| own.max_lag(retain_deletes)),
                ..LogSettings::default()
            };
            applied.by_default = unless_set(built_in, own);
            offered.retain_age = None;
            offered.retain_bytes = None;
            offered.retain_deletes.get_or_insert(Duration::MAX);
        } else {
            offered.retain_age.get_or_insert(Duration::MAX);
            offered.retain_bytes.get_or_insert(u64::MAX);
            offered.retain_deletes = None;
        }

        // A size limit caps the segments, and the server's limit on records caps that of the log.
        let segment_cap = max_segment_bytes(size_limit);
        if own.segment_bytes.or(offered.segment_bytes).is_some_and(|bytes| bytes > segment_cap) {
            applied.of_size_limit.segment_bytes = Some(segment_cap);
            own.segment_bytes = None;
            offered.segment_bytes = None;
        }
        if offered.max_record_bytes.is_some_and(|cap| own.max_record_bytes > Some(cap)) {
            own.max_record_bytes = None;
        }
        AppliedSettings { own, of_server: flags.map(|_| unless_set(offered, own)), ..applied }
    }

    /// Each group with its name in JSON, and its label for people.
    fn groups(&self) -> [(&'static str, &'static str, LogSettings); 4] {
        [
            ("own", "own settings", self.own),
            ("server", "from server", self.of_server.unwrap_or_default()),
            ("size_limit", "by size limit", self.of_size_limit),
            ("default", "by default", self.by_default),
        ]
    }

    /// All settings that apply, as far as they are known.
    pub(crate) fn all(&self) -> LogSettings {
        let groups = self.groups();
        LogSettings::from_numbers(|key| groups.iter().find_map(|(.., group)| group.number(key)))
    }

    /// Whether a setting comes from the server's flags.
    pub(crate) fn is_of_server(&self, key: SettingKey) -> bool {
        self.of_server.is_some_and(|settings| settings.number(key).is_some())
    }

    /// A label and the flags for each group that has any.
    pub(crate) fn rows(&self) -> Vec<(&'static str, String)> {
        let rows = self.groups().map(|(_, label, group)| (label, settings_flags(group)));
        let mut rows = Vec::from_iter(rows.into_iter().filter(|(_, flags)| !flags.is_empty()));
        if self.of_server.is_none() {
            rows.push(("from server", "all other settings, which aren't known here".to_owned()));
        }
        rows
    }
}

/// Writes an object with the `value` and the `source` of each setting.
impl Serialize for AppliedSettings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut document = Map::new();
        for (source, _, group) in self.groups() {
            let Value::Object(settings) = json!(Settings::from(group)) else { continue };
            for (name, value) in settings.into_iter().filter(|(_, value)| !value.is_null()) {
                document.insert(name, json!({"value": value, "source": source}));
            }
        }
        document.serialize(serializer)
    }
}

/// Those of the `offered` settings that a log doesn't have itself.
fn unless_set(offered: LogSettings, own: LogSettings) -> LogSettings {
    LogSettings::from_numbers(
        |key| if own.number(key).is_some() { None } else { offered.number(key) },
    )
}

/// The flags that give these settings.
pub(crate) fn settings_flags(settings: LogSettings) -> String {
    let size = |bytes| if bytes == u64::MAX { UNLIMITED.to_owned() } else { exact_bytes(bytes) };
    let flag = |key, number| match key {
        SettingKey::RetainAge => format!("--retain-age {}", age_text(number)),
        SettingKey::RetainBytes => format!("--retain-bytes {}", with_needed_unit(&size(number))),
        SettingKey::SegmentBytes => format!("--segment-bytes {}", size(number)),
        SettingKey::MaxRecordBytes => format!("--max-record-bytes {}", size(number)),
        SettingKey::Compact => "--compact".to_owned(),
        SettingKey::Compress if number == 0 => "--compress=false".to_owned(),
        SettingKey::Compress => "--compress".to_owned(),
        SettingKey::CompactMinLag => format!("--compact-min-lag {}", age_text(number)),
        SettingKey::CompactMaxLag => format!("--compact-max-lag {}", age_text(number)),
        SettingKey::RetainDeletes => format!("--retain-deletes {}", age_text(number)),
    };
    let flags =
        SettingKey::ALL.into_iter().filter_map(|key| Some(flag(key, settings.number(key)?)));
    Vec::from_iter(flags).join(" ")
}
