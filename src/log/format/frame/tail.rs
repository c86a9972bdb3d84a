//! A conclusion from the last bytes of a frame, without decoding the rest: which transaction it may belong to.
//!
//! A scan has to know whether it skips a record before it lends it out. The transaction's number is the last field
//! before the checksum, so it can be read backwards. The end of a key or a header may look the same.

use super::layout::{CHECKSUM_BYTES, TAG_TRANSACTION};

/// The last eight bytes of the fields, and the checksum with its tag.
const TAIL_BYTES: usize = 8 + 1 + CHECKSUM_BYTES;

/// What the end of a frame says about its transaction. Two frames that belong to transactions and have the same hint,
/// other than [`TransactionHint::UNKNOWN`], belong to the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct TransactionHint(u64);

impl TransactionHint {
    /// The frame belongs to no transaction.
    pub(in crate::log) const NONE: TransactionHint = TransactionHint(0);
    /// Only decoding the frame can tell.
    pub(in crate::log) const UNKNOWN: TransactionHint = TransactionHint(u64::MAX);

    #[inline(always)]
    pub(in crate::log) fn of(frame: &[u8]) -> TransactionHint {
        let tail = frame.last_chunk::<TAIL_BYTES>();
        let Some(bytes) = tail.and_then(|tail| tail.first_chunk::<8>()) else { return Self::NONE };
        // Before a number's last byte there is its tag, or another of its bytes, which is 0x80 or more.
        if bytes[6] < TAG_TRANSACTION {
            return Self::NONE;
        }
        let word = u64::from_be_bytes(*bytes);
        let possible_tags = !word & 0x8080_8080_8080_8000;
        if possible_tags == 0 {
            return Self::UNKNOWN;
        }
        let n_bits = possible_tags.trailing_zeros() - 7;
        match (word >> n_bits) as u8 {
            TAG_TRANSACTION => TransactionHint(word & ((1 << n_bits) - 1)),
            _ => Self::NONE,
        }
    }
}
