//! A log that takes the place of a live one, and the cursors that it gets.
//!
//! Invariant: a reader may repeat records, but skips none that it had yet to read, be it in the backup or in the live
//! topic. A group that can't have missed anything keeps its live offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::cursor::Cursor;
use super::entry::LogEntry;
use crate::log::types::{LogName, Offset};

/// A restored log that has records of a live topic, too.
#[derive(Clone, Debug)]
pub(crate) struct Successor {
    /// The log with the backup's cursors.
    pub(crate) entry: LogEntry,
    pub(crate) offsets: Range<Offset>,
    /// The offset from which the log has the live topic's records.
    pub(crate) first_live: Offset,
    /// Whether those records have kept their partitions and offsets.
    pub(crate) keeps_offsets: bool,
    /// If the records keep their offsets: the live log has had all of them from here on. `None` if that isn't known.
    pub(crate) holes_end: Option<Offset>,
}

type Cursors = BTreeMap<String, Cursor>;

impl Successor {
    /// The entries of one topic's `successors`, with the cursors of both the backup and the `live` logs. `consumers`
    /// names the groups whose members consume the topic.
    pub(crate) fn merge_cursors(
        successors: &[Successor],
        live: &[&LogEntry],
        consumers: &[&str],
    ) -> Vec<LogEntry> {
        let live_by_name = BTreeMap::from_iter(live.iter().map(|log| (&log.name, *log)));
        let mut of_any_partition = Cursors::new();
        for cursor in live.iter().flat_map(|log| log.cursors()) {
            merge(&mut of_any_partition, cursor.clone());
        }
        let backed_up = successors.iter().flat_map(|log| log.entry.cursors());
        let older_groups =
            BTreeSet::from_iter(backed_up.filter(|it| it.is_group).map(|it| it.name.as_str()));
        let has_missed_nothing =
            |group: &&str| successors.iter().all(|log| log.was_whole_for(group));
        let staying = BTreeSet::from_iter(older_groups.iter().copied().filter(has_missed_nothing));

        let merged = |log: &Successor| {
            let mut cursors = log.live_cursors(&live_by_name, &of_any_partition);
            let of_groups =
                cursors.values().filter(|it| !it.is_foreign && staying.contains(it.name.as_str()));
            let kept = Vec::from_iter(of_groups.cloned());
            log.add_consumers(&mut cursors, consumers);
            log.add_backup(&mut cursors, &older_groups);
            for live in kept {
                let hold = cursors.get(&live.name).is_some_and(|merged| merged.hold);
                cursors.insert(live.name.clone(), Cursor { hold, is_group: true, ..live });
            }
            // A consumer below the start would jump to the end, and one beyond the end would skip new records.
            log.entry.with_cursors(cursors.into_values().map(|cursor| Cursor {
                offset: cursor.offset.max(log.offsets.start).min(log.offsets.end),
                ..cursor
            }))
        };
        successors.iter().map(merged).collect()
    }

    /// Whether the live log has had every record from a group's offset in the backup on. Otherwise the group may have
    /// jumped, even if no restored record lies ahead of that offset.
    fn was_whole_for(&self, group: &str) -> bool {
        let offset = self.entry.cursor(group).map_or(Offset(0), |cursor| cursor.offset);
        self.keeps_offsets && self.holes_end.is_some_and(|end| end <= offset)
    }

    /// The live topic's cursors, in this log's offsets.
    fn live_cursors(
        &self,
        live: &BTreeMap<&LogName, &LogEntry>,
        of_any_partition: &Cursors,
    ) -> Cursors {
        if self.keeps_offsets {
            let own = live.get(&self.entry.name).into_iter().flat_map(|log| log.cursors());
            return own.map(|cursor| (cursor.name.clone(), cursor.clone())).collect();
        }
        // Any live record may have moved into this partition, so each reader gets all of them again.
        let mut cursors = of_any_partition.clone();
        cursors.values_mut().for_each(|cursor| cursor.offset = self.first_live);
        cursors
    }

    /// Gives an offset to each consuming group that has none. It could otherwise join again at the end.
    fn add_consumers(&self, cursors: &mut Cursors, consumers: &[&str]) {
        for group in consumers {
            if cursors.get(*group).is_none_or(|cursor| cursor.is_foreign) {
                let name = (*group).to_owned();
                let offset = self.first_live;
                merge(cursors, Cursor { name, offset, is_group: true, ..Cursor::default() });
            }
        }
    }

    /// Adds the backup's cursors. A group that the backup knows only in other partitions has read nothing of this one.
    fn add_backup(&self, cursors: &mut Cursors, older_groups: &BTreeSet<&str>) {
        let has_restored_records = self.offsets.start < self.first_live;
        for cursor in cursors.values_mut() {
            if has_restored_records
                && older_groups.contains(cursor.name.as_str())
                && self.entry.cursor(&cursor.name).is_none()
            {
                cursor.offset = self.offsets.start;
            }
        }
        self.entry.cursors().for_each(|cursor| merge(cursors, cursor.clone()));
    }
}

/// Adds a cursor. Of two with the same name, the lower offset wins with its note, and a hold of either stays. But a
/// foreign cursor doesn't move the group of its name, since it was set by somebody who may not use that group.
fn merge(cursors: &mut Cursors, new: Cursor) {
    let Some(old) = cursors.get_mut(&new.name) else {
        cursors.insert(new.name.clone(), new);
        return;
    };
    let outranks =
        |own: &Cursor, other: &Cursor| own.is_group && !own.is_foreign && other.is_foreign;
    let wins = outranks(&new, old) || (new.offset < old.offset && !outranks(old, &new));

    old.hold |= new.hold;
    old.is_group |= new.is_group;
    old.is_foreign &= new.is_foreign;
    if wins {
        old.offset = new.offset;
        old.note = new.note;
    }
}
