//! The bytes of stored batches in a segment and in a pack, of their expansions, of the catalog's mark, of
//! the counts and baselines that keep their copies within size limits, and of stored ACL rules and users.
//!
//! Other versions of the codecs may compress differently, so the golden log is only read. `PROGLOG_BLESS=1` writes it.

use std::fs;
use std::path::PathBuf;

use super::*;
use crate::log::catalog::access::tests::rule;
use crate::log::catalog::access::{
    AccessEdit, AclRule, Permission, StoredCredential, StoredUser, UserId,
};
use crate::log::catalog::{Baseline, Baselines, Catalog, Checkpoint, Edit, codec, tail};
use crate::log::format::pack::{HEAD_BYTES, PackHead, split_frame};
use crate::log::node::replica::{Command, Round};
use crate::log::node::wal::Boundary;
use crate::log::{LogId, PackOptions, StoredFeature, StoredFrame, TimeBounds};

fn golden(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name)
}

fn compare(name: &str, bytes: &[u8]) {
    if std::env::var_os("PROGLOG_BLESS").is_some() {
        fs::write(golden(name), bytes).unwrap();
    }
    assert!(fs::read(golden(name)).unwrap() == bytes, "{name} has other bytes");
}

/// A pack with one batch of 110 records, and then a segment with 7 records in each codec.
fn write_log(dir: &Path) {
    let random = &mut Random::new(1);
    let log = Log::open(dir, LogConfig::default()).unwrap();
    Sample::random(random, 0, 110, Some(BatchCodec::Zstd)).append_to(&log).unwrap();
    log.seal().unwrap();
    log.pack(&PackOptions { compress: true, ..PackOptions::default() }).unwrap();
    for codec in BatchCodec::ALL {
        Sample::random(random, codec as u64, 7, Some(codec)).append_to(&log).unwrap();
    }
    log.close().unwrap();
}

#[test]
fn stored_batches_expand_and_are_written_as_ever() {
    let dir = golden("stored-batches");
    if std::env::var_os("PROGLOG_BLESS").is_some() && !dir.exists() {
        write_log(&dir);
    }
    let reader = LogReader::open(&dir).unwrap();
    let frames = |range| reader.frames(range).unwrap().bytes;
    compare(
        "stored-batches-expanded",
        &[frames(Offset(0)..Offset(110)), frames(Offset(110)..Offset(138))].concat(),
    );
    let store = fs::read(dir.join("110.store")).unwrap();
    let mut rest = &store[..];
    for codec in BatchCodec::ALL {
        let (frame, after) = split_frame(rest).unwrap();
        let stored = StoredFrame::decode(frame).unwrap();
        assert_eq!(stored.batch.summary.codec, Some(codec));
        assert_eq!(stored.batch.encode(stored.compressed, stored.sections).concat(), frame);
        rest = after;
    }
}

#[test]
fn the_mark_is_written_and_read_as_ever() {
    compare_mark("batch-mark", StoredFeature::CompressedBatches);
}

#[test]
fn an_uncompressed_batch_and_its_mark_are_written_and_read_as_ever() {
    compare_mark("plain-batch-mark", StoredFeature::UncompressedBatches);
    compare_uncompressed_batch("plain-batch", 23);
}

#[test]
fn a_small_uncompressed_batch_and_its_mark_are_written_and_read_as_ever() {
    compare_mark("small-batch-mark", StoredFeature::SmallBatches);
    compare_uncompressed_batch("small-batch", 5);
}

#[test]
fn the_mark_of_columns_is_written_and_read_as_ever() {
    compare_mark("columns-mark", StoredFeature::ColumnBlocks);
}

#[test]
fn the_time_bounds_of_an_append_are_written_and_read_as_ever() {
    let bounds = TimeBounds { oldest_us: FIRST_TIME_MS * 1000, max_delay_us: 7000 };
    let append = Command::Append(fs::read(golden("small-batch")).unwrap().into(), Some(bounds));
    let round = Round { id: 1, after: 0, commands: vec![(LogId::default(), append)] };
    compare("round-with-time-bounds", &round.encode());
    assert_eq!(Round::decode(&round.encode()).as_ref(), Ok(&round));
}

fn compare_uncompressed_batch(name: &str, n_records: u8) {
    let record = |number: u8| Produced {
        key: Some(vec![number]),
        value: Some(vec![b'a' + number; 3000]),
        headers: Vec::new(),
        timestamp_ms: FIRST_TIME_MS + u64::from(number * 7 % 23),
    };
    let sample = Sample::plain(&Vec::from_iter((0..n_records).map(record)), None);
    let dir = tempfile::tempdir().unwrap();
    let log = Log::open(dir.path(), LogConfig::default()).unwrap();
    sample.append_to(&log).unwrap();
    assert!(
        all_records(&log).iter().map(|it| &it.value).eq(sample.records.iter().map(|it| &it.value))
    );
    log.close().unwrap();
    compare(name, &fs::read(dir.path().join("0.store")).unwrap());
}

#[test]
fn baselines_are_written_and_read_as_ever() {
    let mut baselines = Baselines::default();
    for (id, legacy_limit) in [(0, Some(2 << 20)), (7, None)] {
        baselines.put(
            LogId(id),
            Baseline { offsets: Offset(id)..Offset(900), n_bytes: 5000, legacy_limit },
        );
    }
    compare_everywhere("baselines", Edit::SetBaselines(baselines));
}

#[test]
fn rules_and_users_are_written_and_read_as_ever() {
    let credential = |n_bytes: u8| StoredCredential {
        iterations: 4096,
        salt: b"salt".to_vec(),
        stored_key: vec![1; n_bytes.into()],
        server_key: vec![2; n_bytes.into()],
    };
    let user = StoredUser {
        id: UserId([7; 16]),
        sha256: Some(credential(32)),
        sha512: Some(credential(64)),
    };
    let denied = AclRule {
        host: "127.0.0.1".to_owned(),
        permission: Permission::Deny,
        ..rule("shop.pay", "User:*")
    };
    let edits = vec![
        AccessEdit::AddRule(rule("shop.", "User:ann")),
        AccessEdit::AddRule(denied),
        AccessEdit::DeleteRule(rule("*", "User:bob")),
        AccessEdit::SetUser("ann".to_owned(), Some(user)),
        AccessEdit::SetUser("bob".to_owned(), None),
    ];
    compare_everywhere("access", Edit::Access(edits));
}

#[test]
fn a_head_with_a_count_is_written_and_read_as_ever() {
    let pack = fs::read(golden("stored-batches/0.store")).unwrap();
    let old = PackHead::decode(&pack[..HEAD_BYTES as usize]).unwrap();
    let heads =
        [false, true].map(|is_compressed| PackHead { is_compressed, count: Some(1234), ..old });
    let bytes = heads.map(|head| head.encode()).concat();
    compare("pack-heads-with-counts", &bytes);
    assert!(bytes.chunks(HEAD_BYTES as usize).map(PackHead::decode).eq(heads.map(Ok)));
}

fn compare_mark(name: &str, feature: StoredFeature) {
    compare_everywhere(name, Edit::Use(feature));
}

/// Compares a change of the catalog in a round, in both parts of a catalog's file, and in a checkpoint.
fn compare_everywhere(name: &str, edit: Edit) {
    let round = Round { id: 1, after: 0, commands: vec![(LogId::default(), edit.clone().into())] };
    compare(&format!("round-with-{name}"), &round.encode());
    assert_eq!(Round::decode(&round.encode()).as_ref(), Ok(&round));

    let mut marked = Catalog::default();
    marked.put(edit.clone());
    let in_first_item = codec::encode(&marked).unwrap();
    let in_tail = [codec::encode(&Catalog::default()), tail::encode(&[edit])].map(Result::unwrap);
    for (name, bytes) in [
        (format!("catalog-with-{name}"), in_first_item),
        (format!("catalog-with-{name}-in-tail"), in_tail.concat()),
    ] {
        compare(&name, &bytes);
        assert_eq!(tail::replay(&bytes).unwrap().catalog, marked);
    }

    let checkpoint =
        Checkpoint { catalog: marked.into(), ..Checkpoint::of_boundary(Boundary::default()) };
    let bytes = checkpoint.encode().unwrap();
    compare(&format!("checkpoint-with-{name}"), &bytes);
    assert_eq!(Checkpoint::decode(&bytes), Some(checkpoint));
}
