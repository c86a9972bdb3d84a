//! Entries of a cluster's log: to be appended, and as they are stored.

use crate::log::format::record::NewRecord;
use crate::log::raft::Control;
use crate::log::types::EntryId;

/// An entry to be appended.
#[derive(Clone, Debug)]
pub struct NewEntry<'a> {
    /// The entry's ID. The index is one more than the previous entry's.
    pub id: EntryId,
    /// The entry's content.
    pub payload: Payload<'a>,
}

/// The content of an entry to be appended.
#[derive(Clone, Debug)]
pub enum Payload<'a> {
    /// A control entry, which holds no records.
    Control(Control),
    /// A batch of at least one record that was given to the leader. The log gives the records their offsets, and
    /// timestamps to those without one.
    Batch(&'a [NewRecord<'a>]),
    /// A batch replicated from the leader: its frames, as [`StoredPayload::Frames`] has them. The records keep offsets,
    /// timestamps and types, whatever this node's limits are.
    Frames(&'a [u8]),
}

/// An entry that was read from the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredEntry {
    /// The entry's ID.
    pub id: EntryId,
    /// The entry's content.
    pub payload: StoredPayload,
}

/// The content of a stored entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoredPayload {
    /// No records.
    Control(Control),
    /// A batch: its frames, back to back, as they lie in the store. `docs/internals/format-segments.md` describes them.
    Frames(Vec<u8>),
}

/// Replication lag: the newest records of a log, which a follower lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lag {
    /// The number of records, committed or not.
    pub n_records: u64,
    /// The bytes of their frames.
    pub store_bytes: u64,
    /// When the oldest of them was appended, in Unix microseconds, if that is known.
    pub oldest_us: Option<u64>,
}

impl StoredEntry {
    /// The entry as another node appends it.
    #[must_use]
    pub fn as_received(&self) -> NewEntry<'_> {
        let payload = match &self.payload {
            StoredPayload::Control(control) => Payload::Control(control.clone()),
            StoredPayload::Frames(frames) => Payload::Frames(frames),
        };
        NewEntry { id: self.id, payload }
    }
}

impl StoredPayload {
    /// The memory that the payload takes, roughly.
    pub(super) fn n_bytes(&self) -> u64 {
        let n_bytes = match self {
            StoredPayload::Control(Control::Membership(members)) => members.len(),
            StoredPayload::Control(_) => 0,
            StoredPayload::Frames(frames) => frames.len(),
        };
        (size_of::<StoredEntry>() + n_bytes) as u64
    }
}
