//! Names the groups of a restored topic that may skip records.

use std::collections::BTreeSet;

use crate::log::{Cursor, LogEntry, Offset};
use crate::text::words::named_up_to;

/// Names the groups that have yet to read some of the backup's records, for a restore that exceeds the retention. Each
/// log comes with the offset at which those records end.
pub(super) fn warn_of_retention<'a>(logs: impl Iterator<Item = (&'a LogEntry, Offset)>) {
    let behind = logs.flat_map(|(log, end)| log.cursors().filter(move |it| it.offset < end));
    if let Some(groups) = name_groups(behind) {
        tracing::warn!(
            "{groups}: retention may soon remove the records at the restored offsets. A consumer then skips to the \
             end, unless it has auto.offset.reset=earliest"
        );
    }
}

/// Names all groups that these cursors belong to. `None` if there is none.
pub(super) fn name_groups<'a>(cursors: impl Iterator<Item = &'a Cursor>) -> Option<String> {
    let groups = BTreeSet::from_iter(cursors.filter(|it| it.is_group).map(|it| it.name.as_str()));
    named_up_to("group", &Vec::from_iter(groups), usize::MAX)
}
