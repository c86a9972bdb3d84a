//! Notes about retention limits that a command starts, although its user hasn't named them.

use std::collections::{BTreeMap, BTreeSet};

use super::context::Context;
use super::log_rows::settings_flags;
use super::output::quoted;
use crate::log::{CatalogReader, LogSettings, LogSummary};

/// How many topics a note names.
const MAX_NAMED: usize = 3;

/// Says which retention applies to `logs` if a change has ended their compaction.
pub(crate) fn note_end_of_compaction(was_compacted: bool, logs: &[LogSummary], context: &Context) {
    if !was_compacted || logs.iter().any(|log| log.settings.compact) {
        return;
    }
    for limits in BTreeSet::from_iter(logs.iter().filter_map(|log| limits_text(log.settings))) {
        context
            .note(&format!("compaction is off, so retention removes the records beyond {limits}"));
    }
}

/// The limits of a log that isn't compacted. `None` if it keeps all records on any server.
fn limits_text(settings: LogSettings) -> Option<String> {
    let of_server = match (settings.retain_age, settings.retain_bytes) {
        (None, None) => Some("any --retain-age or --retain-bytes of the server"),
        (None, Some(_)) => Some("any --retain-age of the server"),
        (Some(_), None) => Some("any --retain-bytes of the server"),
        (Some(_), Some(_)) => None,
    };
    let own = settings.retention_limits().map(settings_flags);
    let limits = Vec::from_iter(own.as_deref().into_iter().chain(of_server));
    (!limits.is_empty()).then(|| limits.join(", and beyond "))
}

/// Lists the limits that are stored in a restored directory. An old backup may have only records beyond them.
pub(crate) fn note_restored_retention(context: &Context) {
    // Without the catalog, a server removes nothing.
    let Ok(catalog) = CatalogReader::open(&context.root).and_then(|it| it.load()) else { return };
    let mut topics_by_limits = BTreeMap::<String, BTreeSet<&str>>::new();
    for log in catalog.logs() {
        if let Some(limits) = log.settings.retention_limits() {
            topics_by_limits.entry(settings_flags(limits)).or_default().insert(log.name.topic());
        }
    }
    for (limits, topics) in &topics_by_limits {
        let mut names = Vec::from_iter(topics.iter().copied().take(MAX_NAMED)).join(", ");
        if topics.len() > MAX_NAMED {
            names = format!("{names} and {} more", topics.len() - MAX_NAMED);
        }
        context.note(&format!(
            "{names}: a server removes the records beyond {limits} as soon as it starts"
        ));
    }
    if let Some(topic) = topics_by_limits.values().flatten().next() {
        context.note(&format!(
            "to keep those of a topic, first lift its limits, as with \
             `proglog -d {} topics set {topic} --retain-age unlimited --retain-bytes unlimited`",
            quoted(context.root.as_os_str())
        ));
    }
}
