//! The note that tells a reader why it doesn't get records that were appended: a transaction hasn't ended.

use std::sync::Once;

use super::context::Context;
use crate::log::{LogName, ReadStop};

/// The note is printed once in a run. A busy log nearly always has an open transaction.
static NOTED: Once = Once::new();

/// Says why reading stops before the end of a log, if it does.
pub(crate) fn note_stop(context: &Context, log: &LogName, stop: Option<ReadStop>) {
    let Some(stop) = stop else { return };
    NOTED.call_once(|| {
        let prefix = if log.is_default() { String::new() } else { format!("{log}: ") };
        let hint = match stop {
            ReadStop::Open { .. } => "; `proglog transactions list` shows it",
            // The directory's catalog doesn't have the transaction's id.
            _ => "",
        };
        context.note(&format!("{prefix}{stop}{hint}"));
    });
}

/// Whether looking for an open transaction in the command's log could still lead to the note.
#[cfg(feature = "program")]
pub(crate) fn may_note_stop(context: &Context) -> bool {
    !context.quiet && !context.log.is_default() && !NOTED.is_completed()
}
