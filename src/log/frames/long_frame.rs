//! Checks a long frame in constant memory, before memory is allocated for all of it: its length may
//! be damaged.

use super::frame_error::FrameError;
use super::window::SCAN_BLOCK_BYTES;
use crate::log::format::{checksum, frame};
use crate::log::system::fs::{StorageFile, read_full};
use crate::log::types::CorruptReason;

/// Checks that a frame of `n_bytes` starts at `position`: either its checksum holds, or its fields
/// are those of the Go original, which wrote no checksums. Adds the number of bytes that were
/// checksummed to `n_hashed`.
pub(in crate::log) fn prove(
    file: &dyn StorageFile,
    position: u64,
    n_bytes: u64,
    n_hashed: &mut u64,
) -> Result<(), FrameError> {
    let mut block = vec![0; SCAN_BLOCK_BYTES];
    let n_head = read_full(file, &mut block, position)?;
    if is_unchecksummed(file, position, n_bytes, &block[..n_head])? {
        return Ok(());
    }

    let mut stored = [0; 4];
    let checksum_at = position + n_bytes - stored.len() as u64;
    let mut tag = [0; 1];
    read_full(file, &mut tag, checksum_at - 1)?;
    if tag != [frame::TAG_CRC] {
        return Err(CorruptReason::NoChecksum.into());
    }

    *n_hashed += n_bytes;
    read_full(file, &mut stored, checksum_at)?;
    let mut computed = 0;
    let mut at = position;
    while at < checksum_at {
        let n_wanted = (checksum_at - at).min(block.len() as u64) as usize;
        let n_read = read_full(file, &mut block[..n_wanted], at)?;
        if n_read == 0 {
            let available = at - position;
            return Err(CorruptReason::Truncated { needed: n_bytes, available }.into());
        }
        computed = checksum::extend(computed, &block[..n_read]);
        at += n_read as u64;
    }

    let stored = u32::from_le_bytes(stored);
    if computed == stored {
        return Ok(());
    }
    Err(CorruptReason::Checksum { stored, computed }.into())
}

/// Whether the fields around the value are those that the Go original writes. Its frames have no
/// checksum.
fn is_unchecksummed(
    file: &dyn StorageFile,
    position: u64,
    n_bytes: u64,
    head: &[u8],
) -> Result<bool, FrameError> {
    let Some(value_end) = frame::end_of_value(head) else { return Ok(false) };
    let n_tail = n_bytes.saturating_sub(value_end);
    if n_tail > frame::MAX_UNCHECKSUMMED_TAIL_BYTES {
        return Ok(false);
    }
    let mut tail = [0; frame::MAX_UNCHECKSUMMED_TAIL_BYTES as usize];
    let tail = &mut tail[..n_tail as usize];
    let n_read = read_full(file, tail, position + value_end)?;
    Ok(n_read == tail.len() && frame::is_unchecksummed_tail(tail))
}
