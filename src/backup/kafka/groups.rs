//! Copies the committed offsets of Kafka's groups, as group cursors of the partitions' logs.
//!
//! Invariants
//! - No cursor points beyond the end of its copy. An offset before the start or in a gap is kept as it is.
//! - A cursor is removed only if Kafka is known not to have that offset.
//! - An offset that hasn't changed leaves its cursor unchanged, so that an idle pass doesn't write the catalog.

use std::collections::{BTreeMap, BTreeSet};

use super::notes::Notes;
use crate::backup::error::BackupError;
use crate::backup::error::kafka::KafkaCopyError;
use crate::client::kafka::{CommittedOffset, Groups, KafkaError};
use crate::log::{Catalog, Cursor, CursorUpdate, GroupChange, LogEntry, LogName, Offset};
use crate::text::time::now_us;
use crate::text::words::named;

/// The age at which a cursor gets a new time although it hasn't moved. A server with `--group-retention` counts a
/// group's idle time from there, and must not expire at its first start a group that Kafka still had.
const RENEW_AFTER_US: u64 = 3_600_000_000;

struct ReportedOffsets<'a> {
    /// The groups and their offsets, by topic and partition.
    by_partition: BTreeMap<(&'a str, u32), Vec<(&'a str, &'a CommittedOffset)>>,
    /// Whether each group that Kafka has reported could be read.
    is_readable: BTreeMap<&'a str, bool>,
    is_list_complete: bool,
    now_us: u64,
}

/// The groups that have offsets in the selected topics of the copy.
pub(super) fn copied_names(
    catalog: &Catalog,
    selects: impl Fn(&LogName) -> bool,
) -> BTreeSet<String> {
    let cursors = catalog.logs().filter(|log| selects(&log.name)).flat_map(|log| log.cursors());
    cursors.filter(|cursor| cursor.is_group).map(|cursor| cursor.name.clone()).collect()
}

/// Gives logs the offsets that Kafka's groups have in them. Each log comes with the durable end of its copy.
pub(super) fn with_offsets(
    logs: Vec<(LogEntry, Offset)>,
    groups: &Groups,
    catalog: &Catalog,
    notes: &mut Notes,
) -> Result<Vec<LogEntry>, BackupError> {
    let offsets = ReportedOffsets::of(groups, now_us());
    let logs = Vec::from_iter(logs.into_iter().map(|(log, end)| offsets.apply(&log, end, notes)));
    catalog.check_room_for(&logs).map_err(KafkaCopyError::TooManyOffsets)?;
    Ok(logs)
}

/// Names each group whose members can't go on with the copy as they are. A share group doesn't show its topics, so
/// this is done whichever topics are selected.
pub(super) fn note_protocols(groups: &Groups, notes: &mut Notes) {
    for group in &groups.groups {
        let text = match &*group.group_type {
            "" | "classic" | "consumer" => continue,
            "share" => "proglog has no share groups, so the position isn't copied. \
                        Let the consumers finish in Kafka, and change them to use a consumer group"
                .to_owned(),
            "streams" => "proglog doesn't have group.protocol=streams. \
                          Set group.protocol=classic, which goes on at the copied offsets"
                .to_owned(),
            other => format!(
                "proglog has no groups of the type {other}, so only committed offsets are copied. \
                 Change the members to use a consumer group"
            ),
        };
        notes.of_each_group(&group.name, &text);
    }
}

/// The failure to report if some groups couldn't be read. Their cursors stay as they are.
pub(super) fn failure(groups: &Groups) -> Option<BackupError> {
    let failed =
        groups.groups.iter().filter_map(|group| Some((&group.name, group.error.as_ref()?)));
    let (names, errors): (Vec<_>, Vec<_>) = failed.unzip();
    let error = errors.first()?;
    Some(unreadable(&named("group", &names)?, error))
}

/// The failure to report if no cursor can have the name or the metadata of a group's offset in a selected topic.
pub(super) fn unstorable(
    groups: &Groups,
    selects: impl Fn(&LogName) -> bool,
) -> Option<BackupError> {
    let is_lacking = |group: &str, committed: &CommittedOffset| {
        let cursor = cursor_for(group, committed, Offset(u64::MAX), &mut Notes::default());
        cursor.is_none_or(|cursor| cursor.note != committed.metadata)
            && LogName::new(&committed.partition.topic).is_ok_and(|topic| selects(&topic))
    };
    let lacking = groups
        .groups
        .iter()
        .filter(|group| group.offsets.iter().any(|it| is_lacking(&group.name, it)));
    let groups = named("group", &Vec::from_iter(lacking.map(|group| &group.name)))?;
    Some(KafkaCopyError::UnstorableGroups { groups }.into())
}

/// The failure for `groups`, which says in words whose offsets couldn't be read.
pub(super) fn unreadable(groups: &str, error: &KafkaError) -> BackupError {
    KafkaCopyError::UnreadableGroups { groups: groups.to_owned(), cause: error.clone() }.into()
}

impl<'a> ReportedOffsets<'a> {
    fn of(groups: &'a Groups, now_us: u64) -> ReportedOffsets<'a> {
        let mut by_partition = BTreeMap::<_, Vec<_>>::new();
        for group in groups.groups.iter().filter(|group| group.error.is_none()) {
            for offset in &group.offsets {
                let partition = (&*offset.partition.topic, offset.partition.partition);
                by_partition.entry(partition).or_default().push((&*group.name, offset));
            }
        }
        let is_readable = groups.groups.iter().map(|group| (&*group.name, group.error.is_none()));
        let is_readable = BTreeMap::from_iter(is_readable);
        let is_list_complete = groups.maybe_hidden.is_none();
        ReportedOffsets { by_partition, is_readable, is_list_complete, now_us }
    }

    /// Whether Kafka has reported all offsets of this group, which may be none.
    fn knows(&self, group: &str) -> bool {
        self.is_readable.get(group).copied().unwrap_or(self.is_list_complete)
    }

    fn apply(&self, log: &LogEntry, end: Offset, notes: &mut Notes) -> LogEntry {
        let partition = (log.name.topic(), log.name.partition_number());
        let committed = self.by_partition.get(&partition).map_or(&[][..], Vec::as_slice);
        let names = BTreeSet::from_iter(committed.iter().map(|(group, _)| *group));
        let mut cursors = Vec::new();
        for cursor in log.cursors().filter(|cursor| !names.contains(&*cursor.name)) {
            if cursor.is_group && self.knows(&cursor.name) {
                let text = "offsets that Kafka has deleted or expired are removed";
                notes.of_group(&cursor.name, text);
            } else {
                cursors.push(cursor.clone());
            }
        }
        for (group, committed) in committed {
            let cursor = cursor_for(group, committed, end, notes);
            cursors.extend(cursor.map(|cursor| self.dated(cursor, log.cursor(group))));
        }
        log.with_cursors(cursors)
    }

    /// Gives a new cursor the old one's hold. It also keeps the old time, unless it has changed or that time is too old.
    fn dated(&self, mut new: Cursor, old: Option<&Cursor>) -> Cursor {
        new.hold = old.is_some_and(|old| old.hold);
        new.updated_us = old.map_or(0, |old| old.updated_us);
        if old != Some(&new) || self.now_us.saturating_sub(new.updated_us) > RENEW_AFTER_US {
            new.updated_us = self.now_us;
        }
        new
    }
}

/// The cursor for a committed offset, without a time. `None` if no cursor can have the group's name.
fn cursor_for(
    group: &str,
    committed: &CommittedOffset,
    end: Offset,
    notes: &mut Notes,
) -> Option<Cursor> {
    if GroupChange::check_name(group).is_err() {
        let text = "the offsets aren't copied, because a group's name needs 1 to 255 bytes without \
                    control characters, and can't be a reserved one";
        notes.of_each_group(group, text);
        return None;
    }
    let offset = Offset(committed.offset).min(end);
    if offset.0 < committed.offset {
        let text = "an offset beyond the committed records is lowered to the end of the copy";
        notes.of_group(group, text);
    }
    let mut update = CursorUpdate::new(group, offset);
    update.note = Some(committed.metadata.clone());
    if update.validate().is_err() {
        notes.of_group(group, "an offset is copied without its metadata, which exceeds 4096 bytes");
        update.note = None;
    }
    let note = update.note.unwrap_or_default();
    Some(Cursor { name: update.name, offset, note, is_group: true, ..Cursor::default() })
}

#[cfg(test)]
mod tests;
