//! A producer table in memory, and how far its file is behind.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::batch::{BatchFinder, ProducerBatch};
use super::scan::{self, Older};
use super::table::ProducerTable;
use crate::log::log::Log;
use crate::log::types::{LogError, Offset};
use crate::log::writing::received::{Received, ReceivedBatch};

/// A table is idle once it hasn't been used for this long.
pub(crate) const IDLE_TIME: Duration = Duration::from_secs(60);

/// The table of a log, as its writer keeps it.
#[derive(Debug)]
pub(crate) struct LoadedTable {
    pub(crate) table: ProducerTable,
    /// The offset up to which all batches were noted.
    pub(super) end: Offset,
    /// Where the saved table ends, if there is one.
    pub(super) saved_end: Option<Offset>,
    /// The bytes of the frames that the saved table doesn't cover, about.
    pub(super) unsaved_bytes: u64,
    /// The value of `unsaved_bytes` at which a standalone server saves the table.
    pub(super) due_bytes: u64,
    pub(super) last_use: Instant,
    charge: Charge,
    /// Set when the log is closed, until the table's next use.
    pub(super) closed: Option<Closed>,
    dedup_bytes: u64,
}

/// The state of a table whose log is closed.
#[derive(Debug)]
pub(super) struct Closed {
    /// The tag of the log's last record, so that saving the table needn't open the log.
    pub(super) tag: Option<u64>,
    pub(super) _charge: Charge,
}

/// A table's share of the memory budget.
#[derive(Debug)]
pub(crate) struct Charge {
    total_bytes: Arc<AtomicU64>,
    own_bytes: u64,
}

impl Charge {
    pub(super) fn new(total_bytes: &Arc<AtomicU64>, own_bytes: u64) -> Charge {
        total_bytes.fetch_add(own_bytes, Ordering::Relaxed);
        Charge { total_bytes: Arc::clone(total_bytes), own_bytes }
    }

    /// Makes the share as large as the table is.
    pub(crate) fn update(&mut self, table: &ProducerTable) {
        let n_bytes = table.memory_bytes();
        if n_bytes != self.own_bytes {
            // The addition wraps around if the table has shrunk.
            self.total_bytes.fetch_add(n_bytes.wrapping_sub(self.own_bytes), Ordering::Relaxed);
            self.own_bytes = n_bytes;
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.total_bytes.fetch_sub(self.own_bytes, Ordering::Relaxed);
    }
}

impl LoadedTable {
    /// The table for the end of a log. It scans nothing, so it is complete only if the saved table ends there.
    pub(super) fn load(log: &Log, dedup_bytes: u64, charge: Charge) -> LoadedTable {
        let end = log.append_offset();
        let mut loaded = LoadedTable {
            table: ProducerTable::new(end),
            end,
            saved_end: None,
            unsaved_bytes: 0,
            due_bytes: 0,
            last_use: Instant::now(),
            charge,
            closed: None,
            dedup_bytes,
        };
        // A rebuild reads the file again, and reports a failure to the producer that needs it.
        if let Ok(Some((saved, unsaved_bytes))) = scan::read_saved(log, end) {
            loaded.saved_end = Some(saved.end);
            loaded.unsaved_bytes = unsaved_bytes;
            loaded.due_bytes = dedup_bytes;
            if saved.end == end {
                loaded.table = saved.to_table();
            }
        }
        loaded
    }

    /// Completes the table, unless it is complete.
    pub(crate) fn rebuild(&mut self, log: &Log) -> Result<(), LogError> {
        if !self.table.is_complete() {
            let start = self.table.start();
            self.add_older(scan::read_older(log, start, self.dedup_bytes)?, start);
        }
        Ok(())
    }

    pub(super) fn add_older(&mut self, older: Older, end: Offset) {
        self.table.rebuild(older.table, end);
        self.saved_end = self.saved_end.filter(|_| older.has_file);
        // No frame is scanned twice.
        self.due_bytes = 0;
    }

    /// Notes that the table has the batches up to `end`, which add about `n_bytes` of frames. If the log ends elsewhere,
    /// the table is never used or saved again.
    pub(crate) fn advance(&mut self, end: Offset, n_bytes: u64) {
        self.end = end;
        self.unsaved_bytes += n_bytes;
    }

    /// Notes frames that were appended to the log.
    pub(in crate::log) fn note_received(&mut self, log: &Log, received: &ReceivedBatch<'_>) {
        if received.has_producers {
            let mut finder = BatchFinder::default();
            let batches = received.frames().filter_map(|frame| match frame {
                Received::Record(record) => finder.push(&record),
                Received::Batch(stored) => ProducerBatch::of_stored(&stored.batch),
            });
            batches.for_each(|batch| self.table.note_stored(batch));
        }
        self.advance(log.append_offset(), received.size.content_bytes);
    }

    /// Tells the budget how much memory the table takes.
    pub(super) fn update_charge(&mut self) {
        self.charge.update(&self.table);
    }

    /// Whether the table takes memory, and hasn't been used lately.
    pub(super) fn is_idle(&self, now: Instant) -> bool {
        !self.table.is_empty() && now.duration_since(self.last_use) >= IDLE_TIME
    }

    /// Whether the file has all that the table knows.
    pub(super) fn is_saved(&self) -> bool {
        self.saved_end == Some(self.end)
    }

    /// Whether the log is closed, and at most `max_unsaved_bytes` of frames follow its saved table.
    pub(super) fn is_closed_within(&self, max_unsaved_bytes: u64) -> bool {
        self.closed.is_some() && self.saved_end.is_some() && self.unsaved_bytes <= max_unsaved_bytes
    }

    /// Whether the log has ever had a producer, as far as this table knows.
    pub(super) fn has_producers(&self) -> bool {
        self.saved_end.is_some() || !self.table.is_empty()
    }

    /// Whether the log has records that the saved table doesn't cover.
    pub(super) fn is_changed(&self) -> bool {
        self.saved_end.unwrap_or_default() < self.end
    }
}
