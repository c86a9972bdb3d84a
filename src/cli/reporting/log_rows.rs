//! Logs in the tables of `logs` and `topics`.

use super::output::{binary_bytes, exact_bytes};
use crate::log::{LogSettings, LogSummary};
use crate::text::settings::{UNLIMITED, age_text};

/// The name, the lowest and the next offset, the size and the settings.
pub(crate) fn log_row(log: &LogSummary) -> [String; 5] {
    let known = |text: String| if log.n_segments == 0 { "-".to_owned() } else { text };
    [
        log.name.to_string(),
        known(log.lowest.to_string()),
        known(log.next.to_string()),
        known(binary_bytes(log.size_bytes)),
        settings_flags(log.settings),
    ]
}

/// The flags that give these settings.
pub(crate) fn settings_flags(settings: LogSettings) -> String {
    let size = |bytes| if bytes == u64::MAX { UNLIMITED.to_owned() } else { exact_bytes(bytes) };
    let [
        age_ms,
        retain_bytes,
        segment_bytes,
        max_record_bytes,
        ..,
        min_lag_ms,
        max_lag_ms,
        deletes_ms,
    ] = settings.to_numbers();
    let flags = [
        age_ms.map(|age_ms| format!("--retain-age {}", age_text(age_ms))),
        retain_bytes.map(|bytes| format!("--retain-bytes {}", size(bytes))),
        segment_bytes.map(|bytes| format!("--segment-bytes {}", size(bytes))),
        max_record_bytes.map(|bytes| format!("--max-record-bytes {}", size(bytes))),
        settings.compact.then(|| "--compact".to_owned()),
        settings
            .compress
            .map(|is_on| if is_on { "--compress" } else { "--compress=false" }.to_owned()),
        min_lag_ms.map(|ms| format!("--compact-min-lag {}", age_text(ms))),
        max_lag_ms.map(|ms| format!("--compact-max-lag {}", age_text(ms))),
        deletes_ms.map(|ms| format!("--retain-deletes {}", age_text(ms))),
    ];
    Vec::from_iter(flags.into_iter().flatten()).join(" ")
}
