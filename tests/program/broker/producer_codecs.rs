//! `compression.type=producer`: a topic is compressed once its producers compress, unless a setting decides.

use std::fs;
use std::path::Path;

use proglog::log::{CatalogReader, LogName, PackStatus};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::broker::batches::{Codec, gzip, lz4};
use crate::broker::conformance::settings::Change::{Delete, Set};
use crate::broker::conformance::settings::{assert_own, describe};
use crate::broker::definitions::{alter, replace_directory, restore};
use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{Broker, Guarded, TOPIC, block_on, until};
use crate::broker::wire::Wire;
use crate::cli::support::promote;
use crate::kafka::{Batch, Connection, Record, code};
use crate::servers::{Servers, proglog};

const TYPE: &str = "compression.type";
const TEXT: &str = "Content-Type: text/plain\r\n";
const PLAIN: Codec = (0, <[u8]>::to_vec);
const GZIP: Codec = (1, gzip);
pub(crate) const LZ4: Codec = (3, lz4);

/// A batch of records that have 10 KB each, and no key.
pub(crate) fn batch((attributes, compress): Codec, n_records: usize) -> Vec<u8> {
    let plain = Batch::of(&vec![Record::of(&[b'x'; 10_000]); n_records]);
    Batch { attributes, records: compress(&plain.records), ..plain }.encode()
}

/// What HTTP shows of a topic's compression. `null` while the server can't tell.
pub(crate) fn shown(servers: &Servers, number: usize, topic: &str) -> Value {
    let response = block_on(servers.get(number, &format!("/v1/topics/{topic}")));
    let document = response.and_then(|(_, body)| serde_json::from_str::<Value>(&body).ok());
    document.unwrap_or_default()["compression"].clone()
}

/// Waits until a topic has a codec, and returns it.
pub(crate) fn learned(servers: &Servers, number: usize, topic: &str) -> String {
    until("a codec", || shown(servers, number, topic)["codec"].as_str().map(str::to_owned))
}

fn kafka_type(broker: &Broker, topic: &str) -> String {
    describe(&Wire::new(broker.connect(), 1), topic)[TYPE].clone()
}

/// Runs a command on a directory.
fn run_in(dir: &Path, command: &str) -> String {
    let args = ["-d", dir.to_str().expect("a path")].into_iter().chain(command.split(' '));
    block_on(proglog(&Vec::from_iter(args))).expect(command)
}

fn packs(dir: &Path, log: &str) -> Option<PackStatus> {
    let reader = CatalogReader::open(dir).ok()?;
    let catalog = reader.load().ok()?;
    Some(reader.read(catalog.get(&LogName::new(log).ok()?).ok()?).ok()?.pack_status())
}

/// The size of the files in a directory, without those of its folders.
fn file_bytes(dir: &Path) -> u64 {
    let files = dir.read_dir().expect("a folder").flatten().filter_map(|file| file.metadata().ok());
    files.filter(fs::Metadata::is_file).map(|file| file.len()).sum()
}

#[test]
fn a_topic_gets_the_codec_of_its_first_accepted_batch_and_kafkas_clients_see_no_setting() {
    let mut broker = Broker::start();
    let mut client = broker.connect();
    assert_eq!(shown(&broker.0, 0, TOPIC), json!({"type": "producer", "codec": null}));
    client.produce(TOPIC, &batch(PLAIN, 1)).expect("stored");
    // Only the log can tell that the second batch skips a sequence.
    let first = Batch { producer: (7, 0, 0), ..Batch::of(&[Record::of(b"a")]) };
    client.produce(TOPIC, &first.encode()).expect("stored");
    let late = Batch { attributes: 1, producer: (7, 0, 5), records: gzip(&first.records), ..first };
    assert_eq!(client.produce(TOPIC, &late.encode()), Err(code::OUT_OF_ORDER_SEQUENCE_NUMBER));
    for codec in [LZ4, GZIP, PLAIN, GZIP] {
        client.produce(TOPIC, &batch(codec, 1)).expect("stored");
    }
    assert_eq!(learned(&broker.0, 0, TOPIC), "lz4");

    broker.kill_and_restart();
    assert_eq!(shown(&broker.0, 0, TOPIC), json!({"type": "producer", "codec": "lz4"}));
    let described = block_on(broker.0.run(0, "topics describe t")).expect("a topic");
    assert!(described.contains("compression: on, because its producers use lz4"), "{described}");
    assert_eq!(kafka_type(&broker, TOPIC), "producer");
    assert_own(&mut broker.connect(), TOPIC, &[]);
}

#[test]
fn a_setting_wins_for_as_long_as_the_topic_has_it() {
    let broker = Broker::start();
    for (value, codec) in [("uncompressed", None), ("snappy", Some("snappy"))] {
        assert_eq!(alter(broker.address(), TOPIC, &[Set(TYPE, value)]), 0);
        broker.connect().produce(TOPIC, &batch(GZIP, 1)).expect("stored");
        assert_eq!(shown(&broker.0, 0, TOPIC), json!({"type": value, "codec": codec}));
    }
    assert_eq!(alter(broker.address(), TOPIC, &[Delete(TYPE)]), 0);
    broker.connect().produce(TOPIC, &batch(LZ4, 1)).expect("stored");
    assert_eq!(learned(&broker.0, 0, TOPIC), "lz4");
    block_on(broker.0.run(0, "topics set t --compress=false")).expect("a change");
    assert_eq!(shown(&broker.0, 0, TOPIC), json!({"type": "uncompressed", "codec": null}));
}

#[test]
fn a_topic_of_an_older_version_follows_its_producers_only_once_it_is_given_that_value() {
    let mut broker = Broker::start();
    let old = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/named-logs");
    replace_directory(&mut broker, |dir| {
        run_in(&old, &format!("backup {dir}"));
        promote(dir);
    });
    broker.connect().produce("orders", &batch(LZ4, 1)).expect("stored");
    assert_eq!(shown(&broker.0, 0, "orders"), json!({"type": null, "codec": null}));
    assert_eq!(kafka_type(&broker, "orders"), "uncompressed");

    assert_eq!(alter(broker.address(), "orders", &[Set(TYPE, "producer")]), 0);
    broker.connect().produce("orders", &batch(GZIP, 1)).expect("stored");
    assert_eq!(learned(&broker.0, 0, "orders"), "gzip");
}

#[test]
fn a_producer_needs_no_permission_to_alter_the_topic() {
    let guarded = Guarded::start("p, root, t, admin\np, ann, t, produce\n");
    let run = |command: &str| {
        let line = format!("{command} {}", guarded.flags("root"));
        block_on(proglog(&Vec::from_iter(line.split(' ')))).expect(command)
    };
    run("logs create t");
    guarded.login("ann").produce(TOPIC, &batch(LZ4, 1)).expect("stored");
    until("a codec", || run("topics describe t").contains("producers use lz4").then_some(()));
}

#[test]
fn appends_go_on_while_the_codec_cannot_be_stored_and_it_is_retried_without_another_batch() {
    let broker = Broker::start();
    let obstacle = broker.0.log_dir(0).join("logs/catalog.new");
    fs::create_dir(&obstacle).expect("created");
    broker.connect().produce(TOPIC, &batch(LZ4, 1)).expect("stored");
    until("a failure", || broker.0.said(0).contains("storing the codec").then_some(()));
    broker.connect().produce(TOPIC, &batch(PLAIN, 1)).expect("stored");
    fs::remove_dir(&obstacle).expect("removed");
    assert_eq!(learned(&broker.0, 0, TOPIC), "lz4");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn all_partitions_are_compressed_by_the_server_by_backups_and_by_pack() {
    let mut broker = Broker::start();
    let scratch = tempfile::tempdir().expect("a directory");
    let [earlier, of_server, of_dir] = ["a", "b", "c"].map(|name| scratch.path().join(name));
    let dir = broker.0.log_dir(0);
    let run = |command: &str| block_on(broker.0.run(0, command)).expect(command);
    run("topics set t --segment-bytes 16KiB");
    for _ in 0..4 {
        let value = "x".repeat(10_000);
        let response = block_on(broker.0.call(0, "POST /v1/logs/t~2/records", TEXT, &value));
        assert!(matches!(response, Some((200 | 201, _))), "{response:?}");
    }
    run(&format!("backup {}", earlier.display()));
    assert_eq!(packs(&earlier, "t~2").expect("a log").n_packs, 0);

    broker.connect().produce(TOPIC, &batch(LZ4, 1)).expect("stored");
    let is_packed = |dir: &Path| {
        packs(dir, "t~2").is_some_and(|it| it.saved_bytes() > 0 && it.uncompressed_bytes == 0)
    };
    until("the server packs", || is_packed(&dir).then_some(()));
    run(&format!("backup {}", earlier.display()));
    run(&format!("backup {}", of_server.display()));
    run_in(&dir, &format!("backup {}", of_dir.display()));
    assert_eq!([&earlier, &of_server, &of_dir].map(|dir| is_packed(dir)), [true; 3]);

    run_in(&of_dir, "pack");
    assert_eq!(packs(&of_dir, "t~2").expect("a log").active_bytes, 0);
    run_in(&of_dir, "promote --yes --node-name a");
    assert!(run_in(&of_dir, "topics describe t").contains("producers use lz4"));
    restore(&mut broker, of_server.to_str().expect("a path"));
    assert!(is_packed(&dir) && learned(&broker.0, 0, TOPIC) == "lz4");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_nodes_of_a_quiet_cluster_pack_the_topic_and_release_their_wals_once_none_lags() {
    let (mut servers, leader) = start_cluster(&[]);
    let [late, other] = [1, 2].map(|step| (leader + step) % 3);
    servers.end(late, Signal::TERM);
    let mut client = Connection::to(&servers.kafka[leader]);
    // These records stay large in the WAL, too, since they don't compress.
    client.create_topic("noise", 1, &[]).expect("created");
    let noise = (0..200_000_u32).scan(1, |sum, number| {
        *sum = crc32c::crc32c_append(*sum, &number.to_le_bytes()).wrapping_mul(0x9E37_79B1);
        Some(sum.to_le_bytes())
    });
    let noise = Vec::from_iter(noise.flatten());
    for turn in 1..=6 {
        let value = Vec::from_iter(noise.iter().map(|byte| byte ^ turn));
        client.produce("noise", &Batch::of(&[Record::of(&value)]).encode()).expect("stored");
    }
    client.produce(TOPIC, &batch(LZ4, 200)).expect("stored");
    let is_packed = |dir: &Path| packs(dir, TOPIC).is_some_and(|it| it.saved_bytes() > 1 << 20);
    let dirs = [leader, other, late].map(|number| servers.log_dir(number));
    until("the topic is packed", || dirs[..2].iter().all(|dir| is_packed(dir)).then_some(()));
    let first_segment = |dir: &Path| dir.join("wal/0.store");
    assert!(dirs[..2].iter().all(|dir| first_segment(dir).exists()), "a node still needs the WAL");

    servers.start_one(late);
    let is_released =
        |dir: &Path| !first_segment(dir).exists() && file_bytes(&dir.join("wal")) < 4 << 20;
    until("the WALs are released", || dirs[..2].iter().all(|dir| is_released(dir)).then_some(()));
    servers.end(leader, Signal::KILL);
    let leader = find_coordinator(&servers, Some(leader));
    assert_eq!(learned(&servers, late, TOPIC), "lz4");
    let fetched = Connection::to(&servers.kafka[leader]).fetch(TOPIC, 199).expect("a record");
    assert_eq!(fetched.len(), 1);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_snapshot_brings_the_codec() {
    let (mut servers, leader) = start_cluster(&["--wal-bytes=32KiB"]);
    let late = (leader + 1) % 3;
    servers.end(late, Signal::TERM);
    let mut client = Connection::to(&servers.kafka[leader]);
    client.produce(TOPIC, &batch(LZ4, 1)).expect("stored");
    assert_eq!(learned(&servers, leader, TOPIC), "lz4");
    let wal = servers.log_dir(leader).join("wal");
    let stores = || {
        let paths = wal.read_dir().expect("a folder").flatten().map(|file| file.path());
        Vec::from_iter(paths.filter(|path| path.extension().is_some_and(|it| it == "store")))
    };
    let with_codec = stores();
    until("the WAL is purged", || {
        client.produce(TOPIC, &batch(PLAIN, 1)).expect("stored");
        with_codec.iter().all(|store| !store.exists()).then_some(())
    });
    servers.start_one(late);
    assert_eq!(learned(&servers, late, TOPIC), "lz4");
}

#[test]
fn a_backup_compresses_the_newest_records_too() {
    let broker = Broker::start();
    broker.connect().produce(TOPIC, &batch(LZ4, 120)).expect("stored");
    assert_eq!(learned(&broker.0, 0, TOPIC), "lz4");
    let backup = broker.0.log_dir(0).with_extension("backup");
    block_on(broker.0.run(0, &format!("backup {}", backup.display()))).expect("a backup");
    let status = packs(&backup, TOPIC).expect("a log");
    assert!(status.active_bytes == 0 && status.saved_bytes() > 1 << 20, "{status:?}");
}
