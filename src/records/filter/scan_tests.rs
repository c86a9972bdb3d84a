//! A scan selects the same records with a filter as a plain loop over all of them does.

use std::ops::Range;

use regex::bytes::Regex;

use super::RecordFilter;
use crate::log::{
    Append, Log, LogConfig, MixedLog, NewRecord, Offset, Record, RecordRef, Scan, SyncPolicy,
    VisitEnd,
};

const PATTERNS: [&str; 12] = [
    "refund",
    "(?i)refund",
    "^refund",
    "refund$",
    r"\w+Exception",
    r"\d{3}-\d{4}:",
    "Müller",
    "a/b|REFUND",
    r"order \n",
    "order",
    "^$",
    "user-1",
];

/// The conditions of a filter, tested without its code.
#[derive(Debug, Default)]
struct Conditions {
    key: Option<String>,
    header: Option<(&'static str, &'static str)>,
    grep: Option<Regex>,
    inverted_grep: Option<Regex>,
    times_ms: Option<Range<u64>>,
}

impl Conditions {
    fn random(random: &mut fastrand::Rng) -> Conditions {
        let mut pattern = |percent| {
            let pattern = PATTERNS[random.usize(..PATTERNS.len())];
            (random.u8(..100) < percent).then(|| Regex::new(pattern).unwrap())
        };
        let [grep, inverted_grep] = [pattern(60), pattern(20)];
        let headers = [("h", "refund"), ("h", ""), ("proglog-null-value", "")];
        let since_ms = random.u64(MixedLog::TIMES_MS);
        Conditions {
            key: (random.u8(..5) == 0).then(|| format!("user-{}", random.u8(..12))),
            header: headers.get(random.usize(..15)).copied(),
            grep,
            inverted_grep,
            times_ms: (random.u8(..4) == 0).then_some(since_ms..since_ms + 30_000),
        }
    }

    fn to_filter(&self) -> RecordFilter {
        let mut filter = RecordFilter::default();
        if let Some(key) = &self.key {
            filter = filter.key(key.as_str());
        }
        if let Some((name, value)) = self.header {
            filter = filter.header(name, value);
        }
        if let Some(regex) = &self.grep {
            filter = filter.grep(regex.as_str()).unwrap();
        }
        if let Some(regex) = &self.inverted_grep {
            filter = filter.inverted_grep(regex.as_str()).unwrap();
        }
        if let Some(times_ms) = &self.times_ms {
            filter = filter.since(1000 * times_ms.start).until(1000 * times_ms.end);
        }
        filter
    }

    fn hold_for(&self, record: &Record) -> bool {
        let text = String::from_utf8_lossy(&record.value);
        let finds = |regex: &Regex| {
            regex.is_match(&record.value)
                || (!regex.as_str().is_ascii()
                    && regex.is_match(text.replace(r"\u00fc", "ü").as_bytes()))
        };
        let header =
            |name: &str| record.headers.iter().find(|it| it.name == name).map(|it| &it.value);
        let own_ms = header("proglog-created-ms")
            .map_or(record.timestamp_us.unwrap() / 1000, |ms| {
                str::from_utf8(ms).unwrap().parse().unwrap()
            });
        self.key.as_ref().is_none_or(|key| record.key.as_deref() == Some(key.as_bytes()))
            && self
                .header
                .is_none_or(|(name, value)| header(name).is_some_and(|it| it == value.as_bytes()))
            && self.grep.as_ref().is_none_or(finds)
            && !self.inverted_grep.as_ref().is_some_and(finds)
            && self.times_ms.as_ref().is_none_or(|times_ms| times_ms.contains(&own_ms))
    }
}

/// Fixed seeds, or the one in `PROGLOG_SEED`. Each is printed before it is used.
fn seeds(n_seeds: u64) -> impl Iterator<Item = u64> {
    let chosen = std::env::var("PROGLOG_SEED").ok().map(|seed| seed.parse::<u64>().unwrap());
    chosen.map_or(0..n_seeds, |seed| seed..seed + 1).inspect(|seed| println!("PROGLOG_SEED={seed}"))
}

fn one_by_one(mut scan: Scan) -> Vec<Record> {
    Vec::from_iter(std::iter::from_fn(|| Some(scan.next_record()?.unwrap().to_record())))
}

/// Compares a visit of `offsets` with a plain loop over `all`. The visitor stops at about one in `stop_every` matches,
/// and then goes on. Returns the number of matches.
fn compare(
    mut scan: Scan,
    offsets: Range<Offset>,
    all: &[Record],
    conditions: &Conditions,
    stop_every: u32,
) -> usize {
    let filter = conditions.to_filter();
    let mut random = fastrand::Rng::with_seed(offsets.start.0);
    let mut found = Vec::new();
    let mut take = |record: &RecordRef<'_>| {
        let is_taken = random.u32(..stop_every) > 0;
        found.extend(is_taken.then(|| record.to_record()));
        is_taken
    };
    while scan.visit(offsets.end, Some(&filter), &mut take).unwrap() == VisitEnd::Stopped {}

    let is_wanted = |it: &&Record| offsets.contains(&it.offset) && conditions.hold_for(it);
    let wanted = Vec::from_iter(all.iter().filter(is_wanted));
    let difference = found.iter().zip(&wanted).find(|(found, wanted)| *found != **wanted);
    assert_eq!((difference, found.len()), (None, wanted.len()), "{conditions:?} in {offsets:?}");
    found.len()
}

#[test]
fn every_filter_selects_what_a_plain_loop_does() {
    let mut n_matches = 0;
    for seed in seeds(6) {
        let random = &mut fastrand::Rng::with_seed(seed);
        let log = MixedLog::new(seed);
        let all = one_by_one(log.scan(Offset(0), true));
        for _ in 0..16 {
            let from = all[random.usize(..all.len() / 4)].offset;
            let to = all.get(random.usize(all.len() / 2..2 * all.len())).map(|it| it.offset);
            let offsets = from..to.unwrap_or(Offset(u64::MAX));
            let scan = log.scan(from, random.bool());
            n_matches += compare(scan, offsets, &all, &Conditions::random(random), 20);
        }
    }
    assert!(n_matches > 100, "{n_matches}");
}

/// Other threads search a segment after its first 4 MiB.
#[test]
fn a_long_search_selects_what_a_plain_loop_does() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let log = Log::open(dir.path(), config).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    let value = |_| {
        // A record without a value ends the part of a piece that another thread can search.
        let word = ["", "refund", "order"][random.usize(..200).div_ceil(20).min(2)];
        word.repeat(1000).into_bytes()
    };
    let values = Vec::from_iter((0..2400).map(value));
    log.append(&Append::new(&Vec::from_iter(values.iter().map(|it| NewRecord::new(it))))).unwrap();

    let all = one_by_one(log.scan(Offset(0)).unwrap());
    let conditions = Conditions { grep: Regex::new("^refund").ok(), ..Conditions::default() };
    for (to, stop_every) in [(2400, u32::MAX), (2000, 50), (1777, 3)] {
        let scan = log.scan(Offset(0)).unwrap();
        assert!(compare(scan, Offset(0)..Offset(to), &all, &conditions, stop_every) > 100);
    }
}
