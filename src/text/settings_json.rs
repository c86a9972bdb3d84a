//! The settings of a named log or a topic, as JSON.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::settings::{UNLIMITED, age_text, parse_lag, parse_retain_age, parse_retain_bytes};
use super::values::parse_bytes;
use crate::log::{LogSettings, SettingKey, SettingsChange};

/// The settings of a named log. Where one is `null`, the server's flag applies. A change keeps those that it leaves out.
#[derive(Debug, Default, Deserialize, Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Settings {
    /// The age at which records are removed, such as `7d`; or `unlimited`.
    #[serde(deserialize_with = "age", serialize_with = "write_age")]
    #[cfg_attr(feature = "program", schema(value_type = Option<String>))]
    retain_age: Setting,
    /// The size beyond which the oldest segments are removed: a number, text such as `10GiB`, or `unlimited`.
    #[serde(deserialize_with = "retained_bytes", serialize_with = "write_bytes")]
    #[cfg_attr(feature = "program", schema(value_type = Option<Value>))]
    retain_bytes: Setting,
    /// The size at which a new segment is started: a number, or text such as `64MiB`.
    #[serde(deserialize_with = "bytes", serialize_with = "write_bytes")]
    #[cfg_attr(feature = "program", schema(value_type = Option<Value>))]
    segment_bytes: Setting,
    /// The longest record, at most the server's own limit: a number, or text such as `64KiB`.
    #[serde(deserialize_with = "bytes", serialize_with = "write_bytes")]
    #[cfg_attr(feature = "program", schema(value_type = Option<Value>))]
    max_record_bytes: Setting,
    /// Whether records are removed once their key has a newer one. Such a log rejects records without a key, and has
    /// only its own retention.
    #[serde(deserialize_with = "flag", serialize_with = "write_flag")]
    #[serde(skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "program", schema(value_type = Option<bool>))]
    compact: Setting,
    /// Whether sealed segments are compressed.
    #[serde(deserialize_with = "flag", serialize_with = "write_flag")]
    #[serde(skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "program", schema(value_type = Option<bool>))]
    compress: Setting,
    /// Records younger than this are left out of compaction, such as `1h`.
    #[serde(deserialize_with = "lag", serialize_with = "write_age")]
    #[serde(skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "program", schema(value_type = Option<String>))]
    compact_min_lag: Setting,
    /// The longest time that new records wait for compaction, such as `1d`; or `unlimited`.
    #[serde(deserialize_with = "lag", serialize_with = "write_age")]
    #[serde(skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "program", schema(value_type = Option<String>))]
    compact_max_lag: Setting,
    /// How long delete markers stay after they were compacted, such as `7d`; or `unlimited`.
    #[serde(deserialize_with = "lag", serialize_with = "write_age")]
    #[serde(skip_serializing_if = "is_unset")]
    #[cfg_attr(feature = "program", schema(value_type = Option<String>))]
    retain_deletes: Setting,
}

/// The retention limits that a compacted log gets once its compaction is turned off, unless that change sets others.
/// Kafka's clients have given them, or they were copied from Kafka.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct WaitingRetention {
    /// As in `Settings`; `null` if no limit on the age waits.
    retain_age: Option<String>,
    /// In bytes; `null` if no limit on the size waits.
    retain_bytes: Option<u64>,
}

impl From<LogSettings> for WaitingRetention {
    fn from(limits: LogSettings) -> WaitingRetention {
        let retain_age = limits.number(SettingKey::RetainAge).map(age_text);
        WaitingRetention { retain_age, retain_bytes: limits.retain_bytes }
    }
}

/// The number of a topic's partitions, and the settings of all its logs. A change keeps what it leaves out.
// The fields are repeated, since a flattened `Settings` would accept unknown ones.
#[cfg(feature = "program")]
#[derive(Debug, Default, Deserialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TopicSettings {
    /// At most 10,000. Partitions can be added, but never removed.
    pub(crate) partitions: Option<u32>,
    /// As in `Settings`, like the further fields.
    #[serde(deserialize_with = "age")]
    #[schema(value_type = Option<String>)]
    retain_age: Setting,
    #[serde(deserialize_with = "retained_bytes")]
    #[schema(value_type = Option<Value>)]
    retain_bytes: Setting,
    #[serde(deserialize_with = "bytes")]
    #[schema(value_type = Option<Value>)]
    segment_bytes: Setting,
    #[serde(deserialize_with = "bytes")]
    #[schema(value_type = Option<Value>)]
    max_record_bytes: Setting,
    #[serde(deserialize_with = "flag")]
    #[schema(value_type = Option<bool>)]
    compact: Setting,
    #[serde(deserialize_with = "flag")]
    #[schema(value_type = Option<bool>)]
    compress: Setting,
    #[serde(deserialize_with = "lag")]
    #[schema(value_type = Option<String>)]
    compact_min_lag: Setting,
    #[serde(deserialize_with = "lag")]
    #[schema(value_type = Option<String>)]
    compact_max_lag: Setting,
    #[serde(deserialize_with = "lag")]
    #[schema(value_type = Option<String>)]
    retain_deletes: Setting,
}

#[cfg(feature = "program")]
impl TopicSettings {
    pub(crate) fn change(&self) -> SettingsChange {
        SettingsChange::from_fn(|key| match key {
            SettingKey::RetainAge => self.retain_age,
            SettingKey::RetainBytes => self.retain_bytes,
            SettingKey::SegmentBytes => self.segment_bytes,
            SettingKey::MaxRecordBytes => self.max_record_bytes,
            SettingKey::Compact => self.compact,
            SettingKey::Compress => self.compress,
            SettingKey::CompactMinLag => self.compact_min_lag,
            SettingKey::CompactMaxLag => self.compact_max_lag,
            SettingKey::RetainDeletes => self.retain_deletes,
        })
    }
}

/// `None` if it is left out, `Some(None)` if it is `null`.
type Setting = Option<Option<u64>>;

impl From<LogSettings> for Settings {
    fn from(settings: LogSettings) -> Settings {
        let change = SettingsChange::to(settings);
        Settings {
            retain_age: change[SettingKey::RetainAge],
            retain_bytes: change[SettingKey::RetainBytes],
            segment_bytes: change[SettingKey::SegmentBytes],
            max_record_bytes: change[SettingKey::MaxRecordBytes],
            compact: change[SettingKey::Compact],
            compress: change[SettingKey::Compress],
            compact_min_lag: change[SettingKey::CompactMinLag],
            compact_max_lag: change[SettingKey::CompactMaxLag],
            retain_deletes: change[SettingKey::RetainDeletes],
        }
    }
}

impl From<Settings> for SettingsChange {
    fn from(settings: Settings) -> SettingsChange {
        SettingsChange::from_fn(|key| match key {
            SettingKey::RetainAge => settings.retain_age,
            SettingKey::RetainBytes => settings.retain_bytes,
            SettingKey::SegmentBytes => settings.segment_bytes,
            SettingKey::MaxRecordBytes => settings.max_record_bytes,
            SettingKey::Compact => settings.compact,
            SettingKey::Compress => settings.compress,
            SettingKey::CompactMinLag => settings.compact_min_lag,
            SettingKey::CompactMaxLag => settings.compact_max_lag,
            SettingKey::RetainDeletes => settings.retain_deletes,
        })
    }
}

/// Parses a number or a string as the flag of the same name does.
fn setting<'de, D: Deserializer<'de>>(
    json: D,
    parse: fn(&str) -> Result<u64, String>,
) -> Result<Setting, D::Error> {
    struct Scalar(fn(&str) -> Result<u64, String>);

    impl de::Visitor<'_> for Scalar {
        type Value = Setting;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a whole number, a string or null")
        }

        fn visit_unit<E>(self) -> Result<Setting, E> {
            Ok(Some(None))
        }

        fn visit_u64<E: de::Error>(self, number: u64) -> Result<Setting, E> {
            self.visit_str(&number.to_string())
        }

        fn visit_str<E: de::Error>(self, text: &str) -> Result<Setting, E> {
            self.0(text).map(|value| Some(Some(value))).map_err(E::custom)
        }
    }

    json.deserialize_any(Scalar(parse))
}

fn age<'de, D: Deserializer<'de>>(json: D) -> Result<Setting, D::Error> {
    setting(json, |text| parse_retain_age(text).map(LogSettings::age_to_ms))
}

fn retained_bytes<'de, D: Deserializer<'de>>(json: D) -> Result<Setting, D::Error> {
    setting(json, parse_retain_bytes)
}

fn bytes<'de, D: Deserializer<'de>>(json: D) -> Result<Setting, D::Error> {
    setting(json, parse_bytes)
}

fn lag<'de, D: Deserializer<'de>>(json: D) -> Result<Setting, D::Error> {
    setting(json, |text| parse_lag(text).map(LogSettings::age_to_ms))
}

fn flag<'de, D: Deserializer<'de>>(json: D) -> Result<Setting, D::Error> {
    Ok(Some(Option::<bool>::deserialize(json)?.map(u64::from)))
}

/// The settings about packing are shown only if they are set.
fn is_unset(setting: &Setting) -> bool {
    setting.flatten().is_none()
}

fn write_flag<S: Serializer>(flag: &Setting, json: S) -> Result<S::Ok, S::Error> {
    flag.flatten().map(|flag| flag != 0).serialize(json)
}

fn write_age<S: Serializer>(age_ms: &Setting, json: S) -> Result<S::Ok, S::Error> {
    age_ms.flatten().map(age_text).serialize(json)
}

fn write_bytes<S: Serializer>(bytes: &Setting, json: S) -> Result<S::Ok, S::Error> {
    match bytes.flatten() {
        Some(u64::MAX) => UNLIMITED.serialize(json),
        bytes => bytes.serialize(json),
    }
}
