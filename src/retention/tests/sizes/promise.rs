//! The promise of a size limit, under random appends, passes, copies, and changes of settings and of the leader.
//!
//! The model weighs each batch once, by what the test itself has put into it, and never asks the log for a size.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fs, mem};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::partition::Partition;
use crate::log::{LogSettings, Offset};

const LIMIT: u64 = 200_000;

/// What the headers of a batch and of its pack may add to its weight.
const HEADER_BYTES: u64 = 512;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Producer {
    /// Sends single records to a log that stores them as they are.
    Plain,
    /// Sends single records, which the packer compresses.
    Packed,
    /// Sends compressed batches, which are stored.
    Compressing,
}

#[derive(Clone, Debug)]
struct Case {
    producer: Producer,
    /// How well the records compress.
    ratio: u64,
    is_kafkas_limit: bool,
    segment_bytes: u64,
    /// If the log is compacted: how many batches have different keys.
    n_keys: Option<u64>,
}

#[derive(Clone, Debug)]
enum Step {
    /// Appends batches with this much that doesn't compress. The packer stalls meanwhile.
    Append {
        n_batches: u64,
        noise_bytes: u64,
    },
    Seal,
    Compress,
    /// Lets the packer finish all its work.
    Rest,
    TurnCompressionOff,
    TurnCompactionOff,
    /// Sets a minimum lag that no record outlives.
    SetMinimumLag,
    /// Lets the other node lead. It has got all records, but has packed none since it last led.
    ChangeLeader,
    Restart,
    Evict,
    Copy,
}

struct Batch {
    first: Offset,
    key: u64,
    weight: u64,
}

struct Model {
    case: Case,
    batches: Vec<Batch>,
    /// How many of them a pass may have compacted.
    n_compacted: usize,
    follower: Option<Partition>,
    random: fastrand::Rng,
    /// Whether the newest values of all keys have always weighed under half the limit, as the log stores them.
    do_keys_fit: bool,
    /// Whether the files are those that appends and compression have made.
    is_original: bool,
}

impl Model {
    fn append(&mut self, partition: &Partition, noise_bytes: u64) {
        let first = partition.log.next_offset();
        let number = self.batches.len() as u64;
        // Key 0 is never written again.
        let key = self.case.n_keys.map_or(number, |n_keys| number.min(1 + number % n_keys));
        let mut value = vec![0; noise_bytes as usize];
        self.random.fill(&mut value);
        let mut n_bytes = noise_bytes;
        let is_compressed = partition.is_compressed();
        if is_compressed && self.case.producer == Producer::Packed {
            // In a debug build, `resize` would take a quarter of this test's time.
            value.extend(vec![0; (noise_bytes * (self.case.ratio - 1)) as usize]);
            n_bytes = ::zstd::bulk::compress(&value, 1).unwrap().len() as u64;
        }
        for node in self.follower.iter().chain([partition]) {
            if is_compressed && self.case.producer == Producer::Compressing {
                // A batch that compresses much better than this isn't stored as it came.
                let keys =
                    (0..self.case.ratio.min(30)).map(|it| format!("{key}-{it}").into_bytes());
                n_bytes = node.append_batch(&Vec::from_iter(keys), &value);
            } else {
                node.append(format!("{key}-0").as_bytes(), &value);
            }
        }
        self.batches.push(Batch { first, key, weight: n_bytes + HEADER_BYTES });
        self.do_keys_fit &= self.live().map(|batch| batch.weight).sum::<u64>() < LIMIT / 2;
    }

    fn live(&self) -> impl Iterator<Item = &Batch> {
        BTreeMap::from_iter(self.batches.iter().map(|batch| (batch.key, batch))).into_values()
    }

    fn weight_from(&self, start: Offset) -> u64 {
        self.batches.iter().filter(|batch| batch.first >= start).map(|batch| batch.weight).sum()
    }

    fn enforce_and_check(&self, partition: &mut Partition) {
        let before = partition.start();
        partition.enforce_limit();
        let start = partition.start();
        if start == before {
            return;
        }
        let floor = if self.case.is_kafkas_limit { LIMIT } else { LIMIT * 7 / 8 };
        let kept = self.weight_from(start);
        assert!(kept >= floor * 99 / 100, "BELOW THE FLOOR: {kept} of {floor} stay");
        assert!(self.weight_from(before) > LIMIT * 99 / 100, "REMOVED within the limit");
        assert!(
            !self.do_keys_fit || self.live().all(|it| it.first >= start),
            "LOST a key that fits"
        );
    }

    fn check_disk(&self, partition: &Partition) {
        let files = fs::read_dir(partition.log.path()).unwrap().map(|it| it.unwrap().path());
        let active = format!("{}.store", partition.log.next_offset());
        let stores = files
            .filter(|it| it.extension().is_some_and(|it| it == "store") && !it.ends_with(&active));
        let sizes = Vec::from_iter(stores.map(|path| path.metadata().unwrap().len()));
        let allowed =
            LIMIT + 2 * sizes.iter().max().unwrap_or(&0) + HEADER_BYTES * sizes.len() as u64;
        assert!(sizes.iter().sum::<u64>() <= allowed, "ABOVE THE LIMIT: {sizes:?}");
    }

    /// Notes that compaction ends. The batches that wait for it never weigh anything, and all later ones do.
    fn end_compaction(&mut self, settings: LogSettings) {
        if is_compacting(settings) {
            self.batches[self.n_compacted..].iter_mut().for_each(|batch| batch.weight = 0);
        }
        self.do_keys_fit = false;
    }

    fn take(&mut self, step: &Step, mut partition: Partition) -> Partition {
        let settings = partition.entry().settings;
        match *step {
            Step::Append { n_batches, noise_bytes } => {
                for _ in 0..n_batches {
                    self.append(&partition, noise_bytes);
                    self.enforce_and_check(&mut partition);
                }
            }
            Step::Seal => partition.log.seal().unwrap(),
            Step::Compress => partition.pack(false),
            Step::Rest => {
                partition.log.seal().unwrap();
                partition.pack(true);
                self.n_compacted = self.batches.len();
                self.enforce_and_check(&mut partition);
                if self.is_original {
                    self.check_disk(&partition);
                }
            }
            Step::TurnCompressionOff => {
                partition = partition.restart(LogSettings { compress: Some(false), ..settings });
            }
            Step::TurnCompactionOff => {
                self.end_compaction(settings);
                partition = partition.restart(LogSettings { compact: false, ..settings });
            }
            Step::SetMinimumLag => {
                self.end_compaction(settings);
                let compact_min_lag = Some(Duration::from_secs(3600));
                partition = partition.restart(LogSettings { compact_min_lag, ..settings });
            }
            Step::ChangeLeader => {
                let mut other = self.follower.take().unwrap().catch_up_with(&partition);
                mem::swap(&mut partition, &mut other);
                self.follower = Some(other);
            }
            Step::Restart => partition = partition.restart(settings),
            Step::Evict if self.case.n_keys.is_none() => partition.evict(),
            Step::Evict | Step::Copy => {
                self.is_original = false;
                partition = partition.copy();
            }
        }
        self.enforce_and_check(&mut partition);
        partition
    }
}

const fn is_compacting(settings: LogSettings) -> bool {
    settings.compact && settings.compact_min_lag.is_none()
}

fn run(case: Case, steps: &[Step]) {
    let settings = LogSettings {
        retain_bytes: Some(LIMIT),
        segment_bytes: Some(case.segment_bytes),
        compress: Some(case.producer != Producer::Plain),
        compact: case.n_keys.is_some(),
        ..LogSettings::default()
    };
    let partition = Partition::create(settings, case.is_kafkas_limit);
    let mut model = Model {
        batches: Vec::new(),
        n_compacted: 0,
        follower: Some(Partition::create(settings, case.is_kafkas_limit)),
        random: fastrand::Rng::with_seed(1),
        do_keys_fit: true,
        is_original: !settings.compact,
        case,
    };
    steps.iter().fold(partition, |partition, step| model.take(step, partition));
}

#[test]
fn records_that_wait_for_compaction_count_nothing_once_it_is_turned_off() {
    let case = Case {
        producer: Producer::Plain,
        ratio: 1,
        is_kafkas_limit: false,
        segment_bytes: LIMIT / 10,
        n_keys: Some(1000),
    };
    run(case, &[Step::Append { n_batches: 30, noise_bytes: 19_000 }, Step::TurnCompactionOff]);
}

prop_compose! {
    fn cases()(
        producer in prop::sample::select(vec![Producer::Plain, Producer::Packed, Producer::Compressing]),
        ratio in prop_oneof![4 => 1..12_u64, 1 => 12..=40_u64],
        is_kafkas_limit in any::<bool>(),
        segment_bytes in prop_oneof![3 => LIMIT / 20..LIMIT, 1 => Just(1 << 30)],
        n_keys in prop_oneof![2 => Just(None), 1 => Just(Some(3)), 1 => Just(Some(1000))],
    ) -> Case {
        Case { producer, ratio, is_kafkas_limit, segment_bytes, n_keys }
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let append = (1..8_u64, 9_000..20_000_u64)
        .prop_map(|(n_batches, noise_bytes)| Step::Append { n_batches, noise_bytes });
    let step = prop_oneof![
        14 => append,
        3 => Just(Step::Seal),
        3 => Just(Step::Compress),
        6 => Just(Step::Rest),
        1 => Just(Step::TurnCompressionOff),
        1 => prop_oneof![Just(Step::TurnCompactionOff), Just(Step::SetMinimumLag)],
        2 => prop_oneof![Just(Step::ChangeLeader), Just(Step::Restart)],
        2 => Just(Step::Evict),
        3 => Just(Step::Copy),
    ];
    prop::collection::vec(step, 20..30)
}

/// `PROPTEST_RNG_SEED` replaces the seed.
fn config() -> ProptestConfig {
    let mut config = ProptestConfig { max_shrink_iters: 30, ..ProptestConfig::with_cases(40) };
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(1);
    }
    config
}

proptest! {
    #![proptest_config(config())]

    #[test]
    #[ignore = "slow; .ci/run runs it"]
    fn only_newer_records_make_a_limit_remove_records(case in cases(), steps in steps()) {
        run(case, &steps);
    }
}
