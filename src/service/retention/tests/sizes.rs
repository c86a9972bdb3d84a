//! Size limits: chosen cases, and a real topic under random limits, segment sizes, codecs and restarts.

use std::path::Path;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::log::{
    Append, Log, LogConfig, LogName, LogSet, LogSettings, NewRecord, Offset, PackOptions,
    SegmentInfo, SegmentSize, SyncPolicy, TopicAction, TopicChange,
};
use crate::service::Retention;
use crate::service::retention::enforcer::{KeepFrom, RetentionEnforcer};
use crate::service::retention::size::SizeRule;

const MIB: u64 = 1 << 20;

/// Segments with one offset each. The first `n_compressed` have a tenth of the size of their frames.
fn sizes(sizes: &[u64], n_compressed: u64) -> Vec<SegmentSize> {
    Vec::from_iter((0..).zip(sizes).map(|(number, &n_bytes)| SegmentSize {
        offsets: Offset(number)..Offset(number + 1),
        n_bytes,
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
fn one_segment_of_records_that_wait_for_compression_does_not_count() {
    let rule = SizeRule::at_most(80).packed(100, true);
    assert_eq!(rule.keep_from(&sizes(&[35, 35, 35, 50, 50], 3)), Offset(1));
    assert_eq!(rule.keep_from(&sizes(&[35, 35, 35, 50, 50, 35], 3)), Offset(2));
}

#[test]
fn a_packed_log_keeps_the_frames_of_one_configured_segment() {
    let rule = SizeRule::at_most(1).packed(200, true);
    let segments = sizes(&[10, 10, 10, 0], 3);
    assert_eq!(rule.keep_from(&segments), Offset(1));
    assert!(rule.is_held_up_by_segment_size(&segments));
}

/// Who has set the limit.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Origin {
    Kafka,
    Topic,
    Server,
}

#[derive(Clone, Debug)]
struct Case {
    limit: u64,
    origin: Origin,
    segment_bytes: u64,
    /// A value of `compression.type`.
    codec: &'static str,
}

#[derive(Clone, Debug)]
enum Step {
    /// Appends records that each take this many thousandths of the limit, and of which a part doesn't compress.
    Append {
        n_records: u64,
        thousandths: u64,
        noise_percent: u64,
    },
    Pack,
    Restart,
}

fn size(segment: &SegmentInfo) -> u64 {
    segment.store_bytes + segment.index_bytes
}

/// Partition 1 of a topic, since only partition 0 stores what Kafka's clients have said.
struct Partition {
    log: Arc<Log>,
    rule: SizeRule,
    retention: Retention,
    enforcer: RetentionEnforcer,
}

impl Case {
    fn is_compressed(&self) -> bool {
        self.codec != "uncompressed"
    }

    fn create(&self, dir: &Path) {
        let settings = LogSettings {
            retain_bytes: (self.origin != Origin::Server).then_some(self.limit),
            segment_bytes: Some(self.segment_bytes),
            compress: Some(self.is_compressed()),
            ..LogSettings::default()
        };
        let action = TopicAction::Create { n_partitions: 2, settings };
        let mut change = TopicChange::new(&LogName::new("t").unwrap(), action);
        let texts = &mut change.definition.texts;
        texts.insert("compression.type".to_owned(), Some(self.codec.to_owned()));
        if self.origin == Origin::Kafka {
            texts.insert("retention.bytes".to_owned(), Some(self.limit.to_string()));
        }
        LogSet::open(dir, LogConfig::default()).unwrap().change_topic(&change).unwrap();
    }

    fn open(&self, dir: &Path) -> Partition {
        let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
        let logs = LogSet::open(dir, config.clone()).unwrap();
        let catalog = logs.list().unwrap();
        let entry = catalog.get(&LogName::new("t~1").unwrap()).unwrap();
        let max_bytes = Some(if self.origin == Origin::Server { self.limit } else { 1 });
        let retention = Retention { max_age: None, max_bytes }.with(&entry.settings);
        let mut rule = SizeRule::of(&catalog, entry, retention.max_bytes.unwrap());
        if catalog.is_compressed(entry, false) {
            rule = rule.packed(self.segment_bytes, true);
        }
        let config = entry.settings.apply_with_limit(&config, max_bytes);
        let log = Arc::new(logs.open_entry(entry, config).unwrap());
        Partition { log, rule, retention, enforcer: RetentionEnforcer::default() }
    }

    fn enforce_and_check(&self, partition: &mut Partition) {
        let Partition { log, rule, retention, enforcer } = partition;
        let bytes_before = log.size_bytes();
        let for_size = rule.keep_from(&log.segment_sizes());
        enforcer.tick(&*log, *retention, KeepFrom { for_size, stable: log.next_offset() });
        let n_bytes = log.size_bytes();
        if n_bytes < bytes_before {
            assert!(bytes_before > self.limit, "removed within the limit");
            self.check_floor(log);
        }
        if !self.is_compressed() {
            let oldest = size(&log.segments()[0]);
            assert!(n_bytes <= self.limit + oldest, "{n_bytes} are too many");
            assert!(oldest <= (self.limit / 8).max(2 * MIB), "rolled too late: {oldest}");
            if self.origin != Origin::Kafka && oldest <= self.limit / 8 {
                assert!(n_bytes <= self.limit, "{n_bytes} are above the upper limit");
            }
        }
    }

    fn check_floor(&self, log: &Log) {
        let mut n_bytes = log.size_bytes();
        if self.is_compressed() {
            let packs = log.pack_status();
            let waiting_bytes = n_bytes - packs.packed_bytes;
            assert!(
                packs.unpacked_bytes + waiting_bytes >= self.segment_bytes,
                "less than a segment"
            );
            n_bytes -= waiting_bytes.min(self.segment_bytes);
        }
        let floor = if self.origin == Origin::Kafka { self.limit } else { self.limit * 7 / 8 };
        assert!(n_bytes >= floor, "BELOW THE FLOOR: {n_bytes} of {floor}");
    }

    fn run(&self, steps: &[Step]) {
        // Each roll syncs, which is quick only in memory.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        self.create(dir.path());
        let mut partition = self.open(dir.path());
        for step in steps {
            match *step {
                Step::Append { n_records, thousandths, noise_percent } => {
                    let value = value(self.limit * thousandths / 1000, noise_percent);
                    for _ in 0..n_records {
                        partition.log.append(&Append::new(&[NewRecord::new(&value)])).unwrap();
                    }
                }
                Step::Pack => {
                    let compress = self.is_compressed();
                    partition
                        .log
                        .pack(&PackOptions { compress, ..PackOptions::default() })
                        .unwrap();
                }
                Step::Restart => {
                    drop(partition);
                    partition = self.open(dir.path());
                }
            }
            self.enforce_and_check(&mut partition);
        }
    }
}

fn value(n_bytes: u64, noise_percent: u64) -> Vec<u8> {
    let mut value = vec![0; n_bytes as usize];
    let mut state = n_bytes;
    for byte in &mut value[..(n_bytes * noise_percent / 100) as usize] {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        *byte = (state >> 56) as u8;
    }
    value
}

prop_compose! {
    fn cases()(
        limit in prop_oneof![3 => 10_000..MIB, 1 => 4 * MIB..20 * MIB],
        origin in prop::sample::select(vec![Origin::Kafka, Origin::Topic, Origin::Server]),
        segment_percent in prop_oneof![3 => 5..150_u64, 1 => Just(10_000)],
        codec in prop::sample::select(vec!["uncompressed", "uncompressed", "lz4", "zstd"]),
    ) -> Case {
        Case { limit, origin, segment_bytes: (limit * segment_percent / 100).max(1024), codec }
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let append =
        (1..12_u64, 1..60_u64, 30..=100_u64).prop_map(|(n_records, thousandths, noise_percent)| {
            Step::Append { n_records, thousandths, noise_percent }
        });
    let step = prop_oneof![6 => append, 2 => Just(Step::Pack), 1 => Just(Step::Restart)];
    prop::collection::vec(step, 20..35)
}

/// `PROPTEST_RNG_SEED` replaces the seed.
fn config() -> ProptestConfig {
    let mut config = ProptestConfig { max_shrink_iters: 30, ..ProptestConfig::with_cases(16) };
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(1);
    }
    config
}

proptest! {
    #![proptest_config(config())]

    #[test]
    #[ignore = "slow; .ci/run runs it"]
    fn no_removal_leaves_less_than_the_floor(case in cases(), steps in steps()) {
        case.run(&steps);
    }
}
