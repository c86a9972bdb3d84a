//! Logs in the tables of `logs` and `topics`.

use super::output::binary_bytes;
use crate::log::{LogSettings, LogSummary};
use crate::text::applied_settings::settings_flags;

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
