//! The settings of a named log.

use std::time::Duration;

use crate::log::types::{CatalogError, ConfigError, LogConfig};

/// The settings of a named log. Where one is `None`, the writer's own configuration applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogSettings {
    /// The age at which a server removes records, in whole milliseconds. [`Duration::MAX`] keeps all.
    pub retain_age: Option<Duration>,
    /// The size beyond which a server removes the oldest segments. [`u64::MAX`] keeps all.
    pub retain_bytes: Option<u64>,
    /// Overrides [`LogConfig::segment_bytes`].
    pub segment_bytes: Option<u64>,
    /// Overrides [`LogConfig::max_record_bytes`].
    pub max_record_bytes: Option<u64>,
    /// Whether records are removed once their key has a newer one. A server then rejects records without a key, and
    /// applies only the log's own retention.
    pub compact: bool,
    /// Whether sealed segments are compressed.
    pub compress: Option<bool>,
    /// Records younger than this are left out of compaction. By default none are.
    pub compact_min_lag: Option<Duration>,
    /// The longest time that new records wait for compaction. By default it is 7 days, or half of `retain_deletes`.
    pub compact_max_lag: Option<Duration>,
    /// How long delete markers stay after they were compacted. [`Duration::MAX`] keeps all.
    pub retain_deletes: Option<Duration>,
}

/// The number of settings, and of those among them that version 0.1.1 knows. The others are about packing.
pub(crate) const N_SETTINGS: usize = 9;
pub(super) const N_BASIC_SETTINGS: usize = 4;

/// A change of settings, in the order of their fields: `None` keeps one, and `Some(None)` unsets it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SettingsChange(pub(crate) [Option<Option<u64>>; N_SETTINGS]);

impl SettingsChange {
    /// The names of the settings in requests.
    #[cfg(feature = "program")]
    pub(crate) const NAMES: [&str; N_SETTINGS] = [
        "retain_age_ms",
        "retain_bytes",
        "segment_bytes",
        "max_record_bytes",
        "compact",
        "compress",
        "compact_min_lag_ms",
        "compact_max_lag_ms",
        "retain_deletes_ms",
    ];

    /// The names of the settings that this change unsets.
    #[cfg(feature = "program")]
    pub(crate) fn unset_names(self) -> Vec<String> {
        let settings = SettingsChange::NAMES.into_iter().zip(self.0);
        settings.filter(|(_, new)| *new == Some(None)).map(|(name, _)| name.to_owned()).collect()
    }

    /// This change without unsetting what version 0.1.1 doesn't know.
    #[cfg(feature = "program")]
    pub(crate) fn without_unset_packing(mut self) -> SettingsChange {
        for setting in &mut self.0[N_BASIC_SETTINGS..] {
            setting.take_if(|new| new.is_none());
        }
        self
    }

    /// The change that replaces all settings.
    pub(crate) fn to(settings: LogSettings) -> SettingsChange {
        SettingsChange(settings.to_numbers().map(Some))
    }

    /// The settings that it sets.
    #[cfg(feature = "directory")]
    pub(crate) fn settings(self) -> LogSettings {
        LogSettings::default().changed(self)
    }
}

impl LogSettings {
    /// A `retain_age` in milliseconds that keeps all records, like [`u64::MAX`]. It also records that a Kafka client has
    /// asked for the policy `compact,delete`, which a compacted log without a limit wouldn't show otherwise.
    pub(crate) const DELETE_WITHOUT_LIMIT_MS: u64 = u64::MAX - 1;

    /// Whether an age or a lag is a limit, and doesn't stand for "unlimited".
    #[cfg(feature = "directory")]
    pub(crate) fn is_limited(time: &Duration) -> bool {
        LogSettings::age_to_ms(*time) < LogSettings::DELETE_WITHOUT_LIMIT_MS
    }

    /// The configuration of a log with these settings.
    pub(crate) fn apply_to(&self, config: &LogConfig) -> LogConfig {
        LogConfig {
            segment_bytes: self.segment_bytes.unwrap_or(config.segment_bytes),
            max_record_bytes: self.max_record_bytes.unwrap_or(config.max_record_bytes),
            ..config.clone()
        }
    }

    /// The settings as they are stored and sent, in the order of the fields. Times are in milliseconds, and true is 1.
    pub(crate) fn to_numbers(self) -> [Option<u64>; N_SETTINGS] {
        let ms = |time: Option<Duration>| time.map(LogSettings::age_to_ms);
        [
            ms(self.retain_age),
            self.retain_bytes,
            self.segment_bytes,
            self.max_record_bytes,
            self.compact.then_some(1),
            self.compress.map(u64::from),
            ms(self.compact_min_lag),
            ms(self.compact_max_lag),
            ms(self.retain_deletes),
        ]
    }

    /// Whether there is a setting about packing, which version 0.1.1 doesn't know.
    #[cfg(feature = "program")]
    pub(crate) fn has_packing(self) -> bool {
        self.to_numbers()[N_BASIC_SETTINGS..].iter().any(Option::is_some)
    }

    /// `compact_max_lag`, or its default. `retain_deletes` is the one in force.
    #[cfg(feature = "program")]
    pub(crate) fn max_lag(&self, retain_deletes: Option<Duration>) -> Duration {
        const HOUR: Duration = Duration::from_secs(3600);
        let for_deletes = retain_deletes.filter(|time| *time != Duration::MAX);
        let default = for_deletes.map_or(7 * 24 * HOUR, |time| (time / 2).max(HOUR));
        self.compact_max_lag.unwrap_or(default)
    }

    pub(crate) fn age_to_ms(age: Duration) -> u64 {
        age.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX)
    }

    pub(crate) fn from_numbers(numbers: [Option<u64>; N_SETTINGS]) -> LogSettings {
        let [age_ms, retain_bytes, segment_bytes, max_record_bytes, packing @ ..] = numbers;
        let [compact, compress, min_lag_ms, max_lag_ms, deletes_ms] = packing;
        let time = |ms| if ms == u64::MAX { Duration::MAX } else { Duration::from_millis(ms) };
        LogSettings {
            retain_age: age_ms.map(time),
            retain_bytes,
            segment_bytes,
            max_record_bytes,
            compact: compact.is_some_and(|flag| flag != 0),
            compress: compress.map(|flag| flag != 0),
            compact_min_lag: min_lag_ms.map(time),
            compact_max_lag: max_lag_ms.map(time),
            retain_deletes: deletes_ms.map(time),
        }
    }

    /// These settings after a change.
    pub(crate) fn changed(self, change: SettingsChange) -> LogSettings {
        let own = self.to_numbers();
        let mut new =
            LogSettings::from_numbers(std::array::from_fn(|n| change.0[n].unwrap_or(own[n])));
        let delete_without_limit = Duration::from_millis(LogSettings::DELETE_WITHOUT_LIMIT_MS);
        if self.compact && !new.compact && new.retain_age == Some(delete_without_limit) {
            new.retain_age = Some(Duration::MAX);
        }
        new
    }

    pub(crate) fn validate(&self) -> Result<(), CatalogError> {
        let keeps_nothing = self.retain_age == Some(Duration::ZERO) || self.retain_bytes == Some(0);
        if keeps_nothing {
            return Err(CatalogError::BadLogSettings(ConfigError::ZeroRetention));
        }
        if self.compact_max_lag == Some(Duration::ZERO) {
            return Err(CatalogError::BadLogSettings(ConfigError::ZeroCompactionLag));
        }
        self.apply_to(&LogConfig::default()).validate().map_err(CatalogError::BadLogSettings)
    }
}
