//! Counts the misses of readers in a cache that has room for 16 batches. Each offset has a slice of its own.

use super::*;

const BATCH_OFFSETS: u64 = 64;
const N_FITTING: usize = 16;

struct Readers {
    table: Table,
    now: Instant,
}

fn slice(offset: u64) -> Arc<Slice> {
    Arc::new(Slice::whole(Offset(offset)..Offset(offset + 1), vec![0; 100]))
}

impl Readers {
    fn new() -> Readers {
        let max_bytes = N_FITTING * BATCH_OFFSETS as usize * memory_bytes(&slice(0));
        Readers { table: Table::new(max_bytes), now: Instant::now() }
    }

    fn read(&mut self, log: usize, offset: u64) {
        self.now += Duration::from_micros(100);
        let log = OsString::from(log.to_string());
        let first = offset - offset % BATCH_OFFSETS;
        let end = first + BATCH_OFFSETS;
        let key = ExpansionKey { offsets: Offset(first)..Offset(end), n_bytes: 1, checksum: 1 };
        if let Some(slices) = self.table.get(&log, &key, Offset(offset), self.now) {
            return assert_eq!(slices[0].offsets.start, Offset(offset));
        }
        let slices = Vec::from_iter((first..end).map(slice));
        self.table.insert(&log, &key, Offset(offset), &slices, self.now);
        let held_bytes: usize =
            self.table.logs.values().flatten().map(CachedExpansion::memory_bytes).sum();
        assert_eq!(held_bytes, self.table.n_bytes);
        assert!(held_bytes <= self.table.max_bytes);
    }

    /// Reads each offset in all logs before the next offset, and returns the number of misses.
    fn take_turns(&mut self, logs: Range<usize>, offsets: impl Iterator<Item = u64>) -> usize {
        let before = self.table.n_misses;
        offsets.for_each(|offset| logs.clone().for_each(|log| self.read(log, offset)));
        self.table.n_misses - before
    }
}

#[test]
fn batches_that_fit_are_decompressed_once_however_many_came_before() {
    assert_eq!(Readers::new().take_turns(0..12, 0..40 * BATCH_OFFSETS), 12 * 40);
    assert_eq!(Readers::new().take_turns(0..12, (0..BATCH_OFFSETS).rev()), 12);
}

#[test]
fn misses_grow_in_proportion_to_the_batches_that_are_read_at_a_time() {
    for factor in [1, 3, 8] {
        let n_logs = factor * N_FITTING;
        let n_misses = Readers::new().take_turns(0..n_logs, 0..2 * BATCH_OFFSETS);
        let per_batch = n_misses.div_ceil(2 * n_logs);
        assert!(per_batch <= 2 * factor, "{per_batch} misses for each batch of {n_logs} logs");
    }
}

#[test]
fn two_readers_in_the_same_batches_keep_their_own_slices() {
    let offsets = (0..BATCH_OFFSETS).flat_map(|offset| [offset, offset + BATCH_OFFSETS / 2]);
    let n_logs = 2 * N_FITTING;
    let per_reader = Readers::new().take_turns(0..n_logs, offsets) / (2 * n_logs);
    assert!(per_reader <= 8, "{per_reader} misses for each batch");
}

#[test]
fn readers_that_have_left_give_their_room_to_others() {
    let mut readers = Readers::new();
    readers.take_turns(100..400, 0..1);
    readers.now += Duration::from_secs(60);
    assert_eq!(readers.take_turns(0..12, 0..BATCH_OFFSETS), 12);
}

#[test]
fn a_long_scan_leaves_the_batches_of_other_logs() {
    let mut readers = Readers::new();
    readers.take_turns(0..4, 0..1);
    readers.take_turns(4..5, (0..100).map(|batch| batch * BATCH_OFFSETS));
    assert_eq!(readers.take_turns(0..4, 1..BATCH_OFFSETS), 0);
}
