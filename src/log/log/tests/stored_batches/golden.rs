//! The bytes of stored batches in a segment and in a pack, of their expansions, and of the catalog's mark.
//!
//! Other versions of the codecs may compress differently, so the golden log is only read. `PROGLOG_BLESS=1` writes it.

use std::fs;
use std::path::PathBuf;

use super::*;
use crate::log::catalog::{Catalog, Checkpoint, Edit, codec, tail};
use crate::log::format::pack::split_frame;
use crate::log::member::Boundary;
use crate::log::replica::{Command, Round};
use crate::log::{LogId, PackOptions, StoredFrame};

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
        assert_eq!(stored.batch.summary.codec, codec);
        assert_eq!(stored.batch.encode(stored.compressed), frame);
        rest = after;
    }
}

#[test]
fn the_mark_is_written_and_read_as_ever() {
    let round =
        Round { id: 1, after: 0, commands: vec![(LogId::default(), Command::MarkStoredBatches)] };
    compare("round-with-batch-mark", &round.encode());
    assert_eq!(Round::decode(&round.encode()).as_ref(), Ok(&round));

    let mut marked = Catalog::default();
    marked.put(Edit::MarkStoredBatches);
    let in_first_item = codec::encode(&marked).unwrap();
    let in_tail = [codec::encode(&Catalog::default()), tail::encode(&[Edit::MarkStoredBatches])]
        .map(Result::unwrap);
    for (name, bytes) in [
        ("catalog-with-batch-mark", in_first_item),
        ("catalog-with-batch-mark-in-tail", in_tail.concat()),
    ] {
        compare(name, &bytes);
        assert_eq!(tail::replay(&bytes).unwrap().catalog, marked);
    }

    let checkpoint =
        Checkpoint { catalog: marked.into(), ..Checkpoint::of_boundary(Boundary::default()) };
    let bytes = checkpoint.encode().unwrap();
    compare("checkpoint-with-batch-mark", &bytes);
    assert_eq!(Checkpoint::decode(&bytes), Some(checkpoint));
}
