//! Notes about retention limits that a command's user hasn't named: those that a restore brings along, and a server's.

use std::collections::{BTreeMap, BTreeSet};

use super::context::Context;
use super::output::quoted;
use crate::log::{BatchCodec, Catalog, CatalogReader, LogEntry, StoredFeature};
use crate::text::applied_settings::settings_flags;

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
        let names = first_names(topics);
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

/// Names the topics among `logs` whose batches of lz4 and snappy a command leaves whole. The command can't know whether
/// their server has a size limit, under which they would displace records.
pub(crate) fn note_fast_codecs<'a>(
    catalog: &Catalog,
    logs: impl Iterator<Item = &'a LogEntry>,
    has_compress_flag: bool,
    context: &Context,
) {
    let stays_whole = |log: &&LogEntry| {
        !log.settings.compact
            && catalog.codec(&log.name).is_some_and(BatchCodec::is_fast)
            && catalog.keeps_fast_codecs(log, has_compress_flag, None)
    };
    let topics = BTreeSet::from_iter(logs.filter(stays_whole).map(|log| log.name.topic()));
    if catalog.uses(StoredFeature::CompressedBatches) && !topics.is_empty() {
        context.note(&format!(
            "{}: batches of lz4 and snappy stay whole. A server with --retain-bytes needs this command's \
             --compress, or it keeps fewer records. That flag doesn't rewrite finished packs, so repeat a copy \
             in an empty directory",
            first_names(&topics)
        ));
    }
}

fn first_names(topics: &BTreeSet<&str>) -> String {
    let names = Vec::from_iter(topics.iter().copied().take(MAX_NAMED)).join(", ");
    if topics.len() > MAX_NAMED {
        format!("{names} and {} more", topics.len() - MAX_NAMED)
    } else {
        names
    }
}
