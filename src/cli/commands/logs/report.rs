//! The output of `logs`.

use std::io::{self, Write};

use serde_json::{Value, json};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::log_rows::log_row;
use crate::cli::reporting::output::{print_json, print_table};
use crate::log::LogSummary;
use crate::text::catalog_json::ListedLog;

/// Prints a table, or one object for each log.
pub(super) fn print(
    logs: &[LogSummary],
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    if context.is_json() {
        return logs.iter().try_for_each(|log| print_json(out, &document(log)));
    }
    print_table(out, ["NAME", " LOWEST", " NEXT", " SIZE", "SETTINGS"], logs.iter().map(log_row))?;
    for (log, problem) in logs.iter().filter_map(|log| Some((&log.name, log.problem.as_ref()?))) {
        context.note(&format!("{log}: {problem}"));
    }
    Ok(())
}

/// The fields of `GET /v1/logs`, sorted by name.
pub(super) fn document(log: &LogSummary) -> Value {
    json!(ListedLog::of(log, None))
}
