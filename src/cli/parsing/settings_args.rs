//! The flags for the settings of a log or a topic.

use clap::Args;

use super::typed_flags::TypedFlags;
use crate::log::{LogSettings, SettingKey, SettingsChange};
use crate::text::settings::{parse_lag, parse_retain_age, parse_retain_bytes_flag};
use crate::text::values::parse_bytes;

/// The settings of a log. They have no environment variables, whose names would clash with the server's.
#[derive(Args, Clone, Debug)]
pub(crate) struct SettingsArgs {
    /// Let a server remove records older than this; `unlimited` keeps all, `default` follows its flag
    #[arg(long, value_name = "DURATION", allow_negative_numbers = true, value_parser = age)]
    retain_age: Option<Setting>,

    /// Let a server remove the oldest segments beyond this size; or `unlimited`, or `default`
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true, value_parser = retained_bytes)]
    retain_bytes: Option<Setting>,

    /// Start a new segment before one gets larger than this; or `default`
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    segment_bytes: Option<Setting>,

    /// Reject records larger than this, which a server's own limit caps; or `default`
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    max_record_bytes: Option<Setting>,

    /// Keep only the newest record of each key, and reject records without one; --compact=false ends that
    #[arg(long, value_name = "BOOL", value_parser = flag)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    compact: Option<Setting>,

    /// Compress sealed segments; also --compress=false, or =default
    #[arg(long, value_name = "BOOL", value_parser = flag)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    compress: Option<Setting>,

    /// Leave records younger than this out of compaction; `default` is none
    #[arg(long, value_name = "DURATION", allow_negative_numbers = true, value_parser = lag)]
    compact_min_lag: Option<Setting>,

    /// Compact new records at the latest after this time; `default` is 7d, or half of --retain-deletes but at least 1h
    #[arg(long, value_name = "DURATION", allow_negative_numbers = true, value_parser = lag)]
    compact_max_lag: Option<Setting>,

    /// Remove delete markers this long after they were compacted; or `unlimited`, or `default`
    #[arg(long, value_name = "DURATION", allow_negative_numbers = true, value_parser = lag)]
    retain_deletes: Option<Setting>,

    /// Set by [`SettingsArgs::keep_only_given`]. From then on, only these flags are part of the change.
    #[arg(skip)]
    typed: Option<TypedFlags>,
}

/// `None` follows the writer's flag.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting(pub(crate) Option<u64>);

fn setting(text: &str, parse: fn(&str) -> Result<u64, String>) -> Result<Setting, String> {
    (text != "default").then(|| parse(text)).transpose().map(Setting)
}

pub(crate) fn age(text: &str) -> Result<Setting, String> {
    setting(text, |text| parse_retain_age(text).map(LogSettings::age_to_ms))
}

pub(crate) fn retained_bytes(text: &str) -> Result<Setting, String> {
    setting(text, parse_retain_bytes_flag)
}

fn bytes(text: &str) -> Result<Setting, String> {
    setting(text, parse_bytes)
}

fn lag(text: &str) -> Result<Setting, String> {
    setting(text, |text| parse_lag(text).map(LogSettings::age_to_ms))
}

fn flag(text: &str) -> Result<Setting, String> {
    let parse = |text: &str| text.parse::<bool>().map(u64::from);
    let parsed = (text != "default").then(|| parse(text)).transpose();
    parsed.map(Setting).map_err(|_| "use true, false or default".to_owned())
}

impl SettingsArgs {
    pub(crate) fn change(&self) -> SettingsChange {
        SettingsChange::from_fn(|key| {
            let (flag, setting) = match key {
                SettingKey::RetainAge => ("--retain-age", self.retain_age),
                SettingKey::RetainBytes => ("--retain-bytes", self.retain_bytes),
                SettingKey::SegmentBytes => ("--segment-bytes", self.segment_bytes),
                SettingKey::MaxRecordBytes => ("--max-record-bytes", self.max_record_bytes),
                SettingKey::Compact => ("--compact", self.compact),
                SettingKey::Compress => ("--compress", self.compress),
                SettingKey::CompactMinLag => ("--compact-min-lag", self.compact_min_lag),
                SettingKey::CompactMaxLag => ("--compact-max-lag", self.compact_max_lag),
                SettingKey::RetainDeletes => ("--retain-deletes", self.retain_deletes),
            };
            let counts = self.typed.as_ref().is_none_or(|typed| typed.has(flag));
            if counts { setting.map(|Setting(number)| number) } else { None }
        })
    }

    /// Drops settings that come from a configuration file: they are a server's, and not meant to be stored.
    pub(crate) fn keep_only_given(&mut self, typed: &TypedFlags) {
        self.typed = Some(typed.clone());
    }
}
