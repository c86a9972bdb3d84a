//! CRC-32C by the x86-64 instruction for it, in three lanes.
//!
//! The CPU can start one such instruction each cycle, for 8 bytes, but the result takes three cycles. So three parts of
//! the input are checksummed at the same time, and then joined. To join a checksum with that of the bytes after it, it
//! is multiplied by a power of x, which depends on their number. See V. Gopal et al., "Fast CRC Computation for iSCSI
//! Polynomial Using CRC32 Instruction", Intel, 2011.
#![expect(unsafe_code, reason = "a processor has to be asked for its instructions; see the call")]

use std::arch::is_x86_feature_detected as has;
use std::arch::x86_64::{
    _mm_clmulepi64_si128, _mm_crc32_u8, _mm_crc32_u16, _mm_crc32_u32, _mm_crc32_u64,
    _mm_cvtsi64_si128, _mm_cvtsi128_si64, _mm_xor_si128,
};
use std::sync::LazyLock;

use super::splicing::{ONE, POLYNOMIAL, multiply};

/// The fewest and the most words of 8 bytes in a lane. With fewer, joining the lanes would take
/// longer than they save.
const MIN_LANE_WORDS: usize = 8;
const MAX_LANE_WORDS: usize = 256;

/// `POWERS[n]` is the factor that moves a checksum past `n` words: x^(64n - 33). The missing 33
/// come from the multiplication, which adds 1, and from the CRC instruction that reduces the
/// product, which adds 32.
static POWERS: [u32; 2 * MAX_LANE_WORDS + 1] = {
    let mut powers = [0; 2 * MAX_LANE_WORDS + 1];
    // The bits of `POLYNOMIAL` are the remainder of x^32, so this is that of x^64.
    let step = multiply(POLYNOMIAL, POLYNOMIAL);
    let mut power = ONE >> (64 - 33);
    let mut n_words = 1;
    while n_words < powers.len() {
        powers[n_words] = power;
        power = multiply(power, step);
        n_words += 1;
    }
    powers
};

/// Whether the CPU has both instructions that this file uses.
static IS_POSSIBLE: LazyLock<bool> = LazyLock::new(|| has!("sse4.2") && has!("pclmulqdq"));

/// Whether this file's way is the quickest on this CPU. With the wide multiplication of AVX-512, that of `crc_fast` is.
static IS_QUICKEST: LazyLock<bool> =
    LazyLock::new(|| *IS_POSSIBLE && !(has!("avx512vl") && has!("vpclmulqdq")));

/// Continues the checksum `before` with `bytes`. `None` if another way is quicker on this CPU.
#[inline]
pub(super) fn extend(before: u32, bytes: &[u8]) -> Option<u32> {
    // SAFETY: `IS_QUICKEST` implies that the CPU has both instructions.
    IS_QUICKEST.then(|| unsafe { by_length(before, bytes) })
}

/// Continues the checksum `before` with `bytes`. `None` only if the CPU lacks the instructions.
#[cfg(test)]
pub(super) fn by_instruction(before: u32, bytes: &[u8]) -> Option<u32> {
    // SAFETY: `IS_POSSIBLE` says that the CPU has both instructions.
    IS_POSSIBLE.then(|| unsafe { by_length(before, bytes) })
}

/// Chooses by length: for frames of small records the lanes don't pay.
#[target_feature(enable = "sse4.2,pclmulqdq")]
fn by_length(before: u32, bytes: &[u8]) -> u32 {
    let is_short = bytes.len() < 3 * 8 * MIN_LANE_WORDS;
    let crc = if is_short { in_a_row(!before, bytes) } else { in_lanes(!before, bytes) };
    !crc
}

/// Checksums three parts at the same time, again and again until little is left.
#[inline(never)]
#[target_feature(enable = "sse4.2,pclmulqdq")]
fn in_lanes(crc: u32, bytes: &[u8]) -> u32 {
    let (mut words, rest) = bytes.as_chunks::<8>();
    let mut crc = u64::from(crc);
    while words.len() >= 3 * MIN_LANE_WORDS {
        let n_words = (words.len() / 3).min(MAX_LANE_WORDS);
        let (first, others) = words.split_at(n_words);
        let (second, others) = others.split_at(n_words);
        let (third, others) = others.split_at(n_words);
        let mut crc_2 = 0;
        let mut crc_3 = 0;
        // Without link-time optimization, `zip` isn't inlined here, which is costly for short records.
        for word in 0..n_words {
            crc = _mm_crc32_u64(crc, u64::from_le_bytes(first[word]));
            crc_2 = _mm_crc32_u64(crc_2, u64::from_le_bytes(second[word]));
            crc_3 = _mm_crc32_u64(crc_3, u64::from_le_bytes(third[word]));
        }
        let moved =
            _mm_xor_si128(product(crc, POWERS[2 * n_words]), product(crc_2, POWERS[n_words]));
        crc = _mm_crc32_u64(0, _mm_cvtsi128_si64(moved).cast_unsigned()) ^ crc_3;
        words = others;
    }
    in_a_row(in_a_row(crc as u32, words.as_flattened()), rest)
}

/// The product of two polynomials: a multiplication without carries.
#[target_feature(enable = "sse4.2,pclmulqdq")]
fn product(crc: u64, power: u32) -> std::arch::x86_64::__m128i {
    let crc = _mm_cvtsi64_si128(crc.cast_signed());
    _mm_clmulepi64_si128::<0>(crc, _mm_cvtsi64_si128(i64::from(power)))
}

/// Checksums one word after the other, then the bytes that are left.
#[target_feature(enable = "sse4.2")]
fn in_a_row(crc: u32, bytes: &[u8]) -> u32 {
    let (words, mut rest) = bytes.as_chunks::<8>();
    let step = |crc, word: &[u8; 8]| _mm_crc32_u64(crc, u64::from_le_bytes(*word));
    let mut crc = words.iter().fold(u64::from(crc), step) as u32;
    if let Some((bytes, others)) = rest.split_first_chunk() {
        crc = _mm_crc32_u32(crc, u32::from_le_bytes(*bytes));
        rest = others;
    }
    if let Some((bytes, others)) = rest.split_first_chunk() {
        crc = _mm_crc32_u16(crc, u16::from_le_bytes(*bytes));
        rest = others;
    }
    rest.iter().fold(crc, |crc, byte| _mm_crc32_u8(crc, *byte))
}
