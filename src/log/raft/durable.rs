//! The file `durable`: a watermark of what the node may have acknowledged. If its other files hold less, they have lost
//! something, and the node must not vote.
//!
//! Invariant: the watermark is never ahead of the disk, so a power cut can't make an intact log look damaged. It is
//! raised after a sync, without a sync of its own, and lowered durably before entries are removed.

use std::sync::Arc;

use super::dir::RaftDir;
use super::types::NodeIdentity;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::DecodeError;
use crate::log::system::fs::{self, StorageFile};
use crate::log::types::{EntryId, LogError, Offset};

const KIND: FileKind = FileKind::Durable;

/// The durable watermark: how far a node's state was synced at some moment of one incarnation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::log) struct Watermark {
    pub(in crate::log) node: u64,
    /// The incarnation that it is valid for: in a later one, a version that doesn't know the file may have removed
    /// entries.
    pub(in crate::log) n_starts: u64,
    pub(in crate::log) vote_term: u64,
    /// Index and term of the newest entry in `control`, or of its snapshot.
    pub(in crate::log) control_index: u64,
    pub(in crate::log) control_term: u64,
    /// The offset after the last durable record.
    pub(in crate::log) next_offset: Offset,
}

impl Watermark {
    /// Reads the watermark of this node's last incarnation, or of a later one if `id` is an old copy. Without
    /// `durable`, it's the weaker copy in `committed`. The default claims nothing.
    pub(in crate::log) fn load(
        dir: &RaftDir,
        identity: NodeIdentity,
    ) -> Result<Watermark, LogError> {
        for (kind, n_items_before) in [(KIND, 0), (FileKind::Committed, 1)] {
            let Some(bytes) = dir.read_item(kind)? else { continue };
            let skip = |rest, _| item::split(rest).map(|(_, rest)| rest);
            let rest = (0..n_items_before).try_fold(&bytes[..], skip);
            let Some((message, _)) = rest.and_then(item::split) else { continue };
            match Watermark::decode(message) {
                Ok(watermark)
                    if watermark.node == identity.node
                        && watermark.n_starts >= identity.n_starts =>
                {
                    return Ok(watermark);
                }
                Ok(_) | Err(DecodeError::Damage(_)) => {}
                Err(flaw) => return Err(dir.error(kind, flaw)),
            }
        }
        Ok(Watermark::default())
    }

    /// A copy of the watermark that covers no control entries, and only the records before `end`.
    pub(in crate::log) fn up_to(self, end: Offset) -> Watermark {
        let next_offset = self.next_offset.min(end);
        Watermark { control_index: 0, control_term: 0, next_offset, ..self }
    }

    /// Whether a journal whose newest entry is this one has all that it had.
    pub(in crate::log) fn is_reached_by(&self, control: Option<EntryId>) -> bool {
        let (index, term) = control.map_or((0, 0), |id| (id.index, id.term));
        index >= self.control_index && term >= self.control_term
    }

    /// Encodes the watermark. The length is fixed and within one sector, so that it can be overwritten in place.
    pub(super) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(KIND, |message| {
            message.fixed_64(3, self.node);
            message.fixed_64(4, self.n_starts);
            message.fixed_64(5, self.vote_term);
            message.fixed_64(6, self.control_index);
            message.fixed_64(7, self.control_term);
            message.fixed_64(8, self.next_offset.0);
        })
    }

    fn decode(message: &[u8]) -> Result<Watermark, DecodeError> {
        item::decode(KIND, message, |message| {
            Ok(Watermark {
                node: message.fixed_64(3)?,
                n_starts: message.fixed_64(4)?,
                vote_term: message.fixed_64(5)?,
                control_index: message.fixed_64(6)?,
                control_term: message.fixed_64(7)?,
                next_offset: Offset(message.fixed_64(8)?),
            })
        })
    }
}

/// The open file.
#[derive(Debug)]
pub(in crate::log) struct DurableFile {
    dir: RaftDir,
    file: Arc<dyn StorageFile>,
    watermark: Watermark,
    /// Whether the last write has failed, so that the file may not hold `watermark`.
    has_failed: bool,
}

impl DurableFile {
    /// Atomically writes the file for the incarnation that `id` has just counted, with the claims of `watermark`.
    pub(in crate::log) fn create(
        dir: &RaftDir,
        NodeIdentity { node, n_starts, .. }: NodeIdentity,
        watermark: Watermark,
    ) -> Result<DurableFile, LogError> {
        let watermark = Watermark { node, n_starts, ..watermark };
        let file = dir.replace(KIND, &watermark.encode()?)?;
        Ok(DurableFile { dir: dir.clone(), file, watermark, has_failed: false })
    }

    pub(in crate::log) fn watermark(&self) -> Watermark {
        self.watermark
    }

    /// Notes what has become durable. A failed write stops no acknowledgement: an older watermark is still true.
    pub(in crate::log) fn raise(&mut self, watermark: Watermark) {
        let had_failed = self.has_failed;
        if (watermark != self.watermark || had_failed)
            && let Err(error) = self.write(watermark)
            && !had_failed
        {
            tracing::warn!(%error, "a loss of the newest entries may go unnoticed");
        }
    }

    /// Durably withdraws the claims about entries, except for the records before `end`.
    pub(in crate::log) fn lower(&mut self, end: Offset) -> Result<(), LogError> {
        self.write(self.watermark.up_to(end))?;
        self.file.sync_data().map_err(|error| LogError::io("sync", &self.dir.path(KIND), error))
    }

    fn write(&mut self, watermark: Watermark) -> Result<(), LogError> {
        let written = fs::write_full(&*self.file, &watermark.encode()?, 0);
        self.watermark = watermark;
        self.has_failed = written.is_err();
        written.map_err(|error| LogError::io("write", &self.dir.path(KIND), error))
    }
}
