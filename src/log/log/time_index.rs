//! Completes a log's time index with the records whose times the writer hasn't seen: those of an earlier writer that
//! was killed or kept no index, and those in stored batches.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::log::catalog::EvictionWatch;
use crate::log::log::Log;
use crate::log::reading::own_times::derive_entry;
use crate::log::reading::time_index::{LastCandidates, MIN_TIME_INDEXED_BYTES};
use crate::log::types::Offset;

impl Log {
    /// Reads the records in `offsets` that the index lacks, for about as long as `budget` allows, and saves the index.
    /// `offsets` begins at the log start offset. Returns whether no work is left.
    pub(crate) fn index_times(&self, offsets: Range<Offset>, budget: Duration) -> bool {
        let started = Instant::now();
        let n_truncations = self.view.n_truncations();
        let mut unread = self.view.first_local()..self.view.append_offset().min(offsets.end);
        let known = self.writer().time_index();

        let mut derived = Vec::new();
        while let Some(hole) = known.first_hole(unread.clone())
            && started.elapsed() < budget
        {
            match derive_entry(&self.view, hole.clone()) {
                Ok(entry) if entry.end > hole.start => {
                    unread.start = entry.end;
                    derived.push(entry);
                }
                // A search has to read these records, and reports what is wrong with them.
                _ => unread.start = hole.end,
            }
        }

        let mut writer = self.writer();
        if writer.rejection().is_none() && self.view.n_truncations() == n_truncations {
            writer.save_time_index(&derived, offsets.start);
        }
        known.first_hole(unread).is_none()
    }

    /// Like [`Log::index_times`], for all records of a log that isn't small.
    pub(crate) fn index_all_times(&self, budget: Duration) {
        if self.view.size_bytes() < MIN_TIME_INDEXED_BYTES {
            return;
        }
        let first_local = self.view.first_local();
        let may_have_evicted = first_local > Offset(0)
            && !EvictionWatch::new(&self.dir, None).look().is_ok_and(|it| !it.has_records());
        let start = if may_have_evicted { Offset(0) } else { first_local };
        self.index_times(start..self.view.append_offset(), budget);
    }

    /// Drops the entries of the records before the log start offset.
    pub(crate) fn drop_times_before(&self, log_start: Offset) {
        if !self.view.time_index().is_empty() {
            self.writer().save_time_index(&[], log_start);
        }
    }

    /// The last readable offsets that may have records with an own time before `until_us`.
    pub(crate) fn last_candidates(&self, until_us: u64) -> LastCandidates {
        let end = self.committed.stable_offset();
        self.writer().time_index().last_candidates(end, until_us)
    }

    /// The first offset from `from` on that may have a record with an own time before `until_us`.
    pub(crate) fn first_candidate(&self, from: Offset, until_us: u64) -> Offset {
        match self.view.time_index().first_excluded(from, until_us) {
            Some(excluded) if excluded.start == from => excluded.end,
            _ => from,
        }
    }
}
