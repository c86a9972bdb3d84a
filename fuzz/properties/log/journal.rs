//! Raft's journal: opening it cuts off no intact item, and what it says survives being written again.
//!
//! The library compiles this file as a module of its log, since the journal is private to that.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::catalog::as_item;
use crate::log::raft::{ControlLog, Journal, Keep, RaftDir};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::OsFileSystem;

/// Splits `bytes` into pieces, each after a byte with its length. Also returns the rest, which a length of 0 begins.
pub(super) fn pieces(mut bytes: &[u8]) -> (Vec<&[u8]>, &[u8]) {
    let mut pieces = Vec::new();
    while let Some((&length, rest)) = bytes.split_first() {
        if length == 0 {
            return (pieces, rest);
        }
        let (piece, after) = rest.split_at(rest.len().min(length.into()));
        pieces.push(piece);
        bytes = after;
    }
    (pieces, bytes)
}

/// Writes a journal in `scratch`, with an item for each piece of `bytes`, and with their rest as its tail.
/// Returns whether it can be opened.
///
/// # Panics
/// A property doesn't hold.
pub fn journal(scratch: &Path, bytes: &[u8]) -> bool {
    let (messages, tail) = pieces(bytes);
    let items = Vec::from_iter(messages.into_iter().flat_map(as_item));
    let written = [&items[..], tail].concat();
    let dir = RaftDir::of(&LogDir::open(Arc::new(OsFileSystem), scratch).expect("a directory"));
    let path = scratch.join("raft/control");
    fs::create_dir_all(scratch.join("raft")).expect("a folder");
    fs::write(&path, &written).expect("written");

    let loaded = ControlLog::load(&dir).ok();
    let opened = Journal::open(&dir).ok();
    assert_eq!(
        opened.as_ref().map(Journal::state),
        loaded.as_ref(),
        "a reader sees another journal"
    );
    let left = fs::read(&path).expect("the journal");
    let Some(mut journal) = opened else {
        assert_eq!(left, written, "a damaged journal is left as it is");
        return false;
    };
    assert!(written.starts_with(&left) && left.starts_with(&items), "an intact item is CUT OFF");

    if journal.state().pending().is_some() {
        journal.finish().expect("a removal can be finished");
    }
    let state = journal.state().clone();
    assert_eq!(ControlLog::load(&dir).ok().as_ref(), Some(&state));
    journal.replace(state.snapshot().clone(), Keep::EntriesAfter).expect("written again");
    assert_eq!(ControlLog::load(&dir).ok(), Some(state));
    true
}
