//! The part of protobuf's encoding that frames need: canonical when written, strict when read.
//!
//! See <https://protobuf.dev/programming-guides/encoding/>.

use crate::log::types::CorruptReason;

/// Why a record with an unknown field is rejected. If its checksum is right, [`CorruptReason::Newer`] takes its place.
pub(in crate::log) const UNKNOWN_FIELD: CorruptReason = CorruptReason::Malformed("unknown field");

/// Length of a field with `len` bytes: tag, length and content.
pub(in crate::log) fn bytes_field_len(len: usize) -> usize {
    1 + varint_len(len as u64) + len
}

/// Length of a number as a varint.
pub(in crate::log) fn varint_len(number: u64) -> usize {
    let significant_bits = 64 - (number | 1).leading_zeros() as usize;
    // A division by 7, rounded up. It is exact for 1 to 64 bits.
    (significant_bits * 9 + 64) / 64
}

/// The most bytes that one `memcpy` copies. For more, glibc uses `rep movsb`. On AMD's Zen 3 and 4 that is many times
/// slower if the target lies a few bytes further into its page than the source, as it does here, after a length prefix
/// and a tag. See <https://lunnova.dev/articles/ryzen-slow-short-rep-mov/>.
const COPY_BYTES: usize = 2048;

#[inline(never)]
fn copy_long(out: &mut [u8], bytes: &[u8]) {
    for (out, bytes) in out.chunks_mut(COPY_BYTES).zip(bytes.chunks(COPY_BYTES)) {
        out.copy_from_slice(bytes);
    }
}

/// Writes `bytes` at the start of `out`. Unlike `copy_from_slice`, this needs no call even without link-time
/// optimization.
#[inline(always)]
pub(in crate::log) fn put_array<const N: usize>(out: &mut [u8], bytes: [u8; N]) {
    *out.first_chunk_mut::<N>().expect("the caller has made room") = bytes;
}

/// Writes fields into a slice, one after the other. The slice needs 8 bytes more than the fields
/// take, since a number may be stored as a whole word.
pub(in crate::log) struct FieldWriter<'a> {
    out: &'a mut [u8],
    len: usize,
}

impl<'a> FieldWriter<'a> {
    #[inline(always)]
    pub(in crate::log) fn new(out: &'a mut [u8]) -> Self {
        FieldWriter { out, len: 0 }
    }

    /// Bytes that have been written.
    #[inline(always)]
    pub(in crate::log) fn len(&self) -> usize {
        self.len
    }

    #[inline(always)]
    fn byte(&mut self, byte: u8) {
        self.out[self.len] = byte;
        self.len += 1;
    }

    /// Writes bytes without a tag or length.
    #[inline(always)]
    fn raw(&mut self, bytes: &[u8]) {
        let out = &mut self.out[self.len..][..bytes.len()];
        self.len += bytes.len();
        if bytes.len() <= COPY_BYTES { out.copy_from_slice(bytes) } else { copy_long(out, bytes) }
    }

    /// Writes the low `n_bytes` bytes of a word. The whole word is stored, which is quicker than
    /// byte by byte, and the next field overwrites the rest.
    #[inline(always)]
    fn word(&mut self, word: u64, n_bytes: usize) {
        put_array(&mut self.out[self.len..], word.to_le_bytes());
        self.len += n_bytes;
    }

    /// Writes a field with a number of 8 bytes.
    #[inline(always)]
    pub(in crate::log) fn fixed_64(&mut self, tag: u8, number: u64) {
        self.byte(tag);
        self.word(number, 8);
    }

    /// Writes a tag and a varint, as one word unless the number is large.
    #[inline(always)]
    pub(in crate::log) fn tagged(&mut self, tag: u8, number: u64) {
        match short_varint(number) {
            Some((word, n_bytes)) => self.word(u64::from(tag) | word << 8, 1 + n_bytes),
            None => {
                self.byte(tag);
                self.len += put_long_varint(&mut self.out[self.len..], number);
            }
        }
    }

    /// Writes a field with a number, unless the number is 0.
    #[inline(always)]
    pub(in crate::log) fn number(&mut self, tag: u8, number: u64) {
        if number != 0 {
            self.tagged(tag, number);
        }
    }

    /// [`FieldWriter::number`] for a field that only records of a cluster have, the same in all of a batch. Only the
    /// check for 0 is inlined. The encoding is a call, or the compiler would do it before the loop over the records
    /// even for 0.
    #[inline(always)]
    pub(in crate::log) fn number_of_cluster(&mut self, tag: u8, number: u64) {
        if number != 0 {
            self.len += put_number(&mut self.out[self.len..], tag, number);
        }
    }

    /// Writes a field with bytes, even if there are none.
    #[inline(always)]
    pub(in crate::log) fn bytes(&mut self, tag: u8, bytes: &[u8]) {
        self.tagged(tag, bytes.len() as u64);
        self.raw(bytes);
    }
}

#[inline(never)]
pub(super) fn put_number(out: &mut [u8], tag: u8, number: u64) -> usize {
    let mut fields = FieldWriter::new(out);
    fields.tagged(tag, number);
    fields.len
}

/// Encodes a number as a varint of up to 5 bytes, and returns its length. Chooses by branches, for
/// the reason that [`Fields::varint`] has.
#[inline(always)]
fn short_varint(number: u64) -> Option<(u64, usize)> {
    let bits = |first: u32| (number << first) & (0x7F << (8 * first));
    match number {
        0..0x80 => Some((number, 1)),
        0x80..0x4000 => Some((0x80 | bits(0) | bits(1), 2)),
        0x4000..0x20_0000 => Some((0x8080 | bits(0) | bits(1) | bits(2), 3)),
        0x20_0000..0x1000_0000 => Some((0x80_8080 | bits(0) | bits(1) | bits(2) | bits(3), 4)),
        0x1000_0000..0x8_0000_0000 => {
            Some((0x8080_8080 | bits(0) | bits(1) | bits(2) | bits(3) | bits(4), 5))
        }
        _ => None,
    }
}

/// Writes a varint of any length, and returns that length.
#[inline(never)]
fn put_long_varint(out: &mut [u8], mut number: u64) -> usize {
    let mut n_bytes = 1;
    for byte in out {
        *byte = number as u8 & 0x7F;
        number >>= 7;
        if number == 0 {
            break;
        }
        *byte |= 0x80;
        n_bytes += 1;
    }
    n_bytes
}

/// Appends a varint to a buffer. A short one takes no call.
#[inline(always)]
pub(in crate::log) fn put_varint(buffer: &mut Vec<u8>, number: u64) {
    match number {
        0..0x80 => buffer.push(number as u8),
        0x80..0x4000 => {
            buffer.push(number as u8 | 0x80);
            buffer.push((number >> 7) as u8);
        }
        _ => {
            let mut out = [0; 10];
            let n_bytes = put_long_varint(&mut out, number);
            buffer.extend_from_slice(&out[..n_bytes]);
        }
    }
}

/// Decodes the fields of a message, one after the other.
pub(in crate::log) struct Fields<'a> {
    /// The bytes that haven't been decoded yet.
    pub(in crate::log) rest: &'a [u8],
}

impl<'a> Fields<'a> {
    /// Skips the next byte if it is this tag. Returns whether it is.
    #[inline]
    pub(in crate::log) fn take_tag(&mut self, tag: u8) -> bool {
        match self.rest.split_first() {
            Some((first, rest)) if *first == tag => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    /// Decodes a varint. There is a branch for each length, since a field mostly has the same length from record to
    /// record: the CPU predicts the branch, and decodes the next field before it has finished this one.
    #[inline(always)]
    pub(in crate::log) fn varint(&mut self) -> Result<u64, CorruptReason> {
        let (number, n_bytes) = match *self.rest {
            [a, ..] if a < 0x80 => (u64::from(a), 1),
            [a, b @ 1..0x80, ..] => (joined([a, b, 0, 0, 0]), 2),
            [a, b @ 0x80..=0xFF, c @ 1..0x80, ..] => (joined([a, b, c, 0, 0]), 3),
            [a, b @ 0x80..=0xFF, c @ 0x80..=0xFF, d @ 1..0x80, ..] => (joined([a, b, c, d, 0]), 4),
            [a, b @ 0x80..=0xFF, c @ 0x80..=0xFF, d @ 0x80..=0xFF, e @ 1..0x80, ..] => {
                (joined([a, b, c, d, e]), 5)
            }
            _ => any_varint(self.rest)?,
        };
        self.rest = &self.rest[n_bytes..];
        Ok(number)
    }

    /// Decodes a varint that isn't 0: canonical encoding leaves out a field that is.
    #[inline(always)]
    pub(in crate::log) fn number_not_zero(&mut self) -> Result<u64, CorruptReason> {
        match self.varint()? {
            0 => Err(CorruptReason::Malformed("zero written out")),
            number => Ok(number),
        }
    }

    /// Decodes a `bool`, which is left out unless it is true.
    #[inline(always)]
    pub(in crate::log) fn flag(&mut self) -> Result<bool, CorruptReason> {
        match self.varint()? {
            1 => Ok(true),
            _ => Err(CorruptReason::Malformed("a flag that isn't 1")),
        }
    }

    /// Decodes a varint that isn't 0 and fits into 32 bits.
    #[inline(always)]
    pub(in crate::log) fn number_32(&mut self) -> Result<u32, CorruptReason> {
        u32::try_from(self.number_not_zero()?)
            .map_err(|_| CorruptReason::Malformed("number over 32 bits"))
    }

    /// Decodes a length and takes as many bytes.
    #[inline(always)]
    pub(in crate::log) fn bytes(&mut self) -> Result<&'a [u8], CorruptReason> {
        let n_bytes = usize::try_from(self.varint()?).unwrap_or(usize::MAX);
        let (bytes, rest) = self
            .rest
            .split_at_checked(n_bytes)
            .ok_or(CorruptReason::Malformed("field reaches past the end"))?;
        self.rest = rest;
        Ok(bytes)
    }

    /// Decodes a length that isn't 0 and takes as many bytes.
    #[inline(always)]
    pub(in crate::log) fn bytes_not_empty(&mut self) -> Result<&'a [u8], CorruptReason> {
        match self.bytes()? {
            [] => Err(CorruptReason::Malformed("empty field written out")),
            bytes => Ok(bytes),
        }
    }

    /// Takes `N` bytes.
    #[inline(always)]
    pub(in crate::log) fn fixed<const N: usize>(&mut self) -> Result<[u8; N], CorruptReason> {
        let (bytes, rest) = self
            .rest
            .split_first_chunk::<N>()
            .ok_or(CorruptReason::Malformed("field reaches past the end"))?;
        self.rest = rest;
        Ok(*bytes)
    }
}

/// Joins the low 7 bits of each byte, the lowest first.
#[inline(always)]
fn joined(bytes: [u8; 5]) -> u64 {
    // Without link-time optimization, `map` on the array isn't inlined, and doubles the time to decode a short record.
    let bits = |at: usize| u64::from(bytes[at] & 0x7F) << (7 * at);
    bits(0) | bits(1) | bits(2) | bits(3) | bits(4)
}

/// Decodes the varint at the start of `bytes`, of any length, and returns that length.
fn any_varint(bytes: &[u8]) -> Result<(u64, usize), CorruptReason> {
    let mut number = 0_u64;
    for (n_before, &byte) in bytes.iter().take(10).enumerate() {
        let bits = u64::from(byte & 0x7F);
        if n_before == 9 && bits > 1 {
            return Err(CorruptReason::Malformed("number over 64 bits"));
        }
        number |= bits << (7 * n_before);
        if byte & 0x80 == 0 {
            if byte == 0 && n_before > 0 {
                return Err(CorruptReason::Malformed("number longer than it needs to be"));
            }
            return Ok((number, n_before + 1));
        }
    }
    Err(CorruptReason::Malformed("number without an end"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn decoded(bytes: &[u8]) -> (Result<u64, CorruptReason>, usize) {
        let mut fields = Fields { rest: bytes };
        (fields.varint(), bytes.len() - fields.rest.len())
    }

    fn check(number: u64) {
        let mut appended = Vec::new();
        let mut long = Vec::new();
        put_varint(&mut appended, number);
        let mut out = [0; 10];
        let n_bytes = put_long_varint(&mut out, number);
        long.extend_from_slice(&out[..n_bytes]);
        assert_eq!(appended, long, "{number:#x}");
        let mut out = [0; 20];
        let mut fields = FieldWriter::new(&mut out);
        fields.tagged(1, number);
        let n_bytes = fields.len();
        assert_eq!((out[0], &out[1..n_bytes]), (1, &*long), "{number:#x} in a field");
        assert_eq!(varint_len(number), long.len(), "{number:#x}");
        assert_eq!(decoded(&long), (Ok(number), long.len()), "at the end");
        let n_bytes = long.len();
        long.extend_from_slice(&[0xFF; 8]);
        assert_eq!(decoded(&long), (Ok(number), n_bytes), "with more after it");
    }

    #[test]
    fn numbers_around_each_length_come_back() {
        for shift in 0..64 {
            let number = 1_u64 << shift;
            [number - 1, number, number + 1, u64::MAX >> shift].into_iter().for_each(check);
        }
    }

    proptest! {
        #[test]
        fn any_number_comes_back(number: u64, shift in 0_u32..64) {
            check(number >> shift);
        }

        #[test]
        fn both_ways_of_decoding_agree(bytes in prop::collection::vec(any::<u8>(), 0..14)) {
            let slowly = any_varint(&bytes);
            let n_bytes = slowly.clone().map_or(0, |(_, n_bytes)| n_bytes);
            prop_assert_eq!(decoded(&bytes), (slowly.map(|(number, _)| number), n_bytes));
        }
    }
}
