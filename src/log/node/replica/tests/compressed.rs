//! Compressed rounds: their bytes, damage, and the limits that count them.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use super::history::{self, History, seen_in};
use super::memory_disk::MemoryDisk;
use super::node::{self, IDS, apply_all, receive_round};
use super::random::Random;
use crate::log::LogId;
use crate::log::fs::OsFileSystem;
use crate::log::node::replica::compressed_round::MAX_PLAIN_BYTES;
use crate::log::node::replica::{
    Command, EntryKind, Replica, ReplicaConfig, Round, WalEntry, compress_round,
};
use crate::log::node::wal::Boundary;

const N_RECORDS: u64 = 100;

/// Rounds of about 17 KB.
fn history(n_rounds: u64) -> History {
    let mut history = History::empty();
    for number in 0..n_rounds {
        history.push(vec![history::append(LogId::default(), number * N_RECORDS, N_RECORDS)]);
    }
    history
}

fn entry(bytes: &[u8]) -> WalEntry<'_> {
    WalEntry { kind: EntryKind::Round, bytes }
}

fn round_of(frames: Vec<u8>) -> Vec<u8> {
    let commands = vec![(LogId::default(), Command::Append(frames.into(), None))];
    Round { id: 1, after: 0, commands }.encode()
}

/// Another version of zstd may write other data, so only the fields before the data are compared.
#[test]
fn a_compressed_round_is_written_and_read_as_ever() {
    let golden = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data/compressed-round");
    let golden = fs::read(golden).unwrap();
    let history = history(1);
    let plain = &history.rounds[0];
    assert_eq!(compress_round(plain).unwrap()[..23], golden[..23]);
    assert_eq!(entry(&golden).to_plain().unwrap().bytes, &plain[..]);
    assert_eq!(entry(&golden).growth().frame_bytes, plain.len() as u64);
    let replica = node::create(&MemoryDisk::new(true));
    receive_round(&replica, &golden).unwrap();
    apply_all(&replica).unwrap();
    assert_eq!(&seen_in(&replica), history.last());
}

#[test]
fn a_round_stays_plain_if_it_hardly_shrinks_is_huge_or_creates_a_log() {
    let random = &mut Random::new(1);
    let letters = (0..50_000).map(|_| random.within(65..=90) as u8).collect();
    assert_eq!(compress_round(&round_of(letters)), None);
    assert!(compress_round(&round_of(vec![0; MAX_PLAIN_BYTES - 100])).is_some());
    assert_eq!(compress_round(&round_of(vec![0; MAX_PLAIN_BYTES])), None);
    let commands = vec![history::create(LogId(1), "new"), history::append(LogId(1), 0, N_RECORDS)];
    assert_eq!(compress_round(&Round { id: 1, after: 0, commands }.encode()), None);
}

#[test]
fn a_round_that_does_not_decompress_as_declared_stops_the_node() {
    let intact = compress_round(&history(1).rounds[0]).unwrap();
    let changed = |at: usize| {
        let mut round = intact.clone();
        round[at] ^= 1;
        round
    };
    let huge = [&intact[..19], &[0xFF; 8][..], &intact[21..]].concat();
    // The changed bytes are in the id, in the size, and in the magic number of zstd.
    for round in [changed(1), changed(19), changed(26), huge, intact[..intact.len() - 1].to_vec()] {
        let replica = node::create(&MemoryDisk::new(true));
        receive_round(&replica, &round).unwrap();
        assert_eq!(apply_all(&replica).unwrap_err().code(), "member_damaged");
        assert!(replica.failure().is_some() && replica.n_appended() == 0);
    }
}

#[test]
fn checkpoints_and_reads_count_rounds_without_compression() {
    let history = history(8);
    let round_bytes = history.rounds[0].len() as u64;
    // A checkpoint is due after a quarter of this, which is three and a half rounds.
    let config = ReplicaConfig { wal_bytes: 14 * round_bytes, ..ReplicaConfig::default() };
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("node");
    let created = Replica::create(Arc::new(OsFileSystem), &dir, config, IDS, Boundary::default());
    let replica = created.unwrap();
    let checkpoints = history.rounds.iter().map(|round| {
        receive_round(&replica, &compress_round(round).unwrap()).unwrap();
        apply_all(&replica).unwrap();
        replica.needs_checkpoint(0) && replica.checkpoint().is_ok()
    });
    assert_eq!(Vec::from_iter(checkpoints), [[false, false, false, true]; 2].concat());
    let read = replica.wal().entries_counting(0..8, round_bytes * 5 / 2, WalEntry::saved_bytes_of);
    assert_eq!(read.unwrap().len(), 2);
}
