//! The settings of a named log.

use std::ops::{Index, IndexMut};
use std::time::Duration;

use crate::log::types::{CatalogError, ConfigError, LogConfig};

/// The largest segment that suits a size limit. A log can stay between seven eighths of its limit and the limit only if
/// each segment takes at most an eighth. Half of that is left for the index and for a batch that overshoots.
pub(crate) fn max_segment_bytes(size_limit: Option<u64>) -> u64 {
    // Each roll costs several syncs.
    const MIN_BYTES: u64 = 1 << 20;
    size_limit.map_or(u64::MAX, |limit| (limit / 16).max(MIN_BYTES))
}

/// The settings of a named log. Where one is `None`, the writer's own configuration applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogSettings {
    /// The age at which a server removes records, in whole milliseconds. [`Duration::MAX`] keeps all.
    pub retain_age: Option<Duration>,
    /// The size beyond which a server removes the oldest segments. [`u64::MAX`] keeps all. A log with a limit starts a
    /// new segment at the latest after a sixteenth of it, or after 1 MiB if that is more.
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

/// Declares [`SettingKey`] together with the list of its variants, so that the list can't lack one.
macro_rules! setting_keys {
    ($($key:ident),+ $(,)?) => {
        /// Names one field of [`LogSettings`].
        ///
        /// To add a setting, add a variant: the compiler then points to each `match` that has to handle it. The order
        /// of the variants is only the order in which settings are listed to users. No format depends on it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum SettingKey {
            $($key),+
        }

        impl SettingKey {
            pub(crate) const COUNT: usize = [$(SettingKey::$key),+].len();
            pub(crate) const ALL: [SettingKey; SettingKey::COUNT] = [$(SettingKey::$key),+];
        }
    };
}

setting_keys! {
    RetainAge,
    RetainBytes,
    SegmentBytes,
    MaxRecordBytes,
    Compact,
    Compress,
    CompactMinLag,
    CompactMaxLag,
    RetainDeletes,
}

impl SettingKey {
    /// The name of the setting in gRPC requests.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            SettingKey::RetainAge => "retain_age_ms",
            SettingKey::RetainBytes => "retain_bytes",
            SettingKey::SegmentBytes => "segment_bytes",
            SettingKey::MaxRecordBytes => "max_record_bytes",
            SettingKey::Compact => "compact",
            SettingKey::Compress => "compress",
            SettingKey::CompactMinLag => "compact_min_lag_ms",
            SettingKey::CompactMaxLag => "compact_max_lag_ms",
            SettingKey::RetainDeletes => "retain_deletes_ms",
        }
    }
}

/// A change of settings, indexed by [`SettingKey`]. `None` keeps a setting, `Some(None)` unsets it, and
/// `Some(Some(number))` sets it to a number as [`LogSettings::number`] returns it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SettingsChange([Option<Option<u64>>; SettingKey::COUNT]);

impl Index<SettingKey> for SettingsChange {
    type Output = Option<Option<u64>>;

    fn index(&self, key: SettingKey) -> &Self::Output {
        &self.0[key as usize]
    }
}

impl IndexMut<SettingKey> for SettingsChange {
    fn index_mut(&mut self, key: SettingKey) -> &mut Self::Output {
        &mut self.0[key as usize]
    }
}

impl SettingsChange {
    /// Builds a change by asking `change_of` what becomes of each setting.
    pub(crate) fn from_fn(
        change_of: impl FnMut(SettingKey) -> Option<Option<u64>>,
    ) -> SettingsChange {
        SettingsChange(SettingKey::ALL.map(change_of))
    }

    /// The names of the settings that this change unsets.
    pub(crate) fn unset_names(self) -> Vec<String> {
        let unset = SettingKey::ALL.into_iter().filter(|key| self[*key] == Some(None));
        unset.map(|key| key.name().to_owned()).collect()
    }

    /// The change that replaces all settings.
    pub(crate) fn to(settings: LogSettings) -> SettingsChange {
        SettingsChange::from_fn(|key| Some(settings.number(key)))
    }

    /// The settings that it sets.
    pub(crate) fn settings(self) -> LogSettings {
        LogSettings::default().changed(self)
    }
}

impl LogSettings {
    /// A `retain_age` in milliseconds that keeps all records, like [`u64::MAX`]. It also records that a Kafka client has
    /// asked for the policy `compact,delete`, which a compacted log without a limit wouldn't show otherwise.
    pub(crate) const DELETE_WITHOUT_LIMIT_MS: u64 = u64::MAX - 1;

    /// Whether an age or a lag is a limit, and doesn't stand for "unlimited".
    pub(crate) fn is_limited(time: &Duration) -> bool {
        LogSettings::age_to_ms(*time) < LogSettings::DELETE_WITHOUT_LIMIT_MS
    }

    /// The size limit that applies. That of the server doesn't apply to a compacted log.
    pub(crate) fn size_limit(&self, of_server: Option<u64>) -> Option<u64> {
        let default = if self.compact { None } else { of_server };
        self.retain_bytes.or(default).filter(|bytes| *bytes != u64::MAX)
    }

    /// The configuration of a log with these settings.
    pub(crate) fn apply_to(&self, config: &LogConfig) -> LogConfig {
        self.apply_with_limit(config, None)
    }

    /// Like [`LogSettings::apply_to`], on a server that may have a size limit of its own.
    pub(crate) fn apply_with_limit(&self, config: &LogConfig, of_server: Option<u64>) -> LogConfig {
        let configured = self.segment_bytes.unwrap_or(config.segment_bytes);
        LogConfig {
            segment_bytes: configured.min(max_segment_bytes(self.size_limit(of_server))),
            max_record_bytes: self.max_record_bytes.unwrap_or(config.max_record_bytes),
            ..config.clone()
        }
    }

    /// A setting as it is stored and sent. Times are in milliseconds, and true is 1.
    pub(crate) fn number(&self, key: SettingKey) -> Option<u64> {
        let ms = |time: Option<Duration>| time.map(LogSettings::age_to_ms);
        match key {
            SettingKey::RetainAge => ms(self.retain_age),
            SettingKey::RetainBytes => self.retain_bytes,
            SettingKey::SegmentBytes => self.segment_bytes,
            SettingKey::MaxRecordBytes => self.max_record_bytes,
            SettingKey::Compact => self.compact.then_some(1),
            SettingKey::Compress => self.compress.map(u64::from),
            SettingKey::CompactMinLag => ms(self.compact_min_lag),
            SettingKey::CompactMaxLag => ms(self.compact_max_lag),
            SettingKey::RetainDeletes => ms(self.retain_deletes),
        }
    }

    /// `compact_max_lag`, or its default. `retain_deletes` is the one in force.
    pub(crate) fn max_lag(&self, retain_deletes: Option<Duration>) -> Duration {
        const HOUR: Duration = Duration::from_secs(3600);
        let for_deletes = retain_deletes.filter(|time| *time != Duration::MAX);
        let default = for_deletes.map_or(7 * 24 * HOUR, |time| (time / 2).max(HOUR));
        self.compact_max_lag.unwrap_or(default)
    }

    pub(crate) fn age_to_ms(age: Duration) -> u64 {
        age.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX)
    }

    /// The inverse of [`LogSettings::number`].
    pub(crate) fn from_numbers(number: impl Fn(SettingKey) -> Option<u64>) -> LogSettings {
        let time = |ms| if ms == u64::MAX { Duration::MAX } else { Duration::from_millis(ms) };
        LogSettings {
            retain_age: number(SettingKey::RetainAge).map(time),
            retain_bytes: number(SettingKey::RetainBytes),
            segment_bytes: number(SettingKey::SegmentBytes),
            max_record_bytes: number(SettingKey::MaxRecordBytes),
            compact: number(SettingKey::Compact).is_some_and(|flag| flag != 0),
            compress: number(SettingKey::Compress).map(|flag| flag != 0),
            compact_min_lag: number(SettingKey::CompactMinLag).map(time),
            compact_max_lag: number(SettingKey::CompactMaxLag).map(time),
            retain_deletes: number(SettingKey::RetainDeletes).map(time),
        }
    }

    /// These settings after a change.
    pub(crate) fn changed(self, change: SettingsChange) -> LogSettings {
        let mut new = LogSettings::from_numbers(|key| change[key].unwrap_or(self.number(key)));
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
