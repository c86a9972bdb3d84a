//! The output of `logs`.

use std::io::{self, Write};

use serde_json::{Value, json};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::{binary_bytes, exact_bytes, print_json, print_table};
use crate::log::LogSummary;
use crate::text::catalog_json::ListedLog;
use crate::text::settings::{UNLIMITED, age_text};

/// Prints a table, or one object for each log.
pub(super) fn print(
    logs: &[LogSummary],
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    if context.is_json() {
        return logs.iter().try_for_each(|log| print_json(out, &document(log)));
    }
    print_table(out, ["NAME", " LOWEST", " NEXT", " SIZE", "SETTINGS"], logs.iter().map(row))?;
    for (log, problem) in logs.iter().filter_map(|log| Some((&log.name, log.problem.as_ref()?))) {
        context.note(&format!("{log}: {problem}"));
    }
    Ok(())
}

fn row(log: &LogSummary) -> [String; 5] {
    let known = |text: String| if log.n_segments == 0 { "-".to_owned() } else { text };
    let size = |bytes| if bytes == u64::MAX { UNLIMITED.to_owned() } else { exact_bytes(bytes) };
    let [age_ms, retain_bytes, segment_bytes, max_record_bytes] = log.settings.to_numbers();
    let settings = [
        age_ms.map(|age_ms| format!("--retain-age {}", age_text(age_ms))),
        retain_bytes.map(|bytes| format!("--retain-bytes {}", size(bytes))),
        segment_bytes.map(|bytes| format!("--segment-bytes {}", size(bytes))),
        max_record_bytes.map(|bytes| format!("--max-record-bytes {}", size(bytes))),
    ];
    [
        log.name.to_string(),
        known(log.lowest.to_string()),
        known(log.next.to_string()),
        known(binary_bytes(log.size_bytes)),
        Vec::from_iter(settings.into_iter().flatten()).join(" "),
    ]
}

/// The fields of `GET /v1/logs`, sorted by name.
pub(super) fn document(log: &LogSummary) -> Value {
    json!(ListedLog::of(log, None))
}
