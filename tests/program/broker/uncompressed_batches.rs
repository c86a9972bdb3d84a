//! Batches without compression are stored as they came: every interface, damage, transactions, copies and nodes.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use super::fetcher::{Fetcher, TOPIC, compressible, create_topic, n_stored_records, set};
use super::stored_batches::{batches, files_in, has_stored_batches, lead, run_in};
use super::support::{Broker, block_on, until};
use crate::kafka::{Batch, Connection, Record, Transactional};
use crate::servers::{Servers, proglog};

/// So many records of [`compressible`] take a little more than 64 KiB.
const N_RECORDS: usize = 650;

/// So many take a little less than 16 KiB, like a batch of Java's producer.
const N_SMALL: usize = 140;

fn large_batch() -> Batch {
    Batch::of(&compressible(N_RECORDS))
}

/// A server whose topic has one single record.
fn start(flags: &[&str]) -> Broker {
    let broker = Broker::start_with(flags);
    create_topic(&mut broker.connect(), 0);
    broker
}

fn send(broker: &Broker, batch: &Batch) -> i64 {
    broker.connect().produce(TOPIC, &batch.encode()).expect("stored")
}

fn http(broker: &Broker, path: &str) -> (u16, String) {
    block_on(broker.0.get(0, &format!("/v1/logs/{TOPIC}/{path}"))).expect("a response")
}

fn first_store(dir: &Path) -> PathBuf {
    files_in(dir).into_iter().find(|path| path.ends_with("0.store")).expect("a store")
}

/// Flips a bit of a file. A second call restores it.
fn flip(path: &Path, position: usize) {
    let file = OpenOptions::new().read(true).write(true).open(path).expect("a file");
    let mut byte = [0];
    file.read_exact_at(&mut byte, position as u64).expect("read");
    file.write_all_at(&[byte[0] ^ 4], position as u64).expect("written");
}

/// The position of the first stored batch's records in a store.
fn position_of(batch: &Batch, store: &Path) -> usize {
    let bytes = fs::read(store).expect("a store");
    bytes.windows(100).position(|it| it == &batch.records[..100]).expect("the records as they came")
}

#[test]
fn every_reader_gets_the_same_records_as_without_uncompressed_batches() {
    compare_readers(N_RECORDS);
}

#[test]
fn every_reader_gets_the_same_records_as_without_small_batches() {
    // Some records of `batches` have headers, so these take about as much as `N_SMALL` others.
    compare_readers(120);
}

#[test]
fn every_reader_gets_the_same_records_as_without_the_batches_of_keyed_producers() {
    compare_readers(14);
}

/// Reads batches of `n_records` in every way, from a server that stores them whole, and from one that gets them in
/// pieces which are too small for that.
fn compare_readers(n_records: usize) {
    let views = [true, false].map(|is_whole| {
        let broker = Broker::start();
        broker.connect().create_topic(TOPIC, 1, &[]).expect("created");
        let sent = batches(1, n_records);
        for records in [&sent[0][..], &sent[1][..], &sent[2][..3], &sent[3][..]] {
            for piece in records.chunks(if is_whole { n_records } else { 3 }) {
                send(&broker, &Batch::of(piece));
            }
        }
        let dir = broker.0.log_dir(0);
        assert_eq!(has_stored_batches(&dir), is_whole);
        let whole = Fetcher::new(broker.address(), "").read_from(0).expect("records");
        let n_whole = if is_whole { 3 * n_records as u64 } else { 0 };
        assert_eq!((whole.len(), n_stored_records(&broker.0)), (3 * n_records + 3, n_whole));
        let mut modest = Fetcher::new(broker.address(), "kgo");
        modest.max_bytes = (45 * n_records) as _;
        assert!(modest.read_from(7).expect("records") == whole[7..], "OTHER RECORDS");

        let scratch = tempfile::tempdir().expect("a directory");
        let copy = scratch.path().join("copy");
        run_in(&dir, &format!("backup {}", copy.display()));
        assert!(!has_stored_batches(&copy), "a COPY has stored batches");
        let read = format!(
            "read --log {TOPIC} --offset {}:{} --output json",
            n_records / 2,
            5 * n_records / 2
        );
        let mut view = vec![
            format!("{whole:?}"),
            run_in(&dir, &read),
            run_in(&copy, &read),
            block_on(broker.0.run(0, &read)).expect("records"),
            run_in(&dir, &format!("read --log {TOPIC}")),
            run_in(&dir, &format!("read --log {TOPIC} --grep 1234 --output json")),
            run_in(&dir, &format!("read --topic {TOPIC} --grep 77")),
            format!("{:?}", broker.connect().offset_at(TOPIC, 1_700_000_000_990)),
        ];
        for offset in [0, n_records / 2, n_records - 1, n_records, 3 * n_records + 2] {
            let (status, record) = http(&broker, &format!("records/{offset}"));
            assert_eq!(status, 200);
            view.push(record);
        }
        assert!(view[1].lines().count() == 2 * n_records && !view[6].is_empty());
        view
    });
    for (number, (stored, single)) in views[0].iter().zip(&views[1]).enumerate() {
        assert!(stored == single, "OTHER RECORDS for reader {number}");
    }
}

/// One of the kernel's counts of the server's reads.
fn io_count(broker: &Broker, name: &str) -> usize {
    let io = fs::read_to_string(format!("/proc/{}/io", broker.0.process_id(0))).expect("read");
    let count = io.lines().find_map(|line| line.strip_prefix(name)).expect("a count");
    count.parse().expect("a number")
}

#[test]
fn a_consumer_that_keeps_up_costs_three_reads() {
    let broker = start(&[]);
    send(&broker, &large_batch());
    let mut consumer = Fetcher::new(broker.address(), "");
    for n_records in [1, 3, 14] {
        let fetch = |_| {
            let offset = send(&broker, &Batch::of(&compressible(n_records)));
            let before = io_count(&broker, "syscr: ");
            assert_eq!(consumer.fetch(offset).expect("records").len(), 1);
            io_count(&broker, "syscr: ") - before
        };
        // Background work may read at the same time, but hardly in each round.
        let n_reads = (0..8).map(fetch).min().expect("a round");
        assert!(n_reads <= 3, "{n_reads} reads for {n_records} records");
    }
}

#[test]
fn a_fetch_reads_a_batch_only_once_although_a_single_record_follows() {
    let broker = start(&[]);
    let batch = Batch::of(&compressible(4 * N_RECORDS));
    // The batch is read straight into the response, and the scan goes on with the single record.
    let offset = send(&broker, &batch);
    send(&broker, &Batch::of(&compressible(1)));
    let read_bytes = || io_count(&broker, "rchar: ");
    let mut consumer = Fetcher::new(broker.address(), "");
    let fetch = |_| {
        let before = read_bytes();
        assert_eq!(consumer.fetch(offset).expect("records").len(), 2);
        read_bytes() - before
    };
    // Background work may read at the same time, but hardly in each round.
    let n_bytes = (0..3).map(fetch).min().expect("a round");
    assert_eq!(n_bytes / batch.records.len(), 1, "{n_bytes} bytes are read");
}

#[test]
fn a_response_has_nothing_of_the_earlier_one_whose_buffer_it_reuses() {
    let broker = start(&[]);
    let records = compressible(41 * N_RECORDS / 2);
    let mut rest = &records[..];
    // Only large buffers are reused, and only if the batches nearly fill them. The tiny batches are stored as single
    // records, of which the last fetches build batches in the same buffer.
    let large = [5 * N_RECORDS, 9 * N_RECORDS / 2, 5 * N_RECORDS];
    for n_records in large.into_iter().chain([3; 2 * N_RECORDS]) {
        send(&broker, &Batch::of(rest.split_off(..n_records).expect("records")));
    }
    let mut consumer = Fetcher::new(broker.address(), "");
    consumer.max_bytes = 400_000;
    let fetched = consumer.read_from(1).expect("records");
    assert!(fetched.iter().map(|(_, record, _)| record).eq(&records), "OTHER RECORDS");
    assert_eq!(n_stored_records(&broker.0), large.iter().sum::<usize>() as u64);
}

#[test]
fn after_a_flipped_bit_every_reader_gets_only_intact_records() {
    let mut broker = start(&[]);
    let batch = large_batch();
    send(&broker, &batch);
    let after = send(&broker, &batch);
    let dir = broker.0.log_dir(0).display().to_string();
    let read = || block_on(proglog(&["-d", &dir, "read", "--log", TOPIC, "--offset", "1:"]));
    let values = read().expect("records");
    let records = Fetcher::new(broker.address(), "").read_from(0).expect("records");
    let store = first_store(&broker.0.log_dir(0));
    let start = position_of(&batch, &store);
    let end = start + batch.records.len();
    // The length prefix, the first and a later section, a field after the records, and the table of sections.
    for position in [start - 6, start + 50, start + 40_050, end + 12, end + 60] {
        flip(&store, position);
        let printed = read().expect_err("DAMAGE goes unnoticed");
        let intact = printed.lines().take_while(|line| line.ends_with('x'));
        assert!(intact.zip(values.lines()).all(|(it, sent)| it == sent), "DAMAGE at {position}");
        let mut consumer = Fetcher::new(broker.address(), "");
        let mut next = 0;
        while let Ok(fetched) = consumer.fetch(next) {
            for (offset, record) in fetched.into_iter().flat_map(|batch| batch.records) {
                assert!(offset == next && record == records[next as usize].1, "DAMAGE is sent");
                next += 1;
            }
            assert!(next < after, "DAMAGE at {position} goes unnoticed");
        }
        assert_eq!(http(&broker, &format!("records/{next}")).0, 500);
        assert!(consumer.read_from(after).expect("records") == records[after as usize..]);
        flip(&store, position);
    }

    assert!(broker.0.end(0, Signal::TERM));
    flip(&store, start + 40_050);
    assert!(block_on(proglog(&["-d", &dir, "verify", "--log", TOPIC])).is_err());
    let skipping = ["-d", &dir, "read", "--log", TOPIC, "--offset", "1:", "--skip-corrupt"];
    let saved = block_on(proglog(&skipping)).unwrap_or_else(|printed| printed);
    let n_skipped = 2 * N_RECORDS - saved.lines().filter(|line| line.ends_with("xxx")).count();
    assert!((1..100).contains(&n_skipped), "{n_skipped} records are skipped");

    // A repair discards the whole batch, and says so first.
    let n_readable = N_RECORDS - n_skipped;
    for command in ["verify", "repair"] {
        let said = block_on(proglog(&["-d", &dir, command])).expect_err("damage");
        let warning = format!("a repair discards {n_readable} records that can still be read");
        let (_, advice) = said.split_once(&warning).expect(&said);
        let save = advice.split('`').nth(1).and_then(shlex::split).expect("a command");
        let save = Vec::from_iter(save[1..].iter().map(String::as_str));
        let saved = block_on(proglog(&save)).expect_err("damage");
        assert_eq!(saved.lines().filter(|line| line.starts_with('{')).count(), n_readable);
    }

    // The exit codes of these commands say that records are damaged or lost.
    let scratch = tempfile::tempdir().expect("a directory");
    let copy = scratch.path().join("copy").display().to_string();
    assert!(block_on(proglog(&["-d", &dir, "backup", &copy])).is_err());
    let said = run_in(Path::new(&dir), &format!("repair --log {TOPIC} --yes --accept-loss"));
    assert!(said.contains(&format!("has discarded {n_readable} records that could")), "{said}");
    let _ = block_on(proglog(&["-d", &dir, "backup", &copy]));
    for dir in [&dir, &copy] {
        let rest = run_in(Path::new(dir), &format!("read --log {TOPIC} --offset {after}:"));
        assert!(rest.lines().eq(values.lines().skip(N_RECORDS)), "{dir}");
    }
}

#[test]
fn a_flipped_bit_in_a_small_batch_reaches_no_reader_and_spares_the_other_batches() {
    let mut broker = start(&[]);
    let batch = Batch::of(&compressible(N_SMALL));
    send(&broker, &batch);
    let after = send(&broker, &batch);
    let records = Fetcher::new(broker.address(), "").read_from(after).expect("records");
    let dir = broker.0.log_dir(0).display().to_string();
    let store = first_store(&broker.0.log_dir(0));
    let start = position_of(&batch, &store);
    let end = start + batch.records.len();
    // The length of the records, their first byte and their last one, and the table of sections.
    for position in [start - 1, start, end - 1, end + 40] {
        flip(&store, position);
        let read = block_on(proglog(&["-d", &dir, "read", "--log", TOPIC]));
        assert!(read.is_err(), "DAMAGE at {position} goes unnoticed");
        let damaged = if position == end - 1 { after - 1 } else { 1 };
        assert_eq!(http(&broker, &format!("records/{damaged}")).0, 500);
        let mut consumer = Fetcher::new(broker.address(), "");
        assert!(consumer.read_from(1).is_err(), "DAMAGE at {position} is sent");
        assert!(consumer.read_from(after).expect("records") == records);
        flip(&store, position);
    }

    assert!(broker.0.end(0, Signal::TERM));
    flip(&store, start);
    assert!(block_on(proglog(&["-d", &dir, "verify"])).is_err());
    run_in(Path::new(&dir), &format!("repair --log {TOPIC} --yes --accept-loss"));
    let rest = run_in(Path::new(&dir), &format!("read --log {TOPIC} --offset {after}:"));
    assert_eq!(rest.lines().count(), N_SMALL);
}

#[test]
fn a_batch_with_few_records_is_stored_as_it_came_from_64_kib_on() {
    let broker = start(&[]);
    let batch_of = |value_bytes| {
        let last = Record { timestamp: 1, ..Record::of(&vec![b'v'; value_bytes]) };
        Batch::of(&[compressible(2), vec![last]].concat())
    };
    let value_bytes = 65_535 - (batch_of(60_000).records.len() - 60_000);
    send(&broker, &batch_of(value_bytes));
    assert!(!has_stored_batches(&broker.0.log_dir(0)));
    send(&broker, &batch_of(value_bytes + 1));
    assert!(has_stored_batches(&broker.0.log_dir(0)));
}

#[test]
fn a_batch_with_few_bytes_or_few_records_is_stored_record_by_record() {
    let broker = start(&[]);
    let batch_of = |n_records, value_bytes| {
        Batch::of(&vec![Record { timestamp: 1, ..Record::of(&vec![b'v'; value_bytes]) }; n_records])
    };
    send(&broker, &batch_of(10, 40));
    send(&broker, &batch_of(3, 20_000));
    assert!(!has_stored_batches(&broker.0.log_dir(0)));
    send(&broker, &batch_of(4, 120));
    assert!(has_stored_batches(&broker.0.log_dir(0)));
}

#[test]
fn no_reader_gets_a_part_of_an_aborted_or_open_batch() {
    abort_and_commit(N_RECORDS);
    abort_and_commit(N_SMALL);
}

fn abort_and_commit(n_records: usize) {
    let broker = start(&[]);
    let mut producer = Transactional::start(broker.address(), "shop");
    let send = |producer: &mut Transactional| {
        producer.add(TOPIC, 0).expect("added");
        producer.produce(TOPIC, 0, Batch::of(&compressible(n_records))).expect("stored")
    };
    let aborted = send(&mut producer);
    producer.abort().expect("aborted");
    let committed = send(&mut producer);
    producer.commit().expect("committed");
    send(&mut producer);
    let visible = Vec::from_iter(committed..committed + n_records as i64);
    for from in [aborted, aborted + 9] {
        let read = format!("read --log {TOPIC} --offset {from}: --format %o");
        let from_server = block_on(broker.0.run(0, &read)).expect("records");
        for printed in [run_in(&broker.0.log_dir(0), &read), from_server] {
            assert!(printed.split_whitespace().eq(visible.iter().map(i64::to_string)));
        }
        let fetched = broker.connect().fetch(TOPIC, from).expect("records");
        assert!(fetched.iter().map(|(offset, _)| offset).eq(&visible));
    }
    assert_eq!(n_stored_records(&broker.0), 2 * n_records as u64);
}

#[test]
fn an_uncompressed_batch_and_its_producer_survive_a_kill_and_later_packing() {
    let mut broker = start(&["--compact-delay=0s"]);
    let batch = Batch { producer: (7, 0, 0), ..large_batch() };
    assert_eq!(send(&broker, &batch), 1);
    broker.kill_and_restart();
    assert_eq!(send(&broker, &batch), 1, "stored TWICE");
    let dir = broker.0.log_dir(0);
    assert!(has_stored_batches(&dir));
    let records = Fetcher::new(broker.address(), "").read_from(0).expect("records");
    assert_eq!(records.len(), 1 + N_RECORDS);

    set(&mut broker.connect(), "compression.type", "gzip");
    let mut consumer = Fetcher::new(broker.address(), "kgo");
    assert!(consumer.fetch(1).expect("records").iter().all(|batch| batch.codec == 1));
    assert!(consumer.read_from(0).expect("records") == records);

    set(&mut broker.connect(), "cleanup.policy", "compact");
    set(&mut broker.connect(), "max.compaction.lag.ms", "1000");
    // The first record has a key of its own, and the batch has three.
    let left = until("compaction", || consumer.read_from(0).ok().filter(|left| left.len() == 4));
    assert!(left[1..] == records[N_RECORDS - 2..]);
}

/// What a log's files take without preallocated space, and what its packs count towards a size limit.
fn sizes_in(dir: &Path) -> (u64, u64) {
    let mut disk_bytes = 0;
    let mut count = 0;
    for path in files_in(dir) {
        let bytes = fs::read(&path).expect("a file");
        disk_bytes += bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) as u64;
        // The head of a pack that has a count: its kind, then fourteen numbers, of which the count is the last.
        if let Some([0x6A, _, 0x08, 8 | 9, 0x12, _, numbers @ ..]) = bytes.get(8..) {
            count += u64::from_le_bytes(numbers[13 * 8..][..8].try_into().expect("8 bytes"));
        }
    }
    (disk_bytes, count)
}

#[test]
fn a_copy_counts_no_more_than_its_source_and_takes_about_its_space() {
    for (value_bytes, n_records) in
        [(10, 4000), (100, 700), (1000, 70), (10, 900), (100, 145), (500, 32), (200, 14)]
    {
        let broker = Broker::start();
        broker.connect().create_topic(TOPIC, 1, &[]).expect("created");
        let mut random = fastrand::Rng::with_seed(1);
        // The records of the second batch are older, so each gets a header with its time.
        for timestamp in [1_700_000_000_005, 1_700_000_000_000] {
            let mut record = |_| {
                let value = Vec::from_iter((0..value_bytes).map(|_| random.u8(..)));
                Record { timestamp, ..Record::of(&value) }
            };
            send(&broker, &Batch::of(&Vec::from_iter((0..n_records).map(&mut record))));
        }
        let dir = broker.0.log_dir(0);
        assert!(has_stored_batches(&dir));
        let (source_bytes, _) = sizes_in(&dir);
        let scratch = tempfile::tempdir().expect("a directory");
        let copy = scratch.path().join("copy");
        run_in(&dir, &format!("backup {}", copy.display()));
        let (copy_bytes, count) = sizes_in(&copy);
        assert!(copy_bytes * 10 <= source_bytes * 13, "{copy_bytes} for {source_bytes}");
        assert!((1..=source_bytes).contains(&count), "{count} for {source_bytes}");
    }
}

#[test]
fn a_copy_of_javas_batches_takes_at_most_a_tenth_more_space() {
    // The values are random, so that compressing them gains nothing.
    let mut random = fastrand::Rng::with_seed(1);
    for (value_bytes, n_records) in [(100, 145), (50, 275), (30, 420)] {
        let broker = start(&[]);
        for _ in 0..5 {
            let record = |_| {
                let value = Vec::from_iter((0..value_bytes).map(|_| random.u8(..)));
                Record { timestamp: 1_700_000_000_000, ..Record::of(&value) }
            };
            send(&broker, &Batch::of(&Vec::from_iter((0..n_records).map(record))));
        }
        let dir = broker.0.log_dir(0);
        assert!(has_stored_batches(&dir));

        let scratch = tempfile::tempdir().expect("a directory");
        let copy = scratch.path().join("copy");
        run_in(&dir, &format!("backup {}", copy.display()));
        let (source_bytes, _) = sizes_in(&dir);
        let (copy_bytes, _) = sizes_in(&copy);
        assert!(copy_bytes * 10 <= source_bytes * 11, "{copy_bytes} for {source_bytes}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_cluster_stores_uncompressed_batches() {
    store_in_cluster(N_RECORDS);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_cluster_stores_small_batches() {
    store_in_cluster(N_SMALL);
}

fn store_in_cluster(n_records: usize) {
    let records = compressible(n_records);
    let servers = block_on(Servers::with_kafka(3, &[]));
    create_topic(&mut Connection::to(&servers.kafka[block_on(servers.leader())]), 0);
    let idempotent = |sequence| Batch { producer: (7, 0, sequence), ..Batch::of(&records) };
    let first = 1;
    assert_eq!(lead(&servers, 0).produce(TOPIC, &idempotent(0).encode()), Ok(first));
    assert!(has_stored_batches(&servers.log_dir(0)));
    let retried = lead(&servers, 1).produce(TOPIC, &idempotent(0).encode());
    assert_eq!(retried, Ok(first), "stored TWICE");
    let fetched = Fetcher::new(&servers.kafka[1], "kgo").read_from(first).expect("records");
    assert_eq!((fetched.len(), n_stored_records(&servers)), (n_records, n_records as u64));

    // A follower whose copy of the batch is damaged gets the records from a peer.
    let read = format!("read --log {TOPIC} --offset {first}: --output json");
    let printed = block_on(servers.run(2, &read)).expect("records");
    let store = first_store(&servers.log_dir(2));
    flip(&store, position_of(&idempotent(0), &store) + 60 * n_records);
    assert!(block_on(servers.run(2, &read)) == Ok(printed));
}
