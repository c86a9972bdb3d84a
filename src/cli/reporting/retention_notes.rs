//! Notes about retention limits that a restore brings along, although its user hasn't named them.

use std::collections::{BTreeMap, BTreeSet};

use super::context::Context;
use super::log_rows::settings_flags;
use super::output::quoted;
use crate::log::CatalogReader;

/// How many topics a note names.
const MAX_NAMED: usize = 3;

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
