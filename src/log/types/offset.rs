//! Offset, relative offset and position: numbers that are easily mixed up, so each has a type.
//!
//! Each offset of a log has one name in private code. The first six are where it starts, the others where it ends.
//!
//! | name | meaning |
//! | --- | --- |
//! | `segments_start` | where the oldest segment begins, even if its records count as removed |
//! | `trimmed_to` | how far a cluster or a backup removes records, even inside a segment; at most `first_local` |
//! | `first_local` | the first offset on the disk that isn't removed, even if DeleteRecords has deleted it |
//! | `first_readable` | the first offset on the disk that is neither removed nor deleted |
//! | `first_retained` | like `first_local`, but on the disk or in the bucket |
//! | `log_start` | like `first_readable`, but on the disk or in the bucket: where the log starts for clients |
//! | `stable_offset` | where readers stop: where the oldest open transaction begins, or else the append offset |
//! | `durable_offset` | the end of the records that are synced |
//! | `append_offset` | the offset that the next append gets |
//!
//! Released items keep the names `lowest` and `next`, whose meaning depends on the type.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

/// A record's number in the log, counted from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Offset(pub u64);

/// An offset minus the base offset of its segment; also the number of its index entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RelativeOffset(pub u32);

/// A byte count from the start of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position(pub u64);

impl Offset {
    /// The offset of the record after this one. The greatest offset is its own successor, since
    /// no record can follow it.
    #[must_use]
    #[inline]
    pub const fn next(self) -> Offset {
        Offset(self.0.saturating_add(1))
    }

    /// The offset `n_records` after this one.
    #[must_use]
    #[inline]
    pub const fn plus(self, n_records: u64) -> Offset {
        Offset(self.0.saturating_add(n_records))
    }

    /// How many records lie between `earlier` and this offset; 0 if `earlier` isn't earlier.
    #[must_use]
    #[inline]
    pub const fn since(self, earlier: Offset) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// The offset relative to `base`, if a segment that starts there can hold it.
    #[must_use]
    #[inline]
    pub(crate) fn relative_to(self, base: Offset) -> Option<RelativeOffset> {
        let relative = self.0.checked_sub(base.0)?;
        u32::try_from(relative).ok().map(RelativeOffset)
    }
}

impl From<u64> for Offset {
    fn from(number: u64) -> Offset {
        Offset(number)
    }
}

impl FromStr for Offset {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Offset, ParseIntError> {
        text.parse().map(Offset)
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relative_offset_fits_in_32_bits_or_is_rejected() {
        let base = Offset(10);
        assert_eq!(Offset(10).relative_to(base), Some(RelativeOffset(0)));
        assert_eq!(
            Offset(10 + u64::from(u32::MAX)).relative_to(base),
            Some(RelativeOffset(u32::MAX))
        );
        assert_eq!(Offset(11 + u64::from(u32::MAX)).relative_to(base), None);
        assert_eq!(Offset(9).relative_to(base), None);
    }
}
