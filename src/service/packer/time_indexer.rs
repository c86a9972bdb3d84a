//! Keeps the time indexes of a server's logs complete. That is mostly cheap, but records whose times the writer
//! hasn't seen have to be read, so the work gets only a small share of each tick.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::log::{LogId, MIN_TIME_INDEXED_BYTES, Offset};
use crate::service::backend::{LogTable, ServedLog};

/// The time for all logs in one tick.
const BUDGET: Duration = Duration::from_millis(50);

/// The pause before a complete index takes up new records.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct TimeIndexer {
    visits: BTreeMap<LogId, Visit>,
}

/// The last visit of a log.
#[derive(Clone, Copy)]
struct Visit {
    at: Instant,
    /// The end of the log then, unless work was left.
    completed_to: Option<Offset>,
}

impl TimeIndexer {
    /// Visits the logs that are due, beginning with the one that has waited longest.
    pub(super) fn tick(&mut self, table: &dyn LogTable) {
        let Ok(catalog) = table.catalog() else { return };
        let previous = std::mem::take(&mut self.visits);
        let mut due = Vec::new();
        for entry in catalog.logs() {
            let last = previous.get(&entry.id).copied();
            self.visits.extend(last.map(|last| (entry.id, last)));
            if table.log(entry).is_ok_and(|log| is_due(&*log, last)) {
                due.push((last.map(|last| last.at), entry));
            }
        }
        due.sort_by_key(|(last_at, _)| *last_at);

        let started = Instant::now();
        for (_, entry) in due {
            let Some(budget) = BUDGET.checked_sub(started.elapsed()) else { break };
            let Ok(log) = table.log(entry) else { continue };
            let offsets = log.offsets();
            let mut is_complete = true;
            // Skip a log that can't be opened. Its clients get that error.
            let _ = log.with_files(&mut |files| {
                is_complete = files.index_times(offsets.clone(), budget);
                Ok(())
            });
            let completed_to = is_complete.then_some(offsets.end);
            self.visits.insert(entry.id, Visit { at: Instant::now(), completed_to });
        }
    }
}

fn is_due(log: &dyn ServedLog, last: Option<Visit>) -> bool {
    match last {
        Some(Visit { completed_to: None, .. }) => true,
        Some(Visit { completed_to: Some(end), at }) => {
            at.elapsed() >= PAUSE && end != log.offsets().end
        }
        None => {
            let sizes = log.segments().into_iter().map(|it| it.store_bytes + it.index_bytes);
            sizes.sum::<u64>() >= MIN_TIME_INDEXED_BYTES
        }
    }
}
