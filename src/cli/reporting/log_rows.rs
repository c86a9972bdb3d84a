//! Logs in the tables of `logs` and `topics`.

use super::output::{binary_bytes, exact_bytes};
use crate::log::{LogSettings, LogSummary, SettingKey};
use crate::text::settings::{UNLIMITED, age_text};

/// The name, the lowest and the next offset, the size and the settings.
pub(crate) fn log_row(log: &LogSummary) -> [String; 5] {
    let known = |text: String| if log.n_segments == 0 { "-".to_owned() } else { text };
    [
        log.name.to_string(),
        known(log.lowest.to_string()),
        known(log.next.to_string()),
        known(binary_bytes(log.size_bytes)),
        settings_cell(log.settings, log.waiting_retention),
    ]
}

/// The settings in a table, with the retention limits that wait for the end of compaction.
pub(crate) fn settings_cell(settings: LogSettings, waiting: Option<LogSettings>) -> String {
    let flags = settings_flags(settings);
    match waiting {
        Some(limits) => format!("{flags} (without compaction: {})", settings_flags(limits)),
        None => flags,
    }
}

/// The flags that give these settings.
pub(crate) fn settings_flags(settings: LogSettings) -> String {
    let size = |bytes| if bytes == u64::MAX { UNLIMITED.to_owned() } else { exact_bytes(bytes) };
    let flag = |key, number| match key {
        SettingKey::RetainAge => format!("--retain-age {}", age_text(number)),
        SettingKey::RetainBytes => format!("--retain-bytes {}", size(number)),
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
