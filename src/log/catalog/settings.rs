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
}

/// A change of settings, in the order of their fields: `None` keeps one, and `Some(None)` unsets it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SettingsChange(pub(crate) [Option<Option<u64>>; 4]);

impl SettingsChange {
    /// The names of the settings in requests.
    #[cfg(feature = "program")]
    pub(crate) const NAMES: [&str; 4] =
        ["retain_age_ms", "retain_bytes", "segment_bytes", "max_record_bytes"];

    /// The names of the settings that this change unsets.
    #[cfg(feature = "program")]
    pub(crate) fn unset_names(self) -> Vec<String> {
        let settings = SettingsChange::NAMES.into_iter().zip(self.0);
        settings.filter(|(_, new)| *new == Some(None)).map(|(name, _)| name.to_owned()).collect()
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
    /// The configuration of a log with these settings.
    pub(crate) fn apply_to(&self, config: &LogConfig) -> LogConfig {
        LogConfig {
            segment_bytes: self.segment_bytes.unwrap_or(config.segment_bytes),
            max_record_bytes: self.max_record_bytes.unwrap_or(config.max_record_bytes),
            ..config.clone()
        }
    }

    /// The settings as they are stored and sent, in the order of the fields. Ages are in milliseconds.
    pub(crate) fn to_numbers(self) -> [Option<u64>; 4] {
        let age_ms = self.retain_age.map(LogSettings::age_to_ms);
        [age_ms, self.retain_bytes, self.segment_bytes, self.max_record_bytes]
    }

    pub(crate) fn age_to_ms(age: Duration) -> u64 {
        age.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX)
    }

    pub(crate) fn from_numbers(numbers: [Option<u64>; 4]) -> LogSettings {
        let [age_ms, retain_bytes, segment_bytes, max_record_bytes] = numbers;
        let age = |ms| if ms == u64::MAX { Duration::MAX } else { Duration::from_millis(ms) };
        LogSettings { retain_age: age_ms.map(age), retain_bytes, segment_bytes, max_record_bytes }
    }

    /// These settings after a change.
    pub(crate) fn changed(self, change: SettingsChange) -> LogSettings {
        let own = self.to_numbers();
        LogSettings::from_numbers(std::array::from_fn(|n| change.0[n].unwrap_or(own[n])))
    }

    pub(crate) fn validate(&self) -> Result<(), CatalogError> {
        let keeps_nothing = self.retain_age == Some(Duration::ZERO) || self.retain_bytes == Some(0);
        if keeps_nothing {
            return Err(CatalogError::BadLogSettings(ConfigError::ZeroRetention));
        }
        self.apply_to(&LogConfig::default()).validate().map_err(CatalogError::BadLogSettings)
    }
}
