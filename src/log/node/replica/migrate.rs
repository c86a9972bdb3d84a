//! Migrates the directory of a node whose default log is its Raft log (format 2) to one with a WAL.
//!
//! The committed records stay where they are. Replacing `raft/id` is the commit point: before it the directory still
//! has format 2, and after it the WAL counts.

use super::config::{READ_BYTES, ReplicaConfig};
use super::create::{commit, create_wal, stored_end};
use super::wal_entry::{EntryKind, WalEntry};
use crate::log::catalog::Checkpoint;
use crate::log::node::wal::{
    Control, Entry, Identity, MemberLog, Payload, StoredEntry, StoredPayload,
};
use crate::log::system::dir::LogDir;
use crate::log::types::{LogError, LogId};

/// Migrates the directory, and returns the new WAL, which is open.
pub(super) fn migrate(root: &LogDir, config: &ReplicaConfig) -> Result<MemberLog, LogError> {
    let old = MemberLog::open_on(root.fs.clone(), &root.path, config.log.clone())?.into_intact()?;
    old.sync()?;

    // The saved commit index may be lower than the real one. That is harmless: more entries are then copied into the
    // WAL.
    let boundary = old.committed().map_or(Ok(old.boundary()), |last| old.boundary_after(last))?;
    let next = boundary.next_offset;
    let identity = old.identity();
    let lowest = boundary.floor.max(old.boundary().next_offset).min(next);
    let stored = stored_end(old.log(), lowest, next)?;
    let mut checkpoint = Checkpoint::of_boundary(boundary);
    checkpoint.logs.insert(LogId::default(), stored);

    // Opening the old log has counted this start, and opening the WAL will count it again, so subtract one. Peers
    // compare these counts to detect a disk that has gone back in time, and a count that is too high would make this
    // disk look newer than it is.
    let before_start = Identity { n_starts: identity.n_starts - 1, ..identity };
    let wal = create_wal(root, config, before_start, &checkpoint)?;
    if let Some(vote) = old.vote() {
        wal.save_vote(vote)?;
    }

    let mut index = checkpoint.next_index();
    while let entries @ [.., last] = &old.entries(index..u64::MAX, READ_BYTES)?[..] {
        entries.iter().try_for_each(|entry| copy(entry, &wal))?;
        index = last.id.index + 1;
    }

    wal.sync()?;
    old.close()?;
    commit(root, identity, &checkpoint)?;
    tracing::info!("migrated the node's directory to the format with a WAL");
    Ok(wal)
}

fn copy(entry: &StoredEntry, wal: &MemberLog) -> Result<(), LogError> {
    let offsets;
    let (kind, bytes) = match entry.payload {
        StoredPayload::Frames(ref frames) => (EntryKind::Frames, frames),
        StoredPayload::Control(Control::Floor(lowest)) => {
            offsets = WalEntry::encode_offsets(&[lowest]);
            (EntryKind::LogStart, &offsets)
        }
        StoredPayload::Control(Control::Void { expected, next }) => {
            offsets = WalEntry::encode_offsets(&[expected, next]);
            (EntryKind::Void, &offsets)
        }
        StoredPayload::Control(_) => return wal.append(&[entry.as_received()]).map(drop),
    };
    let records = &[WalEntry { kind, bytes }.to_record()];
    let payload = Payload::Batch { records, expected_offset: None };
    wal.append(&[Entry { id: entry.id, payload }]).map(drop)
}
