//! The compressed form of a round: its two ids, its size, and all its bytes as zstd data.
//!
//! That form is a round with fields that older versions don't know, rather than a new kind of entry. An older node
//! would take an unknown kind for a blank entry and silently lose its records, but it stops at an unknown field.
//!
//! Invariant: a compressed round creates no log, so its size alone bounds the disk space that it needs.

use super::round::Round;
use crate::log::format::compression;
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};

/// The largest round that may be compressed, and so the most memory that the result of decompressing one takes.
pub(super) const MAX_PLAIN_BYTES: usize = 8 << 20;

/// Compression has to shrink a round to this percentage. A smaller saving isn't worth the CPU time on all nodes.
const MAX_PERCENT: usize = 40;

const UNDECODABLE: DecodeError = DecodeError::Damage("its round can't be decompressed");

/// A compressed round whose data isn't checked yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct CompressedRound<'a> {
    ids: [u64; 2],
    /// The size of the round without compression.
    pub(super) plain_bytes: usize,
    data: &'a [u8],
}

/// Compresses an encoded round. Returns `None` if it has to stay as it is, or wouldn't shrink enough.
pub(crate) fn compress_round(plain: &[u8]) -> Option<Vec<u8>> {
    let round = Round::decode(plain).ok()?;
    let creates_log = round.commands.iter().any(|(_, it)| it.creates_log());
    // Pausing the appends has to be enough before a rollback to a version that can't decompress rounds.
    let appends = round.commands.iter().any(|(_, it)| it.appends());
    if creates_log || !appends || plain.len() > MAX_PLAIN_BYTES {
        return None;
    }
    let data = compression::compress(plain)?;
    let compressed =
        CompressedRound { ids: [round.id, round.after], plain_bytes: plain.len(), data: &data };
    (100 * data.len() <= MAX_PERCENT * plain.len()).then(|| compressed.encode())
}

impl<'a> CompressedRound<'a> {
    fn encode(self) -> Vec<u8> {
        let mut message = MessageWriter::default();
        message.fixed_64(1, self.ids[0]);
        message.fixed_64(2, self.ids[1]);
        message.optional_number(4, Some(self.plain_bytes as u64));
        message.bytes(5, self.data);
        message.into_bytes()
    }

    /// Returns `None` for a round that isn't compressed.
    pub(super) fn decode(round: &'a [u8]) -> Result<Option<Self>, DecodeError> {
        let mut message = MessageReader::new(round);
        let ids = read_ids(&mut message)?;
        let Some(plain_bytes) = message.optional_number(4)? else { return Ok(None) };
        let data = message.read_all(|message| message.bytes(5))?.ok_or(MALFORMED)?;
        let plain_bytes = usize::try_from(plain_bytes).ok().filter(|n| *n <= MAX_PLAIN_BYTES);
        Ok(Some(CompressedRound { ids, plain_bytes: plain_bytes.ok_or(MALFORMED)?, data }))
    }

    /// Returns the round as the leader has encoded it.
    pub(super) fn decompress(self) -> Result<Vec<u8>, DecodeError> {
        let plain =
            compression::decompress(self.data, self.plain_bytes).map_err(|_| UNDECODABLE)?;
        let has_same_ids = read_ids(&mut MessageReader::new(&plain)) == Ok(self.ids);
        has_same_ids.then_some(plain).ok_or(UNDECODABLE)
    }
}

fn read_ids(message: &mut MessageReader<'_>) -> Result<[u64; 2], DecodeError> {
    Ok([message.fixed_64(1)?, message.fixed_64(2)?])
}
