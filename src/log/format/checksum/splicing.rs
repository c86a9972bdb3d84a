//! Derives the checksum of bytes from that of other bytes with the same middle part, without reading that part.
//!
//! A CRC is the remainder of a division of polynomials. So `of(a + b) == shifted(of(a), b.len()) ^ of(b)`, where a
//! shift is a multiplication by a power of x. The highest bit of a number is the coefficient of the lowest power.

use super::of;

/// The polynomial of CRC-32C, without its highest power.
pub(super) const POLYNOMIAL: u32 = 0x82F6_3B78;

/// The polynomial 1.
pub(super) const ONE: u32 = 1 << 31;

/// A shift by this many bytes changes nothing. A shift by fewer therefore undoes one by the difference.
const PERIOD: u32 = (1 << 31) - 1;

/// `SHIFTS[place][digit]` is the factor that shifts by `digit * 256^place` bytes.
static SHIFTS: [[u32; 256]; 4] = {
    let mut shifts = [[ONE; 256]; 4];
    let mut step = ONE >> 8;
    let mut place = 0;
    while place < 4 {
        let mut digit = 1;
        while digit < 256 {
            shifts[place][digit] = multiply(shifts[place][digit - 1], step);
            digit += 1;
        }
        step = multiply(shifts[place][255], step);
        place += 1;
    }
    shifts
};

/// Given the checksum of some bytes and then `tail`, returns that of those bytes alone.
pub(in crate::log) fn without_tail(checksum: u32, tail: &[u8]) -> u32 {
    shifted(checksum ^ of(tail), PERIOD - within_period(tail.len()))
}

/// Given the checksum of `old` and then `n_bytes` more, returns that of `new` and then the same bytes.
pub(in crate::log) fn with_other_head(
    checksum: u32,
    old: &[u8],
    new: &[u8],
    n_bytes: usize,
) -> u32 {
    checksum ^ shifted(of(old) ^ of(new), within_period(n_bytes))
}

const fn within_period(n_bytes: usize) -> u32 {
    (n_bytes % PERIOD as usize) as u32
}

fn shifted(checksum: u32, n_bytes: u32) -> u32 {
    let digits = n_bytes.to_le_bytes().into_iter().zip(&SHIFTS);
    digits.fold(checksum, |product, (digit, shifts)| multiply(shifts[usize::from(digit)], product))
}

/// The product of two polynomials, modulo that of CRC-32C.
pub(super) const fn multiply(mut one: u32, mut other: u32) -> u32 {
    let mut product = 0;
    while one != 0 {
        product ^= other & (one >> 31).wrapping_neg();
        one <<= 1;
        other = (other >> 1) ^ (POLYNOMIAL & (other & 1).wrapping_neg());
    }
    product
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(miri, ignore = "it takes minutes there")]
    fn a_derived_checksum_equals_the_computed_one() {
        let bytes = Vec::from_iter((0..1_100_000_u64).map(|n| ((n * n) >> 5) as u8));
        for n_bytes in [0, 1, 255, 256, 4097, 65_535, 65_536, (1 << 20) + 128] {
            for (n_head, n_tail) in [(0, 0), (1, 300), (12, 97), (255, 1)] {
                let (kept, tail) = bytes[..n_head + n_bytes + n_tail].split_at(n_head + n_bytes);
                let (head, middle) = kept.split_at(n_head);
                assert_eq!(without_tail(of(&[kept, tail].concat()), tail), of(kept));
                let computed = crc32c::crc32c(&[b"another head", middle].concat());
                assert_eq!(with_other_head(of(kept), head, b"another head", n_bytes), computed);
            }
        }
    }
}
