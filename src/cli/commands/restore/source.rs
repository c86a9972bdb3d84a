//! Opens a directory as the source of a restore: chooses among its copies of a topic, and tells of deleted records.

use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::removed::{groups_from, warn_of_jumps};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::rescue;
use crate::cli::target::Target;
use crate::error::StableCode;
use crate::log::copies::backup::notes::TopicCopy;
use crate::log::{CatalogReader, DeletedRecords, LogEntry, LogError, LogId, LogName, Offset};
use crate::text::time::display_time;
use crate::text::words::{counted, named, offset_range, quoted};

/// What a restore takes from a directory.
pub(crate) struct Choice<'a> {
    /// If this is empty, the restore takes all logs of the catalog.
    pub(crate) topics: &'a [LogName],
    /// The copies to take of those topics that have several.
    pub(crate) ids: &'a [LogId],
    pub(crate) includes_deleted: bool,
    pub(crate) accepts_loss: bool,
}

/// The deleted records of one log.
pub(crate) struct Deleted {
    log: LogEntry,
    records: DeletedRecords,
}

impl Deleted {
    /// Whether a restore of this log from `start` on leaves out any of these records.
    pub(crate) fn has_records_before(&self, log: &LogName, start: Offset) -> bool {
        self.log.name == *log && self.records.has_records() && self.records.offsets.start < start
    }

    pub(crate) fn to_json(&self) -> Value {
        let range =
            |it: &Range<Offset>| json!({"first_offset": it.start.0, "end_offset": it.end.0});
        let mut document = range(&self.records.offsets);
        document["log"] = self.log.name.as_str().into();
        document["never_copied"] = self.records.never_copied.iter().map(range).collect();
        document
    }
}

pub(crate) fn parse_id(text: &str) -> Result<LogId, String> {
    LogId::parse(text).ok_or_else(|| "an id has 16 hexadecimal digits".to_owned())
}

/// Returns a target that shows what was chosen to a reader of [`Source`](crate::backup::Source).
pub(crate) fn open(
    from: &Path,
    choice: &Choice<'_>,
    context: &Context,
) -> Result<(Target, Vec<Deleted>), Failure> {
    let reader = choose_copies(CatalogReader::open(from)?, choice)?;
    let deleted = find_deleted(&reader, choice)?;
    if choice.includes_deleted {
        reader.check_standalone()?;
        check_deleted(&deleted, choice.accepts_loss)?;
        let revived = deleted.iter().filter(|it| it.records.has_records());
        warn_of_jumps(revived.flat_map(|it| groups_from(&it.log, it.records.offsets.end)));
        let starts = deleted.iter().map(|it| (it.log.id, it.records.offsets.start)).collect();
        return Ok((Target::to_restore(from, reader, starts), deleted));
    }
    if let Some(logs) = logs_that(&deleted, DeletedRecords::has_records) {
        context.note(&format!(
            "{logs}: the backup also has records that a client has deleted. Only a restore with --include-deleted \
             brings them back"
        ));
    }
    Ok((Target::to_restore(from, reader, Default::default()), deleted))
}

/// Fails if a log is compacted, and has lost its oldest segments. The restore itself reports any other damage.
pub(crate) fn check_keys(source: &Target, log: &LogEntry) -> Result<(), Failure> {
    if log.settings.compact
        && let Ok(bounds) = source.bounds(log, Offset(0))
        && let Some(first) = bounds.first_lost
    {
        return Err(rescue::lost_keys(&log.name, &(first..bounds.offsets.start)));
    }
    Ok(())
}

fn choose_copies(mut reader: CatalogReader, choice: &Choice<'_>) -> Result<CatalogReader, Failure> {
    let copies = choice.topics.iter().map(|topic| reader.copies_of(topic));
    let copies = copies.collect::<Result<Vec<_>, _>>()?;
    let is_unknown = |id: &&LogId| copies.iter().flatten().all(|copy| copy.id != **id);
    if let Some(id) = choice.ids.iter().find(is_unknown) {
        let message = format!("no copy of the given topics has the id {id}");
        let failure = Failure::new(StableCode::NoSuchCopy, message);
        return Err(failure.hint("leave out --id; if a topic has several copies, they are listed"));
    }
    for (topic, copies) in choice.topics.iter().zip(&copies) {
        let folders = reader.folders_without_entries(topic, copies)?;
        if !folders.is_empty() || copies.iter().any(|copy| copy.is_set_aside) {
            let chosen = Vec::from_iter(copies.iter().filter(|it| choice.ids.contains(&it.id)));
            let [copy] = chosen[..] else {
                return Err(ask_for_id(&reader, topic, copies, &folders));
            };
            reader = reader.with_copy(copy)?;
        }
    }
    Ok(reader)
}

/// What tells a copy from the others.
#[derive(Clone, Copy, Default)]
struct CopyContent {
    n_offsets: u64,
    newest_us: Option<u64>,
}

fn content_of(reader: &CatalogReader, copy: &TopicCopy) -> Result<CopyContent, LogError> {
    let reader = reader.with_copy(copy)?;
    let mut content = CopyContent::default();
    for log in &copy.logs {
        let log = reader.read(log)?;
        content.n_offsets += log.gaps().n_records(log.first_readable()..log.append_offset());
        content.newest_us = content.newest_us.max(log.ends()?.last_timestamp_us);
    }
    Ok(content)
}

fn ask_for_id(
    reader: &CatalogReader,
    topic: &LogName,
    copies: &[TopicCopy],
    folders: &[PathBuf],
) -> Failure {
    let mut copies = Vec::from_iter(copies.iter().map(|it| (it, content_of(reader, it).ok())));
    copies.sort_by_key(|(copy, content)| (!copy.is_set_aside, content.map(|it| it.newest_us)));

    let mut lines = vec!["choose one of them:".to_owned()];
    let mut documents = Vec::new();
    for (copy, content) in copies {
        let newest = content.and_then(|it| it.newest_us).map(display_time);
        let mut facts = vec![counted(copy.logs.len() as u64, "partition")];
        facts.push(content.map_or("unreadable".to_owned(), |it| counted(it.n_offsets, "offset")));
        facts.extend(newest.as_ref().map(|time| format!("last record at {time}")));
        let state = if copy.is_set_aside { "set aside" } else { "current" };
        lines.push(format!("--id {}  # {state}: {}", copy.id, facts.join(", ")));
        documents.push(json!({
            "id": copy.id.to_string(),
            "set_aside": copy.is_set_aside,
            "partitions": copy.logs.len(),
            "offsets": content.map(|it| it.n_offsets),
            "last_time": newest,
        }));
    }
    lines.extend(folders.iter().map(|dir| {
        let dir = quoted(dir.as_os_str());
        format!("proglog -d {dir} read  # set aside without its settings, so it can only be read")
    }));

    let message = format!(
        "the backup has set aside a copy of {topic}, so --id has to name one of its copies"
    );
    Failure::new(StableCode::AmbiguousCopy, message)
        .hint(lines.join("\n  "))
        .field("topic", topic.as_str())
        .field("copies", documents)
}

fn find_deleted(reader: &CatalogReader, choice: &Choice<'_>) -> Result<Vec<Deleted>, LogError> {
    let mut deleted = Vec::new();
    for log in reader.load()?.logs() {
        let is_chosen = choice.topics.is_empty() || choice.topics.contains(&log.name.topic_name());
        // A killed backup may have noted a deletion only in the log's folder, so every log is opened. The restore
        // itself reports one that can't be opened.
        if is_chosen && let Ok(opened) = reader.read(log) {
            let records = opened.deleted_records(log);
            deleted.extend(records.map(|records| Deleted { log: log.clone(), records }));
        }
    }
    Ok(deleted)
}

fn logs_that(deleted: &[Deleted], holds: fn(&DeletedRecords) -> bool) -> Option<String> {
    let logs = deleted.iter().filter(|it| holds(&it.records));
    named("log", &Vec::from_iter(logs.map(|it| it.log.name.as_str())))
}

/// Warns of all that the deleted records lack, and fails if that could bring back what should stay hidden.
fn check_deleted(deleted: &[Deleted], accepts_loss: bool) -> Result<(), Failure> {
    if !deleted.iter().any(|it| it.records.has_records()) {
        tracing::warn!("the backup hides no deleted records, so --include-deleted adds none");
    }
    for Deleted { log, records } in deleted.iter().filter(|it| !it.records.never_copied.is_empty())
    {
        let offsets = Vec::from_iter(records.never_copied.iter().map(offset_range)).join(", ");
        tracing::warn!("the backup never copied {offsets} of {}, which stay empty", log.name);
    }
    let of_keys = logs_that(deleted, |it| it.may_revive_keys).map(|logs| {
        format!("{logs}: the backup may lack delete markers, so deleted keys could return")
    });
    let of_aborts = logs_that(deleted, |it| it.may_lack_aborts).map(|logs| {
        format!("{logs}: the backup may have missed an abort, so aborted records could return")
    });
    let code = if of_keys.is_some() { StableCode::DeletedKeys } else { StableCode::MissedAborts };
    let risks = Vec::from_iter(of_keys.into_iter().chain(of_aborts));
    if !risks.is_empty() && !accepts_loss {
        let failure = Failure::new(code, risks.join("; "));
        return Err(failure.hint("add --accept-loss to restore the deleted records, and to accept that those keys or records may return with them"));
    }
    for risk in risks {
        tracing::warn!("{risk}");
    }
    Ok(())
}
