//! The catalog, the checkpoint, a round and a saved producer table: whatever decodes has names that stay in the
//! directory, and survives being written again. The members of a group may be any bytes.
//!
//! The library compiles this file as a module of its log, since the codecs are private to that.

use crate::log::catalog::codec::encode;
use crate::log::catalog::members::{ClassicSubscription, StoredGroup};
use crate::log::catalog::tail::replay;
use crate::log::copies::restore::VerifiedChunk;
use crate::log::format::checksum;
use crate::log::node::replica::{Checkpoint, Command, EntryKind, Round, WalEntry};
use crate::log::producers::file::SavedTable;
use crate::log::{Catalog, LogName};

/// A catalog with the log `orders`, cursors, groups and a tail.
const WITH_TAIL: &[u8] = include_bytes!("../../seeds/catalog/with-tail");

/// A catalog whose tail creates, configures and deletes logs.
const WITH_TAIL_OF_LOGS: &[u8] = include_bytes!("../../seeds/catalog/with-tail-of-logs");

/// A catalog with transactional ids, and with a tail that ends one transaction and begins another.
const WITH_TRANSACTIONS: &[u8] = include_bytes!("../../seeds/catalog/with-transactions");

/// Takes `bytes` as a round, as a group, as a whole file of each kind, and as the message in one with a valid checksum.
/// The last two are also appended to catalogs.
///
/// # Panics
/// A property doesn't hold.
pub fn catalog(bytes: &[u8]) {
    check_round(bytes);
    check_compressed_round(bytes);
    check_members(bytes);
    check(bytes);
    let item = as_item(bytes);
    check(&item);
    for catalog in [WITH_TAIL, WITH_TAIL_OF_LOGS, WITH_TRANSACTIONS] {
        check(&[catalog, bytes].concat());
        check(&[catalog, &item].concat());
    }
}

/// An item with this message and a valid checksum, which the fuzzer would hardly guess.
pub(in crate::log) fn as_item(message: &[u8]) -> Vec<u8> {
    let mut item = [&(message.len() as u32).to_be_bytes(), message].concat();
    item.resize(item.len().next_multiple_of(4), 0);
    item.extend_from_slice(&checksum::of(&item).to_le_bytes());
    item
}

fn check_name(name: &LogName) {
    let name = name.as_str();
    assert!(!name.contains(['/', '\0']) && !matches!(name, "" | "." | ".."), "{name:?} escapes");
}

fn check_names(catalog: &Catalog) {
    catalog.logs().for_each(|log| check_name(&log.name));
    for group in catalog.group_names("") {
        catalog.find_group(group).expect("a group that is listed");
        catalog.topics_of_group(group).iter().for_each(check_name);
    }
}

/// No count makes the decoder return more than the bytes hold.
fn check_members(bytes: &[u8]) {
    if let Some(subscription) = ClassicSubscription::decode(bytes) {
        assert!(subscription.topics.len() + subscription.owned.len() < bytes.len());
    }
    let is_converted = StoredGroup::is_converted(bytes);
    let Some(group) = StoredGroup::decode(bytes) else { return };
    assert!(!is_converted || !group.members.is_empty());
    assert!(group.consumers().is_none_or(|all| all.len() == group.members.len()));
    let assigned = group.members.iter().flat_map(|member| group.assignment(member));
    let n_partitions: usize = assigned.map(|(_, partitions)| partitions.len()).sum();
    assert!(group.members.len() + group.topics().len() + n_partitions < bytes.len());
}

fn check_round(bytes: &[u8]) {
    let Ok(round) = Round::decode(bytes) else { return };
    for (_, command) in &round.commands {
        if let Command::Create(name, _) = command {
            check_name(name);
        }
        if let Command::AppendPack(head, frames) = command
            && let Ok(chunk) = VerifiedChunk::new(*head, frames.to_vec())
        {
            assert!(chunk.n_records() + head.n_lost <= head.end.since(head.start));
        }
    }
    assert_eq!(Round::decode(&round.encode()).ok(), Some(round));
}

/// A compressed round never has more bytes than the limits on memory and disk space have counted for it.
fn check_compressed_round(bytes: &[u8]) {
    let entry = WalEntry { kind: EntryKind::Round, bytes };
    let plain = entry.to_plain().ok().filter(|_| entry.is_compressed());
    let Some(plain) = plain.map(|plain| plain.bytes) else { return };
    assert!(plain.len() <= bytes.len() + entry.saved_bytes());
    assert_eq!(plain.len() as u64, entry.growth().frame_bytes);
    assert!(Round::decode(bytes).is_err(), "a version without compression MISREADS it");
    check_round(&plain);
}

fn check_producers(bytes: &[u8]) {
    let Some(saved) = SavedTable::decode(bytes) else { return };
    let written = saved.encode().expect("what was read can be written");
    assert_eq!(SavedTable::decode(&written).as_ref(), Some(&saved));
    assert_eq!(
        SavedTable::decode(&bytes[..bytes.len() - 4]),
        None,
        "a truncated table is accepted"
    );
    // Noting the batches must not panic, whatever their producers and offsets.
    drop(saved.to_table());
}

fn check(bytes: &[u8]) {
    check_producers(bytes);
    if let Some(checkpoint) = Checkpoint::decode(bytes) {
        check_names(&checkpoint.catalog);
        assert!(checkpoint.catalog.stored_logs().all(|log| checkpoint.logs.contains_key(&log.id)));
        let written = checkpoint.encode().expect("what was read can be written");
        assert_eq!(Checkpoint::decode(&written), Some(checkpoint));
    }
    let Ok(read) = replay(bytes) else { return };
    check_names(&read.catalog);
    // A start removes the directories of the marked ids.
    let is_listed = |id| read.catalog.stored_logs().any(|log| log.id == id);
    assert!(!read.catalog.deleted().any(is_listed), "a listed log is marked as deleted");
    let written = encode(&read.catalog).expect("what was read can be written");
    let Ok(again) = replay(&written) else { panic!("what was written can't be read") };
    assert_eq!(again.catalog, read.catalog);
    assert!(replay(&bytes[..read.first_bytes - 4]).is_err(), "a truncated catalog is accepted");
}
