//! Packs and copies keep batches of lz4 and snappy whole, unless `--compress` is given or a size is limited.

use std::fs;
use std::path::Path;

use proglog::log::{CatalogReader, LogName};
use rustix::process::Signal;

use super::backups::{run, run_in};
use super::batches::{Codec, snappy_in_blocks};
use super::fetcher::{Fetcher, TOPIC, batch_of, compressible, create_topic};
use super::producer_codecs::{LZ4, learned};
use super::replicated_transactions::{STEADY, purge_wal};
use super::stored_batches::files_in;
use super::support::{Broker, block_on, until, until_tick};
use crate::kafka::{Batch, Connection};
use crate::servers::Servers;

const NOTE: &str = "A server with --retain-bytes needs this command's --compress";

/// Produces a batch that is large enough to stay whole.
fn produce(producer: &mut Connection, codec: Codec) -> Batch {
    let batch = batch_of(&compressible(100), codec);
    producer.produce(TOPIC, &batch.encode()).expect("stored");
    batch
}

/// Whether a directory has the producer's bytes.
fn has_whole(dir: &Path, batch: &Batch) -> bool {
    let mut files = files_in(dir).into_iter().filter_map(|path| fs::read(path).ok());
    files.any(|file| file.windows(batch.records.len()).any(|bytes| bytes == batch.records))
}

fn has_pack(dir: &Path) -> Option<()> {
    let reader = CatalogReader::open(dir).ok()?;
    let catalog = reader.load().ok()?;
    let log = reader.read(catalog.get(&LogName::new(TOPIC).ok()?).ok()?).ok()?;
    (log.pack_status().n_packs > 0).then_some(())
}

/// Checks what a server with these flags makes of a batch of lz4, in a topic on which a command has run.
fn assert_packed(flags: &[&str], command: &str, stays_whole: bool) {
    let broker = Broker::start_with(flags);
    for command in [format!("topics create {TOPIC} --segment-bytes 1KiB").as_str(), command] {
        block_on(broker.0.run(0, command)).expect(command);
    }
    let mut producer = broker.connect();
    let batch = produce(&mut producer, LZ4);
    // This batch seals the segment of the first.
    producer.produce(TOPIC, &batch_of(&compressible(20), LZ4).encode()).expect("stored");

    let dir = broker.0.log_dir(0);
    until_tick("the server packs", || has_pack(&dir));
    assert_eq!(has_whole(&dir, &batch), stays_whole, "{flags:?} {command}");
    let fetched = Fetcher::new(broker.address(), "kgo").fetch(0).expect("records").remove(0);
    assert!(!stays_whole || fetched.sent == batch.records, "the batch was compressed AGAIN");
}

#[test]
fn a_server_packs_a_batch_of_lz4_whole_and_serves_the_producers_bytes() {
    assert_packed(&[], &format!("topics set {TOPIC} --retain-age unlimited"), true);
}

/// A pack expands most small batches, so a fetch has to build those again between the ones that it sends whole.
#[test]
fn small_batches_between_whole_ones_keep_their_place_with_any_limit() {
    let broker = Broker::start();
    let command = format!("topics create {TOPIC} --segment-bytes 700KiB");
    block_on(broker.0.run(0, &command)).expect(&command);
    let mut producer = broker.connect();
    let random = &mut fastrand::Rng::with_seed(5);
    let records = compressible(30_000);
    let mut rest = &records[..];
    let mut whole = Vec::new();
    for n_in_row in [30, 0, 1, 7, 8, 9, 60, 2, 40, 12] {
        for _ in 0..n_in_row {
            let batch = batch_of(rest.split_off(..random.usize(80..200)).expect("records"), LZ4);
            producer.produce(TOPIC, &batch.encode()).expect("stored");
            whole.push(batch.records);
        }
        for _ in 0..2 {
            let small = batch_of(rest.split_off(..random.usize(1..50)).expect("records"), LZ4);
            producer.produce(TOPIC, &small.encode()).expect("stored");
        }
    }
    let produced = &records[..records.len() - rest.len()];
    until_tick("the server packs", || has_pack(&broker.0.log_dir(0)));

    for max_bytes in [1 << 20, 300_000, 1 << 20, 100_000] {
        let mut consumer = Fetcher::new(broker.address(), "kgo");
        consumer.max_bytes = max_bytes;
        let fetched = consumer.read_from(0).expect("records").into_iter();
        let fetched = fetched.map(|(offset, record, _)| (offset, record));
        assert!(fetched.eq((0..).zip(produced.to_vec())), "OTHER RECORDS: {max_bytes}");
    }

    // The first fetch has the first small batches, and whole ones on both sides of them.
    let batches = Fetcher::new(broker.address(), "kgo").fetch(0).expect("records");
    let is_sent = |records: &Vec<u8>| batches.iter().any(|batch| batch.sent == *records);
    assert!(whole[..55].iter().all(is_sent), "a batch was compressed AGAIN");
    assert!(batches.iter().all(|batch| batch.codec == LZ4.0 || batch.plain_bytes < 1000));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_server_rewrites_a_batch_of_lz4_under_a_size_limit_a_hold_or_compress() {
    let describe = format!("topics describe {TOPIC}");
    assert_packed(&["--compress"], &describe, false);
    assert_packed(&["--retain-bytes=1GiB"], &describe, false);
    assert_packed(&[], &format!("topics set {TOPIC} --compress"), false);
    assert_packed(&[], &format!("topics set {TOPIC} --retain-bytes 1GiB"), false);
    assert_packed(&[], &format!("--log {TOPIC} cursors set reader 0 --hold"), false);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn pack_backup_and_restore_keep_the_batches_and_say_so_unless_they_get_compress() {
    let cases: [(Codec, &str); 3] = [(LZ4, ""), ((2, snappy_in_blocks), ""), (LZ4, " --compress")];
    for (codec, flag) in cases {
        let mut broker = Broker::start();
        create_topic(&mut broker.connect(), codec.0);
        let batch = produce(&mut broker.connect(), codec);
        let source = broker.0.log_dir(0);
        let read = |dir: &Path| run_in(dir, &format!("read --log {TOPIC} --output json")).success();
        let records = read(&source);
        let check = |dir: &Path, command: String| {
            let ran = run_in(dir, &format!("{command}{flag}"));
            assert_eq!(ran.stderr.contains(NOTE), flag.is_empty(), "{command}: {}", ran.stderr);
            ran.success();
            assert_eq!(has_whole(dir, &batch), flag.is_empty(), "{command}{flag}");
            assert_eq!(read(dir), records);
        };

        let scratch = tempfile::tempdir().expect("a directory");
        let [of_server, plain, whole, restored, compressed] =
            ["of-server", "plain", "whole", "restored", "compressed"]
                .map(|name| scratch.path().join(name));
        let backup = format!("backup {} --server {}", of_server.display(), broker.0.grpc[0]);
        let ran = run(&format!("{backup}{flag}"));
        assert_eq!(ran.stderr.contains(NOTE), flag.is_empty(), "{}", ran.stderr);
        assert_eq!(has_whole(&of_server, &batch), flag.is_empty());
        assert_eq!(read(&of_server), records);
        assert_eq!(run(&backup).stderr, "", "a later run repeats the note");

        assert!(broker.0.end(0, Signal::TERM));
        run_in(&source, &format!("backup {}", plain.display())).success();
        assert!(!has_whole(&plain, &batch), "no pack shows that the server keeps the batch");
        check(&source, format!("pack --log {TOPIC}"));
        run_in(&source, &format!("backup {}", whole.display())).success();
        assert_eq!(has_whole(&whole, &batch), flag.is_empty());
        if flag.is_empty() {
            check(&restored, format!("restore {}", whole.display()));
            run_in(&compressed, &format!("restore {} --compress", whole.display())).success();
            assert!(!has_whole(&compressed, &batch));
        }
    }
}

#[test]
fn no_backup_of_a_server_with_a_size_limit_keeps_a_batch_of_lz4_whole() {
    let broker = Broker::start_with(&["--retain-bytes=1GiB"]);
    create_topic(&mut broker.connect(), LZ4.0);
    let batch = produce(&mut broker.connect(), LZ4);
    let source = broker.0.log_dir(0);
    assert!(has_whole(&source, &batch));

    let read = |dir: &Path| run_in(dir, &format!("read --log {TOPIC} --output json")).success();
    for place in [format!("--server {}", broker.0.grpc[0]), format!("-d {}", source.display())] {
        let backup = tempfile::tempdir().expect("a directory");
        let ran = run(&format!("backup {} {place}", backup.path().display()));
        assert!(!ran.stderr.contains(NOTE), "{}", ran.stderr);
        ran.success();
        assert!(!has_whole(backup.path(), &batch), "a restored server would keep FEWER records");
        assert_eq!(read(backup.path()), read(&source));
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_with_a_size_limit_rewrites_the_batches_of_a_snapshot() {
    let mut servers = block_on(Servers::with_kafka(3, &[STEADY, "--wal-bytes=32KiB"]));
    let leader = block_on(servers.leader());
    let late = (leader + 1) % 3;
    let mut producer = Connection::to(&servers.kafka[leader]);
    producer.create_topic(TOPIC, 1, &[]).expect("created");
    assert!(servers.end(late, Signal::TERM));
    let batch = produce(&mut producer, LZ4);
    assert_eq!(learned(&servers, leader, TOPIC), "lz4");
    purge_wal(&servers, leader);

    servers.flags[late].push("--retain-bytes=1GiB".to_owned());
    servers.start_one(late);
    until("a snapshot", || servers.said(late).contains("a snapshot was installed").then_some(()));
    assert!(has_whole(&servers.log_dir(leader), &batch));
    assert!(has_pack(&servers.log_dir(late)).is_some());
    assert!(!has_whole(&servers.log_dir(late), &batch));
}
