//! Size limits: chosen cases here, and a real partition under random steps in `promise`.

mod partition;
mod promise;

use std::fs;
use std::os::unix::fs::FileExt;

use self::partition::Partition;
use crate::log::{
    Baseline, LogError, LogSettings, Offset, PackOptions, SegmentSize, counted_for_hold,
    held_before,
};
use crate::retention::legacy::{Legacy, follow_limit};
use crate::retention::size::SizeRule;

/// Segments with one offset each. The first `n_compressed` have a tenth of the size of their frames.
fn sizes(sizes: &[u64], n_compressed: u64) -> Vec<SegmentSize> {
    Vec::from_iter((0..).zip(sizes).map(|(number, &n_bytes)| SegmentSize {
        offsets: Offset(number)..Offset(number + 1),
        count: n_bytes,
        is_compacted: false,
        frame_bytes: if number < n_compressed { 10 * n_bytes } else { n_bytes },
        is_compressed: number < n_compressed,
    }))
}

#[test]
fn a_segment_goes_only_above_the_limit_and_if_the_rest_reaches_the_floor() {
    let keep_from = |limit, of: &[u64]| SizeRule::at_most(limit).keep_from(&sizes(of, 0)).0;
    assert_eq!(keep_from(80, &[10, 70]), 0);
    assert_eq!(keep_from(80, &[11, 70]), 1);
    assert_eq!(keep_from(80, &[5000, 69]), 0);
    assert_eq!(keep_from(80, &[5, 5, 5, 70]), 1);
    assert_eq!(keep_from(0, &[100, 100, 0]), 1);
}

#[test]
fn records_that_the_minimum_lag_keeps_from_compaction_count_once_they_are_compressed() {
    let mut rule = SizeRule::at_most(80);
    rule.pending.compresses_before = Offset(u64::MAX);
    rule.pending.compacts_before = Offset(2);
    assert_eq!(rule.keep_from(&sizes(&[500, 500, 50, 50], 3)), Offset(0));
    assert_eq!(rule.keep_from(&sizes(&[500, 500, 50, 50], 4)), Offset(2));
}

/// The rule of a limit of 80, for a log whose first four segments took `n_bytes` on the leader at the upgrade.
fn upgraded(n_bytes: u64, legacy_limit: Option<u64>, segment_bytes: u64) -> SizeRule {
    let baseline = Baseline { offsets: Offset(0)..Offset(4), n_bytes, legacy_limit };
    let mut rule = SizeRule::at_most(80);
    rule.legacy = Some(Legacy { baseline, segment_bytes });
    rule
}

#[test]
fn an_inflated_copy_loses_records_only_as_new_ones_arrive() {
    for rule in [upgraded(400, Some(80), 1), upgraded(70, None, 1)] {
        assert_eq!(rule.keep_from(&sizes(&[100; 4], 4)), Offset(0));
        let appended = sizes(&[100, 100, 100, 100, 20], 5);
        assert_eq!(rule.keep_from(&appended), Offset(1));
        assert_eq!(rule.keep_from(&appended[1..]), Offset(0), "a removal causes another");
    }
}

#[test]
fn records_count_no_more_on_a_node_that_has_packed_them_without_a_count() {
    let settings = LogSettings { compress: Some(true), ..LogSettings::default() };
    let [leader, slow] = [(); 2].map(|()| Partition::create(settings, false));
    // A batch is stored as it came only if its records don't compress to almost nothing.
    let noise = |number: u32| 3_u128.wrapping_pow(1000 + number).to_le_bytes().to_vec();
    let keys = Vec::from_iter((0..100).map(noise));
    for node in [&leader, &slow] {
        node.append_batch(&keys, b"tiny");
        node.log.seal().unwrap();
    }
    let n_bytes = Baseline::bytes_of(&leader.log.segments());
    let baseline = Baseline { offsets: Offset(0)..Offset(100), n_bytes, legacy_limit: None };
    leader.pack(false);
    let mut of_older_version = PackOptions { compress: true, ..PackOptions::default() };
    of_older_version.layout.omits_count = true;
    slow.log.pack(&of_older_version).unwrap();
    let [counted, inflated] = [leader, slow].map(|node| node.log.segment_sizes()[0].count);
    assert!(inflated > counted, "the pack is larger than its stored batch");
    assert_eq!(baseline.lower(&baseline.offsets, inflated, 0), counted);
}

#[test]
fn a_legacy_limit_keeps_one_configured_segment_until_it_is_lowered() {
    let segments = sizes(&[100; 8], 8);
    let legacy = upgraded(400, Some(80), 5500);
    assert_eq!(legacy.keep_from(&segments), Offset(2));
    assert!(legacy.is_held_up_by_segment_size(&segments));
    assert_eq!(upgraded(400, None, 5500).keep_from(&segments[..4]), Offset(3));
    let own = |limit| LogSettings { retain_bytes: Some(limit), ..LogSettings::default() };
    let followed = [80, 90, 79, u64::MAX].map(|limit| follow_limit(80, &own(limit), None));
    assert_eq!(followed, [Some(80), Some(90), None, None]);
    let followed =
        [Some(90), None, Some(79)].map(|it| follow_limit(80, &LogSettings::default(), it));
    assert_eq!(followed, [Some(80), Some(80), None]);
}

/// A partition with three sealed segments, each with a batch that takes 20 kB, and five times that in a copy.
fn three_batches() -> Partition {
    let settings = LogSettings { compress: Some(true), ..LogSettings::default() };
    let partition = Partition::create(settings, false);
    let mut value = vec![0; 20_000];
    fastrand::Rng::with_seed(1).fill(&mut value);
    for _ in 0..3 {
        partition.append_batch(&vec![Vec::new(); 10], &value);
        partition.log.seal().unwrap();
    }
    partition
}

#[test]
fn a_hold_keeps_as_much_of_a_copy_as_of_its_source() {
    let copy = three_batches().copy();
    assert!(copy.log.size_bytes() > 200_000);
    let segments = counted_for_hold(copy.log.segments(), 50_000, || Ok(copy.log.segment_sizes()));
    assert_eq!(held_before(&segments.unwrap(), Offset(30), Some(Offset(0)), 50_000), Offset(10));
}

#[test]
fn compression_goes_on_after_a_damaged_segment_and_reports_it() {
    let partition = three_batches();
    let store = fs::OpenOptions::new().write(true).open(partition.log.path().join("0.store"));
    store.unwrap().write_all_at(b"damage", 5_000).unwrap();
    let packed = partition.log.pack(&PackOptions { compress: true, ..PackOptions::default() });
    assert!(matches!(packed, Err(LogError::Corrupt(_))), "{packed:?}");
    assert_eq!(partition.log.pack_status().n_packs, 2);
}
