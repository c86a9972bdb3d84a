//! The files that hold a single value: round trips, damage, newer versions.

use std::fs;
use std::sync::Arc;

use tempfile::TempDir;

use super::{CommittedEnd, CommittedFile, NodeIdentity, RaftDir, Vote, Watermark};
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::MessageWriter;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::OsFileSystem;
use crate::log::types::{EntryId, LogError, Offset};

/// A folder `raft/` in a log's directory of its own.
pub(super) fn raft_dir() -> (TempDir, RaftDir) {
    let temporary = tempfile::tempdir().expect("a directory");
    let log = LogDir::open(Arc::new(OsFileSystem), temporary.path()).expect("a log's directory");
    let dir = RaftDir::of(&log);
    dir.create().expect("created");
    (temporary, dir)
}

pub(super) fn id(index: u64, term: u64) -> EntryId {
    EntryId { index, term }
}

/// All versions of these bytes with one flipped bit.
pub(super) fn flipped(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..bytes.len() * 8).map(|bit| {
        let mut bytes = bytes.to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        bytes
    })
}

fn is_damaged<T>(result: Result<T, LogError>) -> bool {
    matches!(result, Err(LogError::MemberDamaged { .. }))
}

const IDENTITY: NodeIdentity = NodeIdentity { node: u64::MAX, cluster: 0, n_starts: 3 };

const VOTES: [Option<Vote>; 4] = [
    None,
    Some(Vote { term: 0, node: None, committed: false }),
    Some(Vote { term: 0, node: Some(0), committed: false }),
    Some(Vote { term: 300, node: Some(1 << 63), committed: true }),
];

#[test]
fn a_log_belongs_to_a_cluster_once_it_has_an_identity() {
    let (temporary, dir) = raft_dir();
    assert!(!dir.is_member().expect("looked"), "an empty folder is nobody's");
    IDENTITY.save(&dir).expect("saved");
    assert!(dir.is_member().expect("looked"));
    assert_eq!(NodeIdentity::load(&dir).expect("loaded"), IDENTITY);
    dir.create().expect("it exists");

    fs::remove_dir_all(temporary.path().join("raft")).expect("removed");
    assert!(!dir.is_member().expect("looked"), "there is no folder");
    fs::write(temporary.path().join("raft"), "a file").expect("written");
    assert!(!dir.is_member().expect("looked"), "there is a file");
    assert_eq!(dir.create().expect_err("a file").code(), "io");
}

#[test]
fn the_newest_vote_is_loaded_whatever_a_crash_has_left() {
    let (_temporary, dir) = raft_dir();
    for vote in VOTES {
        fs::write(dir.path(FileKind::Vote).with_extension("new"), "half a fi").expect("written");
        Vote::save(vote, &dir).expect("saved");
        assert_eq!(Vote::load(&dir).expect("loaded"), vote);
    }
}

#[test]
fn a_vote_that_is_lost_is_damage_and_no_new_beginning() {
    let (_temporary, dir) = raft_dir();
    assert!(is_damaged(Vote::load(&dir)));
}

#[test]
fn each_flipped_bit_and_each_missing_byte_is_found() {
    let (_temporary, dir) = raft_dir();
    IDENTITY.save(&dir).expect("saved");
    Vote::save(VOTES[3], &dir).expect("saved");
    for kind in [FileKind::Id, FileKind::Vote] {
        let path = dir.path(kind);
        let intact = fs::read(&path).expect("read");
        let shorter = (0..intact.len()).map(|len| intact[..len].to_vec());
        let longer = [intact.clone(), vec![0; 4]].concat();
        for bytes in flipped(&intact).chain(shorter).chain([longer]) {
            fs::write(&path, &bytes).expect("written");
            let found = match kind {
                FileKind::Id => is_damaged(NodeIdentity::load(&dir)),
                _ => is_damaged(Vote::load(&dir)),
            };
            assert!(found, "{kind:?}: {bytes:?}");
        }
    }
}

#[test]
fn a_file_under_the_name_of_another_is_damage() {
    let (_temporary, dir) = raft_dir();
    IDENTITY.save(&dir).expect("saved");
    fs::rename(dir.path(FileKind::Id), dir.path(FileKind::Vote)).expect("renamed");
    assert!(is_damaged(Vote::load(&dir)));
}

#[test]
fn what_a_newer_version_has_written_is_no_damage() {
    let (_temporary, dir) = raft_dir();
    let with_field = |field| {
        move |message: &mut MessageWriter| {
            message.number(3, 7);
            message.bytes(field, b"?");
        }
    };
    for field in [7, 15] {
        let item = item::encode(FileKind::Id, with_field(field)).expect("encoded");
        dir.replace(FileKind::Id, &item).expect("written");
        assert_eq!(NodeIdentity::load(&dir).expect_err("unknown").code(), "newer_format");
    }
    let vote_with_field =
        |message: &mut MessageWriter| message.message(3, |vote| vote.number(4, 1));
    let item = item::encode(FileKind::Vote, vote_with_field).expect("encoded");
    dir.replace(FileKind::Vote, &item).expect("written");
    assert_eq!(Vote::load(&dir).expect_err("unknown").code(), "newer_format");
}

#[test]
fn readers_learn_what_is_committed_or_nothing() {
    let (_temporary, dir) = raft_dir();
    let load = || CommittedFile::load(&dir).expect("loaded");
    assert_eq!(load(), None, "there is no file");
    let file = CommittedFile::open_or_create(&dir).expect("created");
    assert_eq!(load(), None, "nothing was stored");
    let path = dir.path(FileKind::Committed);
    let mut lengths = Vec::new();
    let up_to = |number| CommittedEnd { next_offset: Offset(number), next_index: number / 2 };
    for committed in [0, 5, u64::MAX, 6].map(up_to) {
        file.store(committed, Watermark::default()).expect("stored");
        assert_eq!(load(), Some(committed));
        lengths.push(fs::metadata(&path).expect("a file").len());
    }
    assert_eq!(lengths, [lengths[0]; 4]);

    drop(file);
    let again = CommittedFile::open_or_create(&dir).expect("opened");
    assert_eq!(load(), Some(up_to(6)), "opening changes nothing");
    let both = fs::read(&path).expect("read");
    let (_, second) = item::split(&both).expect("an item");
    for bytes in flipped(&both[..both.len() - second.len()]) {
        fs::write(&path, &bytes).expect("written");
        assert_eq!(load(), None, "{bytes:?}");
    }
    again.store(up_to(7), Watermark::default()).expect("stored");
    assert_eq!(load(), Some(up_to(7)), "the next one mends it");
}
