//! A random log with every form in which records are stored, for the tests of filters.

use super::*;
use crate::log::PackOptions;
use crate::log::log::server_access::tests::scene::{ABORT, COMMIT, Scene};

/// The values consist of these. Two are the same word, once with JSON's escape.
const WORDS: [&str; 9] = [
    "refund",
    "REFUND",
    "TimeoutException",
    "555-0199:",
    "Müller",
    r"M\u00fcller",
    "\n",
    "a/b",
    "",
];

/// A log with stores, packs of both kinds, stored batches, transactions and gaps, and with times in any order.
pub(crate) struct MixedLog(Scene);

impl MixedLog {
    /// The records' own times, in Unix milliseconds.
    pub(crate) const TIMES_MS: Range<u64> = FIRST_TIME_MS..FIRST_TIME_MS + 100_000;

    pub(crate) fn new(seed: u64) -> MixedLog {
        let random = &mut Random::new(seed);
        let scene = Scene::new();
        let log = &scene.log;
        for step in 0..24 {
            let is_transaction = random.happens(25);
            append(log, random, if is_transaction { scene.join("id") } else { 0 });
            if is_transaction {
                append(log, random, 0);
                scene.end("id", if random.happens(50) { COMMIT } else { ABORT });
            }
            if step % 6 == 5 && step < 18 {
                log.seal().unwrap();
                let compress = random.happens(80);
                let mut options =
                    PackOptions { compress, compact: random.happens(25), ..PackOptions::default() };
                options.layout.has_columns = random.happens(60);
                log.pack_in_layout(&options, &mut |_| std::ops::ControlFlow::Continue(())).unwrap();
                log.skip_to(log.next_offset().plus(1000 * random.within(0..=1))).unwrap();
            }
        }
        append(log, random, scene.join("open"));
        MixedLog(scene)
    }

    /// A scan of the writer, or one like that of another process.
    pub(crate) fn scan(&self, from: Offset, is_of_writer: bool) -> Scan {
        if is_of_writer { self.0.log.scan(from) } else { self.0.reader().scan(from) }.unwrap()
    }
}

/// Appends single records, a compressed batch or an uncompressed one.
fn append(log: &Log, random: &mut Random, transaction: u64) {
    let n_records = [1, 10, 60, 150][random.within(0..=3) as usize];
    // Where words are common, a search stops looking for its literals.
    let percent = [3, 20, 90][random.within(0..=2) as usize];
    let produced = Vec::from_iter((0..n_records).map(|_| record(random, percent)));
    let sample = match random.within(0..=3) {
        0 => Sample::of(&produced, BatchCodec::with_number(random.within(1..=4)), None),
        1 | 2 if producer::encode(&produced).len() >= 512 => Sample::plain(&produced, None),
        _ => Sample::of(&produced, None, None),
    };
    let origin = Origin { transaction, keeps_times: true, ..Origin::default() };
    let mut results = log.append_with(&mut WriteBuffer::default(), |group| {
        match &sample.compressed {
            Some(stored) => group.add_storable(stored, origin),
            None => group.add(sample.records.iter().map(borrowed), None, 0, origin),
        };
    });
    results.remove(0).unwrap();
}

fn record(random: &mut Random, percent: u64) -> Produced {
    let mut word =
        || if random.happens(percent) { WORDS[random.within(0..=8) as usize] } else { "" };
    let [first, last, in_header] = [word(), word(), word()];
    let value = format!("{first}{}{last}", "order ".repeat(random.within(0..=20) as usize));
    let Range { start, end } = MixedLog::TIMES_MS;
    Produced {
        value: random.happens(97).then(|| value.into_bytes()),
        key: random.happens(60).then(|| format!("user-{}", random.within(0..=99)).into_bytes()),
        headers: Vec::from_iter(random.happens(50).then(|| ("h".into(), Some(in_header.into())))),
        timestamp_ms: random.within(start..=end - 1),
    }
}
